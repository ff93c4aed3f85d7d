package api

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
)

// checkNotInternal rejects a destructive change to an internal topic.
func checkNotInternal(name, change string) error {
	if !metadata.InternalTopic(name) {
		return nil
	}
	return apiErrorf(kerr.InvalidRequest, "%s is an internal topic: clients cannot %s it", name, change)
}

// checkInternalConfigs rejects changes to the cleanup policy and compression type of an internal topic, on which its coordinator depends.
// Restating the current value is no change. The cleanup policy may never fall back to the node's default, which can change later.
func (h *Handlers) checkInternalConfigs(t *metadata.Topic, c *metadata.TopicConfigChange) error {
	altered := metadata.Altered(t.Configs, c.Set, c.Remove)
	var none metadata.DynamicConfigs // internal topics inherit none
	for _, name := range []string{metadata.SettingCleanupPolicy, metadata.SettingCompressionType} {
		s, _ := metadata.LookupSetting(name)
		changed := h.describeSetting(s, t.Configs, none, 0).value != h.describeSetting(s, altered, none, 0).value
		if changed || name == metadata.SettingCleanupPolicy && slices.Contains(c.Remove, name) {
			return checkNotInternal(t.Name, "change the "+name+" of")
		}
	}
	return nil
}

// checkTransactionLogConfigs rejects changes that let __transaction_state lose a committed decision, which would split its transaction.
func checkTransactionLogConfigs(t *metadata.Topic, c *metadata.TopicConfigChange) error {
	if t.Name != metadata.TransactionsTopic {
		return nil
	}
	unclean, _ := metadata.AcceptSetting(metadata.SettingUncleanElection, c.Set[metadata.SettingUncleanElection]) // an error means unset
	switch {
	case c.Durability == metadata.DurabilityMemory:
		return checkNotInternal(t.Name, "lower the "+metadata.SettingCommitDurability+" of")
	case unclean == "true" || slices.Contains(c.Remove, metadata.SettingUncleanElection) || c.Recovery == metadata.RecoverProactive:
		return checkNotInternal(t.Name, "allow unclean elections for")
	}
	return nil
}

// createAudit creates the audit topic as an internal topic, ignoring the request's parameters. Nodes send this request directly to the
// controller.
func (h *Handlers) createAudit(req *kmsg.CreateTopicsRequest) transport.Response {
	return wait(func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTimeoutMillis(ctx, req.TimeoutMillis)
		defer cancel()
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = append(resp.Topics, createTopicError(metadata.AuditTopic, h.createInternal(ctx, metadata.AuditTopic)))
		return resp
	})
}

// Self handles a request from this node, as if it had arrived on the inter-broker listener.
func (h *Handlers) Self(ctx context.Context, req kmsg.Request) kmsg.Response {
	conn := &transport.ConnInfo{Listener: h.Node.InterBrokerListener, Internal: true, Closed: ctx.Done()}
	name := "node-" + strconv.Itoa(int(h.Node.ID)) // as in requests to other nodes
	return h.handleInternal(ctx, &transport.Request{Conn: conn, ClientID: &name}, req)
}
