package cli

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"cordwood/cmd/cordwood/internal/clitest"
)

func TestProgressIsABarOnATerminal(t *testing.T) {
	person, program := clitest.OpenTerminal(t)
	require.NoError(t, unix.IoctlSetWinsize(int(program.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 60}))
	a := &App{Err: program}
	p := a.NewProgress(time.Hour)
	p.interval = 0
	p.Update(0.5, "a description\x1b that is too long for so narrow a terminal")
	a.Note("a note")
	p.Clear()
	require.NoError(t, program.Close())
	var seen bytes.Buffer
	_, _ = io.Copy(&seen, person) // ends with an error: the other end is closed
	require.Contains(t, seen.String(), " 50% [=========>..........]")
	require.Contains(t, seen.String(), "a description\uFFFD that is too …")
	require.True(t, strings.HasSuffix(seen.String(), eraseLine+"a note\r\n"+eraseLine), "%q", seen.String())
}
