package admincmd

import (
	"strings"
	"testing"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

func TestShowsThrottlesWhereTheyAreSet(t *testing.T) {
	rate := int64(2 << 20)
	var b strings.Builder
	nodeRows(&b, []client.Node{{ID: 1}, {ID: 2, FollowerRate: &rate}})
	configs := map[string]string{metadata.SettingLeaderThrottled: "0:1,0:2", metadata.SettingFollowerThrottled: ""}
	writeTopic(&b, &client.Topic{Configs: configs}, false)
	for _, want := range []string{
		"\nthrottled replicas: node 2 sends without limit, fetches at most 2097152 B/s\n",
		"\nthrottled while leading (partition:node): 0:1,0:2\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not in %s", want, b.String())
		}
	}
	if n := strings.Count(b.String(), "throttled"); n != 2 {
		t.Errorf("%d lines about throttles, 2 are set: %s", n, b.String())
	}
}
