package recordcmd

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxFranzGroupID is the longest group id that kgo.NewClient accepts. Nodes accept 32,767 bytes, and so did the commands of releases
// up to 0.8.0.
const maxFranzGroupID = 16_382

// memberOf is kgo.ConsumerGroup for a group id of any length.
func memberOf(group string) []kgo.Opt {
	if len(group) <= maxFranzGroupID {
		return []kgo.Opt{kgo.ConsumerGroup(group)}
	}
	return []kgo.Opt{kgo.ConsumerGroup(group[:maxFranzGroupID]), kgo.WithHooks(longGroupID(group))}
}

// longGroupID gives a new client its whole group id. franz-go can encode it, but has no option for its limit.
type longGroupID string

// OnNewClient implements kgo.HookNewClient, which franz-go calls after it has validated the options and before it starts a goroutine.
// The field is private, so TestMemberOfKeepsTheWholeGroupID must pass with each new version of franz-go.
func (id longGroupID) OnNewClient(c *kgo.Client) {
	field := reflect.ValueOf(c).Elem().FieldByName("cfg").FieldByName("group")
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().SetString(string(id))
}
