package admincmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

func TestTransactionalIDsAreEscaped(t *testing.T) {
	const id = "a\x1b\n\t\u009b\u202e\xfcz"
	described := &txnDescribeView{txnListView{Transactions: []client.Transaction{{ID: id}}}, []client.Blocker{{TransactionalID: id}}}
	for _, v := range []cli.View{described, &described.txnListView, &txnAbortView{TransactionalID: id}} {
		for _, output := range []string{"table", "name", "json", "yaml"} {
			var out strings.Builder
			require.NoError(t, (&cli.App{Out: &out, Output: output}).Print(v))
			text := strings.ReplaceAll(out.String(), "\n", "")
			require.Equal(t, cli.Visible(text), text, output)
			require.Regexp(t, `a\S+z`, out.String(), output)
		}
	}
}
