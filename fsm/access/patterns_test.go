package access

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAllowIfNoACLAppliesOnlyToResourcesWithoutAnyACL(t *testing.T) {
	const alice, bob = "User:alice", "User:bob"
	group := rule(bob, read, "orders")
	group.Kind = kmsg.ACLResourceTypeGroup
	q := Question{Principal: alice, Host: "10.0.0.1", Operation: write, Kind: kmsg.ACLResourceTypeTopic, Name: "orders", AllowIfNoACL: true}
	require.Equal(t, Decision{Allowed: true}, (*Rules)(nil).Decide(&q))
	for name, x := range map[string]struct {
		rule    Rule
		allowed bool
	}{
		"another topic":             {rule(bob, read, "payments"), true},
		"a shorter literal":         {rule(bob, read, "order"), true},
		"a longer prefix":           {rule(bob, read, "orders-").prefixed(), true},
		"a group of that name":      {group, true},
		"its own ALLOW":             {rule(alice, write, "orders"), true},
		"another principal's ALLOW": {rule(bob, read, "orders"), false},
		"another principal's DENY":  {rule(bob, read, "orders").denied(), false},
		"another operation":         {rule(alice, read, "orders"), false},
		"another host":              {rule(alice, write, "orders").from("10.0.0.2"), false},
		"a prefix":                  {rule(bob, read, "ord").prefixed(), false},
		"the whole name as prefix":  {rule(bob, read, "orders").prefixed(), false},
		"the wildcard":              {rule(bob, read, AnyName), false},
	} {
		rules := with(t, x.rule, x.rule)
		require.True(t, rules.Without([]Rule{x.rule}).Decide(&q).Allowed, name)
		require.Equal(t, x.allowed, rules.Decide(&q).Allowed, name)
	}
	two := with(t, rule(bob, read, "orders"), rule("User:carol", read, "orders"))
	require.False(t, two.Without([]Rule{rule(bob, read, "orders"), rule("User:absent", read, "orders")}).Decide(&q).Allowed)
}
