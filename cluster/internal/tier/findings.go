package tier

import (
	"slices"

	"cordwood/fsm/metadata"
)

const maxFindings = 100 // per partition

// finding is damage that a check or a read has met in the offsets [Base, End). It is kept in the partition's summary, so it outlives
// elections and restarts, until those offsets are read, checked or deleted. No replica deletes them meanwhile.
type finding struct {
	Base     int64  `json:"baseOffset"`
	End      int64  `json:"endOffset"`
	Detail   string `json:"detail"`
	Manifest string `json:"manifest,omitempty"` // its key, if that is what is damaged
}

func (f finding) Error() string { return f.Detail }

func (f finding) overlaps(base, end int64) bool {
	return f.Manifest == "" && f.Base < end && base < f.End
}

// liveFindings returns those that still concern a remote log.
func liveFindings(findings []finding, rec *metadata.RemoteLog) []finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f finding) bool {
		if f.Manifest != "" {
			return f.Manifest != rec.Key
		}
		return !f.overlaps(rec.Start, rec.End)
	})
}

// addFinding widens the last finding if there are too many.
func (s *partitionState) addFinding(f finding) {
	covers := func(known finding) bool {
		return known.Manifest == f.Manifest && known.Base <= f.Base && f.End <= known.End
	}
	if slices.ContainsFunc(s.findings, covers) {
		return
	}
	findings := slices.Clone(s.findings) // Status reads them without the lock
	if n := len(findings); n >= maxFindings && f.Manifest == "" {
		f.Base, f.End = min(f.Base, findings[n-1].Base), max(f.End, findings[n-1].End)
		findings = findings[:n-1]
	}
	s.findings = append(findings, f)
	s.findingChanges++
}

// clearFindings notes that the offsets [base, end) are intact or deleted. A finding shrinks from its front, as checks and reads advance.
func (s *partitionState) clearFindings(base, end int64) {
	if base <= s.readOffset && s.readOffset < end {
		s.readErr = nil
	}
	var kept []finding
	for _, f := range s.findings {
		if f.overlaps(base, end) && base <= f.Base {
			f.Base = end
			s.findingChanges++
		}
		if f.Base < f.End || f.Manifest != "" {
			kept = append(kept, f)
		}
	}
	s.findings = kept
}

// clearManifestFindings notes that the current manifest is intact.
func (s *partitionState) clearManifestFindings() {
	kept := slices.DeleteFunc(slices.Clone(s.findings), func(f finding) bool { return f.Manifest != "" })
	s.findingChanges += len(s.findings) - len(kept)
	s.findings = kept
}
