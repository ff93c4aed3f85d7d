package mutant

import (
	"flag"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var huntRollbacks = flag.Bool("rollbacks", false, "run the unit tests of a package with each mutant of RollbacksInUnitTests")

func TestFindsEveryRollbackMutant(t *testing.T) {
	if !*huntRollbacks {
		t.Skip("run by make rollback-mutants")
	}
	failedTest := regexp.MustCompile(`--- FAIL: (Test\w+)`)
	for _, m := range RollbacksInUnitTests {
		t.Run(m.Name, func(t *testing.T) {
			args := []string{"test", "cordwood/" + m.Edits[0].Dir, "-vet=off", "-short", "-run", "Fork|Disputed|Loss"}
			out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
			require.NoError(t, err, "the tests fail without a mutant: %s", out)

			overlay, err := m.Overlay("../..", t.TempDir())
			require.NoError(t, err)
			out, err = exec.CommandContext(t.Context(), "go", append(args, "-overlay", overlay)...).CombinedOutput()
			require.Error(t, err, "no test notices that %s", m.Meaning)
			found := failedTest.FindSubmatch(out)
			require.NotNil(t, found, "no test ran: %s", out)
			t.Logf("found by %s", found[1])
		})
	}
}
