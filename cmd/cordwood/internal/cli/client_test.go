package cli

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client"
	"cordwood/transport/client/clienttest"
)

// The first address takes connections and says nothing, as a frozen node does. The others must still be heard.
func TestExplainsStandstillDespiteASilentNode(t *testing.T) {
	_, silent, _ := clitest.BadAddresses(t)
	f := clienttest.ThreeNodes(t)
	var described func(kmsg.Request) kmsg.Response
	described = f.Handle(kmsg.DescribeCluster, func(r kmsg.Request) kmsg.Response {
		resp := described(r).(*kmsg.DescribeClusterResponse)
		resp.ControllerID = -1
		return resp
	})
	a := &App{Brokers: []string{silent, f.Addr}}
	err := a.Explain(t.Context(), &client.UnreachableError{Err: context.DeadlineExceeded})
	var told *Failure
	require.ErrorAs(t, err, &told)
	require.Contains(t, told.Hint, "start node 3")
}
