package store

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"cordwood/configs/textfile"
)

// The sources of S3 credentials. None is a fallback for another: the last two ask a further service, and only when they are chosen.
const (
	AuthStatic       = "static"
	AuthWebIdentity  = "web-identity"
	AuthInstanceRole = "instance-role"
)

// ErrNoCredentials means that no static keys are configured.
var ErrNoCredentials = errors.New("no S3 credentials")

// AWSKeys returns the current keys of the source of credentials that the options choose, for another service than S3.
func (o *S3Options) AWSKeys() (func() (credentials.Value, error), error) {
	transport, err := newTransport(o.Getenv("AWS_CA_BUNDLE"))
	if err != nil {
		return nil, err
	}
	source, err := o.credentials(transport)
	if err != nil {
		return nil, err
	}
	return func() (credentials.Value, error) { return source.GetWithContext(nil) }, nil
}

func (o *S3Options) credentials(transport http.RoundTripper) (*credentials.Credentials, error) {
	transport = credentialsTransport{transport}
	auth := cmp.Or(o.Auth, AuthStatic)
	if auth != AuthStatic && o.CredentialsFile != "" {
		return nil, fmt.Errorf("%s needs %s static", o.name("credentials"), o.name("auth"))
	}
	switch auth {
	case AuthStatic:
		source := credentials.New(staticProvider{o})
		_, err := source.GetWithContext(nil)
		return source, err
	case AuthWebIdentity:
		return o.webIdentity(&http.Client{Transport: transport})
	case AuthInstanceRole:
		if o.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" { // the library would prefer it
			return nil, fmt.Errorf("AWS_WEB_IDENTITY_TOKEN_FILE is set: unset it, or choose %s web-identity", o.name("auth"))
		}
		return credentials.New(&credentials.IAM{
			Client: &http.Client{Transport: transport}, Endpoint: o.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"),
		}), nil
	}
	return nil, fmt.Errorf("%s must be %s, %s or %s", o.name("auth"), AuthStatic, AuthWebIdentity, AuthInstanceRole)
}

var errCredentialsBusy = errors.New("the service that issues credentials is unavailable")

// credentialsTransport marks the responses that are worth a retry. The library's errors lack their status.
type credentialsTransport struct{ http.RoundTripper }

var transientSTSCode = regexp.MustCompile(`<Code>(Throttling\w*|RequestLimitExceeded|IDPCommunicationError)</Code>`)

func (t credentialsTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil || resp.StatusCode < http.StatusBadRequest {
		return resp, err
	}
	body, err := bufferBody(resp, maxErrorBytes)
	if err != nil || isTransient(resp.StatusCode) || transientSTSCode.Match(body) {
		return nil, fmt.Errorf("%w: %s", errCredentialsBusy, resp.Status)
	}
	return resp, nil
}

// staticProvider reads the keys again whenever they are marked as expired.
type staticProvider struct{ options *S3Options }

func (p staticProvider) IsExpired() bool { return false }

func (p staticProvider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p staticProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	keys, err := p.options.staticKeys()
	return credentials.Value{AccessKeyID: keys.id, SecretAccessKey: keys.secret, SessionToken: keys.token,
		SignerType: credentials.SignatureV4}, err
}

type staticKeys struct{ id, secret, token string }

func (o *S3Options) staticKeys() (staticKeys, error) {
	env := func(name string) string { return strings.TrimSpace(o.Getenv(name)) } // a secret made by echo ends with a newline
	keys := staticKeys{env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"), env("AWS_SESSION_TOKEN")}
	file := o.CredentialsFile
	if file == "" && keys.id == "" {
		file = o.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	}
	if file == "" {
		if keys.id == "" || keys.secret == "" {
			return keys, fmt.Errorf("%w: name a file with %s, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
				ErrNoCredentials, o.name("credentials"))
		}
		return keys, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return keys, err
	}
	if keys, err = parseCredentials(string(text), cmp.Or(o.Getenv("AWS_PROFILE"), "default")); err != nil {
		return keys, fmt.Errorf("%s: %w", file, err)
	}
	return keys, nil
}

var (
	profileLine = regexp.MustCompile(`^\[\s*(?:profile\s+)?(.*?)\s*\]`) // AWS's config file has the prefix
	// The value is quoted, or ends before a comment.
	settingLine = regexp.MustCompile(`^([\w.-]+)\s*[=:]\s*(?:"(.*?)"|'(.*?)'|(.*?))(?:\s+[#;].*)?$`)
)

// parseCredentials reads one profile of an AWS credentials file. Unlike the library's parser it never runs a credential_process, and
// its errors do not quote the file.
func parseCredentials(text, profile string) (keys staticKeys, err error) {
	fields := map[string]*string{"aws_access_key_id": &keys.id, "aws_secret_access_key": &keys.secret, "aws_session_token": &keys.token}
	section := "default"
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if m := profileLine.FindStringSubmatch(line); m != nil {
			section = m[1]
			continue
		}
		m := settingLine.FindStringSubmatch(line)
		if m == nil {
			return keys, fmt.Errorf("line %d is neither [profile] nor name = value", i+1)
		}
		name, value := strings.ToLower(m[1]), m[2]+m[3]+m[4]
		if field := fields[name]; field != nil && section == profile {
			if *field != "" && *field != value {
				return keys, fmt.Errorf("line %d sets %s a second time", i+1, name)
			}
			*field = value
		}
	}
	if keys.id == "" || keys.secret == "" {
		return keys, fmt.Errorf("profile %s lacks aws_access_key_id or aws_secret_access_key", profile)
	}
	return keys, nil
}

func (o *S3Options) webIdentity(client *http.Client) (*credentials.Credentials, error) {
	endpoint, err := parseEndpoint("AWS_ENDPOINT_URL_STS", o.Getenv("AWS_ENDPOINT_URL_STS"))
	if err != nil {
		return nil, err
	}
	file := o.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	if file == "" {
		return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is not set")
	}
	return credentials.New(&credentials.STSWebIdentity{
		Client: client, STSEndpoint: endpoint.String(), RoleARN: o.Getenv("AWS_ROLE_ARN"),
		GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) { // read each time, because the token rotates
			token, err := textfile.Read(file)
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
		},
	}), nil
}
