package faultcmd

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestChartShowsWhatHappenedInBothVersions(t *testing.T) {
	f := &film{killed: 1, hung: 3, acknowledged: 4321, lanes: []lane{
		{rule: "quorum", newLeader: 2, gap: 180 * time.Millisecond, wait: 20 * time.Millisecond},
		{rule: "isr", newLeader: 2, gap: 230 * time.Millisecond, wait: 2 * time.Second},
	}}
	for i := range f.lanes {
		for step := range filmSteps {
			f.lanes[i].acked = append(f.lanes[i].acked, step%7*10) // also more than the lane is high
		}
	}
	light, dark := string(f.svg(false)), string(f.svg(true))
	require.NotEqual(t, light, dark)
	for _, svg := range []string{light, dark} {
		require.Less(t, len(svg), 30_000)
		texts := textsOf(t, svg)
		for _, want := range []string{"quorum", "isr", "0.2 s, then node 2 leads", "goes on", "waits 2.0 s", "4321 acknowledged, 0 lost"} {
			require.Contains(t, texts, want)
		}
	}
}

// textsOf returns the texts of a picture, which must be well-formed.
func textsOf(t *testing.T, svg string) (texts []string) {
	d := xml.NewDecoder(strings.NewReader(svg))
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return texts
		}
		require.NoError(t, err)
		if s, ok := token.(xml.CharData); ok {
			texts = append(texts, string(s))
		}
	}
}
