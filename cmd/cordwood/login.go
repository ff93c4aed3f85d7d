package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"cordwood/transport/certs"
	"cordwood/transport/client"
)

// Environment variables for the SASL credentials.
const (
	userVariable     = "CORDWOOD_USER"
	passwordVariable = "CORDWOOD_PASSWORD"
)

// loginFlags configure TLS and SASL.
type loginFlags struct {
	profile      string
	user         string
	passwordFile string
	mechanism    string
	tls          bool
	ca           string
	cert, key    string

	commandConfig   string
	keyPasswordFile string
}

func (l *loginFlags) register(f *pflag.FlagSet) {
	f.StringVar(&l.profile, "profile", "", "Profile with brokers and credentials (see cordwood profile); empty: none ("+profileVariable+")")
	f.StringVar(&l.commandConfig, "command-config", "", "Kafka client.properties file with brokers, SASL and TLS; replaces the profile")
	f.StringVar(&l.user, "user", "", "SASL user name ("+userVariable+")")
	f.StringVar(&l.passwordFile, "password-file", "",
		"File with the user's password, or with a token for OAUTHBEARER (or "+passwordVariable+", or the terminal)")
	f.StringVar(&l.mechanism, "mechanism", "", "SASL mechanism: "+strings.Join(client.Mechanisms, ", ")+" (default: the first)")
	f.BoolVar(&l.tls, "tls", false, "Use TLS; --ca and --cert do so too")
	f.StringVar(&l.ca, "ca", "", "PEM file with the CAs that sign the nodes' certificates (default: those of the system)")
	f.StringVar(&l.cert, "cert", "", "PEM file with the client certificate, for mutual TLS")
	f.StringVar(&l.keyPasswordFile, "key-password-file", "", "File with the password of an encrypted PKCS#8 private key")
	f.StringVar(&l.key, "key", "",
		"PEM file with the certificate's private key, if --cert does not hold it (produce has another --key: put it before)")
}

// clientOptions resolves addresses and credentials from the flags, the environment, the profile and the defaults, in this order. The
// first call may prompt for a password, so make it before starting a timeout.
func (a *app) clientOptions(ctx context.Context) (client.Options, error) {
	a.optionsOnce.Do(func() { a.options, a.optionsErr = a.resolveOptions(ctx) })
	return a.options, a.optionsErr
}

func (a *app) resolveOptions(ctx context.Context) (o client.Options, err error) {
	p, err := a.profile()
	if err != nil {
		return o, err
	}
	// A variable overrides a profile, but not a value in the file that --command-config names.
	variable := func(name string, inFile bool) string {
		if inFile && a.login.commandConfig != "" {
			return ""
		}
		return strings.TrimSpace(a.variable(name))
	}
	o.Seeds = splitBrokers(a.brokers...)
	if !a.given("brokers") && len(p.Brokers) > 0 && variable(brokersVariable, true) == "" {
		o.Seeds = splitBrokers(p.Brokers...)
	}
	if o.TLS, err = a.tlsConfig(p); err != nil {
		return o, err
	}
	l := &a.login
	o.Mechanism = strings.ToUpper(cmp.Or(l.mechanism, p.Mechanism))
	if o.Mechanism != "" && !slices.Contains(client.Mechanisms, o.Mechanism) {
		return o, usage(fmt.Sprintf("--mechanism %s: write one of %s", o.Mechanism, strings.Join(client.Mechanisms, ", ")))
	}
	if o.Mechanism == client.AWSMSKIAM {
		o.AWS, err = a.awsKeys(p)
		return o, err
	}
	o.User = cmp.Or(l.user, variable(userVariable, p.User != ""), p.User)
	if !o.LogsIn() {
		if l.passwordFile != "" {
			return o, usage("--password-file needs --user")
		}
		return o, nil
	}
	file := l.passwordFile
	if file == "" {
		if o.User == p.User && p.password != "" {
			o.Password = p.password
			return o, nil
		}
		if password := a.variable(passwordVariable); password != "" {
			err = a.usePassword(ctx, &o, func() (string, error) { return password, nil })
			return o, err
		}
		if o.User == p.User { // never use another user's password
			file = p.PasswordFile
		}
	}
	if file != "" {
		read := readPassword
		if o.Mechanism == client.OAuthBearer {
			read = readToken
		}
		err = a.usePassword(ctx, &o, func() (string, error) { return read(file) })
		return o, err
	}
	prompt := "Password of " + o.User + ": "
	if o.Mechanism == client.OAuthBearer {
		prompt = "Token: "
	}
	o.Password, err = a.promptPassword(ctx, prompt)
	return o, err
}

