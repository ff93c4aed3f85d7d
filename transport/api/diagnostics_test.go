package api_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/transport/dialect"
)

func TestDiagnosticsNeedTheirACLs(t *testing.T) {
	g := newGuarded(t)
	settings, debug := dialect.NodeSettings{Values: map[string]string{"node.id": "1"}}, dialect.NodeDebug{Log: "started\n"}
	g.Handlers.Node.Settings = func() dialect.NodeSettings { return settings }
	g.Handlers.Node.Debug = func(context.Context) dialect.NodeDebug { return debug }
	request := func(flags ...uint32) [2][]byte {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version = 4
		for _, flag := range flags {
			req.UnknownTags.Set(flag, nil)
		}
		tags := &g.ask("alice", req).(*kmsg.DescribeConfigsResponse).UnknownTags
		return [2][]byte{field(tags, dialect.TagNodeSettings), field(tags, dialect.TagNodeDebug)}
	}
	allow := func(op kmsg.ACLOperation) {
		g.grant(t, access.Rule{Principal: "User:alice", Operation: op, Kind: kmsg.ACLResourceTypeCluster, Name: access.ClusterName})
	}
	denied := dialect.NodeDebug{Error: "this requires Alter on the cluster"}.Encode()
	allow(kmsg.ACLOperationDescribe)
	require.Equal(t, [2][]byte{nil, denied}, request(dialect.TagNodeSettings, dialect.TagNodeDebug))
	allow(kmsg.ACLOperationDescribeConfigs)
	require.Equal(t, [2][]byte{settings.Encode(), denied}, request(dialect.TagNodeSettings, dialect.TagNodeDebug))
	allow(kmsg.ACLOperationAlter)
	require.Equal(t, [2][]byte{settings.Encode(), debug.Encode()}, request(dialect.TagNodeSettings, dialect.TagNodeDebug))
	require.Equal(t, [2][]byte{}, request())
}
