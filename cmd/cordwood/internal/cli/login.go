package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"cordwood/configs/textfile"
	"cordwood/transport/certs"
	"cordwood/transport/client"
)

// Environment variables for the SASL credentials.
const (
	UserVariable     = "CORDWOOD_USER"
	PasswordVariable = "CORDWOOD_PASSWORD"
)

// LoginFlags configure TLS and SASL.
type LoginFlags struct {
	Profile      string
	user         string
	passwordFile string
	mechanism    string
	tls          bool
	ca           string
	cert, key    string

	CommandConfig   string
	keyPasswordFile string
}

func (l *LoginFlags) register(f *pflag.FlagSet) {
	f.StringVar(&l.Profile, "profile", "", "Profile with brokers and credentials (see cordwood profile); empty: none ("+ProfileVariable+")")
	f.StringVar(&l.CommandConfig, "command-config", "", "Kafka client.properties file with brokers, SASL and TLS; replaces the profile")
	f.StringVar(&l.user, "user", "", "SASL user name ("+UserVariable+")")
	f.StringVar(&l.passwordFile, "password-file", "",
		"File with the user's password, or with a token for OAUTHBEARER (or "+PasswordVariable+", or the terminal)")
	f.StringVar(&l.mechanism, "mechanism", "", "SASL mechanism: "+strings.Join(client.Mechanisms, ", ")+" (default: the first)")
	f.BoolVar(&l.tls, "tls", false, "Use TLS; --ca and --cert do so too")
	f.StringVar(&l.ca, "ca", "", "PEM file with the CAs that sign the nodes' certificates (default: those of the system)")
	f.StringVar(&l.cert, "cert", "", "PEM file with the client certificate, for mutual TLS")
	f.StringVar(&l.keyPasswordFile, "key-password-file", "", "File with the password of an encrypted PKCS#8 private key")
	f.StringVar(&l.key, "key", "",
		"PEM file with the certificate's private key, if --cert does not hold it (produce has another --key: put it before)")
}

// ClientOptions resolves addresses and credentials from the flags, the environment, the profile and the defaults, in this order. The
// first call may prompt for a password, so make it before starting a timeout.
func (a *App) ClientOptions(ctx context.Context) (client.Options, error) {
	a.optionsOnce.Do(func() { a.options, a.optionsErr = a.resolveOptions(ctx) })
	return a.options, a.optionsErr
}

func (a *App) resolveOptions(ctx context.Context) (o client.Options, err error) {
	p, err := a.profile()
	if err != nil {
		return o, err
	}
	a.warnOfOverriddenProfile()
	// A variable overrides a profile, but not a value in the file that --command-config names.
	variable := func(name string, inFile bool) string {
		if inFile && a.Login.CommandConfig != "" {
			return ""
		}
		return strings.TrimSpace(a.Variable(name))
	}
	o.Seeds = SplitBrokers(a.Brokers...)
	if !a.Given("brokers") && len(p.Brokers) > 0 && variable(BrokersVariable, true) == "" {
		o.Seeds = SplitBrokers(p.Brokers...)
	}
	if o.TLS, err = a.TLSConfig(p); err != nil {
		return o, err
	}
	l := &a.Login
	o.Mechanism = strings.ToUpper(cmp.Or(l.mechanism, p.Mechanism))
	if o.Mechanism != "" && !slices.Contains(client.Mechanisms, o.Mechanism) {
		return o, Usage(fmt.Sprintf("--mechanism %s: write one of %s", o.Mechanism, strings.Join(client.Mechanisms, ", ")))
	}
	if o.Mechanism == client.AWSMSKIAM {
		o.AWS, err = a.awsKeys(p)
		return o, err
	}
	o.User = cmp.Or(l.user, variable(UserVariable, p.User != ""), p.User)
	if !o.LogsIn() {
		if l.passwordFile != "" {
			return o, Usage("--password-file needs --user")
		}
		return o, nil
	}
	file := l.passwordFile
	if file == "" {
		if o.User == p.User && p.Password != "" {
			o.Password = p.Password
			return o, nil
		}
		if password := a.Variable(PasswordVariable); password != "" {
			err = a.usePassword(ctx, &o, func() (string, error) { return password, nil })
			return o, err
		}
		if o.User == p.User { // never use another user's password
			file = p.PasswordFile
		}
	}
	if file != "" {
		read := ReadPassword
		if o.Mechanism == client.OAuthBearer {
			read = readToken
		}
		current := func() (string, error) { return read(file) }
		if textfile.IsStream(file) {
			current = sync.OnceValues(current)
		}
		err = a.usePassword(ctx, &o, current)
		return o, err
	}
	prompt := "Password of " + o.User + ": "
	if o.Mechanism == client.OAuthBearer {
		prompt = "Token: "
	}
	o.Password, err = a.PromptPassword(ctx, prompt)
	return o, err
}

