package recordcmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/kafkascript"
	"cordwood/transport/client"
)

// scriptRun is an invocation of the binary under the name of one of Kafka's scripts. Profiles and CORDWOOD_ variables do not apply to it.
type scriptRun struct {
	*cli.App
	name    string
	command *kafkascript.Command
}

// RunScript runs one of Kafka's scripts. Like them, it has a single exit code for all failures.
func RunScript(ctx context.Context, a *cli.App, name string, args []string) int {
	s := &scriptRun{App: a, name: name}
	var err error
	if s.command, err = kafkascript.Parse(name, args); err != nil {
		s.warn("%v", err)
		return cli.ExitOther
	}
	err = s.run(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		s.reportFailure(err)
	}
	switch {
	case ctx.Err() != nil:
		return cli.ExitInterrupted
	case err != nil:
		return cli.ExitOther
	}
	return cli.ExitDone
}

func (s *scriptRun) run(ctx context.Context) error {
	s.Timeout = s.command.Timeout
	switch {
	case s.command.Help != "":
		_, err := fmt.Fprint(s.Out, s.command.Help)
		return err
	case s.command.Version:
		_, err := fmt.Fprintln(s.Out, "cordwood", cli.BuildVersion())
		return err
	case s.command.Producer != nil:
		return s.consoleProducer(ctx, s.command.Producer)
	case s.command.Consumer != nil:
		return s.consoleConsumer(ctx, s.command.Consumer)
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	c, err := s.dial(ctx, s.command.Options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return s.command.Admin(ctx, c, s.Out)
}

// warn writes a line on standard error.
func (s *scriptRun) warn(format string, args ...any) {
	s.Note("%s: %s", s.name, fmt.Sprintf(format, args...))
}

func (s *scriptRun) reportFailure(err error) {
	text := cli.Describe(err)
	if s.command.ErrorPrefix != "" {
		fmt.Fprintln(s.Out, s.command.ErrorPrefix+cli.Visible(text))
	}
	if kafka, ok := errors.AsType[*kafkascript.KafkaError](err); ok && kafka.Exception != "" {
		text = kafka.Exception + ": " + text
	}
	if _, ok := errors.AsType[*client.SecurityError](err); ok {
		text += "; check security.protocol and the ssl. and sasl. properties in the file of --command-config"
	}
	s.warn("%s", text)
}

// dial returns a client that has reached a broker. The caller closes it.
func (s *scriptRun) dial(ctx context.Context, opts ...kgo.Opt) (*client.Client, error) {
	security, err := s.security()
	if err != nil {
		return nil, err
	}
	return client.Connect(ctx, client.Options{
		Security: security, Seeds: cli.SplitBrokers(s.command.Brokers), Timeout: s.Timeout, Version: cli.BuildVersion(), Kafka: opts,
		OnSeed: func(address string, err error) { s.warn("waiting up to %s for %s: %v", s.Timeout, address, err) },
	})
}

// security applies the properties for TLS and SASL. Those of a protocol that is not in use have no effect, as in Kafka.
func (s *scriptRun) security() (client.Security, error) {
	properties := cli.ClientProperties(maps.Clone(s.command.Security))
	p, err := properties.Profile(&s.Login)
	if err != nil {
		return client.Security{}, err
	}
	if p.Mechanism == client.OAuthBearer {
		return client.Security{}, errors.New("sasl.mechanism=OAUTHBEARER is not supported: use cordwood's own commands with --password-file")
	}
	if p.Mechanism == client.AWSMSKIAM {
		return client.Security{}, errors.New("sasl.mechanism=AWS_MSK_IAM is not supported: use cordwood's own commands")
	}
	minVersion := takeTLSVersion(properties)
	unapplied := slices.DeleteFunc(cli.SortedKeys(properties), func(key string) bool {
		return strings.HasPrefix(key, "ssl.") && !p.TLS || strings.HasPrefix(key, "sasl.") && p.Mechanism == ""
	})
	if len(unapplied) > 0 {
		return client.Security{}, fmt.Errorf("remove the unsupported client property %s", strings.Join(unapplied, ", "))
	}
	config, err := s.TLSConfig(p)
	if config != nil {
		config.MinVersion = minVersion
	}
	return client.Security{TLS: config, Mechanism: p.Mechanism, User: p.User, Password: p.Password}, err
}

// takeTLSVersion removes the properties that choose versions of TLS, and returns the lowest that they allow. A newer one weakens nothing.
func takeTLSVersion(properties cli.ClientProperties) uint16 {
	enabled := properties["ssl.enabled.protocols"]
	delete(properties, "ssl.enabled.protocols")
	delete(properties, "ssl.protocol") // Java takes it as the highest version
	if strings.Contains(enabled, "TLSv1.3") && !strings.Contains(enabled, "TLSv1.2") {
		return tls.VersionTLS13
	}
	return tls.VersionTLS12
}
