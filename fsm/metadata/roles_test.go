package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func (w *world) restartAs(id int32, roles Roles) error {
	return w.tryRestart(id, func(c *RegisterBroker) { c.Broker.Roles = roles }).Err
}

func TestRolesNeedTheirLevel(t *testing.T) {
	require.ErrorIs(t, newWorldOf(t, RolesLevel-1, 1, 2).restartAs(2, ControllerOnly), ErrLevel)
}

func TestControllerOnlyNodeGetsNoReplicas(t *testing.T) {
	w := newWorldOf(t, RolesLevel, 1, 2, 3)
	require.NoError(t, w.restartAs(3, ControllerOnly))
	w.unfence(3)
	image := w.s.Image()
	assignment, err := Place(image, 6, 2, 0)
	require.NoError(t, err)
	for _, replicas := range assignment {
		require.ElementsMatch(t, []int32{1, 2}, replicas)
	}
	_, err = Place(image, 1, 3, 0)
	require.ErrorContains(t, err, "2 nodes have the broker role")
	require.ErrorIs(t, image.CheckNewReplica(3), ErrInvalidAssignment)
	require.Equal(t, InternalShape{Replicas: 2, MinISR: 1, Rule: RuleISR}, ShapeOfInternal(image, RuleQuorum))
	w.topic("a", 1, []int32{1, 2})
	require.ErrorIs(t, w.s.Image().checkDecommission(1), ErrInfeasible)
	require.NoError(t, w.s.Image().checkDecommission(3))
}

func TestRoleChangesStrandNothing(t *testing.T) {
	w := newWorldOf(t, RolesLevel, 1, 2)
	w.topic("a", 1, []int32{1})
	require.ErrorIs(t, w.restartAs(1, ControllerOnly), ErrInfeasible)
	require.ErrorIs(t, w.restartAs(1, "observer"), ErrInvalidRequest)
	require.ErrorIs(t, w.s.Image().CheckRoles(1, BrokerOnly, 3), ErrInfeasible)
	require.NoError(t, w.restartAs(1, BrokerOnly))
	require.ErrorIs(t, w.restartAs(2, BrokerOnly), ErrInfeasible)

	require.NoError(t, w.restartAs(1, FallbackController))
	require.NoError(t, w.restartAs(2, ControllerOnly))
	require.Equal(t, 1, w.s.Image().PossibleVotersWithout(2))
}

func TestProducerIDFloorOnlyRises(t *testing.T) {
	w := newWorldOf(t, RolesLevel, 1)
	for _, step := range []struct{ floor, first int64 }{{5000, 5000}, {100, 5010}} {
		require.NoError(t, w.restart(1, func(c *RegisterBroker) { c.ProducerIDFloor = step.floor }).Err)
		require.Equal(t, step.first, w.apply(&AllocateProducerIDs{Broker: w.epoch(1), Count: 10}).First)
	}
}
