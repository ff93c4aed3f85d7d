package integration

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	releaseCheck = "tools/suites.sh release-check"
	commitAll    = "git add -A && git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m test"
	figures      = "<!-- figures: overview -->\n| 7 ms |\n<!-- end of figures -->\n"
)

// smallProject has a file of each kind that tools/inputs.sh tells apart. Git ignores the files that suites write at its top.
var smallProject = map[string]string{
	".gitignore":                         "/*\n!/*/\n!/*.*\n!/Makefile\n/.cache/\n",
	"go.mod":                             "module cordwood\n\ngo 1.22\n",
	"cmd/cordwood/main.go":               "package main\n\nimport _ \"cordwood/docs\"\n\nfunc main() {}\n",
	"cmd/cordwood/main_darwin.go":        "package main\n",
	"cmd/cordwood/main_test.go":          "package main\n",
	"configs/n1.yaml":                    "id: 1\n",
	"docs/docs.go":                       "package docs\n\nimport \"embed\"\n\n//go:embed operate/*.md\nvar Operate embed.FS\n",
	"docs/operate/embedded.md":           figures,
	"docs/start/guide.md":                figures,
	"README.md":                          figures,
	"integration/internal/e2e/e2e.go":    "package e2e\n",
	"integration/loops/releases_test.go": "package loops\n",
	"integration/measure/results.txt":    "BenchmarkProduce 1 7 ms\n",
}

// repositoryWithSuites makes a repository with smallProject, the scripts of tools/, this table of suites and the Makefile's rule for it.
// It returns a function that runs a command there, requires it to succeed, and returns its standard output.
func repositoryWithSuites(t *testing.T, table string) func(script string) string {
	t.Parallel()
	for _, program := range []string{"git", "make", "setsid"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs " + program)
		}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "tools"), os.DirFS("../tools")))
	_, rule, found := strings.Cut(readFile(t, "../Makefile"), "\n# Each row of tools/suites.txt")
	require.True(t, found, "the Makefile ends with the rule for suites")
	files := maps.Clone(smallProject)
	files["tools/suites.txt"] = table
	files["Makefile"] = "export MODE = 1\nROUNDS ?= 1\nbuild-suites:\n#" + rule
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	env := []string{"GIT_CONFIG_GLOBAL=/dev/null"}
	for _, name := range []string{"PATH", "HOME", "GOCACHE"} {
		env = append(env, name+"="+os.Getenv(name))
	}
	run := func(script string) string {
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, env, &stderr
		out, err := cmd.Output()
		require.NoError(t, err, "%s\n%s%s", script, out, &stderr)
		return string(out)
	}
	run("git init -q && " + commitAll)
	return run
}

// takeRan prints what the suites have appended to the file ran, on one line, and empties the file.
const takeRan = "touch ran && xargs <ran && rm ran"

