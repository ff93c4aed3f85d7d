package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReportShowsOnlyTheOutputOfTestsThatDidNotPass(t *testing.T) {
	events := `{"Action":"build-output","Output":"c.go:1: syntax error\n"}
{"Action":"output","Package":"a","Test":"TestGood","Output":"quiet\n"}
{"Action":"pass","Package":"a","Test":"TestGood"}
{"Action":"output","Package":"a","Test":"TestBad","Output":"=== RUN   TestBad\n"}
{"Action":"output","Package":"a","Test":"TestBad","Output":"want 1, got 2\n"}
{"Action":"fail","Package":"a","Test":"TestBad"}
{"Action":"output","Package":"b","Output":"PASS\n"}
{"Action":"pass","Package":"b","Elapsed":1.5}
{"Action":"output","Package":"a","Test":"TestHangs","Output":"panic: test timed out\n"}
not an event
{"Action":"fail","Package":"a"}
`
	var out strings.Builder
	require.NoError(t, report(strings.NewReader(events), &out, func() time.Duration { return 7 * time.Second }))
	require.Equal(t, `c.go:1: syntax error
   7 s  ok    b (1.5 s)
not an event
want 1, got 2
panic: test timed out
   7 s  FAIL  a
`, out.String())
}
