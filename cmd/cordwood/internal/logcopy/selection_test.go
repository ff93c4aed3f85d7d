package logcopy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSelectionMatchesWholeNames(t *testing.T) {
	s, err := NewSelection("orders|pay.*")
	require.NoError(t, err)
	for name, want := range map[string]bool{"orders": true, "payments": true, "orders-old": false, "prepay": false} {
		require.Equal(t, want, s.Matches(name), name)
	}
	_, err = NewSelection("a)|(b")
	require.Error(t, err, "it would escape the anchors")
}
