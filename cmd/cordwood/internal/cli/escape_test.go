package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSanitizedLeavesTheOriginalAlone(t *testing.T) {
	names := map[string][]string{"a\n": {"b\xfccher", "bücher\u3000本"}}
	require.Equal(t, &map[string][]string{"a\ufffd": {`b\xfccher`, "bücher\u3000本"}}, Sanitized(&names))
	require.Equal(t, "b\xfccher", names["a\n"][0])
}