func TestAChangeVoidsThePassesOfTheSuitesThatReadIt(t *testing.T) {
	run := repositoryWithSuites(t, `unit  | ci | alone | | | figures
	echo unit >>ran
links | ci | alone | | | tree
	echo links >>ran
lint  | ci | alone | | | code
	echo lint >>ran
guide | ci | alone | | | docs/start/guide.md
	echo guide >>ran; : $(ROUNDS)
loops | ci | alone | | |
	echo loops >>ran; : ./integration/loops
`)
	const all, check = "unit links lint guide loops", "tools/suites.sh ci >/dev/null && " + takeRan
	require.Equal(t, all+"\n", run(check))
	product := run("tools/inputs.sh product")
	require.Regexp(t, `^[0-9a-f]{16}\n$`, product)
	for _, c := range []struct {
		kind, change, reruns string
		inProduct            bool
	}{
		{"only the commit", "true", "", false},
		{"a source", "echo // >>cmd/cordwood/main.go", all, true},
		{"a source of another platform", "echo // >>cmd/cordwood/main_darwin.go", all, true},
		{"a dependency", "echo // >>go.mod", all, true},
		{"an embedded page", "echo text >>docs/operate/embedded.md", all, true},
		{"a guide", "echo text >>docs/start/guide.md", "unit links guide", false},
		{"another page", "echo text >>README.md", "unit links", false},
		{"generated tables", "sed -i s/7/8/ README.md docs/*/*.md", "unit", false},
		{"measurements", "sed -i s/7/8/ integration/measure/results.txt", "unit", false},
		{"the end of a table", "sed -i /end.of/d README.md", "unit links", false},
		{"the text after a marker without an end", "sed -i s/8/9/ README.md", "unit links", false},
		{"a unit test", "echo // >>cmd/cordwood/main_test.go", "unit links lint", false},
		{"a file that a command names", "echo // >>integration/loops/releases_test.go", "unit links lint loops", false},
		{"a shared fixture", "echo // >>integration/internal/e2e/e2e.go", all, false},
		{"a file of a new kind", "touch unknown.txt", all, false},
		{"a deleted file", "rm configs/n1.yaml", all, false},
		{"a file's mode", "chmod +x unknown.txt", all, false},
		{"a script that no command names", "echo >>tools/dist.sh", "unit links lint", false},
		{"a command", "sed -i 's/echo loops/echo  loops/' tools/suites.txt", "unit links loops", false},
		{"a variable of a command", "sed -i 's/^ROUNDS.*/ROUNDS ?= 2/' Makefile", "unit links lint guide", false},
		{"an exported variable", "sed -i 's/MODE = 1/MODE = 2/' Makefile", all, false},
	} {
		require.Equal(t, c.reruns+"\n", run(c.change+" && "+commitAll+" && "+check), c.kind)
		before := product
		product = run("tools/inputs.sh product")
		require.Equal(t, c.inProduct, product != before, "whether %s changes the product's hash", c.kind)
	}
	require.Equal(t, "guide\n", run("ROUNDS=3 "+check), "a variable of the environment")
	require.Equal(t, all+"\n", run("CORDWOOD=/bin/true "+check), "another binary for the scripts")
	require.Equal(t, all+"\n", run("touch untracked.txt && "+check), "a file that is not tracked")
	require.Equal(t, all+"\n", run(commitAll+" && "+check), "its commit, from which on a clone has it too")
	require.Equal(t, all+"\n", run("git clone -q . .cache/clone && cd .cache/clone && "+check), "a clean clone")
}

func TestTheSeedAndThePassFollowTheInputsAndTheCalledCommands(t *testing.T) {
	run := repositoryWithSuites(t, `sample | ci         | alone | | |
	$(MAKE) whole SEED=$(seed)
whole  | on-request | alone | | |
	echo $(SEED) >>ran
`)
	const check = commitAll + " && tools/suites.sh ci >/dev/null && " + takeRan
	seed := run(check)
	require.Regexp(t, `^\d+\n$`, seed)
	require.Equal(t, seed, run("git clone -q . .cache/clone && cd .cache/clone && echo text >>README.md && "+check))
	next := run("sed -i 's/>>ran/>> ran/' tools/suites.txt && " + check)
	require.Regexp(t, `^\d+\n$`, next)
	require.NotEqual(t, seed, next)
}

func TestAPassIsNotKeptIfAnInputChangedMeanwhile(t *testing.T) {
	run := repositoryWithSuites(t, "edited | ci | alone | | |\n\techo edited >>ran; echo // >>cmd/cordwood/main.go\n")
	run("tools/suites.sh ci && git checkout -q . && tools/suites.sh ci")
	require.Equal(t, "edited edited\n", run(takeRan))
}

func TestNightlyStartsWithTheOldestPassAndResumesShards(t *testing.T) {
	run := repositoryWithSuites(t, `light   | nightly   | 10    | | |
	echo light >>ran
mutants | nightly/2 | alone | | | | ROUNDS=5
	echo $(SHARD):$(ROUNDS) >>ran; test -e fixed -o $(SHARD) = 1/2
other   | nightly   | 10    | | |
	echo other >>ran
`)
	const nightly, change = "tools/suites.sh nightly ", "echo // >>go.mod && " + commitAll
	run("! " + nightly)
	require.Equal(t, "light 1/2:5 2/2:5 other\n", run(takeRan), "no suite overtakes one that runs alone")
	run("! " + nightly + "'^mutants$'")
	require.Equal(t, "2/2:5\n", run(takeRan), "only the failed shard runs again")
	run(change + " && " + nightly + "light && " + takeRan)
	run("touch fixed && " + change + " && " + nightly + "'mutants|light'")
	require.Equal(t, "2/2:5 1/2:5 light\n", run(takeRan))
}