// Given reports whether a global flag was given.
func (a *App) Given(flag string) bool { return a.Global != nil && a.Global.Changed(flag) }

// Variable returns a variable of the environment, empty if it is not set.
func (a *App) Variable(name string) string {
	for _, e := range a.Environ {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			return v
		}
	}
	return ""
}

// TLSConfig returns nil if the nodes are to be reached without TLS.
func (a *App) TLSConfig(p *Profile) (*tls.Config, error) {
	l := &a.Login
	ca, cert, key := cmp.Or(l.ca, p.CA), l.cert, l.key
	if cert == "" {
		cert, key = p.Cert, cmp.Or(key, p.Key)
	}
	on := p.TLS || ca != "" || cert != ""
	if a.Given("tls") {
		on = l.tls
	}
	switch {
	case !on && (l.ca != "" || l.cert != ""):
		return nil, Usage("--tls=false excludes --ca and --cert")
	case key != "" && cert == "":
		return nil, Usage("--key needs --cert")
	case l.keyPasswordFile != "" && cert == "":
		return nil, Usage("--key-password-file needs --cert")
	case !on:
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: p.roots, Certificates: p.keyPairs}
	if p.anyHost {
		a.Note("warning: %s turns off the check of host names: any certificate of a trusted CA is accepted", endpointIdentification)
		verifyChainOnly(cfg)
	}
	var err error
	if ca != "" {
		cfg.RootCAs, err = certs.ReadPool(ca, os.ReadFile)
		if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
			return nil, PathError(err)
		} else if err != nil {
			return nil, &Failure{Code: ExitConfig, Err: err}
		}
	}
	if cert == "" {
		return cfg, nil
	}
	password := []byte(p.keyPassword)
	if file := cmp.Or(l.keyPasswordFile, p.KeyPasswordFile); file != "" {
		if password, err = os.ReadFile(file); err != nil {
			return nil, PathError(err)
		}
	}
	cfg.Certificates, err = loadKeyPair(cert, cmp.Or(key, cert), password)
	return cfg, err
}

// loadKeyPair reads the client certificate and its private key, which may be encrypted.
func loadKeyPair(certFile, keyFile string, password []byte) ([]tls.Certificate, error) {
	cert, certErr := os.ReadFile(certFile)
	key, keyErr := cert, certErr // a pipe can be read only once
	if keyFile != certFile {
		key, keyErr = os.ReadFile(keyFile)
	}
	var pair tls.Certificate
	err := cmp.Or(certErr, keyErr)
	if err == nil {
		pair, err = certs.KeyPair(cert, key, password)
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, PathError(err)
	case errors.Is(err, certs.ErrKeyPassword):
		return nil, &Failure{Code: ExitConfig, Err: fmt.Errorf("%s: %w", keyFile, err), Hint: "pass its password with --key-password-file"}
	case err != nil:
		return nil, &Failure{Code: ExitConfig, Err: fmt.Errorf("certificate %s: %w", certFile, err),
			Hint: "--key names the file with the private key that belongs to it"}
	}
	return []tls.Certificate{pair}, nil
}

// PromptPassword reads from the terminal without echo, even if standard input is redirected.
func (a *App) PromptPassword(ctx context.Context, prompt string) (string, error) {
	tty, ok := a.In.(*os.File)
	if !ok || !Terminal(tty) {
		missing := &Failure{Code: ExitUsage, Err: errors.New("there is no password, and no terminal to ask for it"),
			Hint: "give --password-file or set " + PasswordVariable}
		if !Terminal(a.Err) {
			return "", missing
		}
		var err error
		if tty, err = os.OpenFile("/dev/tty", os.O_RDWR, 0); err != nil {
			return "", missing
		}
		defer func() { _ = tty.Close() }()
	}
	fd := int(tty.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(a.Err, prompt)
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
		fmt.Fprintln(a.Err)
		if got.err == nil && len(got.text) == 0 {
			got.err = Usage("the password is empty")
		}
		return string(got.text), got.err
	case <-ctx.Done():
		return "", errors.Join(ctx.Err(), term.Restore(fd, before))
	}
}

// RegisterAs adds --as to a command whose --user names its target instead of the caller.
func (a *App) RegisterAs(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.Login.user, "as", "", "User to authenticate as; --user in other commands ("+UserVariable+")")
}
