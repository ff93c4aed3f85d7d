package copycmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPatternsAreComparedWithTheirOtherReading(t *testing.T) {
	names := []string{"orders", "orders-eu", "pay1", "shop.carts"}
	for pattern, missed := range map[string]string{
		"": "", "orders": "", "orders.*": "", "shop.*": "", "orders(-eu)?": "", "orders-e{1,2}u": "", "[a-z]*": "", "orders-eu*": "",
		"orders*":      "orders-eu; 'orders.*'",
		"orders*|pay?": "orders-eu, pay1; 'orders.*|pay.'",
		"orders,pay1":  "orders, pay1; 'orders|pay1'",
		"shop.c*":      `shop.carts; 'shop\.c.*'`,
	} {
		want := ""
		if missed != "" {
			want = "--topics '" + pattern + "' is a regular expression, and does not match " + missed + " would"
		}
		require.Equal(t, want, patternWarning("--topics", pattern, names))
	}
	require.Empty(t, prefixWarning("--topics", "orders.*"))
	require.Contains(t, prefixWarning("--ignore", "group/test-*"), "write 'group/test-.*'")
}