func TestRaceTestsTheNewestChangesFirstAndNamesWhatItDefers(t *testing.T) {
	run := repositoryWithSuites(t, "")
	run(`printf '\t{"%s", metadata.Level},\n' $(git rev-parse HEAD) >>integration/loops/releases_test.go`)
	for _, name := range []string{"a", "cluster", "b", "c", "sequential"} {
		run("mkdir " + name + " && echo package p >" + name + "/p_test.go && " + commitAll)
	}
	run("echo // comment >>a/p_test.go && " + commitAll)
	// The function stands in for go test, and prints its packages.
	const race = `go() { if [ $1 = test ]; then echo "${@:9}"; else command go "$@"; fi; }; export -f go
		CHANGED=1 SINCE= HALF= SEQUENTIAL='sequential|integration/.*' `
	require.Equal(t, "cordwood/cluster cordwood/c cordwood/b cordwood/a\n", run(race+"WITHIN= tools/race.sh"))
	require.Equal(t, "cordwood/cluster cordwood/c\ncordwood/b cordwood/a\n", run(race+"WITHIN=3600 tools/race.sh"))
	require.Equal(t, "cordwood/cluster cordwood/c\nDEFERRED: make race CHANGED=1 also tests cordwood/b cordwood/a\n",
		run(race+"WITHIN=0 tools/race.sh"))
}

func TestReleaseCheckResumesAndCountsNoSkipAsAPass(t *testing.T) {
	run := repositoryWithSuites(t, `# comment
good    | release-check | alone | | |
	echo good >>ran
flaky   | release-check | alone | | |
	echo flaky >>ran; test -e fixed
absent  | release-check | alone | | no-such-program |
	echo absent >>ran
partial | release-check | alone | | |
	echo SKIPPED: no volumes
`)
	require.Regexp(t, `^good +passed in \d+ s, with \d+ s of CPU time\nflaky +failed.*\nabsent +skipped: needs no-such-program.*\n`+
		`partial +skipped in part: no volumes\n1 of 4 suites passed; this run took \d+ min\n$`, run("! "+releaseCheck))
	require.Contains(t, run("touch fixed && ! "+releaseCheck), "2 of 4 suites passed")
	require.Equal(t, "good\nflaky\nflaky\n", run("cat ran"))
}

func TestCIResumesPrintsItsLogsAndToleratesOnlySkips(t *testing.T) {
	run := repositoryWithSuites(t, `good   | ci | alone | | |
	@echo good >>ran; echo output of good; echo DEFERRED: a part
flaky  | ci | alone | | |
	test -e fixed
absent | ci | alone | | no-such-program |
	echo absent >>ran
`)
	require.Contains(t, run("! tools/suites.sh ci"), "\noutput of good\n")
	require.Regexp(t, `(?ms)^good +passed [^\n]*; deferred: a part$.*^SKIPPED: absent\n2 of 3 suites passed`,
		run("touch fixed && tools/suites.sh ci"))
	require.Equal(t, "good\n", run("cat ran"))
	run("echo >>README.md && tools/suites.sh ci good && tools/suites.sh ci good")
	require.Equal(t, "good\ngood\ngood\n", run("cat ran"), "uncommitted changes keep no result")
}

func TestCIEndsWithTheOutputOfItsFailures(t *testing.T) {
	run := repositoryWithSuites(t, `bad  | ci | alone | | |
	@echo want 1, got 2; echo '  7 s  ok    package'; false
good | ci | alone | | |
	@echo output of good
`)
	require.Regexp(t, `output of good\n\n=== bad has failed\n\+ make bad seed=\d+\nwant 1, got 2\nmake: .*\nbad `, run("! tools/suites.sh ci"))
}

