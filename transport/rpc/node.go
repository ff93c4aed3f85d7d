package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errWrongNode means that the peer denies being the intended node.
var errWrongNode = errors.New("another node has this address, or the node has not loaded its metadata yet")

// DialNode is Dial, but fails unless the peer is the given node of the given cluster (KIP-1242). A stale DNS record can point to an
// address that another node has taken over. Such a connection would never fail, so the name would never be resolved again.
func DialNode(ctx context.Context, addr, clusterID string, node int32, opt Options) (*Conn, error) {
	c, err := Dial(ctx, addr, opt)
	if err != nil {
		return nil, err
	}
	if err := c.verifyNode(ctx, clusterID, node); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("verify the node at %s: %w", c.RemoteAddr(), err)
	}
	return c, nil
}

func (c *Conn) verifyNode(ctx context.Context, clusterID string, node int32) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.opt.DialTimeout, DefaultDialTimeout))
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(5) // every release supports it
	req.ClientSoftwareName, req.ClientSoftwareVersion = "cordwood", "node"
	req.ClusterID, req.NodeID = &clusterID, node
	resp, err := c.Do(ctx, req)
	if err != nil {
		return err
	}
	code := resp.(*kmsg.ApiVersionsResponse).ErrorCode
	if code == kerr.RebootstrapRequired.Code {
		return errWrongNode
	}
	return kerr.ErrorForCode(code)
}
