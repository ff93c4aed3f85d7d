package mutant

import (
	"flag"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	huntWAL    = flag.Bool("wal", false, "build logstore with each mutant of the write-ahead log, and run its tests")
	sampleSize = flag.Int("sample", 0, "look for only this many mutants, chosen by -from")
	sampleSeed = flag.Uint64("from", 0, "the seed of -sample")
)

func TestFindsEveryWALMutant(t *testing.T) {
	if !*huntWAL {
		t.Skip("run by make wal-mutants")
	}
	out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "cordwood/logstore", "-short", "-run", "^TestWAL").CombinedOutput()
	require.NoError(t, err, "the tests fail without a mutant: %s", out)
	failedTest := regexp.MustCompile(`--- FAIL: (TestWAL\w+)`)
	for _, m := range Sample(WAL, *sampleSize, *sampleSeed) {
		t.Run(m.Name, func(t *testing.T) {
			overlay, err := m.Overlay("../..", t.TempDir())
			require.NoError(t, err)
			// The directed tests are quick, so they come first. The test of the source would read the unchanged files.
			for _, only := range [][]string{{"-short"}, {"-run", "^TestWAL_NoCrash", "-wal-seeds", "30"}} {
				args := []string{"test", "-overlay", overlay, "-vet=off", "-gcflags=-N -l", "cordwood/logstore", "-count=1", "-failfast",
					"-timeout=5m", "-run", "^TestWAL"}
				out, err := exec.CommandContext(t.Context(), "go", append(args, only...)...).CombinedOutput()
				if found := failedTest.FindSubmatch(out); found != nil {
					t.Logf("found by %s", found[1])
					return
				}
				require.NoError(t, err, "%s", out)
			}
			t.Errorf("no test notices that %s", m.Meaning)
		})
	}
}
