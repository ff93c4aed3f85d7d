package main

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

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
func (a *app) reportProgress(ctx context.Context, m *logcopy.Meter) (stop func()) {
	return a.pollProgress(ctx, copyProgressInterval, func() (float64, string) { return copyProgress(m.Progress()) })
}

func copyProgress(p logcopy.Progress) (fraction float64, text string) {
	if p.Fraction <= 0 {
		return unknownFraction, p.Phase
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
func (a *app) withCopyConn(ctx context.Context, fn func(*logcopy.Conn) (view, error)) (view, error) {
	c, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return fn(a.copyConn(c))
}

func (a *app) copyConn(c *client.Client) *logcopy.Conn {
	if a.given("timeout") {
		return logcopy.NewConn(c, a.timeout)
	}
	return logcopy.NewConn(c, copyTimeout)
}

func topicSelection(pattern string) (logcopy.Selection, error) {
	s, err := logcopy.NewSelection(pattern)
	if err != nil {
		return s, usage("--topics takes a regular expression, such as 'orders.*': " + err.Error())
	}
	return s, nil
}

// warnings prints what a command wants to point out.
func (a *app) warnings(prefix string, lines []string) {
	for _, line := range lines {
		a.note("%s%s", prefix, line)
	}
}

// keyValueMap reads key=value arguments whose keys must differ.
func keyValueMap(flag string, args []string) (map[string]string, error) {
	pairs, err := keyValues(flag, args)
	values := map[string]string{}
	for _, p := range pairs {
		if _, twice := values[p.Name]; twice {
			return nil, usage(fmt.Sprintf("%s names %s twice", flag, p.Name))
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
		return 0, usage("--rate: " + err.Error())
	}
	return rate.Int64(), nil
}

// aclScope reads --acls.
func aclScope(flag string) (logcopy.ACLScope, error) {
	scope := logcopy.ACLScope(flag)
	if scope != logcopy.ACLsSelected && scope != logcopy.ACLsAll && scope != logcopy.ACLsNone {
		return "", usage("--acls must be selected, all or none")
	}
	return scope, nil
}
