package configs

import (
	"math"
	"net/url"
	"path/filepath"
	"strings"
	"time"
)

// minUploadRate keeps a paced upload from looking like a stalled one.
const minUploadRate = 1 << 20

// tier checks what needs no environment. The node checks the S3 credentials when it opens the store.
func (c *checker) tier() {
	t := c.cfg.Tier
	isS3 := strings.HasPrefix(t.URL, "s3://")
	switch {
	case isS3 && strings.ContainsAny(t.URL, "@?"):
		c.errorf("tier.url", "must not hold credentials or parameters: use tier.s3.credentials_file and the other keys of tier.s3")
	case t.On() && !isS3 && !filepath.IsAbs(t.URL):
		c.errorf("tier.url", "must be s3://bucket/prefix, or the absolute path of a directory that all nodes share")
	case t.On() && !isS3 && isWithin(t.URL, c.cfg.Node.DataDir):
		c.errorf("tier.url", "%q is inside node.data_dir, so it would be lost with this node", t.URL)
	}
	if t.Timeout.Std() < time.Second {
		c.errorf("tier.timeout", "%s is less than 1s", t.Timeout)
	}
	c.between("tier.cache_bytes", int64(t.CacheBytes), 4<<20, math.MaxInt64)
	if t.UploadRate != 0 && t.UploadRate < minUploadRate {
		c.errorf("tier.upload_rate", "%s is less than %s; 0 means no limit", t.UploadRate, ByteSize(minUploadRate))
	}
	c.oneOf("tier.s3.auth", t.S3.Auth, "static", "web-identity", "instance-role")
	c.oneOf("tier.s3.addressing", t.S3.Addressing, "auto", "path", "virtual-host")
	if t.S3.Encryption != "" {
		c.oneOf("tier.s3.encryption", t.S3.Encryption, "AES256", "aws:kms")
	}
	if strings.ContainsAny(t.S3.Endpoint, "@?") {
		c.errorf("tier.s3.endpoint", "must not hold credentials or parameters: write https://host:port")
	} else if t.S3.Endpoint != "" && !isEndpoint(t.S3.Endpoint) {
		c.errorf("tier.s3.endpoint", "must be http://host:port or https://host:port")
	}
	if t.S3.KMSKey != "" && !strings.EqualFold(t.S3.Encryption, "aws:kms") {
		c.errorf("tier.s3.kms_key", "needs tier.s3.encryption aws:kms")
	}
	if t.S3.CredentialsFile != "" && !strings.EqualFold(t.S3.Auth, "static") {
		c.errorf("tier.s3.credentials_file", "needs tier.s3.auth static")
	}
	for _, k := range defaultKeys() {
		if !isS3 && strings.HasPrefix(k.Name, "tier.s3.") && c.src.Of(k.Name).Value != k.Default {
			c.errorf(k.Name, "has no effect unless tier.url starts with s3://")
		}
	}
}

func isEndpoint(value string) bool {
	u, err := url.Parse(value)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && strings.Trim(u.Path, "/") == ""
}

// isWithin reports whether path is dir or below it.
func isWithin(path, dir string) bool {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false
	}
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}
