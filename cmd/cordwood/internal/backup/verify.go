package backup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
)

// Verified is the result of Verify.
type Verified struct {
	Backups  []VerifiedBackup `json:"backups"`
	Objects  int              `json:"objects"`
	Bytes    int64            `json:"bytes"`
	Problems []string         `json:"problems"` // empty if everything is intact
	// Incomplete are the directories that were not checked, because they lack the manifest of their full backup.
	Incomplete []string `json:"incomplete"`
}

// VerifiedBackup is the verdict on one backup.
type VerifiedBackup struct {
	ID     string `json:"id"`
	Intact bool   `json:"intact"`
}

// Verify reads one backup, or all if id is empty. Damage is reported in the result; an error means that it could not finish.
func (j *Job) Verify(ctx context.Context, id string) (*Verified, error) {
	catalog, err := list(ctx, j.Store, func(other string) bool { return id == "" || other == id })
	if err != nil {
		return nil, err
	}
	v := &Verified{Backups: []VerifiedBackup{}, Problems: []string{}, Incomplete: append([]string{}, catalog.Incomplete...)}
	for name, err := range catalog.Unreadable {
		if id != "" && id != name {
			continue
		}
		if errors.Is(err, ErrNewer) {
			return nil, err
		}
		v.Backups, v.Problems = append(v.Backups, VerifiedBackup{ID: name}), append(v.Problems, err.Error())
	}
	backups := slices.DeleteFunc(slices.Clone(catalog.Backups), func(b Summary) bool { return id != "" && b.ID != id })
	if len(backups)+len(v.Backups) == 0 {
		_, err := catalog.find(id)
		return nil, err
	}
	var total int64
	for _, b := range backups {
		total += b.NewBytes
	}
	if len(backups) == 1 {
		total = backups[0].Bytes
	}
	j.Meter.Begin("verifying", total)
	intact := map[object]bool{} // backups share objects
	for _, b := range backups {
		m, err := loadManifest(ctx, j.Store, b.Full, b.ID)
		if err == nil {
			err = j.verifyObjects(ctx, m, intact, v)
		}
		if err != nil {
			return nil, err
		}
		verdict := VerifiedBackup{ID: b.ID, Intact: true}
		for o := range objects(m.Topics) {
			verdict.Intact = verdict.Intact && intact[*o.object]
		}
		v.Backups = append(v.Backups, verdict)
	}
	slices.Sort(v.Problems)
	return v, nil
}

// verifyObjects reads the objects of m that have no verdict yet. It applies the checks of an import, so that a restore accepts them.
func (j *Job) verifyObjects(ctx context.Context, m *manifest, intact map[object]bool, v *Verified) error {
	unread := slices.DeleteFunc(slices.Collect(objects(m.Topics)), func(o objectRef) bool {
		_, done := intact[*o.object]
		return done
	})
	var mu sync.Mutex
	return logcopy.Each(ctx, j.Parallel, unread, func(ctx context.Context, o objectRef) error {
		chunk, err := o.read(ctx, j.Store)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		if err == nil {
			if invalid := record.ValidateImport(chunk.Batches, nil); invalid != nil {
				err = o.damaged("has an invalid %v", invalid)
			}
		}
		mu.Lock()
		v.Objects, v.Bytes = v.Objects+1, v.Bytes+o.Size
		if intact[*o.object] = err == nil; err != nil {
			v.Problems = append(v.Problems, err.Error())
		}
		mu.Unlock()
		return j.Meter.Add(ctx, o.Size, int(o.Size))
	})
}
