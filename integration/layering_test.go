// Package integration tests Cordwood as a whole. Each directory below it has a doc.go or a comment that says what it tests. The
// tests in this package check the source itself: who imports whom, and whether the names in the documentation exist.
package integration

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A rule lists the packages of this project that a package may import, separated by spaces, and says what that protects. A
// name that ends in / stands for a package and everything below it.
type rule struct{ pkg, imports, reason string }

// The first rule that matches a package applies to it.
var rules = []rule{
	{"logstore/vfs", "", "it is the only way to a disk, for every other package"},
	{"logstore/record", "", "logs, replicas, handlers and connections share its types, so it must depend on none of them"},
	{"logstore/machine", "logstore/vfs", "it measures what a disk can do for a log, without one"},
	{"logstore/store", "", "it stores objects without interpreting them"},
	{"logstore/internal/wal", "logstore/record logstore/vfs", "it stores entries, and leaves their replay to the log"},
	{"logstore", "logstore/internal/wal logstore/record logstore/vfs", "a log stores bytes and does not know what a broker is"},

	{"fsm/access", "", pure},
	{"fsm/clock", "", pure},
	{"fsm/pattern", "", pure},
	{"fsm/ledger", "logstore/record fsm/pattern", pure},
	{"fsm/metadata", "logstore/record fsm/access", pure},
	{"fsm/control", "logstore/record fsm/metadata", pure},
	{"fsm/partition", "logstore/record fsm/metadata", pure},
	{"fsm/promise", "fsm/metadata", pure},
	{"fsm/rejoin", "logstore/record fsm/metadata", pure},
	{"fsm/assign", "logstore/record", pure},
	{"fsm/group", "logstore/record fsm/access fsm/clock fsm/ledger fsm/metadata fsm/assign", pure},
	{"fsm/txn", "logstore/record fsm/clock fsm/ledger fsm/metadata fsm/partition fsm/group", pure},
	{"fsm/share", "logstore/record fsm/metadata fsm/partition fsm/group", pure},
	{"fsm", "fsm/metadata", "it only connects the metadata to raft"},

	{"transport/dialect", "logstore/record fsm/ledger fsm/metadata fsm/partition fsm/group fsm/txn",
		"it encodes and decodes messages, but neither decides nor sends"},
	{"transport/certs", "", "listeners of every kind get their certificates from it"},
	{"transport/certs/certstest", "transport/certs", "tests of ports make their certificates with it"},
	{codec, "", "it knows only Kafka's messages"},
	{"transport/internal/limit", "", "a semaphore does not know what it limits"},
	{clientTraffic, "transport/dialect logstore/record fsm/pattern", "it counts what the handlers tell it"},
	{"transport/login", "transport/internal/limit fsm/access", "nodes and their HTTP server check the same credentials with it"},
	{"transport/api", clientTraffic + " " + codec + " transport/internal/limit fsm/ledger fsm/pattern " +
		"transport transport/dialect transport/login logstore/record fsm/access fsm/metadata fsm/partition fsm/group fsm/txn fsm/share",
		"handlers use logs and replicas only through the interfaces in deps.go"},
	{"transport/api/apitest", "transport transport/api logstore/record fsm/metadata fsm/partition",
		"tests of handlers run without logs and replicas"},
	{diagnosis, clientTraffic + " transport/dialect fsm/control fsm/ledger fsm/metadata fsm/partition fsm/promise fsm/group fsm/share",
		"its verdicts follow from the values that it is given"},
	{"transport/client", diagnosis + " " + clientTraffic +
		" transport/dialect logstore/record fsm/access fsm/metadata fsm/control fsm/promise fsm/group fsm/pattern",
		"it knows a cluster only by its answers"},
	{"transport/client/clienttest", "transport/dialect fsm/metadata fsm/group", "it only imitates the answers of a node"},
	{"transport/admin", "", "it uses the node only through its own interfaces"},
	{"transport/console/internal/search", "transport/client logstore/record", "it examines the batches that it is given"},
	{"transport/console", "transport/console/internal/ transport/client transport/dialect " +
		"fsm/access fsm/metadata fsm/promise logstore/record docs",
		"it shows what any client could learn, and asks with the rights of whoever looks"},
	{"transport/schemas/internal/", "transport/schemas/internal/jsontree", "they convert the bytes that they are given"},
	{"transport/schemas", "transport/schemas/internal/", "it reads what a schema registry describes, and knows no cluster"},
	{"transport/rpc", codec + " transport transport/certs", "it sends requests to other nodes and does not know what they mean"},
	{"transport", codec + " transport/internal/limit logstore/record transport/certs",
		"connections do not know what the requests on them mean"},

	{"cluster/broker", "cluster/ transport/ configs fsm/access fsm/metadata fsm/control fsm/partition fsm/group fsm/txn " +
		"fsm/ledger fsm/promise fsm/rejoin logstore/",
		"it connects the parts of a node, and does not depend on commands or tests"},
	{"cluster/controller/internal/raftstore", "logstore/vfs", "it stores raft's entries without interpreting them"},
	{"cluster/controller", "cluster/controller/internal/ cluster/loop fsm/ logstore/ transport/certs transport/dialect",
		"it does not know the other running parts of a node; cluster/broker connects them"},
	{"cluster/coordinator/internal/shard", "cluster/loop fsm/partition logstore/record", "it runs any coordinator, so it depends on none"},
	{"cluster/coordinator", "cluster/coordinator/internal/ cluster/loop fsm/ logstore/record",
		"it adapts state machines to the runtime, and reaches the replicas only through its Log interface"},
	{"cluster/replica/internal/flow", "logstore/record fsm/control fsm/partition", pure},
	{"cluster/replica/internal/steady", "", "it computes with the times that it is given"},
	{"cluster/replica", "cluster/replica/internal/ cluster/internal/pace cluster/loop fsm/ logstore/ transport/rpc transport/dialect",
		"it does not know the other running parts of a node; cluster/broker connects them"},
	{"cluster/internal/registry/schema", "transport/schemas", "it parses and compares the texts that it is given"},
	{"cluster/internal/registry/state", "", pure},
	{"cluster/internal/registry/rest", "cluster/internal/registry/", "it translates HTTP, and knows the node only through its interfaces"},
	{"cluster/internal/registry", "cluster/internal/registry/ cluster/loop fsm/ledger fsm/metadata logstore/record",
		"it reaches its topic only through its Topic interface"},
	{"cluster/loop", "", "every running part waits with it"},
	{"cluster/", "cluster/internal/pace cluster/loop fsm/ logstore/ transport/dialect",
		"the running parts of a node do not know each other; cluster/broker connects them"},
	{"docs", "", "it only holds pages"},
	{textfile, "", "every package that reads a user's file may import it"},
	{logmsg, "", "every package that logs may import it"},
	{pageguard, "", "every package that has a pool of buffers may import it"},
	{"configs", "", "every part gets its settings as plain values"},

	{"cmd/cordwood/internal/kfaketest", "", "it only wraps a listener"},
	{"cmd/cordwood/internal/kafkafile", "fsm/access logstore/record", "it only decodes files"},
	{"cmd/cordwood/internal/kafkascript", "transport/client", "it translates command lines, and leaves connecting to its caller"},
	{"cmd/cordwood/internal/logcopy", "transport/client transport/dialect fsm/access fsm/metadata fsm/partition logstore/record",
		"it copies between clusters as a client, and does not know what a backup or a mirror is"},
	{"cmd/cordwood/internal/mirror", "cmd/cordwood/internal/logcopy transport/client fsm/access fsm/metadata logstore/record",
		"the copier is a client of both clusters"},
	{"cmd/cordwood/internal/backup", "cmd/cordwood/internal/ transport/client fsm/access fsm/metadata logstore/record logstore/store",
		"it reads and writes clusters as a client"},
	{"cmd/cordwood/internal/scenarios", "integration/harness integration/torture/nemesis transport/client fsm/metadata logstore/vfs",
		"it measures a cluster from outside, like any client"},
	{"cmd/cordwood/internal/pauses", "cmd/cordwood/internal/benchline cmd/cordwood/internal/scenarios integration/systems",
		"it only orders runs and compares their figures"},
	{"cmd/cordwood/internal/benchline", "", "it only formats numbers"},
	{"cmd/cordwood/internal/clitest", "", "the tests of every command package use it"},
	{"cmd/cordwood/internal/faultcmd", commandImports +
		" logstore/machine integration/dev integration/harness integration/lab integration/torture/",
		"it uses only those parts of integration that ship with the binary"},
	{"cmd/", commandImports + " cluster/broker transport/certs transport/schemas fsm/access logstore/record logstore/store",
		"commands start things and print results; only faultcmd starts test clusters"},
	{"integration/harness", "logstore/vfs", "it ships with the binary, and knows a node only as a process"},
	{"integration/torture/", "integration/torture/ integration/harness integration/internal/ " +
		"transport/certs transport/client logstore/record logstore/vfs configs",
		"it ships with the binary, and judges a cluster from outside, like any client"},
	{"integration/lab", "integration/harness integration/internal/ondisk integration/torture/ transport/client transport/console logstore/vfs",
		"it ships with the binary, and breaks a cluster from outside"},
	{"integration/dev", "integration/harness integration/internal/frame integration/internal/wait integration/torture/ " +
		"transport transport/client transport/console",
		"it ships with the binary, and injects faults between clients and unchanged nodes"},
	{"integration/internal/fakes3", "logstore/store", shared},
	{"integration/internal/frame", "", shared},
	{"integration/internal/ondisk", "logstore/record", shared},
	{"integration/internal/proc", "", shared},
	{"integration/internal/wait", "", shared},
	{"integration/", "*", "tests may use everything"},
}

