package servercmd

import (
	"cmp"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/transport/certs"
)

// devClient is the user that the client's certificate names.
const devClient = "dev-client"

type certDevView struct {
	APIVersion string   `json:"apiVersion"`
	CA         string   `json:"ca"`
	CAKey      string   `json:"caKey"`
	Node       string   `json:"node"`
	NodeKey    string   `json:"nodeKey"`
	Client     string   `json:"client"`
	ClientKey  string   `json:"clientKey"`
	Hosts      []string `json:"hosts"` // SANs of the node certificate
	Ends       string   `json:"ends"`  // RFC 3339; of the certificates, not of the CA

	added bool // only Node and NodeKey are new
}

// Table prints settings to paste, not columns.
func (v *certDevView) Table(w io.Writer, _ bool) {
	who := "Every node"
	if v.added {
		who = "The new node"
	}
	fmt.Fprintf(w, `# %[8]s, for TLS between nodes. To move a running cluster, begin with mode: accept.
cluster:
  tls:
    cert_file: %[1]q
    key_file: %[2]q
    ca_file: %[3]q

# %[8]s, for clients. They reach it as %[6]s.
listeners:
  internal: {} # keep your existing settings for this listener, if any
  external:
    tls:
      cert_file: %[1]q
      key_file: %[2]q
      client_ca_file: %[3]q
      client_auth: requested

# Clients: this is User:CN=%[7]s.
#   kcat -X security.protocol=SSL -X ssl.ca.location=%[3]s \
#     -X ssl.certificate.location=%[4]s -X ssl.key.location=%[5]s …
`, v.Node, v.NodeKey, v.CA, v.Client, v.ClientKey, strings.Join(v.Hosts, ", "), devClient, who)
}

func (v *certDevView) Names() []string {
	if v.added {
		return []string{v.Node, v.NodeKey}
	}
	return []string{v.CA, v.CAKey, v.Node, v.NodeKey, v.Client, v.ClientKey}
}

// NewCertCommand returns the cert command.
func NewCertCommand(a *cli.App) *cobra.Command {
	return cli.Group("cert", "Generate certificates", nil, newCertDev(a))
}

func newCertDev(a *cli.App) *cobra.Command {
	var hosts []string
	var days int
	var node string
	cmd := &cobra.Command{Use: "dev DIR", Short: "Generate a development CA with node and client certificates",
		Args: cli.Takes(1, 1, "a directory"),
		Long: "Generate a CA and TLS certificates for development, and print the settings to paste. All nodes use the same certificate.\n" +
			"Copy the node's files and ca.pem to every node, and keep ca.key secret: it can issue node certificates.\n\n" +
			"--node issues one more node certificate from the CA in DIR, for a node that joins later. No existing file is changed.",
		Example: "  cordwood cert dev certs --host n1 --host n2 --host n3\n  cordwood cert dev certs --node n4 --host n4",
		RunE: func(cmd *cobra.Command, args []string) error {
			if days < 1 || days > 3650 {
				return cli.Usage("--days must be from 1 to 3650")
			}
			till := time.Now().AddDate(0, 0, days)
			v, err := newCertDevView(args[0], hosts, till)
			if err != nil {
				return err
			}
			hint := "--node NAME issues a certificate for a new node from this CA; for a new CA, name another directory"
			if cmd.Flags().Changed("node") {
				hint, err = "choose another name for --node", addDevNode(a, v, node, till)
			} else {
				err = makeDevCertificates(v, till)
			}
			if errors.Is(err, fs.ErrExist) {
				return &cli.Failure{Code: cli.ExitExists, Err: err, Hint: hint}
			}
			if err != nil {
				return err
			}
			return a.Print(v)
		}}
	cmd.Flags().StringVar(&node, "node", "", "Issue node-NAME.pem and node-NAME.key from the existing CA")
	cmd.Flags().StringSliceVar(&hosts, "host", nil,
		"Name or address by which clients reach a node; may be repeated (localhost is always included)")
	cmd.Flags().IntVar(&days, "days", 365, "How long the certificates are valid")
	return a.Shaped(cmd, &certDevView{})
}

