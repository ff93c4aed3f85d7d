package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/logstore/store"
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
	intact := map[offsetRange]bool{} // backups share ranges
	for _, b := range backups {
		m, err := loadManifest(ctx, j.Store, b.Full, b.ID)
		if err == nil {
			err = j.verifyObjects(ctx, m, intact, v)
		}
		if err != nil {
			return nil, err
		}
		verdict := VerifiedBackup{ID: b.ID, Intact: true}
		for r := range ranges(m.Topics) {
			verdict.Intact = verdict.Intact && intact[*r.offsetRange]
		}
		v.Backups = append(v.Backups, verdict)
	}
	slices.Sort(v.Problems)
	return v, nil
}

// verifyObjects reads the objects that hold a range of m without a verdict. A range is intact only if its whole object is.
func (j *Job) verifyObjects(ctx context.Context, m *manifest, intact map[offsetRange]bool, v *Verified) error {
	unread := map[string][]rangeRef{}
	for r := range ranges(m.Topics) {
		if _, done := intact[*r.offsetRange]; !done {
			unread[r.Key] = append(unread[r.Key], r)
		}
	}
	var mu sync.Mutex
	return logcopy.Each(ctx, j.Parallel, slices.Sorted(maps.Keys(unread)), func(ctx context.Context, key string) error {
		o := m.Objects[key]
		problems, err := j.verifyObject(ctx, key, o, unread[key])
		if err != nil {
			return err
		}
		var progress int64
		mu.Lock()
		v.Objects, v.Bytes = v.Objects+1, v.Bytes+o.Size
		for _, problem := range problems {
			v.Problems = append(v.Problems, problem.Error())
		}
		for _, r := range unread[key] {
			intact[*r.offsetRange], progress = len(problems) == 0, progress+r.Size
		}
		mu.Unlock()
		return j.Meter.Add(ctx, progress, int(o.Size))
	})
}

// verifyObject returns a problem for each damaged range, or else one if the rest of the object is damaged.
func (j *Job) verifyObject(ctx context.Context, key string, o object, listed []rangeRef) (problems []error, err error) {
	data, err := j.Store.Get(ctx, key, o.Size)
	var unreadable string
	switch {
	case errors.Is(err, fs.ErrNotExist):
		unreadable = "is missing"
	case errors.Is(err, store.ErrTooLarge):
		unreadable = fmt.Sprintf("has more than %d bytes", o.Size)
	case err != nil:
		return nil, err
	case int64(len(data)) != o.Size:
		unreadable = fmt.Sprintf("has %d of %d bytes", len(data), o.Size)
	}
	for _, r := range listed {
		if unreadable != "" {
			problems = append(problems, r.damaged("%s", unreadable))
		} else if problem := r.verify(data[r.Position:][:r.Size]); problem != nil {
			problems = append(problems, problem)
		}
	}
	if len(problems) == 0 && checksum(data) != o.CRC {
		return []error{fmt.Errorf("%w: object %s does not match its checksum outside the backup's ranges", ErrDamaged, key)}, nil
	}
	return problems, nil
}

// verify applies the checks of an import, so that a restore accepts the range.
func (r rangeRef) verify(data []byte) error {
	chunk, err := r.decode(data)
	if err != nil {
		return err
	}
	if err := record.ValidateImport(chunk.Batches, nil); err != nil {
		return r.damaged("has an invalid %v", err)
	}
	return nil
}