// These may be imported by every package that does I/O, without being listed in its rule.
const textfile, logmsg, pageguard = "configs/textfile", "configs/logmsg", "configs/pageguard"

const commandImports = "cmd/cordwood/internal/ configs transport/client fsm/metadata fsm/promise logstore/vfs"

const diagnosis = "transport/internal/diagnosis"

const codec = "transport/internal/codec"

const clientTraffic = "transport/internal/traffic"

const pure = "it decides from its arguments alone, so that the simulation can run it"

const shared = "every test program may use it, and so may those that ship with the binary"

// impure are packages that pure code must not import.
var impure = []string{
	"os", "net", "net/http", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "log/slog", "log",
	"github.com/twmb/franz-go/pkg/kgo",
}

// pureOutsideFSM are the other packages that only compute.
var pureOutsideFSM = []string{"cluster/internal/registry/state", "cluster/replica/internal/flow", diagnosis}

// only lists libraries that no other packages may import.
var only = map[string][]string{
	"github.com/hashicorp/raft":           {"fsm", "cluster/controller", "cluster/controller/internal/raftstore"},
	"github.com/hashicorp/raft-boltdb/v2": {"cluster/controller"},
	"github.com/hashicorp/memberlist":     {"cluster/membership"},
	"github.com/spf13/viper":              {"configs"},
	"github.com/minio/crc64nvme":          {"cmd/cordwood/internal/backup"},
	"github.com/minio/minio-go/v7":        {"logstore/store"},
}

