package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

func TestCommandsUseTheAddressesThatAreBrokers(t *testing.T) {
	t.Parallel()
	f := clienttest.ThreeNodes(t)
	refuses, silent, web := clitest.BadAddresses(t)
	for _, bad := range []string{refuses, silent, web} {
		for _, brokers := range []string{bad + "," + f.Addr, f.Addr + "," + bad} {
			begun := time.Now()
			for range 3 { // the library begins at a random address
				r := cordwood(t, brokers, "", "cluster", "info")
				require.Equal(t, cli.ExitDone, r.code, "%s: %s", brokers, r.err)
				require.Contains(t, r.out, "CLUSTER 5L6g3nShT-eMCtK--X86sw")
				require.NotContains(t, r.err, "is not a broker")
			}
			require.Less(t, time.Since(begun), 10*time.Second, "%s: the bad address holds up the others", brokers)
		}
	}
}

func TestWebServerIsReportedOnceTheCommandHasFailed(t *testing.T) {
	t.Parallel()
	refuses, _, web := clitest.BadAddresses(t)
	require.EventuallyWithT(t, func(c *assert.CollectT) { // a busy machine may miss the probe's time limit
		r := cordwood(t, refuses+","+web, "", "topic", "list", "--timeout", "300ms")
		assert.Equal(c, cli.ExitUnreachable, r.code)
		assert.Contains(c, r.err, "error: "+web+" is not a broker: it responds like a web server")
	}, time.Minute, time.Millisecond)
}

// A broker would read an HTTP request as the size of one of 1.2 GB.
func TestSlowBrokerGetsNoHTTPRequest(t *testing.T) {
	t.Parallel()
	slow, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	printed, stderr := io.Pipe()
	go func() {
		run(ctx, []string{"-b", slow.Addr().String(), "topic", "list", "--timeout", "1m"}, strings.NewReader(""), io.Discard, stderr)
		_ = stderr.Close()
	}()
	for lines := bufio.NewScanner(printed); lines.Scan(); { // the first says that it has not responded for a second
		interrupt()
	}
	last, err := net.Dial("tcp", slow.Addr().String())
	require.NoError(t, err)
	defer func() { _ = last.Close() }()
	defer func() { _ = slow.Close() }()
	for {
		conn, err := slow.Accept()
		require.NoError(t, err)
		defer func() { _ = conn.Close() }()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			return
		}
		received, _ := io.ReadAll(io.LimitReader(conn, 4)) // a reset connection has no bytes
		require.NotEqual(t, "HEAD", string(received))
	}
}

func TestTroubleWithAllAddressesIsReportedAtOnce(t *testing.T) {
	t.Parallel()
	refuses, silent, _ := clitest.BadAddresses(t)
	for _, c := range []struct{ brokers, first string }{
		{refuses, refuses + " refuses connections: trying again for 1m0s (--timeout)"},
		{silent, silent + " does not respond: trying for 1m0s (--timeout)"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		said, err := io.Pipe()
		ended := make(chan int)
		go func() {
			code := run(ctx, []string{"-b", c.brokers, "topic", "list", "--timeout", "1m"}, strings.NewReader(""), io.Discard, err)
			err.Close()
			ended <- code
		}()
		lines := bufio.NewScanner(said)
		var all []string
		for len(all) < 2 && !slices.Contains(all, c.first) && lines.Scan() {
			all = append(all, lines.Text())
		}
		require.Contains(t, all, c.first)
		require.NoError(t, ctx.Err(), "told only at the end")
		cancel()
		_, _ = io.Copy(io.Discard, said)
		<-ended
	}
}

func TestProduceEndsWhenNobodyRespondsAnyMore(t *testing.T) {
	t.Parallel()
	f := clienttest.ThreeNodes(t)
	f.Handle(kmsg.Produce, func(kmsg.Request) kmsg.Response { return nil })
	for _, acks := range []string{"all", "1", "2"} {
		begun := time.Now()
		r := cordwood(t, f.Addr, "", "produce", "orders", "--count", "20", "--delivery-timeout", "1s", "--acks", acks, "-o", "json")
		require.Equal(t, cli.ExitUnreachable, r.code, "acks %s: %s", acks, r.err)
		require.Contains(t, r.err, "no record was acknowledged for 1s (--delivery-timeout)")
		require.Contains(t, r.out, `"acknowledged": 0,`)
		require.Contains(t, r.out, `"failed": 20,`, "acks %s", acks)
		require.Less(t, time.Since(begun), 6*time.Second, "acks %s", acks)
	}
	refuses, silent, web := clitest.BadAddresses(t)
	for _, address := range []string{refuses, silent, web} {
		r := cordwood(t, address, "", "produce", "orders", "--count", "20", "--timeout", "300ms")
		require.Equal(t, cli.ExitUnreachable, r.code, r.err)
	}
}
