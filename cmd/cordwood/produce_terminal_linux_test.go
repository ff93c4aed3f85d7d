package main

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

func TestProduceDoesNotWriteOverWhatIsTyped(t *testing.T) {
	f := clienttest.Start(t, "127.0.0.1:0")
	f.Topic("t", 1)
	person, program := clitest.OpenTerminal(t)
	_, err := io.WriteString(person, "one\ntwo\n\x04") // and the end of the input
	require.NoError(t, err)
	// At this rate the second record waits for long enough that the counter would be drawn several times.
	code := run(t.Context(), []string{"-b", f.Addr, "produce", "t", "--rate", "1/s"}, program, io.Discard, program)
	require.Equal(t, cli.ExitDone, code)
	require.NoError(t, program.Close())
	var seen bytes.Buffer
	_, _ = io.Copy(&seen, person) // ends with an error: the other end is closed
	require.Equal(t, "one\r\ntwo\r\n", seen.String())
}
