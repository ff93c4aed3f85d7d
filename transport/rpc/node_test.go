package rpc_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
	"cordwood/transport/rpc"
)

// identity serves only ApiVersions, as this node of this cluster.
type identity struct {
	cluster string
	node    int32
}

func (identity) Lookup(_, version int16, _ bool) (kmsg.Request, transport.Action) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(version)
	return req, transport.Serve
}

func (i identity) Handle(_ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ApiVersionsRequest)
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	if (identity{*req.ClusterID, req.NodeID}) != i {
		resp.ErrorCode = kerr.RebootstrapRequired.Code
	}
	return transport.Response{Body: resp}
}

func TestPoolRejectsAnotherNodeAtAStaleAddress(t *testing.T) {
	var address string
	pool := rpc.NewPool(rpc.PoolOptions{
		Address: func(int32) (string, error) { return address, nil }, ClusterID: func() string { return "ours" },
	})
	defer func() { require.NoError(t, pool.Close()) }()
	for _, peer := range []identity{{"ours", 2}, {"theirs", 1}, {"ours", 1}} {
		srv, err := transport.NewServer(transport.Options{
			Listeners: []transport.Listener{{Name: "x", Bind: "127.0.0.1:0"}}, Table: peer, Handler: peer,
		})
		require.NoError(t, err)
		require.NoError(t, srv.Listen(t.Context()))
		t.Cleanup(func() { _ = srv.Close() })
		address = srv.Addr("x").String()

		conn, err := pool.Get(t.Context(), 1, "session")
		if peer == (identity{"ours", 1}) {
			require.NoError(t, err)
			require.Equal(t, address, conn.RemoteAddr().String())
		} else {
			require.ErrorContains(t, err, "another node has this address", "%+v", peer)
		}
	}
}
