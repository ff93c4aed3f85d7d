package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// An importer uses Kafka's requests with private fields. It bypasses a topic's rules and chooses producer ids, so it needs ALTER on the
// cluster in addition to each request's own ACLs.

// importWriter returns the importer that tags name, or nil for an ordinary client.
func (h *Handlers) importWriter(r *transport.Request, tags *kmsg.Tags) (*partition.Import, error) {
	w, err := dialect.ReadImportWriter(tags)
	if w == nil && err == nil {
		return nil, nil
	}
	return w, h.checkImportField(r, err)
}

// importEpoch is importWriter for requests that carry only the epoch.
func (h *Handlers) importEpoch(r *transport.Request, tags *kmsg.Tags) (int32, error) {
	w, err := h.importWriter(r, tags)
	if w == nil || err != nil {
		return metadata.NoImport, err
	}
	return w.Epoch, nil
}

// configImportEpoch is importEpoch for a change of configs. An epoch can fence only that of a topic.
func (h *Handlers) configImportEpoch(r *transport.Request, req *kmsg.IncrementalAlterConfigsRequest) (int32, error) {
	epoch, err := h.importEpoch(r, &req.UnknownTags)
	for _, x := range req.Resources {
		if epoch != metadata.NoImport && x.ResourceType != kmsg.ConfigResourceTypeTopic {
			return metadata.NoImport, apiErrorf(kerr.InvalidRequest, "an importer can change only the configs of topics")
		}
	}
	return epoch, err
}

// newImport returns the import that a topic of CreateTopics requests, or nil.
func (h *Handlers) newImport(r *transport.Request, tags *kmsg.Tags) (*metadata.Import, error) {
	i, err := dialect.ReadNewImport(tags)
	if i == nil && err == nil {
		return nil, nil
	}
	return i, h.checkImportField(r, err)
}

// checkImportField authorizes a request with an import field. malformed is the error of decoding it.
func (h *Handlers) checkImportField(r *transport.Request, malformed error) error {
	if !h.authorizeCluster(r, toAlter) {
		return errClusterAuthorization
	}
	if malformed != nil {
		return apiErrorf(kerr.InvalidRequest, "import: %v", malformed)
	}
	return nil
}

// describeImport adds the state of a topic's import, if it has one.
func (h *Handlers) describeImport(tags *kmsg.Tags, t *metadata.Topic) {
	if t != nil && t.Import != nil {
		dialect.SetImportState(tags, dialect.ImportState{
			ImportRef: metadata.ImportRef{Topic: t.ID, Epoch: t.Partitions[0].ImportEpoch}, Owner: t.Import.Owner, Promoted: !t.Importing(),
			Held: t.Import.Held(h.wall().UnixMilli()),
		})
	}
}

// checkImport validates an importer's batches.
func (p *produceOp) checkImport(ctx context.Context, batch *partition.ProducePartition) error {
	if p.req.Acks != partition.AcksAll || p.req.Version < 13 {
		return &record.BatchError{Err: kerr.InvalidRequest, Message: "an import needs acks=all and a topic id"}
	}
	if p.waitsForUploads(batch) {
		return &record.BatchError{Err: errTierBacklog, Message: errTierBacklog.Error()}
	}
	err := p.h.withCodecSlot(ctx, func(pause func() error) error { return record.ValidateImport(batch.Records, pause) })
	if err != nil {
		return &record.BatchError{Err: err, Message: err.Error()}
	}
	return nil
}

// errHeld replaces metadata.ErrReadOnly during a hold. Every client retries this code without refreshing its metadata.
var errHeld = apiErrorf(kerr.NotEnoughReplicas, "the topic is about to be promoted; retry")

// applyHold returns the error that a producer gets for err. A transaction could time out during a hold, so it fails at once.
func (p *produceOp) applyHold(id record.PartitionID, err error) error {
	if !errors.Is(err, metadata.ErrReadOnly) || p.req.TransactionID != nil {
		return err
	}
	if p.img.TopicByID(id.Topic).Import.Held(p.now.UnixMilli()) {
		return errHeld
	}
	return err
}

// isImportError reports whether a Produce error concerns a read-only topic. Its code alone would not tell the client why.
func isImportError(err error) bool {
	return errors.Is(err, metadata.ErrReadOnly) || errors.Is(err, metadata.ErrImportFenced) || errors.Is(err, errHeld)
}

// handleImportChange claims or promotes topics. A promotion responds once the leaders accept Produce, because producers do not retry
// POLICY_VIOLATION.
func (h *Handlers) handleImportChange(r *transport.Request, req *kmsg.IncrementalAlterConfigsRequest) transport.Response {
	respond := func(err error) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		dialect.SetImportResult(&resp.UnknownTags, dialect.ImportResult{Code: code(err), Message: message(err)})
		return resp
	}
	change, err := dialect.ReadImportChange(&req.UnknownTags)
	if err == nil && (len(req.Resources) > 0 || req.ValidateOnly) {
		err = errors.New("it cannot be combined with configs or a dry run")
	}
	if err := h.checkImportField(r, err); err != nil {
		return body(respond(err))
	}
	return h.onController(r, defaultAdminTimeout, func(ctx context.Context) kmsg.Response {
		ctx, cancel := context.WithTimeout(ctx, maxAdminTimeout)
		defer cancel()
		return respond(h.changeImports(ctx, r, change))
	}, respond)
}

func (h *Handlers) changeImports(ctx context.Context, r *transport.Request, change *dialect.ImportChange) error {
	var cmd metadata.Command = &metadata.ClaimImports{Topics: change.Topics, Request: requestID(ctx)}
	if change.Promote {
		cmd = &metadata.PromoteImports{Topics: change.Topics, Time: h.wall().UnixMilli(), Request: requestID(ctx)}
	}
	img := h.Metadata.Image()
	if err := img.CheckLevel(cmd); err != nil {
		return err
	}
	for _, ref := range change.Topics {
		if _, err := h.topicFor(r, toWrite, img, "", ref.Topic, true); err != nil {
			return fmt.Errorf("topic id %s: %w", ref.Topic, err)
		}
	}
	if _, err := h.propose(ctx, cmd); err != nil || !change.Promote {
		return err
	}
	for _, ref := range change.Topics {
		h.awaitLeaders(ctx, ref.Topic, 0)
	}
	return nil
}

// auditImportChange audits the ImportChange of a request, if it has one.
func auditImportChange(a *audit, req *kmsg.IncrementalAlterConfigsRequest) {
	change, _ := dialect.ReadImportChange(&req.UnknownTags) // a malformed one changes nothing
	if change == nil {
		return
	}
	action, code := "claim the import of", kerr.RequestTimedOut.Code
	if change.Promote {
		action = "promote"
	}
	if result, _ := dialect.ReadImportResult(&responseOf[kmsg.IncrementalAlterConfigsResponse](a).UnknownTags); result != nil {
		code = result.Code
	}
	for _, ref := range change.Topics {
		if t := a.after.TopicByID(ref.Topic); t != nil {
			a.addEvent(action, typeTopic, t.Name, code, nil, nil)
		}
	}
}
