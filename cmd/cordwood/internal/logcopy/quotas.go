package logcopy

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/transport/client"
)

// EntityName describes a quota entity, such as "user alice, client-id billing".
func EntityName(e access.Entity) string {
	var parts []string
	for _, part := range [][2]string{{"user", e.User}, {"client-id", e.ClientID}, {"ip", e.IP}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	return strings.Join(parts, ", ")
}

// Quotas returns the quotas that Cordwood can have, or ErrNoQuotaAPI.
func (c *Conn) Quotas(ctx context.Context) ([]client.Quota, error) {
	quotas, _, err := c.SplitQuotas(ctx)
	return quotas, err
}

// UnsupportedEntity says why SplitQuotas leaves a quota out.
const UnsupportedEntity = "Cordwood has no such entity type"

// SplitQuotas is Quotas, and also names the entities of the others.
func (c *Conn) SplitQuotas(ctx context.Context) (quotas []client.Quota, unsupported []string, err error) {
	versions, err := c.Versions(ctx)
	if err != nil {
		return nil, nil, err
	}
	if !versions.Supports(kmsg.DescribeClientQuotas) {
		return nil, nil, ErrNoQuotaAPI
	}
	err = c.retryThrottled(ctx, func() (err error) {
		quotas, unsupported, err = c.Client.SplitQuotas(ctx)
		return err
	})
	return quotas, unsupported, err
}
