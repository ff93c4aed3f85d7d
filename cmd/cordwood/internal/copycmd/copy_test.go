package copycmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/logcopy"
)

func TestACopyIsEstimatedOnlyFromEvidence(t *testing.T) {
	for want, p := range map[string]logcopy.Progress{
		"listing":                          {Phase: "listing"},
		"copying: 0%, 0 B":                 {Phase: "copying", Fraction: 0.001, Left: 2 * time.Hour},
		"copying: 25%, 0 B":                {Phase: "copying", Fraction: 0.25, Left: 3 * time.Second},
		"copying: 50%, 0 B, about 9s left": {Phase: "copying", Fraction: 0.5, Left: 9 * time.Second},
	} {
		_, text := copyProgress(p)
		require.Equal(t, want, text)
	}
}