const module = "cordwood"

func matches(pattern, pkg string) bool {
	tree, isTree := strings.CutSuffix(pattern, "/")
	return pattern == "*" || pkg == tree || isTree && strings.HasPrefix(pkg, pattern)
}

// listed is what go list reports about a package.
type listed struct {
	Dir, ImportPath, Export string
	GoFiles, Imports, Deps  []string
}

func (p listed) path() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
}

// listings holds the results of go list, by its arguments. The tests that use it do not run in parallel.
var listings = map[string][]listed{}

// packages runs go list with these arguments, once.
func packages(t *testing.T, args ...string) []listed {
	t.Helper()
	key := strings.Join(args, " ")
	if all, ok := listings[key]; ok {
		return all
	}
	cmd := exec.Command("go", append([]string{"list", "-json=Dir,ImportPath,Export,GoFiles,Imports,Deps"}, args...)...)
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []listed
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := dec.Decode(&p); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	if len(all) < 5 {
		t.Fatalf("go list named only %d packages", len(all))
	}
	listings[key] = all
	return all
}

func TestPackagesImportOnlyWhatTheRulesAllow(t *testing.T) {
	type permission struct{ pkg, imports string }
	used := map[permission]bool{}
	for _, p := range packages(t, "./...") {
		pkg := p.path()
		i := slices.IndexFunc(rules, func(r rule) bool { return matches(r.pkg, pkg) })
		if i < 0 {
			t.Errorf("there is no rule for %s: add one here", pkg)
			continue
		}
		used[permission{rules[i].pkg, ""}] = true
		for _, path := range p.Imports {
			if owners, ok := only[path]; ok {
				if !slices.Contains(owners, pkg) {
					t.Errorf("%s must not import %s: only %s may", pkg, path, strings.Join(owners, " and "))
				}
				continue
			}
			imported, ours := strings.CutPrefix(path, module+"/")
			unrestricted := imported == textfile || imported == logmsg || imported == pageguard
			if !ours || unrestricted && rules[i].reason != pure {
				continue
			}
			allowed := strings.Fields(rules[i].imports)
			j := slices.IndexFunc(allowed, func(pattern string) bool { return matches(pattern, imported) })
			if j < 0 {
				t.Errorf("%s must not import %s: %s", pkg, imported, rules[i].reason)
				continue
			}
			used[permission{rules[i].pkg, allowed[j]}] = true
		}
	}
	for _, r := range rules {
		if !used[permission{r.pkg, ""}] {
			t.Errorf("the rule for %s applies to no package: remove it, or move it up if an earlier rule matches too", r.pkg)
			continue
		}
		for _, imports := range strings.Fields(r.imports) {
			if !used[permission{r.pkg, imports}] {
				t.Errorf("the rule for %s allows %s, which is not imported: remove it from the rule", r.pkg, imports)
			}
		}
	}
}