func TestCINamesTheErrorOfAFailedTestInItsLastLines(t *testing.T) {
	run := repositoryWithSuites(t, `bad | ci | alone | | |
	@echo 'a_test.go:7: no room'; echo 'last lines of node 1:'; echo '--- FAIL: TestA'; seq 100; false
`)
	require.Regexp(t, `\nbad +failed.*\n--- FAIL: TestA\n\+ make .*\na_test.go:7: no room\nlast lines of node 1:\n0 of 1 suites.*\n$`,
		run("! tools/suites.sh ci"))
}

func TestCIEndsASuiteThatHangsAndGoesOn(t *testing.T) {
	run := repositoryWithSuites(t, `hangs | ci | alone | | |
	@echo begun; ulimit -c 0; sleep 600
good  | ci | alone | | |
	@echo output of good
`)
	require.Regexp(t, `(?ms)^=== hangs has failed$.*^the suite has not ended within 5 s$.*^hangs +failed[^\n]*\ngood +passed`,
		run("! SUITE_LIMIT=5 tools/suites.sh ci"))
}

func TestOnlySelectsTheSuitesOfOtherChecksToo(t *testing.T) {
	run := repositoryWithSuites(t, `short | release-check | alone | | |
	echo short
long  | nightly       | alone | | |
	echo long
twice | on-request    | alone | | |
	echo twice
`)
	const names = ` | cut -d ' ' -f 1 | xargs`
	require.Equal(t, "short 1\n", run(releaseCheck+names))
	require.Equal(t, "long 1\n", run("tools/suites.sh nightly"+names))
	require.Equal(t, "long twice 2\n", run(releaseCheck+" 'long|twice'"+names))
	run("! tools/suites.sh nightly short")
}

// The suites first and second can end only if they overlap. Each of the others fails unless the suites that it names have ended.
func TestSuitesOverlapOnlyIfTheyFit(t *testing.T) {
	const awaitSecond = `for _ in $$(seq 600); do test -e second && exit; sleep 0.1; done; false`
	run := repositoryWithSuites(t, `first     | release-check | 80    | files | |
	(`+awaitSecond+`) && touch first
heavy     | release-check | 100   |       | |
	test -e first && touch heavy
same      | release-check | 10    | files | |
	test -e first && touch same
exclusive | release-check | alone |       | |
	test -e first && test -e heavy && test -e same
second    | release-check | 80    |       | |
	touch second
`)
	require.Contains(t, run(releaseCheck), "5 of 5 suites passed")
}

// The sixth field of /proc/PID/stat is the session. A signal that a shell ignored at its start cannot be trapped.
func TestEachSuiteHasItsOwnSessionAndReceivesSignals(t *testing.T) {
	const recordSession = `cut -d ' ' -f 6 /proc/self/stat >>sessions`
	run := repositoryWithSuites(t, `one     | release-check | 10 | | |
	`+recordSession+`
another | release-check | 10 | | |
	`+recordSession+`
signals | release-check | 10 | | |
	trap 'exit 0' INT; kill -INT $$$$; exit 1
`)
	require.Contains(t, run(recordSession+" && "+releaseCheck), "3 of 3 suites passed")
	require.Equal(t, "3\n", run("sort -u sessions | wc -l"))
}

func TestReleaseCheckStillHasTheSuitesOfTheReleases(t *testing.T) {
	table, err := os.ReadFile("../tools/suites.txt")
	require.NoError(t, err)
	const released = `race cross mixed tiering share-groups damage racks low-bandwidth partial-faults nemesis scaling doctor overload
		descriptors coordinator-load slow-links slow-follower steady-latency bench-balance bench-damage console-checks console-test backup-s3
		monitoring-test helm-test examples clients clients-tiered first-program franz-tests tools kafka-scripts backup-kafka mirror-kafka
		migrate torture-race torture-librdkafka torture-allowed torture-coverage torture-transactions torture-mutants fuzz sim-mutants soak`
	for name := range strings.FieldsSeq(released) {
		require.Contains(t, string(table), "\n"+name+" ")
	}
}
