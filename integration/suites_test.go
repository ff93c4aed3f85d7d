package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	releaseCheck = "tools/suites.sh release-check"
	emptyCommit  = "git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m test"
)

// repositoryWithSuites makes a repository with the scripts of tools/ and this table of suites. It returns a function that runs a
// command there, requires it to succeed, and returns its standard output.
func repositoryWithSuites(t *testing.T, table string) func(script string) string {
	for _, program := range []string{"git", "make", "setsid"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs " + program)
		}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "tools"), os.DirFS("../tools")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tools/suites.txt"), []byte(table), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte("build-suites:\n"), 0o600))
	run := func(script string) string {
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}, &stderr
		out, err := cmd.Output()
		require.NoError(t, err, "%s%s", out, &stderr)
		return string(out)
	}
	run("git init -q && " + emptyCommit)
	return run
}

func TestReleaseCheckResumesAndCountsNoSkipAsAPass(t *testing.T) {
	run := repositoryWithSuites(t, `# comment
good    | release-check | alone | |                 | echo good >>ran
flaky   | release-check | alone | |                 | echo flaky >>ran; test -e fixed
absent  | release-check | alone | | no-such-program | echo absent >>ran
partial | release-check | alone | |                 | echo SKIPPED: no volumes
`)
	require.Regexp(t, `^good +passed in \d+ s, with \d+ s of CPU time\nflaky +failed.*\nabsent +skipped: needs no-such-program.*\n`+
		`partial +skipped in part: no volumes\n1 of 4 suites passed; this run took \d+ min\n$`, run("! "+releaseCheck))
	require.Contains(t, run("touch fixed && ! "+releaseCheck), "2 of 4 suites passed")
	require.Equal(t, "good\nflaky\nflaky\n", run("cat ran"))
	run(emptyCommit + " && " + releaseCheck + " good")
	require.Equal(t, "good\nflaky\nflaky\ngood\n", run("cat ran"), "another commit starts over")
}

func TestCIResumesPrintsItsLogsAndToleratesOnlySkips(t *testing.T) {
	run := repositoryWithSuites(t, `good   | ci | alone | |                 | echo good >>ran; echo output of good
flaky  | ci | alone | |                 | test -e fixed
absent | ci | alone | | no-such-program | echo absent >>ran
`)
	require.Contains(t, run("! tools/suites.sh ci"), "=== good\noutput of good\n")
	require.Regexp(t, `(?m)^SKIPPED: absent\n2 of 3 suites passed`, run("touch fixed && tools/suites.sh ci"))
	require.Equal(t, "good\n", run("cat ran"))
	run("git add tools && tools/suites.sh ci good && tools/suites.sh ci good")
	require.Equal(t, "good\ngood\ngood\n", run("cat ran"), "uncommitted changes keep no result")
}

func TestCIEndsWithTheOutputOfItsFailures(t *testing.T) {
	run := repositoryWithSuites(t, `bad  | ci | alone | | | echo want 1, got 2; echo '  7 s  ok    package'; false
good | ci | alone | | | echo output of good
`)
	require.Contains(t, run("! tools/suites.sh ci"), "output of good\n\n=== bad has failed\nwant 1, got 2\nbad ")
}

func TestOnlySelectsTheSuitesOfOtherChecksToo(t *testing.T) {
	run := repositoryWithSuites(t, `short | release-check | alone | | | echo short
long  | nightly       | alone | | | echo long
twice | on-request    | alone | | | echo twice
`)
	const names = ` | cut -d ' ' -f 1 | xargs`
	require.Equal(t, "short 1\n", run(releaseCheck+names))
	require.Equal(t, "long 1\n", run("tools/suites.sh nightly"+names))
	require.Equal(t, "long twice 2\n", run(releaseCheck+" 'long|twice'"+names))
	run("! tools/suites.sh nightly short")
}

// The suites first and second can end only if they overlap. Each of the others fails unless the suites that it names have ended.
func TestSuitesOverlapOnlyIfTheyFit(t *testing.T) {
	const awaitSecond = `for _ in $(seq 600); do test -e second && exit; sleep 0.1; done; false`
	run := repositoryWithSuites(t, `first     | release-check | 80    | files | | (`+awaitSecond+`) && touch first
heavy     | release-check | 100   |       | | test -e first && touch heavy
same      | release-check | 10    | files | | test -e first && touch same
exclusive | release-check | alone |       | | test -e first && test -e heavy && test -e same
second    | release-check | 80    |       | | touch second
`)
	require.Contains(t, run(releaseCheck), "5 of 5 suites passed")
}

// The sixth field of /proc/PID/stat is the session. A signal that a shell ignored at its start cannot be trapped.
func TestEachSuiteHasItsOwnSessionAndReceivesSignals(t *testing.T) {
	const recordSession = `cut -d ' ' -f 6 /proc/self/stat >>sessions`
	run := repositoryWithSuites(t, `one     | release-check | 10 | | | `+recordSession+`
another | release-check | 10 | | | `+recordSession+`
signals | release-check | 10 | | | trap 'exit 0' INT; kill -INT $$; exit 1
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
