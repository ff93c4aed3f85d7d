package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/cluster/replica"
	"cordwood/fsm/metadata"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// In a schedule of tiered storage, whoever thinks it leads uploads closed segments and deletes objects below the log start. Replicas apply
// local retention, the store fails, and operators enable and disable tiering. The uploader and the store are models. What they may upload,
// the commits, local retention and the restarts are the code that ships. tier_invariants.go has the checks.

// The actions of tiered storage.
const (
	upload       Action = "upload"          // a leader uploads, or deletes objects
	download     Action = "download"        // a node reads a producer snapshot that it waits for
	retain       Action = "local retention" //
	toggleStore  Action = "store"           // the store fails, or works again
	toggleTiered Action = "tiering"         // an operator enables or disables it
	progress     Action = "progress"        // most nodes work for a moment, so that logs grow long enough to be uploaded
	straggle     Action = "straggle"        // one node takes no part in that from now on
	outage       Action = "outage"          // all other nodes are fenced, and an operator elects this one
)

const storeID = "store"

var errStoreDown = errors.New("the store is down")

// tier is the store, and what the checks remember.
type tier struct {
	objects   map[string]*object
	manifests map[string][]string // keys of objects, by offset
	lastKey   int
	down      bool
	straggler int32 // see straggle; 0: none

	localBytes int64 // local.retention.bytes

	deleted    int64          // the log start offset may be this high: a client or disabling requested it
	start      int64          // the last log start offset in the metadata, until an unsafe election without a remote log
	idempotent map[int]bool   // ids of the idempotent producer's records
	ends       map[int64]bool // every remote end offset so far
	behind     int32          // chosen by an unsafe election, and has not restarted at the remote end yet; 0: none
}

// object is an uploaded part of the log.
type object struct {
	base     int64
	entries  []entry
	batches  [][]byte // the one that holds each offset
	snapshot []byte
}

func (o *object) end() int64 { return o.base + int64(len(o.entries)) }

func tieringProfile() Profile {
	return Profile{Name: "tiering", Nodes: 4, Replicas: 3, Steps: 400, tiered: true,
		Weights: baseWeightsWith(map[Action]int{progress: 100, straggle: 12, outage: 8, upload: 50, download: 30, retain: 50, toggleStore: 10,
			toggleTiered: 10, RaiseStart: 10, Move: 8, Cancel: 1, Lag: 6, Election: 4, Fence: 6, Kill: 5, Power: 5, Stop: 1, Fail: 2}),
		Expect: []string{"uploaded", "objects deleted", "deleted locally", "snapshot read", "store down", "leader restarts",
			"remote change rejected", "log start moves the remote end", "tiering enabled",
			"tiering disabled", "copied back", "transaction uploaded", "move finished", "records given up", "acked idempotent"}}
}

// beginTier lets the nodes report their store, and returns the configs of the new topic.
func (w *World) beginTier() map[string]string {
	w.tier = tier{objects: map[string]*object{}, manifests: map[string][]string{}, idempotent: map[int]bool{}, ends: map[int64]bool{}}
	for _, n := range w.nodes {
		w.apply(&metadata.ReportTierStore{Broker: n.epoch(), StoreID: storeID})
	}
	if !w.Profile.Scripted {
		w.tier.localBytes = pick[int64](w.rng, 0, 0, 700)
	}
	if w.Profile.tieredLater || !w.Profile.Scripted && w.rng.IntN(4) == 0 {
		return nil
	}
	return tieringConfigs(true)
}

func tieringConfigs(enabled bool) map[string]string {
	return map[string]string{metadata.SettingRemoteStorage: fmt.Sprint(enabled), metadata.SettingRemoteDeleteOnDisable: "true"}
}

// remote returns the newest record of the remote log, nil if the topic is not tiered.
func (w *World) remote() *metadata.RemoteLog { return w.image().RemoteLog(w.id) }

func (w *World) stepTier(a Action, n *node) {
	switch a {
	case upload:
		for _, n := range w.nodes {
			w.upload(n)
		}
	case download:
		n.download()
	case retain:
		n.applyRetention()
	case progress:
		w.progress()
	case straggle:
		w.tier.straggler = pick(w.rng, n.id, max(0, w.partitionState().Leader), 0)
		w.produceRandom(w.node(max(1, w.tier.straggler))) // a leader keeps records that nobody else gets
		if w.tier.straggler != 0 {
			w.fence(w.node(w.tier.straggler))
		}
	case outage:
		w.electSoleSurvivor(w.node(cmp.Or(w.tier.straggler, n.id)))
	case toggleStore:
		w.tier.down = !w.tier.down && w.rng.IntN(2) == 0
	case toggleTiered:
		if enable := w.remote() == nil; enable || w.rng.IntN(4) == 0 {
			change := metadata.TopicConfigChange{Topic: w.id.Topic, Set: tieringConfigs(enable)}
			w.send(&message{kind: string(a), cmd: &metadata.AlterTopicConfigs{Topics: []metadata.TopicConfigChange{change}}})
		}
	}
}

// progress lets every node but the straggler do each of its tasks once.
func (w *World) progress() {
	w.now = w.now.Add(300 * time.Millisecond)
	for _, n := range w.nodes {
		if n.id == w.tier.straggler {
			continue
		}
		tasks := []func(*node){
			func(n *node) { n.replay(len(w.images)) }, w.unfence, w.produceRandom, w.sendFetches, (*node).flush, w.upload, (*node).applyRetention,
			(*node).download, (*node).tick,
		}
		for _, task := range tasks {
			if n.up() {
				task(n)
				w.check()
			}
		}
		w.drain()
	}
	w.reconcile()
}

