package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"cordwood/transport/client/clienttest"
)

// openTerminal returns both ends of a terminal: where a person types and reads, and what a program sees.
func openTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { person.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	return person, program
}

func TestProduceDoesNotWriteOverWhatIsTyped(t *testing.T) {
	f := clienttest.Start(t, "127.0.0.1:0")
	f.Topic("t", 1)
	person, program := openTerminal(t)
	_, err := io.WriteString(person, "one\ntwo\n\x04") // and the end of the input
	require.NoError(t, err)
	// At this rate the second record waits for long enough that the counter would be drawn several times.
	code := run(t.Context(), []string{"-b", f.Addr, "produce", "t", "--rate", "1/s"}, program, io.Discard, program)
	require.Equal(t, exitDone, code)
	require.NoError(t, program.Close())
	var seen bytes.Buffer
	_, _ = io.Copy(&seen, person) // ends with an error: the other end is closed
	require.Equal(t, "one\r\ntwo\r\n", seen.String())
}

func TestProgressIsABarOnATerminal(t *testing.T) {
	person, program := openTerminal(t)
	require.NoError(t, unix.IoctlSetWinsize(int(program.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 60}))
	a := &app{err: program}
	p := a.newProgress(time.Hour)
	p.interval = 0
	p.update(0.5, "a description\x1b that is too long for so narrow a terminal")
	a.note("a note")
	p.clear()
	require.NoError(t, program.Close())
	var seen bytes.Buffer
	_, _ = io.Copy(&seen, person) // ends with an error: the other end is closed
	require.Contains(t, seen.String(), " 50% [=========>..........]")
	require.Contains(t, seen.String(), "a description\uFFFD that is too …")
	require.True(t, strings.HasSuffix(seen.String(), eraseLine+"a note\r\n"+eraseLine), "%q", seen.String())
}
