package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleaseCheckResumesAndCountsNoSkipAsAPass(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "tools"), os.DirFS("../tools")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tools/release-suites.txt"), []byte(`# comment
good    |                 | echo good >>ran
flaky   |                 | echo flaky >>ran; test -e fixed
absent  | no-such-program | echo absent >>ran
partial |                 | echo SKIPPED: no volumes
`), 0o600))
	run := func(script string) string {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	const commit = "git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m test"
	const check = "bash tools/release-check.sh"
	run("git init -q && " + commit)
	require.Regexp(t, `^good +passed.*\nflaky +failed.*\nabsent +skipped: needs no-such-program.*\n`+
		`partial +skipped in part: no volumes\n1 of 4 suites passed\n$`, run("! "+check))
	require.Contains(t, run("touch fixed && ! "+check), "2 of 4 suites passed")
	require.Equal(t, "good\nflaky\nflaky\n", run("cat ran"))
	run(commit + " && " + check + " good")
	require.Equal(t, "good\nflaky\nflaky\ngood\n", run("cat ran"), "another commit starts over")
}
