package api_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
)

const groupResource = kmsg.ConfigResourceTypeGroupConfig

// describedGroup returns the values and the sources of a group's settings.
func describedGroup(w *apitest.Cluster, name string) (values map[string]string, own []string) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	x := kmsg.NewDescribeConfigsRequestResource()
	x.ResourceType, x.ResourceName = groupResource, name
	req.Resources = append(req.Resources, x)
	values = map[string]string{}
	for _, c := range w.Call(4, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		values[c.Name] = *c.Value
		if c.Source == kmsg.ConfigSourceGroupConfig {
			own = append(own, c.Name)
		}
	}
	return values, own
}

func TestDescribesGroupSettingsAsConfigured(t *testing.T) {
	w := apitest.New(t, 1)
	session, heartbeat := metadata.SettingGroupSession, metadata.SettingGroupHeartbeat
	values, own := describedGroup(w, "g")
	require.Equal(t, "45000", values[session])
	require.Equal(t, "5000", values[heartbeat])
	require.Empty(t, own)

	w.Handlers.Node.GroupDefaults.Session, w.Handlers.Node.GroupDefaults.Heartbeat = 20*time.Second, 2*time.Second
	require.Zero(t, edited(w, groupResource, "g", setting, session, "9000"))
	values, own = describedGroup(w, "g")
	require.Equal(t, "9000", values[session])
	require.Equal(t, "2000", values[heartbeat])
	require.Equal(t, []string{session}, own)
	values, _ = describedGroup(w, "other")
	require.Equal(t, "20000", values[session])
}

func TestRejectsGroupSettingsThatWouldNotHold(t *testing.T) {
	w := apitest.New(t, 1)
	session, heartbeat := metadata.SettingGroupSession, metadata.SettingGroupHeartbeat
	for name, pairs := range map[string][]string{
		"shorter than groups.session_timeout_min": {session, "5999"},
		"longer than groups.session_timeout_max":  {session, "1800001"},
		"two heartbeats in a session":             {session, "10000", heartbeat, "5000"},
		"two heartbeats in the default session":   {heartbeat, "15001"},
		"busy heartbeats":                         {heartbeat, "99"},
		"streams groups do not exist":             {"streams.session.timeout.ms", "50000"},
	} {
		require.EqualValues(t, 40, edited(w, groupResource, "g", setting, pairs...), name)
	}
	require.Empty(t, w.Image().GroupConfigs("g"))
	require.Zero(t, edited(w, groupResource, "g", setting, session, "9000", heartbeat, "3000", "share.isolation.level", "read_uncommitted"))
	require.EqualValues(t, 40, edited(w, groupResource, "g", setting, session, "8999"), "the heartbeats are set")
}

// A session may be fine by itself, and too short for the heartbeats that the nodes are configured for.
func TestRejectsGroupSessionTooShortForConfiguredHeartbeats(t *testing.T) {
	w := apitest.New(t, 1)
	w.Handlers.Node.GroupDefaults.Heartbeat = 5 * time.Second
	session, heartbeat := metadata.SettingGroupSession, metadata.SettingGroupHeartbeat
	require.EqualValues(t, 40, edited(w, groupResource, "g", setting, session, "6000"))
	require.Zero(t, edited(w, groupResource, "g", setting, session, "6000", heartbeat, "2000"))
	require.EqualValues(t, 40, edited(w, groupResource, "g", deletion, heartbeat, ""))
	require.Zero(t, edited(w, groupResource, "g", deletion, session, "", heartbeat, ""))
}

// No group can have such a name, and every node would keep it in memory.
func TestRejectsSettingsOfGroupWithEndlessName(t *testing.T) {
	w := apitest.New(t, 1)
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: groupResource, ResourceName: strings.Repeat("g", 1<<15),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: metadata.SettingGroupHeartbeat, Op: setting, Value: new("2000")}},
	}}}
	// kmsg does not encode such a name, so the request goes straight to the handlers.
	conn := &transport.ConnInfo{Listener: "external", Remote: &net.TCPAddr{}}
	resp := w.Handlers.Handle(t.Context(), &transport.Request{Key: req.Key(), Version: req.Version, Body: req, Conn: conn}).Wait(t.Context())
	require.EqualValues(t, 24, resp.Body.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	require.Zero(t, edited(w, groupResource, strings.Repeat("g", 1<<15-1), setting, metadata.SettingGroupHeartbeat, "2000"))
}

// TestGroupSettingsNeedLevelThatKnowsThem: removing what is not set works at any level.
func TestGroupSettingsNeedLevelThatKnowsThem(t *testing.T) {
	w := apitest.NewAt(t, metadata.ThrottleLevel, 1)
	require.EqualValues(t, 95, edited(w, groupResource, "g", setting, metadata.SettingGroupSession, "50000"))
	require.Zero(t, edited(w, groupResource, "g", deletion, metadata.SettingGroupSession, ""))
}
