package client

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
)

// Kafka's quota entity types.
const (
	quotaUser     = "user"
	quotaClientID = "client-id"
	quotaIP       = "ip"
)

// Quota holds the limits of one entity.
type Quota struct {
	Entity access.Entity
	Limits map[string]float64 // by the names of package access
}

// Quotas returns all quotas, in order.
// It leaves out those that SplitQuotas only names.
func (c *Client) Quotas(ctx context.Context) ([]Quota, error) {
	all, _, err := c.SplitQuotas(ctx)
	return all, err
}

// SplitQuotas is Quotas, and also names the entities with a type that Cordwood lacks, such as Redpanda's client-id-prefix.
func (c *Client) SplitQuotas(ctx context.Context) (all []Quota, unsupported []string, err error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, c.anyBroker())
	if err != nil {
		return nil, nil, err
	}
	if err := Refused("", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, nil, err
	}
	all = []Quota{}
	for _, e := range resp.Entries {
		q := Quota{Limits: map[string]float64{}}
		var parts []string
		supported := true
		for _, part := range e.Entity {
			name := access.Default
			if part.Name != nil {
				name = *part.Name
			}
			parts = append(parts, part.Type+" "+name)
			switch part.Type {
			case quotaUser:
				q.Entity.User = name
			case quotaClientID:
				q.Entity.ClientID = name
			case quotaIP:
				q.Entity.IP = name
			default:
				supported = false
			}
		}
		if !supported {
			unsupported = append(unsupported, strings.Join(parts, ", "))
			continue
		}
		for _, v := range e.Values {
			q.Limits[v.Key] = v.Value
		}
		all = append(all, q)
	}
	slices.SortFunc(all, func(a, b Quota) int { return access.CompareEntities(a.Entity, b.Entity) })
	slices.Sort(unsupported)
	return all, unsupported, nil
}

// SetQuotas sets and removes quotas of one entity. The change must have passed Check.
func (c *Client) SetQuotas(ctx context.Context, change access.QuotaChange) error {
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for kind, name := range map[string]string{quotaUser: change.Entity.User, quotaClientID: change.Entity.ClientID,
		quotaIP: change.Entity.IP} {
		if name == "" {
			continue
		}
		part := kmsg.NewAlterClientQuotasRequestEntryEntity()
		if part.Type = kind; name != access.Default {
			part.Name = kmsg.StringPtr(name)
		}
		entry.Entity = append(entry.Entity, part)
	}
	for key, value := range change.Set {
		op := kmsg.NewAlterClientQuotasRequestEntryOp()
		op.Key, op.Value = key, value
		entry.Ops = append(entry.Ops, op)
	}
	for _, key := range change.Remove {
		op := kmsg.NewAlterClientQuotasRequestEntryOp()
		op.Key, op.Remove = key, true
		entry.Ops = append(entry.Ops, op)
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return err
	}
	if len(resp.Entries) != 1 {
		return errors.New("the AlterClientQuotas response has no result for the quota")
	}
	return Refused("", resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
