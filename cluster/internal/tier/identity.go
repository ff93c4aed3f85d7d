package tier

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"
)

// The identity object tells the cluster's store from any other. A directory that is not mounted, or not shared, accepts writes and
// returns them, so without it an upload could be verified in a place that no other node reads.
const (
	identityName     = "identity"
	identityVersion  = 1
	maxIdentityBytes = 1 << 10
	maxStoreIDBytes  = 64

	probeInterval = 10 * time.Second
	retryInterval = time.Second // while the identity is unreadable, or the nodes disagree on it
)

var errNotProbed = errors.New("the store's identity has not been read yet")

type identityFile struct {
	Version int    `json:"version"`
	StoreID string `json:"storeId"`
}

// identityState is the result of the latest probe.
type identityState struct {
	id    string
	err   error
	since time.Time // of an uninterrupted err
}

func (t *Tier) identityKey() string { return path.Join(t.image().ClusterID(), identityName) }

func decodeIdentity(b []byte) (id string, err error) {
	var f identityFile
	switch err := json.Unmarshal(b, &f); {
	case err != nil:
		return "", err
	case f.Version != identityVersion:
		return "", fmt.Errorf("unknown format version %d", f.Version)
	case f.StoreID == "" || len(f.StoreID) > maxStoreIDBytes:
		return "", errors.New("it has no valid storeId")
	}
	return f.StoreID, nil
}

// readIdentity returns the store's id, or an error if it is not the one that the metadata has pinned.
func (t *Tier) readIdentity(ctx context.Context) (string, error) {
	key := t.identityKey()
	b, err := t.opt.Store.Get(ctx, key, maxIdentityBytes)
	if err != nil {
		return "", fmt.Errorf("cannot identify the store at tier.url: %w", err)
	}
	id, err := decodeIdentity(b)
	if err != nil {
		return "", fmt.Errorf("cannot identify the store at tier.url: %s: %w", key, err)
	}
	if want := t.image().TierStoreID(); want != "" && id != want {
		return "", fmt.Errorf("tier.url is not this cluster's store: %s has the id %q instead of %q", key, id, want)
	}
	return id, nil
}

// checkIdentity confirms that the store is still the cluster's. Its error is never fs.ErrNotExist, which would blame an object.
func (t *Tier) checkIdentity(ctx context.Context) error {
	if _, err := t.readIdentity(ctx); err != nil {
		t.reprobe.Wake()
		return errors.New(err.Error())
	}
	return nil
}

// probe reads the identity, and first writes one if the cluster has no store yet.
//
// Nodes that start together may overwrite each other's. That is harmless: tiering cannot be enabled until all report the same id, the
// last writer reports the final one, and from then on the metadata pins it and nobody writes.
func (t *Tier) probe(ctx context.Context) (string, error) {
	id, err := t.readIdentity(ctx)
	if !errors.Is(err, fs.ErrNotExist) || t.image().TierStoreID() != "" {
		return id, err
	}
	if err := t.writeIdentity(ctx, rand.Text()); err != nil {
		return "", fmt.Errorf("cannot initialize the store at tier.url: %w", err)
	}
	return t.readIdentity(ctx)
}

func (t *Tier) writeIdentity(ctx context.Context, id string) error {
	b, err := json.Marshal(identityFile{Version: identityVersion, StoreID: id})
	if err != nil {
		return err
	}
	return t.opt.Store.Put(ctx, t.identityKey(), b)
}

// restoreIdentity writes a missing identity object again, if the store has every committed manifest. Their keys are unique and change with
// each upload, so neither an empty mount point nor an outdated copy passes. Before the first upload, a summary is the evidence.
func (t *Tier) restoreIdentity(ctx context.Context) (restored bool, err error) {
	if _, err := t.readIdentity(ctx); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	image, found := t.image(), false
	for id, rec := range image.RemoteLogs() {
		r := t.remoteLog(rec.ID, id.Partition)
		var summaries []string
		if rec.Key != "" {
			_, err = r.readManifestFile(ctx, path.Base(rec.Key))
		} else if !found {
			summaries, err = r.listSummaries(ctx)
		}
		if isDamage(err) {
			return false, fmt.Errorf("%w: the store lacks its identity object and more, so it may be another one: %s", ErrRefused, err.Error())
		}
		if err != nil {
			return false, err
		}
		found = found || rec.Key != "" || len(summaries) > 0
	}
	if !found {
		return false, fmt.Errorf("%w: the store has nothing of this cluster, so it may be another one", ErrRefused)
	}
	defer t.reprobe.Wake()
	return true, t.writeIdentity(ctx, image.TierStoreID())
}

// watchIdentity probes the store until ctx ends.
func (t *Tier) watchIdentity(ctx context.Context) {
	for {
		id, err := t.probe(ctx)
		if ctx.Err() != nil {
			return
		}
		t.setIdentity(id, err)
		if !t.awaitNextProbe(ctx) {
			return
		}
	}
}

// awaitNextProbe returns false if ctx has ended.
func (t *Tier) awaitNextProbe(ctx context.Context) bool {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for began := time.Now(); ; {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		select {
		case <-t.reprobe:
			return true
		default:
		}
		if time.Since(began) >= probeInterval || !t.identitySettled() {
			return true
		}
	}
}

// identitySettled reports whether this node has read an identity that the cluster does not contradict.
func (t *Tier) identitySettled() bool {
	id, image := t.identity.Load().id, t.image()
	if pinned := image.TierStoreID(); pinned != "" {
		return id == pinned
	}
	for b := range image.Brokers() {
		if b.TierStore != "" && b.TierStore != id {
			return false
		}
	}
	return id != ""
}

func (t *Tier) setIdentity(id string, err error) {
	old := t.identity.Load()
	next := &identityState{id: id, err: err}
	switch {
	case err == nil && old.err != nil:
		t.opt.Logger.Info("the object store is available", "storeId", id)
		t.failures.forget()
	case err != nil:
		next.since = old.since
		if old.err == nil {
			next.since = time.Now()
		}
		t.logRepeated("the object store is unavailable: this node neither uploads nor applies local retention", errors.New(err.Error()))
	}
	t.identity.Store(next)
	t.opt.Replicas.SetTierStore(id)
	t.rescan.Wake()
}
