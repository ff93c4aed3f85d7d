package nemesis

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/transport/client"
)

// operate completes an operation as soon as its throttle is removed. It moves no replica.
func (f *fake) operate(_ context.Context, q client.OperationRequest) error {
	return f.act("operate", func() error {
		op, id := &f.operation, int(q.Node)
		switch {
		case q.Action == client.OperationBegin:
			op.ID, op.Kind, op.Node, op.State = op.ID+1, q.Kind, q.Node, "running"
			if q.Kind == "decommission" {
				f.destroy(id)
			}
		case op.State != "running":
			return kerr.NoReassignmentInProgress
		case q.Action == client.OperationCancel:
			op.State = "cancelled"
		default:
			if op.State = "done"; q.Kind == "decommission" {
				f.running[id], f.refuses[id] = false, true
			}
		}
		return nil
	})
}

func (f *fake) lastOperation(context.Context) (op client.OperationStatus, err error) {
	err = f.act("view", func() error { op = f.operation; return nil })
	return op, err
}

func TestOperationsLimitDamageToOneNode(t *testing.T) {
	f := newFake(t, 7, 1, 3) // two nodes without a common partition could be damaged together
	n := started(t, f, "balance")
	if _, _, err := n.Start(t.Context(), seeded(1)); err != nil {
		t.Fatal(err)
	}
	ids, err := n.(*balance).s.reserveForDamage(t.Context(), "other", seeded(1), 3)
	if err != nil || len(ids) != 1 {
		t.Fatalf("reserved %v, %v", ids, err)
	}
}

func TestDecommissionIsNotTriedIfAPartitionNeedsEveryNode(t *testing.T) {
	f := newFake(t, 5, 1, 5)
	ids, _, err := started(t, f, "decommission").Start(t.Context(), seeded(1))
	require.ErrorIs(t, err, ErrCannot)
	require.Empty(t, ids)
	require.Zero(t, f.operation.ID)
}