// newCertDevView names the files in dir and the hosts of the node certificate.
func newCertDevView(dir string, hosts []string, till time.Time) (*certDevView, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	v := &certDevView{
		APIVersion: cli.APIVersion, CA: in("ca.pem"), CAKey: in("ca.key"), Node: in("node.pem"), NodeKey: in("node.key"),
		Client: in("client.pem"), ClientKey: in("client.key"), Ends: till.UTC().Format(time.RFC3339),
	}
	for _, h := range append([]string{"localhost", "127.0.0.1", "::1"}, hosts...) {
		if !slices.Contains(v.Hosts, h) {
			v.Hosts = append(v.Hosts, h)
		}
	}
	return v, nil
}

// makeDevCertificates generates a CA with a node and a client certificate.
func makeDevCertificates(v *certDevView, till time.Time) error {
	ca, err := certs.NewAuthority("cordwood dev", till.AddDate(9, 0, 0))
	if err != nil {
		return err
	}
	node, nodeKey, err := issueNode(ca, v.Hosts, till)
	if err != nil {
		return err
	}
	client, clientKey, err := ca.Issue(certs.Leaf{Subject: pkix.Name{CommonName: devClient}, Till: till})
	if err != nil {
		return err
	}
	caKey, err := ca.Key()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(v.CA), 0o700); err != nil {
		return err
	}
	return writeAllNew(v.Names(), ca.PEM, caKey, node, nodeKey, client, clientKey)
}

var devNodeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// addDevNode issues a node certificate from the existing CA.
func addDevNode(a *cli.App, v *certDevView, name string, till time.Time) error {
	if !devNodeName.MatchString(name) {
		return cli.Usage(fmt.Sprintf("--node %q: write 1 to 64 letters, digits, dots, dashes and underscores", name))
	}
	caCert, certErr := os.ReadFile(v.CA)
	caKey, keyErr := os.ReadFile(v.CAKey)
	if err := cmp.Or(certErr, keyErr); errors.Is(err, fs.ErrNotExist) {
		return &cli.Failure{Code: cli.ExitNotFound, Err: err, Hint: "--node needs the directory with ca.pem and ca.key that cert dev created"}
	} else if err != nil {
		return err
	}
	ca, err := certs.LoadAuthority(caCert, caKey)
	if err != nil {
		return cli.NewFailure(cli.ExitConfig, "%s and %s: %w", v.CA, v.CAKey, err)
	}
	if expiry := ca.NotAfter(); expiry.Before(time.Now()) {
		return cli.NewFailure(cli.ExitConfig, "%s: the CA expired on %s", v.CA, expiry.UTC().Format(time.RFC3339))
	} else if expiry.Before(till) {
		till, v.Ends = expiry, expiry.UTC().Format(time.RFC3339)
		a.Note("the certificate expires with the CA, on %s", v.Ends)
	}
	cert, key, err := issueNode(ca, v.Hosts, till)
	if err != nil {
		return err
	}
	base := filepath.Join(filepath.Dir(v.CA), "node-"+name)
	v.Node, v.NodeKey, v.added = base+".pem", base+".key", true
	return writeAllNew(v.Names(), cert, key)
}

func issueNode(ca *certs.Authority, hosts []string, till time.Time) (cert, key []byte, err error) {
	defaults, _ := configs.Defaults()
	return ca.Issue(certs.Leaf{
		Subject: pkix.Name{CommonName: "cordwood node"}, Hosts: append([]string{defaults.Cluster.TLS.PeerName}, hosts...), Till: till,
	})
}

// writeAllNew writes all files, or none if one of them exists.
func writeAllNew(names []string, texts ...[]byte) error {
	for _, name := range names {
		if _, err := os.Lstat(name); err == nil {
			return fmt.Errorf("%s: %w", name, fs.ErrExist)
		}
	}
	for i, name := range names {
		if err := writeNew(name, texts[i]); err != nil {
			return err
		}
	}
	return nil
}

// writeNew creates a file with mode 0600, and fails if it exists.
func writeNew(name string, text []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}
