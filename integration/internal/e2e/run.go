// Package e2e is the fixture of all tests that run real nodes. integration/README.md shows how to write one.
//
// A test first declares how it runs: Parallel, Exclusive or OptIn. Start then gives it a Cluster. Methods fail the test instead of
// returning errors, so only the test's goroutine may call them. A subtest gets its own handle from Cluster.For.
package e2e

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	binaryFlag = flag.String("binary", "", "the binary under test; empty: bin/cordwood")
	roundsFlag = flag.Int("rounds", 0, "rounds of each fault loop; 0: the test's own number")
	seedFlag   = flag.Uint64("seed", 0, "seed of random choices; 0 draws one")
	targetFlag = flag.String("target", "", "the make target that runs the tests; it enables those that opt in to it")
)

// Parallel lets the test run beside others. This is the default.
func Parallel(t *testing.T) { t.Parallel() }

// Exclusive runs the test alone, because it asserts a latency or failover bound, or uses fixed ports. Go runs such tests before the
// parallel ones.
func Exclusive(t *testing.T, reason string) { t.Log("runs alone:", reason) }

// OptIn skips the test unless one of these make targets runs it, because it needs an external program, an idle machine or a long time.
// It then runs alone, unless it calls Parallel next. make loop runs any test.
func OptIn(t *testing.T, targets ...string) {
	if *targetFlag != "loop" && !slices.Contains(targets, *targetFlag) {
		t.Skipf("run make %s, or pass -target %[1]s", targets[0])
	}
}

// Rounds returns how often a fault loop repeats: the value of -rounds, or else the test's default.
func Rounds(byDefault int) int { return cmp.Or(*roundsFlag, byDefault) }

// Seed logs and returns the value of -seed, or else a new seed.
func Seed(t *testing.T) uint64 {
	t.Helper()
	seed := cmp.Or(*seedFlag, uint64(time.Now().UnixNano()))
	t.Logf("seed %d", seed)
	return seed
}

// Random returns a generator whose seed is logged.
func Random(t *testing.T) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 0))
}

// Binary returns the absolute path of the binary under test.
func Binary(t *testing.T) string {
	t.Helper()
	path, err := findBinary()
	require.NoError(t, err)
	return path
}

var findBinary = sync.OnceValues(func() (string, error) {
	if *binaryFlag != "" {
		return filepath.Abs(*binaryFlag)
	}
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	return filepath.Join(filepath.Dir(strings.TrimSpace(string(goMod))), "bin", "cordwood"), err
})
