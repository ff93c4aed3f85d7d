package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// changeMirror serves an AlterPartitionReassignments request that carries dialect.TagMirror. Its ALTER on the cluster also covers the
// ACLs that a mirror creates.
func (h *Handlers) changeMirror(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest, field []byte) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	cmd, _, err := mirrorCommand(field, h.wall().UnixMilli())
	if err == nil && len(req.Topics) > 0 {
		err = errors.New("a mirror request cannot name partitions")
	}
	var result metadata.Result
	if err != nil {
		err = fmt.Errorf("%w: %w", metadata.ErrInvalidRequest, err)
	} else if err = h.Metadata.Image().CheckLevel(cmd); err == nil {
		result, err = h.propose(ctx, cmd)
	}
	if resp.ErrorCode, resp.ErrorMessage = code(err), message(err); err == nil {
		resp.UnknownTags.Set(dialect.TagMirror, (&dialect.MirrorResponse{Index: result.Index}).Encode())
	}
	return resp
}

func mirrorCommand(field []byte, now int64) (cmd metadata.Command, name string, err error) {
	q, err := dialect.DecodeMirrorRequest(field)
	if err != nil {
		return nil, "", err
	}
	return q.Command(now)
}

// describeMirrors serves a ListPartitionReassignments request that carries dialect.TagMirror. An empty name selects all mirrors.
func (h *Handlers) describeMirrors(req *kmsg.ListPartitionReassignmentsRequest, name string) kmsg.Response {
	var found dialect.MirrorResponse
	img := h.Metadata.Image()
	for _, m := range img.Mirrors() {
		if name == "" || name == m.Name {
			found.Mirrors = append(found.Mirrors, dialect.NewMirrorState(img, m, h.wall().UnixMilli()))
		}
	}
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	resp.UnknownTags.Set(dialect.TagMirror, found.Encode())
	return resp
}

// auditMirror audits a request that carries dialect.TagMirror. Of a copier's updates, only changes of ACLs are events.
func auditMirror(a *audit, field []byte) {
	cmd, name, err := mirrorCommand(field, 0)
	if err != nil {
		return
	}
	code := a.topLevelCode(responseOf[kmsg.AlterPartitionAssignmentsResponse](a).ErrorCode)
	switch c := cmd.(type) {
	case *metadata.CreateMirror:
		a.addEvent("create", typeMirror, name, code, nil,
			map[string]string{"source": c.Spec.ClusterID, "topics": c.Spec.Topics, "exclude": c.Spec.Exclude, "acls": c.Spec.ACLs})
	case *metadata.DeleteMirror:
		a.addEvent("delete", typeMirror, name, code, nil, nil)
	case *metadata.ClaimMirror:
		a.addEvent("start a copier of", typeMirror, name, code, nil, nil)
	case *metadata.ResumeMirror:
		a.addEvent("resume the mirror of", typeTopic, c.Topic, code, nil, map[string]string{"acceptLoss": strconv.FormatBool(c.AcceptLoss)})
	case *metadata.HoldMirror:
		for _, topic := range c.Topics {
			a.addEvent("hold", typeTopic, topic, code, nil, map[string]string{"millis": strconv.FormatInt(c.Millis, 10)})
		}
	case *metadata.UpdateMirror:
		if c.ACLs != nil && outcomeOf(code) != dialect.AuditFailed { // else a difference is another request's
			auditMirrorACLs(a, a.before.Mirror(name), *c.ACLs, code)
		}
	}
}

func auditMirrorACLs(a *audit, before *metadata.Mirror, wanted []access.Rule, code int16) {
	if before == nil {
		return
	}
	for _, acl := range slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(before.ACLs, wanted)), access.Compare)) {
		switch had, has := a.before.AccessRules().Has(acl), a.after.AccessRules().Has(acl); {
		case has && !had:
			a.addACLEvent("add an access rule for", acl, code)
		case had && !has:
			a.addACLEvent("remove an access rule for", acl, code)
		}
	}
}
