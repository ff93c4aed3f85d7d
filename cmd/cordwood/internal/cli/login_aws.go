package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sasl/aws"

	"cordwood/logstore/store"
)

// awsKeys returns the source of the keys for AWS_MSK_IAM. It renews temporary ones, and reads a file of keys for each connection.
func (a *App) awsKeys(p *Profile) (func(context.Context) (aws.Auth, error), error) {
	if a.Login.user != "" || a.Login.passwordFile != "" {
		return nil, Usage("AWS_MSK_IAM takes neither --user nor --password-file")
	}
	if !slices.Contains([]string{"", store.AuthStatic, store.AuthWebIdentity, store.AuthInstanceRole}, p.AWSAuth) {
		return nil, NewFailure(ExitConfig, "aws_auth must be %s, %s or %s", store.AuthStatic, store.AuthWebIdentity, store.AuthInstanceRole)
	}
	options := &store.S3Options{Auth: p.AWSAuth, Getenv: a.Variable}
	cached, err := options.AWSKeys()
	if errors.Is(err, store.ErrNoCredentials) {
		err = errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_SHARED_CREDENTIALS_FILE, or aws_auth in the profile")
	}
	if err != nil {
		return nil, NewFailure(ExitConfig, "AWS_MSK_IAM: %w", err)
	}
	return func(context.Context) (aws.Auth, error) {
		current := cached
		if cmp.Or(p.AWSAuth, store.AuthStatic) == store.AuthStatic {
			reread, err := options.AWSKeys()
			if err != nil {
				return aws.Auth{}, fmt.Errorf("AWS_MSK_IAM: %w", err)
			}
			current = reread
		}
		keys, err := current()
		if err != nil {
			return aws.Auth{}, fmt.Errorf("AWS_MSK_IAM: %w", err)
		}
		return aws.Auth{AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken}, nil
	}, nil
}
