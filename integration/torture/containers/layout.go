package containers

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"cordwood/integration/harness"
)

// object is a mapping of a compose file.
type object = map[string]any

// layout is a compose file as compose itself resolves it, with variables replaced and absolute paths.
type layout struct {
	top   object
	nodes []node // by id
}

// node is a service that runs a node of the cluster.
type node struct {
	service  string
	id       int
	program  []string // the command line before serve
	args     []string // serve and everything after it
	user     string   // "uid:gid", "uid" or empty
	target   string   // mount point of the volume with the data directory
	listener string   // name of the listener for clients on this machine
	port     string   // port of this listener in the container
	host     int      // port of this machine that leads to the listener

	ports map[harness.Port]uint16 // in the container
}

// image is what an image defines for its containers.
type image struct {
	Entrypoint []string
	Cmd        []string
	User       string
}

// Names in a node's volume. The journal and the rules of development mode are beside the data directory.
const (
	dataName = "data"
	bootName = "boot_id"
)

// readLayout reads the output of `compose config`.
func readLayout(text []byte) (*layout, error) {
	l := &layout{}
	if err := yaml.Unmarshal(text, &l.top); err != nil {
		return nil, fmt.Errorf("read the output of compose: %w", err)
	}
	if l.top == nil {
		l.top = object{}
	}
	if _, ok := l.top["services"].(object); !ok {
		return nil, fmt.Errorf("the file has no services")
	}
	return l, nil
}

// services returns the services of the file, by name.
func (l *layout) services() object {
	services, _ := l.top["services"].(object)
	return services
}

// images returns the images that the services use.
func (l *layout) images() (names []string) {
	for _, s := range l.services() {
		if name := text(field(s, "image")); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// findNodes finds the services that run `cordwood serve`, and their configuration.
func (l *layout) findNodes(images map[string]image) error {
	var missing error // first missing image of a service that may run a node
	for _, name := range slices.Sorted(maps.Keys(l.services())) {
		s := l.services()[name]
		of, exists := images[text(field(s, "image"))]
		entry, command := words(field(s, "entrypoint")), words(field(s, "command"))
		if !exists {
			why := fmt.Errorf("image %q of service %s does not exist on this machine: build it first", text(field(s, "image")), name)
			if slices.Contains(command, "serve") || slices.Contains(entry, "serve") {
				return why
			}
			if len(entry) == 0 && missing == nil {
				missing = why
			}
		}
		if len(entry) == 0 {
			entry = of.Entrypoint
			if len(command) == 0 {
				command = of.Cmd
			}
		}
		line := append(slices.Clone(entry), command...)
		at := slices.Index(line, "serve")
		if at < 1 || path.Base(line[0]) != "cordwood" {
			continue
		}
		n := node{service: name, program: line[:at], args: line[at:], user: text(field(s, "user"))}
		if n.user == "" {
			n.user = of.User
		}
		if mode := text(field(s, "network_mode")); mode != "" && mode != "bridge" {
			return fmt.Errorf("service %s has network_mode %s: torture can only cut off nodes with a network of their own", name, mode)
		}
		if err := n.configure(s); err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		}
		l.nodes = append(l.nodes, n)
	}
	if missing != nil && len(l.nodes) == 0 {
		return missing
	}
	if len(l.nodes) == 0 {
		return fmt.Errorf("no service in the file runs `cordwood serve`")
	}
	slices.SortFunc(l.nodes, func(a, b node) int { return a.id - b.id })
	for i, n := range l.nodes[1:] {
		if l.nodes[i].id == n.id {
			return fmt.Errorf("services %s and %s both run node %d", l.nodes[i].service, n.service, n.id)
		}
	}
	return nil
}

// field returns a field of a mapping, or nil if there is none or of is no mapping.
func field(of any, name string) any {
	m, _ := of.(object)
	return m[name]
}

// text returns a scalar as text, or "" for anything else.
func text(v any) string {
	switch v := v.(type) {
	case nil, object, []any:
		return ""
	case string:
		return v
	default:
		return fmt.Sprint(v)
	}
}

// words reads a command: a list, or a line without quotes.
func words(v any) (out []string) {
	switch v := v.(type) {
	case []any:
		for _, w := range v {
			out = append(out, text(w))
		}
	case string:
		out = strings.Fields(v)
	}
	return out
}

// pairs reads an environment or labels: a mapping, or a list of key=value.
func pairs(v any) map[string]string {
	out := map[string]string{}
	switch v := v.(type) {
	case object:
		for key, value := range v {
			out[key] = text(value)
		}
	case []any:
		for _, w := range v {
			key, value, _ := strings.Cut(text(w), "=")
			out[key] = value
		}
	}
	return out
}

// mount is a volume or a path of the host that is mounted in a container.
type mount struct{ source, target string }

// mounts reads the volumes of a service, in the short and the long syntax.
func mounts(v any) (out []mount) {
	list, _ := v.([]any)
	for _, m := range list {
		switch m := m.(type) {
		case string:
			parts := strings.SplitN(m, ":", 3)
			if len(parts) == 1 {
				parts = []string{"", parts[0]}
			}
			out = append(out, mount{parts[0], path.Clean(parts[1])})
		case object:
			out = append(out, mount{text(m["source"]), path.Clean(text(m["target"]))})
		}
	}
	return out
}

// targets returns the container ports that a service publishes.
func targets(v any) (out []string) {
	list, _ := v.([]any)
	for _, p := range list {
		switch p := p.(type) {
		case object:
			out = append(out, text(p["target"]))
		default:
			s, _, _ := strings.Cut(text(p), "/")
			out = append(out, s[strings.LastIndex(s, ":")+1:])
		}
	}
	return out
}

// under reports whether a path is a directory or is inside it.
func under(name, dir string) bool {
	return name == dir || dir == "/" || strings.HasPrefix(name, dir+"/")
}

// numeric returns the ids of a user; false: the user is a name, whose id only the image knows.
func numeric(user string) (uid, gid string, ok bool) {
	if user == "" {
		return "0", "0", true
	}
	uid, gid, ok = strings.Cut(user, ":")
	if !ok {
		gid = "0"
	}
	for _, n := range []string{uid, gid} {
		if _, err := strconv.ParseUint(n, 10, 31); err != nil {
			return "", "", false
		}
	}
	return uid, gid, true
}
