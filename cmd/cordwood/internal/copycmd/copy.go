package copycmd

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/configs"
	"cordwood/transport/client"
)

// This file has what the backup and mirror commands share.

const (
	// copyTimeout replaces the default of --timeout for the requests of a copy, which should outlast a failover.
	copyTimeout          = time.Minute
	copyProgressInterval = 5 * time.Second
	maxParallel          = 64
)

// An estimate needs this much of a phase as evidence.
const (
	minEstimateFraction = 0.05
	minEstimateTime     = 3 * time.Second
)

// reportProgress shows the progress of a copy until stop is called.
func reportProgress(ctx context.Context, a *cli.App, m *logcopy.Meter) (stop func()) {
	return a.PollProgress(ctx, copyProgressInterval, func() (float64, string) { return copyProgress(m.Progress()) })
}

func copyProgress(p logcopy.Progress) (fraction float64, text string) {
	if p.Fraction <= 0 {
		return cli.UnknownFraction, p.Phase
	}
	text = fmt.Sprintf("%s: %.0f%%, %s", p.Phase, math.Floor(100*p.Fraction), client.Bytes(p.Bytes))
	if p.Fraction < minEstimateFraction || p.Fraction == 1 {
		return p.Fraction, text
	}
	elapsed := time.Duration(float64(p.Left) * p.Fraction / (1 - p.Fraction))
	if elapsed >= minEstimateTime {
		text += fmt.Sprintf(", about %s left", max(time.Second, p.Left.Round(time.Second)))
	}
	return p.Fraction, text
}

// withCopyConn runs fn with a connection that has no overall time limit.
func withCopyConn(ctx context.Context, a *cli.App, fn func(*logcopy.Conn) (cli.View, error)) (cli.View, error) {
	c, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return fn(copyConn(a, c))
}

func copyConn(a *cli.App, c *client.Client) *logcopy.Conn {
	if a.Given("timeout") {
		return logcopy.NewConn(c, a.Timeout)
	}
	return logcopy.NewConn(c, copyTimeout)
}

func topicSelection(pattern string) (logcopy.Selection, error) {
	s, err := logcopy.NewSelection(pattern)
	if err != nil {
		return s, cli.Usage("--topics takes a regular expression, such as 'orders.*': " + err.Error())
	}
	return s, nil
}

// warnings prints what a command wants to point out.
func warnings(a *cli.App, prefix string, lines []string) {
	for _, line := range lines {
		a.Note("%s%s", prefix, line)
	}
}

// keyValueMap reads key=value arguments whose keys must differ.
func keyValueMap(flag string, args []string) (map[string]string, error) {
	pairs, err := cli.KeyValues(flag, args)
	values := map[string]string{}
	for _, p := range pairs {
		if _, twice := values[p.Name]; twice {
			return nil, cli.Usage(fmt.Sprintf("%s names %s twice", flag, p.Name))
		}
		values[p.Name] = p.Value
	}
	return values, err
}

// byteRate reads --rate. Without it there is no limit.
func byteRate(flag string) (int64, error) {
	if flag == "" {
		return 0, nil
	}
	rate, err := configs.ParseByteSize(strings.TrimSuffix(flag, "/s"))
	if err != nil {
		return 0, cli.Usage("--rate: " + err.Error())
	}
	return rate.Int64(), nil
}

// aclScope reads --acls.
func aclScope(flag string) (logcopy.ACLScope, error) {
	scope := logcopy.ACLScope(flag)
	if scope != logcopy.ACLsSelected && scope != logcopy.ACLsAll && scope != logcopy.ACLsNone {
		return "", cli.Usage("--acls must be selected, all or none")
	}
	return scope, nil
}
