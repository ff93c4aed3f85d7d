package broker

import (
	"fmt"
	"testing"

	"cordwood/fsm/metadata"
)

// world applies commands to the metadata.
type world struct {
	t     *testing.T
	state *metadata.State
	index uint64
}

func (w *world) apply(cmd metadata.Command) metadata.Result {
	w.t.Helper()
	w.index++
	res, _ := w.state.Apply(w.index, cmd)
	if res.Err != nil {
		w.t.Fatal(res.Err)
	}
	for _, err := range res.Items {
		if err != nil {
			w.t.Fatal(err)
		}
	}
	return res
}

// addBroker registers a node and unfences it.
func (w *world) addBroker(id int32) {
	w.t.Helper()
	name := fmt.Sprint(id)
	res := w.apply(&metadata.RegisterBroker{BootOK: true, Broker: metadata.Broker{
		ID: id, Incarnation: name, DirectoryID: name, MinLevel: 1, MaxLevel: metadata.LatestLevel,
	}})
	w.apply(&metadata.UnfenceBroker{Broker: metadata.BrokerEpoch{ID: id, Epoch: res.Epoch}})
}
