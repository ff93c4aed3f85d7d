package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecentLogKeepsTheNewestWholeLines(t *testing.T) {
	var l recentLog
	var all strings.Builder
	for i := range 50_000 {
		line := fmt.Sprintf("line %d %s\n", i, strings.Repeat(".", i%100))
		all.WriteString(line)
		_, err := l.Write([]byte(line))
		require.NoError(t, err)
	}
	kept := l.String()
	require.True(t, strings.HasSuffix(all.String(), "\n"+kept))
	require.LessOrEqual(t, len(kept), recentLogBytes)
	require.Greater(t, len(kept), recentLogBytes/2-200)
}

func TestFirstLinesMarksTruncation(t *testing.T) {
	require.Equal(t, "a\nb\n", firstLines([]byte("a\nb\n"), 4))
	require.Equal(t, "a\n# truncated\n", firstLines([]byte("a\nb\n"), 3))
}