// electSoleSurvivor makes an operator elect a node, whatever its log lacks.
func (w *World) electSoleSurvivor(survivor *node) {
	for _, n := range w.nodes {
		if n != survivor {
			w.fence(n)
		}
	}
	w.tier.straggler = 0
	survivor.replay(len(w.images))
	w.unfence(survivor)
	w.requestUncleanElection(survivor.id)
	for range 3 {
		w.check()
		survivor.replay(len(w.images))
		w.reconcile()
		w.drain()
	}
}

// upload does the next step of a node's uploader: it ends a commit, deletes objects, or uploads some closed segments.
func (w *World) upload(n *node) {
	if !n.up() || w.tier.down || n.committing() {
		return
	}
	from, err := n.replicas.TieredLeader(w.id)
	if err != nil || from.Remote.Disabling {
		return
	}
	remote := from.Remote
	listed := w.tier.manifests[remote.Key]
	if remote.Objects > 0 && remote.OldestEnd <= remote.Start {
		w.count("objects deleted")
		w.commitManifest(n, from, w.deleteBelow(listed, remote.Start), remote.End, remote.EndEpoch)
		return
	}
	o := w.readObject(from)
	if o == nil {
		if t := w.openTxn(); t != nil && !w.Profile.Scripted && !n.replica().Paused() && w.rng.IntN(4) == 0 {
			w.writeTxnMarker(n, t) // or a lost marker would stop all uploads
		}
		return
	}
	key := w.newKey()
	w.tier.objects[key] = o
	w.note("node %d uploads %d to %d", n.id, o.base, o.end())
	w.commitManifest(n, from, append(slices.Clone(listed), key), o.end(), o.entries[len(o.entries)-1].epoch)
}

// committing reports whether the node's uploader waits for the outcome of a commit.
func (n *node) committing() bool {
	select {
	case err := <-n.commit:
		if n.commit = nil; err != nil {
			n.w.count("remote change rejected")
		}
	default:
	}
	return n.commit != nil
}

// deleteBelow deletes the objects that end at or below start, and returns the others.
func (w *World) deleteBelow(keys []string, start int64) (kept []string) {
	for _, key := range keys {
		if o := w.tier.objects[key]; o != nil && o.end() > start {
			kept = append(kept, key)
		} else if !w.Profile.rollbacks { // restored metadata would list it again
			delete(w.tier.objects, key)
		}
	}
	return kept
}

// readObject returns the records from the remote end to the end of a closed segment, nil if none may be uploaded.
func (w *World) readObject(from replica.TieredLeader) *object {
	base := from.Remote.End
	if from.Log.StartOffset() > base {
		return nil
	}
	for end := from.Stable; end > base; end-- {
		snapshot, err := from.Log.ProducerSnapshot(end)
		if err != nil { // no segment begins there
			continue
		}
		o := &object{base: base, snapshot: snapshot}
		for offset := base; offset < end; offset++ {
			o.entries = append(o.entries, w.entryAt(from.Log, offset))
			batch, err := from.Log.Supply(logstore.BatchQuery{From: offset, End: offset + 1, Epoch: from.Log.EpochAt(offset)})
			if err != nil {
				return nil
			}
			o.batches = append(o.batches, batch)
		}
		return o
	}
	return nil
}

func (w *World) newKey() string {
	w.tier.lastKey++
	return fmt.Sprint("key-", w.tier.lastKey)
}

// commitManifest stores a list of objects and proposes it.
func (w *World) commitManifest(n *node, from replica.TieredLeader, keys []string, end int64, endEpoch int32) {
	var m metadata.Manifest
	if len(keys) > 0 {
		m = metadata.Manifest{Key: w.newKey(), LastObject: keys[len(keys)-1], Objects: int32(len(keys))}
		w.tier.manifests[m.Key] = keys
		if oldest := w.tier.objects[keys[0]]; oldest != nil { // a later leader may have deleted it
			m.OldestEnd = oldest.end()
		}
	}
	n.commit, _ = n.replicas.ProposeManifest(w.id, from, end, endEpoch, m) // nil if it is refused at once
	n.sendSessionUpdates()
}

// remoteSnapshot is replica.Options.RemoteSnapshot.
func (w *World) remoteSnapshot(_ context.Context, _ record.PartitionID, remote *metadata.RemoteLog) ([]byte, error) {
	o := w.tier.objects[remote.LastObject]
	if w.tier.down && !w.healing {
		w.count("store down")
		return nil, errStoreDown
	}
	if o == nil {
		return nil, fmt.Errorf("object %s was deleted", remote.LastObject)
	}
	w.count("snapshot read")
	return o.snapshot, nil
}

// remoteBatches is replica.Options.RemoteBatches.
func (w *World) remoteBatches(_ context.Context, _ record.PartitionID, remote *metadata.RemoteLog, offset int64) ([]byte, error) {
	if w.tier.down && !w.healing {
		return nil, errStoreDown
	}
	for _, key := range w.tier.manifests[remote.Key] {
		if o := w.tier.objects[key]; o != nil && o.base <= offset && offset < o.end() {
			w.count("copied back")
			return o.batches[offset-o.base], nil
		}
	}
	return nil, fmt.Errorf("offset %d was deleted", offset)
}

func (n *node) download() {
	for n.up() && n.replicas.DownloadStep() {
	}
}

// applyRetention runs the log directory's periodic work, which includes local retention.
func (n *node) applyRetention() {
	p := n.replica()
	if p == nil {
		return
	}
	start := p.Log().StartOffset()
	n.dir.Tick(n.w.now)
	if now := p.Log().StartOffset(); now > start {
		n.w.note("node %d: local retention from %d to %d", n.id, start, now)
		n.w.count("deleted locally")
	}
}
