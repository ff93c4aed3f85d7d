package main

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/fsm/access"
	"cordwood/transport/client/clienttest"
)

// keepsQuotas lets a fake node keep quotas as Kafka does.
func keepsQuotas(f *clienttest.Fake) {
	var kept *access.Quotas
	f.Handle(kmsg.AlterClientQuotas, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.AlterClientQuotasResponse)
		for _, e := range r.(*kmsg.AlterClientQuotasRequest).Entries {
			c := access.QuotaChange{Set: map[string]float64{}}
			for _, part := range e.Entity {
				name := access.Default
				if part.Name != nil {
					name = *part.Name
				}
				*map[string]*string{"user": &c.Entity.User, "client-id": &c.Entity.ClientID, "ip": &c.Entity.IP}[part.Type] = name
			}
			for _, op := range e.Ops {
				if op.Remove {
					c.Remove = append(c.Remove, op.Key)
				} else {
					c.Set[op.Key] = op.Value
				}
			}
			kept, _ = kept.With(c)
			resp.Entries = append(resp.Entries, kmsg.NewAlterClientQuotasResponseEntry())
		}
		return resp
	})
	f.Handle(kmsg.DescribeClientQuotas, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
		for _, of := range kept.Entities() {
			e := kmsg.NewDescribeClientQuotasResponseEntry()
			for _, part := range [][2]string{{"user", of.User}, {"client-id", of.ClientID}, {"ip", of.IP}} {
				if part[1] != "" {
					x := kmsg.NewDescribeClientQuotasResponseEntryEntity()
					if x.Type = part[0]; part[1] != access.Default {
						x.Name = kmsg.StringPtr(part[1])
					}
					e.Entity = append(e.Entity, x)
				}
			}
			for key, limit := range kept.Of(of) {
				v := kmsg.NewDescribeClientQuotasResponseEntryValue()
				v.Key, v.Value = key, limit
				e.Values = append(e.Values, v)
			}
			resp.Entries = append(resp.Entries, e)
		}
		return resp
	})
}

func TestQuotasAreSetListedAndRemoved(t *testing.T) {
	f := clienttest.ThreeNodes(t)
	keepsQuotas(f)
	do := func(args ...string) string {
		t.Helper()
		r := cordwood(t, f.Addr, "", append([]string{"quota"}, args...)...)
		require.Equal(t, cli.ExitDone, r.code, r.err)
		return r.out
	}
	clitest.Golden(t, "quota-set.txt", do("set", "--user", "alice", "--write-rate", "10MiB/s", "--read-rate", "1500", "--request-time", "50%"))
	do("set", "--user", "*", "--client-id", "app", "--mutation-rate", "2.5")
	do("set", "--ip", "10.0.0.1", "--connection-rate", "20")
	clitest.Golden(t, "quota-list.txt", do("list"))
	clitest.Golden(t, "quota-list.json", do("list", "-o", "json"))
	require.NotContains(t, do("remove", "--user", "alice", "write-rate"), "10MiB")
	require.NotContains(t, do("remove", "--user", "alice"), "alice")
	require.NotContains(t, do("remove", "--ip", "10.0.0.1"), "10.0.0.1")
	require.NotContains(t, do("list"), "alice")
}
