package applycmd

import (
	"encoding/json"
	"fmt"
	"strconv"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// File is the desired state of a cluster. The JSON names are the keys of the YAML file, and a field without omitempty is required.
type File struct {
	APIVersion string              `json:"apiVersion,omitempty"`
	Topics     map[string]*topic   `json:"topics,omitempty"`
	Users      map[string]*user    `json:"users,omitempty"`
	ACLs       []*acl              `json:"acls,omitempty"`
	Quotas     []*quota            `json:"quotas,omitempty"`
	Groups     map[string]*group   `json:"groups,omitempty"`
	Schemas    map[string]*subject `json:"schemas,omitempty"`
	// Incomplete lists what export could not see. In YAML it writes comments instead.
	Incomplete []string `json:"incomplete,omitempty"`

	needsACLs *position // the first entry that does; set by check
}

func newFile() *File {
	return &File{Topics: map[string]*topic{}, Users: map[string]*user{}, Groups: map[string]*group{}, Schemas: map[string]*subject{}}
}

func (f *File) empty() bool {
	return len(f.Topics)+len(f.Users)+len(f.ACLs)+len(f.Quotas)+len(f.Groups)+len(f.Schemas) == 0
}

// incompleteComment begins each comment in which export says what the file lacks.
const incompleteComment = "# incomplete: "

// position is where an entry begins.
type position struct {
	path string
	line int
}

func (p *position) setPosition(at position) { *p = at }
func (p position) where() position          { return p }
func (p position) String() string           { return fmt.Sprintf("%s:%d", p.path, p.line) }

// errorf returns the error for an invalid entry.
func (p position) errorf(format string, args ...any) error {
	return cli.NewFailure(cli.ExitConfig, "%s: %w", p, fmt.Errorf(format, args...))
}

// filePath names another file. The decoder resolves it against the directory of the file that has it.
type filePath string

type topic struct {
	position
	Partitions  int32    `json:"partitions,omitempty"`  // 0: the cluster's default, or as it is
	Replication int16    `json:"replication,omitempty"` // likewise
	Force       bool     `json:"force,omitempty"`       // as topic create --force
	Configs     settings `json:"configs,omitempty"`
	Unset       []string `json:"unset,omitempty"`     // configs that return to the cluster's default
	Inherited   []string `json:"inherited,omitempty"` // configs for which an equal default of the cluster will do
}

type user struct {
	position
	PasswordFile     filePath `json:"passwordFile,omitempty"`
	PasswordVariable string   `json:"passwordVariable,omitempty"`
	Super            *bool    `json:"super,omitempty"`        // nil: as it is
	CompleteACLs     bool     `json:"completeAcls,omitempty"` // its ALLOW ACLs that the file lacks are revoked
}

type acl struct {
	position
	Principal  string   `json:"principal"`
	Resource   string   `json:"resource"`
	Name       string   `json:"name,omitempty"`
	Pattern    string   `json:"pattern,omitempty"` // empty: prefixed if Name ends in *, as in acl add
	Operations []string `json:"operations"`
	Permission string   `json:"permission,omitempty"`
	Host       string   `json:"host,omitempty"`

	rules []access.Rule // set by check
}

type quota struct {
	position
	User     string   `json:"user,omitempty"`
	ClientID string   `json:"clientId,omitempty"`
	IP       string   `json:"ip,omitempty"`
	Limits   settings `json:"limits"`

	change access.QuotaChange // set by check
}

type group struct {
	position
	Configs settings `json:"configs,omitempty"`
	Unset   []string `json:"unset,omitempty"`
}

type subject struct {
	position
	Compatibility string     `json:"compatibility,omitempty"`
	Versions      []*version `json:"versions"` // oldest first
}

type version struct {
	position
	Type       string       `json:"type,omitempty"`
	File       filePath     `json:"file,omitempty"`
	Schema     string       `json:"schema,omitempty"`
	References []*reference `json:"references,omitempty"`
}

// reference names an imported schema. If the file has the subject, Version counts its versions in the file, because the numbers in a
// registry depend on what was deleted there.
type reference struct {
	position
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// settings are configs or quotas by name.
type settings map[string]*value

func (s settings) sorted() (list []client.Setting) {
	for _, name := range cli.SortedKeys(s) {
		list = append(list, client.Setting{Name: name, Value: s[name].text})
	}
	return list
}

// value is the text of a setting as it was typed: YAML's rules for numbers do not apply.
type value struct {
	position
	text string
}

// MarshalJSON writes integers and booleans without quotes.
func (v *value) MarshalJSON() ([]byte, error) {
	n, err := strconv.ParseInt(v.text, 10, 64)
	isInteger := err == nil && strconv.FormatInt(n, 10) == v.text
	if isInteger || v.text == "true" || v.text == "false" {
		return []byte(v.text), nil
	}
	return json.Marshal(v.text)
}

func settingsOf(values map[string]string) settings {
	s := settings{}
	for name, text := range values {
		s[name] = &value{text: text}
	}
	return s
}