// given reports whether a global flag was given.
func (a *app) given(flag string) bool { return a.global != nil && a.global.Changed(flag) }

// variable returns a variable of the environment, empty if it is not set.
func (a *app) variable(name string) string {
	for _, e := range a.environ {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			return v
		}
	}
	return ""
}

// tlsConfig returns nil if the nodes are to be reached without TLS.
func (a *app) tlsConfig(p *profile) (*tls.Config, error) {
	l := &a.login
	ca, cert, key := cmp.Or(l.ca, p.CA), l.cert, l.key
	if cert == "" {
		cert, key = p.Cert, cmp.Or(key, p.Key)
	}
	on := p.TLS || ca != "" || cert != ""
	if a.given("tls") {
		on = l.tls
	}
	switch {
	case !on && (l.ca != "" || l.cert != ""):
		return nil, usage("--tls=false excludes --ca and --cert")
	case key != "" && cert == "":
		return nil, usage("--key needs --cert")
	case l.keyPasswordFile != "" && cert == "":
		return nil, usage("--key-password-file needs --cert")
	case !on:
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: p.roots, Certificates: p.keyPairs}
	if p.anyHost {
		a.note("warning: %s turns off the check of host names: any certificate of a trusted CA is accepted", endpointIdentification)
		verifyChainOnly(cfg)
	}
	var err error
	if ca != "" {
		cfg.RootCAs, err = certs.ReadPool(ca, os.ReadFile)
		if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
			return nil, pathError(err)
		} else if err != nil {
			return nil, &failure{code: exitConfig, err: err}
		}
	}
	if cert == "" {
		return cfg, nil
	}
	password := []byte(p.keyPassword)
	if file := cmp.Or(l.keyPasswordFile, p.KeyPasswordFile); file != "" {
		if password, err = os.ReadFile(file); err != nil {
			return nil, pathError(err)
		}
	}
	cfg.Certificates, err = loadKeyPair(cert, cmp.Or(key, cert), password)
	return cfg, err
}

// loadKeyPair reads the client certificate and its private key, which may be encrypted.
func loadKeyPair(certFile, keyFile string, password []byte) ([]tls.Certificate, error) {
	cert, certErr := os.ReadFile(certFile)
	key, keyErr := os.ReadFile(keyFile)
	var pair tls.Certificate
	err := cmp.Or(certErr, keyErr)
	if err == nil {
		pair, err = certs.KeyPair(cert, key, password)
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, pathError(err)
	case errors.Is(err, certs.ErrKeyPassword):
		return nil, &failure{code: exitConfig, err: fmt.Errorf("%s: %w", keyFile, err), hint: "pass its password with --key-password-file"}
	case err != nil:
		return nil, &failure{code: exitConfig, err: fmt.Errorf("certificate %s: %w", certFile, err),
			hint: "--key names the file with the private key that belongs to it"}
	}
	return []tls.Certificate{pair}, nil
}

// promptPassword reads from the terminal without echo, even if standard input is redirected.
func (a *app) promptPassword(ctx context.Context, prompt string) (string, error) {
	tty, ok := a.in.(*os.File)
	if !ok || !terminal(tty) {
		missing := &failure{code: exitUsage, err: errors.New("there is no password, and no terminal to ask for it"),
			hint: "give --password-file or set " + passwordVariable}
		if !terminal(a.err) {
			return "", missing
		}
		var err error
		if tty, err = os.OpenFile("/dev/tty", os.O_RDWR, 0); err != nil {
			return "", missing
		}
		defer tty.Close()
	}
	fd := int(tty.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(a.err, prompt)
	type input struct {
		text []byte
		err  error
	}
	typed := make(chan input, 1)
	go func() { // ends with the process: a read of a terminal cannot be interrupted
		text, err := term.ReadPassword(fd)
		typed <- input{text, err}
	}()
	select {
	case got := <-typed:
		fmt.Fprintln(a.err)
		if got.err == nil && len(got.text) == 0 {
			got.err = usage("the password is empty")
		}
		return string(got.text), got.err
	case <-ctx.Done():
		return "", errors.Join(ctx.Err(), term.Restore(fd, before))
	}
}

// registerAs adds --as to a command whose --user names its target instead of the caller.
func (a *app) registerAs(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.login.user, "as", "", "User to authenticate as; --user in other commands ("+userVariable+")")
}
