package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"cordwood/configs/textfile"
)

// profileVariable is the environment variable for --profile.
const profileVariable = "CORDWOOD_PROFILE"

// profile is one cluster in the profile file. Relative paths start at that file's directory.
type profile struct {
	Brokers      brokerList `yaml:"brokers"`
	TLS          bool       `yaml:"tls"`
	CA           string     `yaml:"ca"`
	Cert         string     `yaml:"cert"`
	Key          string     `yaml:"key"`
	User         string     `yaml:"user"`
	PasswordFile string     `yaml:"password_file"`
	Mechanism    string     `yaml:"mechanism"`

	KeyPasswordFile string `yaml:"key_password_file"`
	AWSAuth         string `yaml:"aws_auth"` // with AWS_MSK_IAM; as --s3-auth

	// Only from --command-config:
	password, keyPassword string
	roots                 *x509.CertPool    // instead of CA
	keyPairs              []tls.Certificate // instead of Cert
	anyHost               bool              // the nodes' host names are not verified
}

// brokerList is a sequence of addresses, or one string with commas as in bootstrap.servers.
type brokerList []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *brokerList) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*l = splitBrokers(n.Value)
		return nil
	}
	return n.Decode((*[]string)(l))
}

type profileFile struct {
	Current  string              `yaml:"current"`
	Profiles map[string]*profile `yaml:"profile"`

	path string
	text []byte
}

const profileExample = `  profile:
    production:
      brokers: [n1.example.org:9094, n2.example.org:9094]
      tls: true
      ca: production-ca.pem            # beside this file
      user: alice
      password_file: production.password
    laptop:
      brokers: [localhost:19092]`

// profilePath is ~/.config/cordwood/cordwood.yaml, or the same below XDG_CONFIG_HOME.
func (a *app) profilePath() (string, error) {
	base := a.variable("XDG_CONFIG_HOME")
	if base == "" {
		home := a.variable("HOME")
		if home == "" {
			return "", errors.New("neither HOME nor XDG_CONFIG_HOME is set, so there is no file with profiles")
		}
		base = filepath.Join(home, ".config")
	}
	return filepath.Join(base, "cordwood", "cordwood.yaml"), nil
}

// profiles reads the file of profiles. It is empty if there is none.
func (a *app) profiles() (*profileFile, error) {
	path, err := a.profilePath()
	if err != nil {
		return &profileFile{}, nil //nolint:nilerr // selecting a profile then fails as unknown
	}
	f := &profileFile{path: path}
	if f.text, err = textfile.Read(path); errors.Is(err, fs.ErrNotExist) {
		return f, nil
	} else if err != nil {
		return nil, err
	}
	d := yaml.NewDecoder(bytes.NewReader(f.text))
	d.KnownFields(true)
	if err := d.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		var typeErr *yaml.TypeError
		text := err.Error()
		if errors.As(err, &typeErr) {
			text = strings.ReplaceAll(strings.Join(typeErr.Errors, "; "), " in type main.profileFile", "")
			text = strings.ReplaceAll(text, " in type main.profile", "")
		} else if bytes.Contains(f.text, []byte("\n\t")) {
			text += "; indent YAML with spaces, not tabs"
		}
		return nil, &failure{code: exitConfig, err: fmt.Errorf("%s: %s", path, strings.TrimPrefix(text, "yaml: ")),
			hint: "see cordwood profile --help for an example"}
	}
	for _, p := range f.Profiles {
		if p != nil {
			for _, name := range []*string{&p.CA, &p.Cert, &p.Key, &p.PasswordFile, &p.KeyPasswordFile} {
				*name = a.resolvePath(path, *name)
			}
		}
	}
	return f, nil
}

// resolvePath expands ~/ in name, or resolves it relative to the profile file.
func (a *app) resolvePath(path, name string) string {
	if rest, ok := strings.CutPrefix(name, "~/"); ok {
		return filepath.Join(a.variable("HOME"), rest)
	}
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(path), name)
}

// chosen is the name of the profile that commands use, and what chose it. Both are empty without one.
func (a *app) chosen(f *profileFile) (name, by string) {
	if a.given("profile") {
		return a.login.profile, "--profile"
	}
	for _, e := range a.environ {
		if v, ok := strings.CutPrefix(e, profileVariable+"="); ok {
			return strings.TrimSpace(v), profileVariable
		}
	}
	if f.Current != "" {
		return f.Current, f.path
	}
	return "", ""
}

// profile returns the profile that commands use, an empty one without any.
func (a *app) profile() (*profile, error) {
	if a.login.commandConfig != "" {
		return a.commandConfig()
	}
	f, err := a.profiles()
	if err != nil {
		return nil, err
	}
	name, by := a.chosen(f)
	if name == "" {
		return &profile{}, nil
	}
	if p := f.Profiles[name]; p != nil {
		return p, nil
	}
	return nil, f.unknown(name, by)
}

func (f *profileFile) unknown(name, by string) error {
	e := newFailure(exitNotFound, "there is no profile %q, which %s names", name, by)
	if e.hint = "write it to " + f.path + "; see cordwood profile --help"; len(f.Profiles) > 0 {
		e.hint = "profiles are " + strings.Join(sortedKeys(f.Profiles), ", ")
	}
	return e
}
