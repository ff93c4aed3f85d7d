package configs

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTierSettings(t *testing.T) {
	const secret = "do-not-print-me"
	for _, c := range []struct{ text, want string }{
		{"{url: /mnt/tier, upload_rate: 1MiB}", ""},
		{"{url: 's3://bucket/prefix', s3: {endpoint: 'http://s3.test', encryption: aes256}}", ""},
		{"{url: tier}", "tier.url: must be s3://bucket/prefix, or the absolute path of a directory that all nodes share"},
		{"{url: 'gs://id:" + secret + "@bucket'}", "tier.url: must be s3://bucket/prefix"},
		{"{url: 's3://id:" + secret + "@bucket'}", "tier.url: must not hold credentials"},
		{"{url: 's3://bucket', s3: {endpoint: 'http://id:" + secret + "@s3.test'}}", "tier.s3.endpoint: must not hold credentials"},
		{"{url: /var/lib/cordwood/tier}", `tier.url: "/var/lib/cordwood/tier" is inside node.data_dir`},
		{"{url: /mnt/tier, s3: {region: eu}}", "tier.s3.region: has no effect unless tier.url starts with s3://"},
		{"{upload_rate: 1KiB}", "tier.upload_rate: 1KiB is less than 1MiB; 0 means no limit"},
		{"{url: 's3://bucket', s3: {endpoint: 's3.test:9000'}}", "tier.s3.endpoint: must be http://host:port or https://host:port"},
		{"{url: 's3://bucket', s3: {endpoint: 'https://s3.test/bucket'}}", "tier.s3.endpoint: must be http://host:port"},
		{"{url: 's3://bucket', s3: {kms_key: k}}", "tier.s3.kms_key: needs tier.s3.encryption aws:kms"},
		{"{url: 's3://bucket', s3: {auth: web-identity, credentials_file: /f}}", "tier.s3.credentials_file: needs tier.s3.auth static"},
		{"{timeout: 0s}", "tier.timeout: 0s is less than 1s"},
	} {
		_, _, faults := load(t, "tier: "+c.text+"\n", nil)
		require.NotContains(t, faults, secret)
		if c.want == "" {
			require.Empty(t, faults, c.text)
		}
		require.Contains(t, faults, c.want, c.text)
	}
}
