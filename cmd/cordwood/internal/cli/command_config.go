package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"cordwood/configs/textfile"
	"cordwood/transport/client"
)

// CommandConfig reads the file of --command-config as a profile. Its messages never quote credentials.
func (a *App) commandConfig() (*Profile, error) {
	path := a.Login.CommandConfig
	if a.Login.Profile != "" {
		return nil, Usage("--command-config and --profile exclude each other")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, PathError(err)
	}
	properties, err := textfile.Properties(text)
	if err != nil {
		return nil, NewFailure(ExitConfig, "%s: %w", path, err)
	}
	p, err := ClientProperties(properties).Profile(&a.Login)
	if err != nil {
		return nil, NewFailure(ExitConfig, "%s: %w", path, err)
	}
	if len(properties) > 0 {
		a.Note("%s: ignoring %s", path, strings.Join(SortedKeys(properties), ", "))
	}
	return p, nil
}

// ClientProperties are the settings of a Java or librdkafka client that have not been applied yet.
type ClientProperties map[string]string

// take removes synonymous keys and returns the first value among them.
func (c ClientProperties) take(keys ...string) (value string) {
	for _, key := range keys {
		value = cmp.Or(value, c[key])
		delete(c, key)
	}
	return value
}

// Profile translates the properties into a profile.
func (c ClientProperties) Profile(flags *LoginFlags) (*Profile, error) {
	p := &Profile{Brokers: SplitBrokers(c.take("bootstrap.servers", "metadata.broker.list"))}
	switch protocol := c.take("security.protocol"); strings.ToUpper(protocol) {
	case "", "PLAINTEXT":
		return p, nil
	case "SSL":
		return p, c.applyTLS(p, flags)
	case "SASL_PLAINTEXT":
		return p, c.applySASL(p, flags)
	case "SASL_SSL":
		return p, errors.Join(c.applyTLS(p, flags), c.applySASL(p, flags))
	default:
		return nil, fmt.Errorf("security.protocol %q is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocol)
	}
}

func (c ClientProperties) applySASL(p *Profile, flags *LoginFlags) error {
	p.Mechanism = strings.ToUpper(cmp.Or(flags.mechanism, c.take("sasl.mechanism", "sasl.mechanisms")))
	if !slices.Contains(client.Mechanisms, p.Mechanism) {
		return fmt.Errorf("sasl.mechanism %q is not one of %s", p.Mechanism, strings.Join(client.Mechanisms, ", "))
	}
	if p.Mechanism == client.OAuthBearer || p.Mechanism == client.AWSMSKIAM {
		return nil // the token comes from --password-file, and the keys from the environment
	}
	options, err := textfile.JAASOptions(c.take("sasl.jaas.config"))
	if err != nil {
		return err
	}
	p.User, p.Password = cmp.Or(options["username"], c.take("sasl.username")), cmp.Or(options["password"], c.take("sasl.password"))
	if p.User == "" && flags.user == "" {
		return errors.New("SASL needs a username: set it in sasl.jaas.config or pass --user")
	}
	return nil
}

func (c ClientProperties) applyTLS(p *Profile, flags *LoginFlags) error {
	p.TLS, p.keyPassword = true, c.take("ssl.key.password")
	var caErr, certErr error
	if flags.ca == "" {
		caErr = c.applyTruststore(p)
	}
	if flags.cert == "" {
		certErr = c.applyKeystore(p)
	}
	return errors.Join(caErr, certErr, c.applyHostCheck(p))
}
