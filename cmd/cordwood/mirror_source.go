package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/mirror"
)

// sourceFlags name the source of a mirror.
type sourceFlags struct {
	profile       string
	brokers       []string
	commandConfig string

	mechanism string // of SASL; known once connected
}

func (f *sourceFlags) register(cmd *cobra.Command) *cobra.Command {
	flags := cmd.Flags()
	flags.StringVar(&f.profile, "from", "", "Profile of the source; mirror create stores its name as the default")
	flags.StringSliceVar(&f.brokers, "from-brokers", nil, "Addresses of the source's brokers, host:port")
	flags.StringVar(&f.commandConfig, "from-config", "", "Kafka client.properties file with the source's brokers, SASL and TLS")
	return cmd
}

// sourceApp returns an app that connects to the source. The target's flags, variables and current profile do not apply to it, so neither
// cluster ever gets the other's credentials.
func (a *app) sourceApp(f *sourceFlags, storedProfile string) (*app, error) {
	s := &app{in: a.in, out: a.out, err: a.err, timeout: a.timeout, quiet: a.quiet, verbose: a.verbose, brokers: f.brokers,
		environ: []string{"HOME=" + a.variable("HOME"), "XDG_CONFIG_HOME=" + a.variable("XDG_CONFIG_HOME")},
		login:   loginFlags{profile: f.profile, commandConfig: f.commandConfig}, global: new(pflag.FlagSet)}
	for _, variable := range a.environ {
		if strings.HasPrefix(variable, "AWS_") { // only the source can be Amazon MSK
			s.environ = append(s.environ, variable)
		}
	}
	switch {
	case f.profile != "" && f.commandConfig != "":
		return nil, usage("--from and --from-config exclude each other")
	case f.profile == "" && f.commandConfig == "" && len(f.brokers) == 0:
		s.login.profile = storedProfile
	}
	s.global.AddFlag(&pflag.Flag{Name: "profile", Changed: true})
	s.global.AddFlag(&pflag.Flag{Name: "brokers", Changed: len(f.brokers) > 0})
	return s, nil
}

// connectSource connects to the source. The caller closes the connection.
func (a *app) connectSource(ctx context.Context, f *sourceFlags, storedProfile string) (*logcopy.Conn, error) {
	s, err := a.sourceApp(f, storedProfile)
	if err != nil {
		return nil, err
	}
	o, err := s.clientOptions(ctx)
	if err != nil {
		return nil, sourceFailure(err)
	}
	if len(o.Seeds) == 0 {
		return nil, usage("the source has no brokers: name it with --from PROFILE, --from-config FILE or --from-brokers HOST:PORT")
	}
	f.mechanism = o.Mechanism
	c, err := s.connect(ctx)
	if err != nil {
		return nil, sourceFailure(err)
	}
	return a.copyConn(c), nil
}

// sourceFailure keeps the exit code of an error, but replaces its hint, which would name the target's flags.
func sourceFailure(err error) error {
	code := codeOf(err)
	if f, ok := errors.AsType[*failure](err); ok && f.code != exitCodeUndecided {
		code = f.code
	}
	return &failure{code: code, err: fmt.Errorf("source: %w", err),
		hint: "its addresses, TLS and SASL come only from --from PROFILE (see cordwood profile --help), --from-config and --from-brokers"}
}

// withTarget runs fn with a mirror that has no connection to its source.
func (a *app) withTarget(ctx context.Context, name string, fn func(*mirror.Link) (view, error)) (view, error) {
	v, err := a.withCopyConn(ctx, func(target *logcopy.Conn) (view, error) {
		l := &mirror.Link{Name: name, Target: target}
		if err := l.Refresh(ctx); err != nil {
			return nil, err
		}
		return fn(l)
	})
	return v, mirrorFailure(err)
}

// withLink runs fn with a mirror that is connected to both clusters.
func (a *app) withLink(ctx context.Context, f *sourceFlags, name string, fn func(*mirror.Link) (view, error)) (view, error) {
	return a.withTarget(ctx, name, func(l *mirror.Link) (v view, err error) {
		if l.Source, err = a.connectSource(ctx, f, l.State.Spec.Profile); err != nil {
			return nil, err
		}
		defer l.Source.Close()
		if err := l.CheckSource(ctx); err != nil {
			return nil, err
		}
		return fn(l)
	})
}
