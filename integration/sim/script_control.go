package sim

import (
	"errors"

	"cordwood/fsm/metadata"
)

// The steps of scripts that change and distribute metadata.

// applyMetadata lets nodes apply the newest metadata, if the controller reaches them. Without ids it means all nodes.
func (w *World) applyMetadata(ids ...int32) {
	if len(ids) == 0 {
		ids = w.ids()
	}
	for _, id := range ids {
		if n := w.node(id); n.up() && w.reaches(controller, id) {
			n.replay(len(w.images))
			w.check()
		}
	}
}

// runController lets the controller work with the nodes that it reaches until nothing is left to do at this time.
func (w *World) runController() {
	for range 12 {
		w.deliverAll()
		w.applyMetadata()
		w.reconcile()
	}
	w.deliverAll()
	w.applyMetadata()
}

// commitMetadata applies a command and returns its refusals.
func (w *World) commitMetadata(cmd metadata.Command) error {
	r := w.apply(cmd)
	w.check()
	return errors.Join(append([]error{r.Err}, r.Items...)...)
}

// alterTopic changes the topic's settings.
func (w *World) alterTopic(c metadata.TopicConfigChange) error {
	c.Topic = w.id.Topic
	return w.commitMetadata(&metadata.AlterTopicConfigs{Topics: []metadata.TopicConfigChange{c}})
}

// reassign starts a reassignment to other replicas. Without any it cancels the present one.
func (w *World) reassign(target ...int32) error {
	return w.commitMetadata(w.reassignment(metadata.AnyPartitionEpoch, target...))
}

// beginElection ends the leadership by the command of the quorum rule.
func (w *World) beginElection() error { return w.commitMetadata(w.beginElectionCommand()) }

// electFromISR makes a node the leader by the ISR rule.
func (w *World) electFromISR(id int32) error { return w.commitMetadata(w.electCommand(id)) }

// reportOf returns a node's present report of its log, false if it makes none.
func (w *World) reportOf(id int32) (metadata.ReplicaReport, bool) {
	n := w.node(id)
	if !n.up() {
		return metadata.ReplicaReport{}, false
	}
	for _, r := range n.replicas.Reports([]partitionID{w.id}) {
		if r.Epoch == w.partitionState().LeaderEpoch {
			return metadata.ReplicaReport{Broker: n.epoch(), LastEpoch: r.LastEpoch, End: r.End, HW: r.HW}, true
		}
	}
	return metadata.ReplicaReport{}, false
}

// quorumElectionCommand returns the election of a node by the reports of voters.
func (w *World) quorumElectionCommand(leader int32, voters ...int32) *metadata.ElectReported {
	e := metadata.ReportedElection{Partition: w.id, LeaderEpoch: w.partitionState().LeaderEpoch, Leader: w.node(leader).epoch()}
	for _, id := range voters {
		w.applyMetadata(id)
		r, ok := w.reportOf(id)
		if !ok {
			w.fail("node %d does not report:\n%s", id, w)
		}
		e.Voters = append(e.Voters, r)
	}
	w.takeMessages("report")
	return &metadata.ElectReported{Elections: []metadata.ReportedElection{e}}
}

// electByQuorum elects a node by the reports of voters. Nodes that the controller reaches learn of it.
func (w *World) electByQuorum(leader int32, voters ...int32) error {
	err := w.commitMetadata(w.quorumElectionCommand(leader, voters...))
	w.applyMetadata()
	return err
}

// fenceNodes fences nodes, rightly or not.
func (w *World) fenceNodes(ids ...int32) {
	for _, id := range ids {
		w.fence(w.node(id))
	}
	w.check()
}

// unfenceNodes unfences nodes.
func (w *World) unfenceNodes(ids ...int32) {
	for _, id := range ids {
		w.unfence(w.node(id))
	}
	w.check()
}
