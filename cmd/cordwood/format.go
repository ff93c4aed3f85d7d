package main

import (
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"time"
	"unicode/utf8"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// This file formats the values and rows that several views show.

const detailsShown = 10

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// intOrDash writes an offset or a count; below 0 it is unknown.
func intOrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

// count is "1 topic", "2 topics".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func nodeName(id int32) string {
	if id < 0 {
		return "none"
	}
	return strconv.Itoa(int(id))
}

func howLong(millis int64) string { return client.HowLong(time.Duration(millis) * time.Millisecond) }

// text is a string or null.
type text = *string

// textOf returns b as a string, base64-encoded if it is not UTF-8.
func textOf(b []byte) text {
	if b == nil {
		return nil
	}
	s := string(b)
	if !utf8.ValidString(s) {
		s = base64Prefix + base64.StdEncoding.EncodeToString(b)
	}
	return &s
}

func timestampType(h *record.Header) string {
	if h.HasLogAppendTime() {
		return "append"
	}
	return "create"
}

// formatRate formats bytes per second; nil is unlimited.
func formatRate(rate *int64) string {
	if rate == nil {
		return "without limit"
	}
	return fmt.Sprintf("at most %d B/s", *rate)
}

// throttleRows names the nodes that replicate at a limited rate.
func throttleRows(w io.Writer, nodes []client.Node) {
	for _, n := range nodes {
		if n.LeaderRate != nil || n.FollowerRate != nil {
			fmt.Fprintf(w, "throttled replicas: node %d sends %s, fetches %s\n", n.ID, formatRate(n.LeaderRate), formatRate(n.FollowerRate))
		}
	}
}

func writeBlockers(w io.Writer, blockers []client.Blocker, now time.Time) {
	if len(blockers) > 0 {
		fmt.Fprintln(w)
	}
	for i := range blockers {
		fmt.Fprintln(w, blockers[i].Summary(now))
	}
}