// The packages below fsm get the time as an argument and leave goroutines to their callers, so that the simulation can run them.
func TestPackagesBelowFSMArePure(t *testing.T) {
	clock := []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}
	for _, p := range packages(t, "./...") {
		if !strings.HasPrefix(p.path(), "fsm/") && !slices.Contains(pureOutsideFSM, p.path()) {
			continue
		}
		for _, path := range p.Imports {
			if slices.Contains(impure, path) {
				t.Errorf("%s must not import %s: %s", p.path(), path, pure)
			}
		}
		each(t, p, func(fset *token.FileSet, n ast.Node) {
			switch n := n.(type) {
			case *ast.GoStmt, *ast.ChanType, *ast.SelectStmt:
				t.Errorf("%s: no goroutines and channels here: %s", fset.Position(n.Pos()), pure)
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clock, n.Sel.Name) {
					t.Errorf("%s: take the time as an argument instead of calling time.%s: %s", fset.Position(n.Pos()), n.Sel.Name, pure)
				}
			}
		})
	}
}

// A package that exports a single name to a single importer makes the code harder to follow, not easier.
func TestNoPackageExistsForOneNameAndOneImporter(t *testing.T) {
	all := packages(t, "./...")
	for _, p := range all {
		importers := 0
		for _, q := range all {
			if slices.Contains(q.Imports, p.ImportPath) {
				importers++
			}
		}
		if importers != 1 || p.path() == "docs" { // files can be embedded only from their own directory
			continue
		}
		names := 0
		each(t, p, func(_ *token.FileSet, n ast.Node) {
			var declared []*ast.Ident
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					declared = append(declared, n.Name)
				}
			case *ast.TypeSpec:
				declared = append(declared, n.Name)
			case *ast.ValueSpec:
				declared = n.Names
			}
			for _, id := range declared {
				if id.IsExported() {
					names++
				}
			}
		})
		if names <= 1 {
			t.Errorf("%s exports %d name and only one package imports it: move the code there", p.path(), names)
		}
	}
}

// each calls f for every node in the syntax trees of a package, without its tests.
func each(t *testing.T, p listed, f func(*token.FileSet, ast.Node)) {
	t.Helper()
	fset := token.NewFileSet()
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if n != nil {
				f(fset, n)
			}
			return true
		})
	}
}
