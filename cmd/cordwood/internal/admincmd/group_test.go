package admincmd

import (
	"bytes"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
)

func TestDescribeAnnouncesOffsetsThatWillBeForgotten(t *testing.T) {
	now := time.UnixMilli(1_893_000_000_000)
	g := client.Group{
		ListedGroup: client.ListedGroup{Name: "billing", State: "Stable", Coordinator: 2}, Assignor: "range", Lag: 10, LagSeconds: 0.05,
		Members: []client.GroupMember{
			{ID: "billing-1-x", ClientID: "billing-1", Host: "172.21.0.5", Assigned: map[string][]int32{"orders": {0, 1}, "audit": {0}}},
			{ID: "billing-2-x", Host: "172.21.0.6"},
		},
		Partitions: []client.GroupPartition{
			{Topic: "audit", Committed: -1, LogEnd: 7, Lag: -1, LagSeconds: -1, Member: "billing-1-x"},
			{Topic: "orders", Committed: 1990, LogEnd: 2000, Lag: 10, LagSeconds: 0.05, Member: "billing-1-x"},
			{Topic: "orders", Partition: 1, Committed: 5, LogEnd: 5, Member: "billing-1-x"},
			{Topic: "past", Committed: 5, LogEnd: 5, Expires: now.Add(20 * time.Hour).UnixMilli()},
			{Topic: "past", Partition: 1, Committed: 5, LogEnd: 5, Expires: now.Add(30 * time.Hour).UnixMilli()},
			{Topic: "past", Partition: 2, Committed: 5, LogEnd: 5, Expires: now.Add(100 * time.Hour).UnixMilli()},
		},
	}
	for name, wide := range map[string]bool{"group-describe.txt": false, "group-describe-wide.txt": true} {
		var out bytes.Buffer
		w := tabwriter.NewWriter(&out, 0, 8, 2, ' ', 0)
		(&GroupsView{cli.APIVersion, []client.Group{g}, now}).Table(w, wide)
		require.NoError(t, w.Flush())
		clitest.Golden(t, name, out.String())
	}
}
