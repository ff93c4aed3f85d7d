package client

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// GroupSetting is a group config with its effective value.
type GroupSetting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	Own   bool   `json:"own"` // set on the group; else it is a default
}

// SetOnGroup applies set, restores the defaults of reset, and returns the group's effective configs, omitting unsupported ones that are
// not set, and the defaults of share groups unless one of their configs is set. The group need not exist.
func (c *Client) SetOnGroup(ctx context.Context, group string, set []Setting, reset []string) ([]GroupSetting, error) {
	var node kmsg.Requestor = c.Client
	if len(set)+len(reset) > 0 {
		req := alterConfigsRequest(kmsg.ConfigResourceTypeGroupConfig, []string{group}, set, reset, ChangeOptions{})
		for _, shard := range c.RequestSharded(ctx, req) {
			if shard.Err != nil {
				return nil, shard.Err
			}
			for _, r := range shard.Resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
				if err := Refused("group "+group, r.ErrorCode, r.ErrorMessage); err != nil {
					return nil, err
				}
			}
			node = c.Broker(int(shard.Meta.NodeID)) // read from the same node: others may lag
		}
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return nil, err
	}
	out := []GroupSetting{}
	for _, r := range resp.Resources {
		if err := Refused("group "+group, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		for _, cfg := range r.Configs {
			s, known := metadata.LookupGroupSetting(cfg.Name)
			own := cfg.Source == kmsg.ConfigSourceGroupConfig
			if cfg.Value != nil && (own || !known || s.Honoured) {
				out = append(out, GroupSetting{cfg.Name, *cfg.Value, own})
			}
		}
	}
	if !slices.ContainsFunc(out, func(s GroupSetting) bool { return s.Own && s.OfShareGroups() }) {
		out = slices.DeleteFunc(out, GroupSetting.OfShareGroups)
	}
	return out, nil
}

// OfShareGroups reports whether the config applies to share groups.
func (s GroupSetting) OfShareGroups() bool {
	return strings.HasPrefix(s.Name, "share.") || strings.HasPrefix(s.Name, "errors.deadletterqueue.")
}
