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

func TestUsersOfATopicAreShownInWords(t *testing.T) {
	now := time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)
	used := client.TopicUsers{
		Topic: "orders", Verdict: client.TopicUsed, Forgotten: 12,
		Reason: "shop at 10.0.0.7 wrote to it just now; the nodes have watched since node 2 started, 3 h ago",
		Users: []client.TopicUser{
			{Use: client.Writes, ClientID: "shop", Host: "10.0.0.7", Software: "apache-kafka-java 4.0.0", First: 3 * 3600, Last: 2},
			{Use: client.Reads, ClientID: "billing-1", Host: "172.21.0.5", Software: "librdkafka 2.3.0", Groups: []string{"audit", "billing"},
				First: 200, Last: 100},
			{Use: client.Reads, ClientID: "\x1b[2J\t", Host: "172.21.0.6", First: 5 * 86400, Last: 4 * 86400},
		},
		Groups: []client.TopicGroup{
			{Name: "audit", Members: 1}, {Name: "billing", Members: 2}, {Name: "nightly", Expires: now.Add(6 * 24 * time.Hour).UnixMilli()},
		},
	}
	for name, v := range map[string]client.TopicUsers{
		"topic-users.txt": used,
		"topic-users-safe.txt": {Topic: "old", Verdict: client.TopicUnused,
			Reason: "nobody has written or read since node 2 started, 3 h ago"},
		"topic-users-unknown.txt": {Topic: "old", Verdict: client.TopicUnknown,
			Reason: "nobody has written or read since node 2 started, 4 min ago, but the required observation period is 60 min"},
	} {
		var out bytes.Buffer
		w := tabwriter.NewWriter(&out, 0, 8, 2, ' ', 0)
		cli.Sanitized(&usersView{cli.APIVersion, v, now}).Table(w, false)
		require.NoError(t, w.Flush())
		clitest.Golden(t, name, out.String())
	}
}
