package access

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDisplayNameShowsHiddenCharacters(t *testing.T) {
	for name, want := range map[string]string{
		"User:ana": "User:ana", "User:CN=Ana Müller, O=Shop": "User:CN=Ana Müller, O=Shop", "": "",
		"User:ana ": `"User:ana "`, "User: ana": `"User: ana"`, " orders": `" orders"`,
		"or\u200bders": `"or\u200bders"`, "\ufefforders": `"\ufefforders"`, "orders\u00a0": `"orders\u00a0"`,
	} {
		require.Equal(t, want, DisplayName(name))
	}
}
