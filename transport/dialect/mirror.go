package dialect

import (
	"fmt"

	"cordwood/fsm/metadata"
)

// MirrorRequest is the body of TagMirror in an AlterPartitionReassignments request. It holds exactly one command. The client chooses its
// request id, and the controller sets its time.
type MirrorRequest struct {
	Create *metadata.CreateMirror `json:"create,omitempty"`
	Delete *metadata.DeleteMirror `json:"delete,omitempty"`
	Claim  *metadata.ClaimMirror  `json:"claim,omitempty"`
	Update *metadata.UpdateMirror `json:"update,omitempty"`
	Resume *metadata.ResumeMirror `json:"resume,omitempty"`
	Hold   *metadata.HoldMirror   `json:"hold,omitempty"`
}

// MirrorResponse is the body of TagMirror in responses.
type MirrorResponse struct {
	Index   uint64        `json:"index,omitempty"` // raft index of the command
	Mirrors []MirrorState `json:"mirrors,omitempty"`
}

// MirrorState describes a mirror.
type MirrorState struct {
	metadata.Mirror
	Now     int64                   `json:"now"`             // on the controller, Unix milliseconds
	Imports map[string]MirrorImport `json:"imports"`         // of the mirror's topics that exist, by name
	Level   int32                   `json:"level,omitempty"` // the cluster's metadata level; 0 from a controller that supports none above 11
}

// MirrorImport is the import state of a mirror's topic.
type MirrorImport struct {
	Epoch           int32   `json:"epoch"`
	PromotionEpochs []int32 `json:"promotionEpochs,omitempty"` // by partition, once promoted
	HoldUntil       int64   `json:"holdUntil,omitempty"`       // see metadata.Import
}

// NewMirrorState describes a mirror of img.
func NewMirrorState(img *metadata.Image, m *metadata.Mirror, now int64) MirrorState {
	s := MirrorState{Mirror: *m, Now: now, Level: img.Level(), Imports: map[string]MirrorImport{}}
	for name, mt := range m.Topics {
		t := img.TopicByID(mt.ID)
		if t == nil {
			continue
		}
		i := MirrorImport{Epoch: t.Partitions[0].ImportEpoch, HoldUntil: t.Import.HoldUntil}
		if mt.Promoted {
			for _, p := range t.Partitions[:len(mt.Partitions)] {
				i.PromotionEpochs = append(i.PromotionEpochs, p.PromotionEpoch)
			}
		}
		s.Imports[name] = i
	}
	return s
}

// Command returns the request's command, stamped with a time in Unix milliseconds, and the name of its mirror.
func (r *MirrorRequest) Command(now int64) (cmd metadata.Command, name string, err error) {
	found := 0
	if c := r.Create; c != nil {
		cmd, name, found, c.Time = c, c.Name, found+1, now
	}
	if c := r.Delete; c != nil {
		cmd, name, found = c, c.Name, found+1
	}
	if c := r.Claim; c != nil {
		cmd, name, found, c.Time = c, c.Name, found+1, now
	}
	if c := r.Update; c != nil {
		cmd, name, found, c.Time = c, c.Name, found+1, now
		capCopierTimes(c, now)
	}
	if c := r.Resume; c != nil {
		cmd, name, found = c, c.Name, found+1
	}
	if c := r.Hold; c != nil {
		cmd, name = c, c.Name
		c.Time = now
		found++
	}
	if found != 1 {
		return nil, "", fmt.Errorf("%w: a mirror request has %d commands", ErrMalformed, found)
	}
	return cmd, name, nil
}

// capCopierTimes limits the times that a copier has read from its own clock. Later copiers keep the greatest stored time, so one in the
// future would hide the mirror's lag until then.
func capCopierTimes(update *metadata.UpdateMirror, now int64) {
	if report := update.Report; report != nil {
		report.CheckedAt = min(report.CheckedAt, now)
		report.OffsetsAt = min(report.OffsetsAt, now)
	}
	for _, topic := range update.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			p.FirstImportAt = min(p.FirstImportAt, now)
			if p.Progress != nil {
				p.Progress.SyncedAt = min(p.Progress.SyncedAt, now)
			}
		}
	}
}

// Encode returns the body of the tagged field.
func (r *MirrorRequest) Encode() []byte {
	q := *r
	if q.Update != nil && q.Update.ACLs != nil {
		// JSON's null would decode as "unchanged", and the last ACL could never be revoked.
		u := *q.Update
		q.Update, u.ACLs = &u, new(emptyIfNil(*u.ACLs))
	}
	return encodeField(&q)
}

func emptyIfNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// DecodeMirrorRequest reads what MirrorRequest.Encode wrote.
func DecodeMirrorRequest(b []byte) (MirrorRequest, error) { return decodeField[MirrorRequest](b) }

// Encode returns the body of the tagged field.
func (r *MirrorResponse) Encode() []byte { return encodeField(r) }

// DecodeMirrorResponse reads what MirrorResponse.Encode wrote.
func DecodeMirrorResponse(b []byte) (MirrorResponse, error) {
	r, err := decodeField[MirrorResponse](b)
	for i := range r.Mirrors {
		for name, t := range r.Mirrors[i].Topics {
			if t == nil {
				return MirrorResponse{}, fmt.Errorf("%w: mirrored topic %q has no state", ErrMalformed, name)
			}
		}
	}
	return r, err
}
