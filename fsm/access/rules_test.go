package access

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func rule(who string, op kmsg.ACLOperation, name string) Rule {
	return Rule{Principal: who, Host: AnyHost, Operation: op, Permission: kmsg.ACLPermissionTypeAllow, Kind: kmsg.ACLResourceTypeTopic,
		Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
}

func (r Rule) denied() Rule          { r.Permission = kmsg.ACLPermissionTypeDeny; return r }
func (r Rule) prefixed() Rule        { r.Pattern = kmsg.ACLResourcePatternTypePrefixed; return r }
func (r Rule) from(host string) Rule { r.Host = host; return r }
func with(t testing.TB, rs ...Rule) *Rules {
	t.Helper()
	out, err := (*Rules)(nil).With(rs)
	require.NoError(t, err)
	return out
}

const (
	read     = kmsg.ACLOperationRead
	write    = kmsg.ACLOperationWrite
	describe = kmsg.ACLOperationDescribe
	settings = kmsg.ACLOperationDescribeConfigs
	all      = kmsg.ACLOperationAll
)

// TestDecidesAsKafkaDoes has the rules and verdicts that were recorded from Kafka 4.4 (18-access-patterns): what alice may do with the
// topic name from 127.0.0.1.
func TestDecidesAsKafkaDoes(t *testing.T) {
	const a = "User:alice"
	for name, x := range map[string]struct {
		rules []Rule
		may   string
	}{
		"no rule":                            {nil, ""},
		"read":                               {[]Rule{rule(a, read, "name")}, "read describe"},
		"write":                              {[]Rule{rule(a, write, "name")}, "write describe"},
		"by prefix":                          {[]Rule{rule(a, read, "na").prefixed()}, "read describe"},
		"by a prefix that is the whole name": {[]Rule{rule(a, read, "name").prefixed()}, "read describe"},
		"by a prefix longer than the name":   {[]Rule{rule(a, read, "names").prefixed()}, ""},
		"on every name":                      {[]Rule{rule(a, read, "*")}, "read describe"},
		"on every name as a prefix":          {[]Rule{rule(a, read, "*").prefixed()}, ""},
		"in capitals":                        {[]Rule{rule(a, read, "NAME")}, ""},
		"for everyone":                       {[]Rule{rule(Anyone, read, "name")}, "read describe"},
		"denied by prefix":                   {[]Rule{rule(a, read, "name"), rule(a, read, "n").prefixed().denied()}, "describe"},
		"by prefix, denied by name":          {[]Rule{rule(a, read, "n").prefixed(), rule(a, read, "name").denied()}, "describe"},
		"denied on every name":               {[]Rule{rule(a, read, "name"), rule(a, read, "*").denied()}, "describe"},
		"denied for everyone":                {[]Rule{rule(a, read, "name"), rule(Anyone, read, "name").denied()}, "describe"},
		"all, describe denied":               {[]Rule{rule(a, all, "name"), rule(a, describe, "name").denied()}, "read write settings"},
		"all, read denied":                   {[]Rule{rule(a, all, "name"), rule(a, read, "name").denied()}, "write describe settings"},
		"read, all denied":                   {[]Rule{rule(a, read, "name"), rule(a, all, "name").denied()}, ""},
		"alter":                              {[]Rule{rule(a, kmsg.ACLOperationAlter, "name")}, "describe"},
		"delete":                             {[]Rule{rule(a, kmsg.ACLOperationDelete, "name")}, "describe"},
		"alter settings":                     {[]Rule{rule(a, kmsg.ACLOperationAlterConfigs, "name")}, "settings"},
		"from this host":                     {[]Rule{rule(a, read, "name").from("127.0.0.1")}, "read describe"},
		"from another host":                  {[]Rule{rule(a, read, "name").from("10.0.0.1")}, ""},
		"denied from another host":           {[]Rule{rule(a, read, "name"), rule(a, read, "name").denied().from("10.0.0.1")}, "read describe"},
		"denied from this host":              {[]Rule{rule(a, read, "name"), rule(a, read, "name").denied().from("127.0.0.1")}, "describe"},
		"for another principal":              {[]Rule{rule("User:bob", read, "name")}, ""},
		"for a group of principals":          {[]Rule{rule("Group:alice", read, "name")}, ""},
		"for a resource of another kind": {[]Rule{
			{a, "*", all, kmsg.ACLPermissionTypeAllow, kmsg.ACLResourceTypeGroup, "name", kmsg.ACLResourcePatternTypeLiteral},
		}, ""},
	} {
		rules := with(t, x.rules...)
		var may []string
		for _, op := range []struct {
			name string
			op   kmsg.ACLOperation
		}{{"read", read}, {"write", write}, {"describe", describe}, {"settings", settings}} {
			d := rules.Decide(&Question{Principal: a, Host: "127.0.0.1", Operation: op.op, Kind: kmsg.ACLResourceTypeTopic, Name: "name"})
			if d.Allowed {
				may = append(may, op.name)
			}
			if d.By != (Rule{}) {
				require.Contains(t, x.rules, d.By, name)
			}
		}
		require.Equal(t, x.may, strings.Join(may, " "), name)
	}
}

func TestAnyResourceWillDoUnlessAllIsDenied(t *testing.T) {
	const a = "User:alice"
	for name, x := range map[string]struct {
		rules []Rule
		want  bool
	}{
		"nothing":                    {nil, false},
		"a topic":                    {[]Rule{rule(a, write, "t")}, true},
		"a prefix":                   {[]Rule{rule(a, write, "t").prefixed()}, true},
		"only to read":               {[]Rule{rule(a, read, "t")}, false},
		"the same denied":            {[]Rule{rule(a, write, "t"), rule(a, write, "t").denied()}, false},
		"denied by a shorter prefix": {[]Rule{rule(a, write, "to").prefixed(), rule(a, write, "t").prefixed().denied()}, false},
		"denied by a longer prefix":  {[]Rule{rule(a, write, "t").prefixed(), rule(a, write, "to").prefixed().denied()}, true},
		"one name of many denied":    {[]Rule{rule(a, write, "t").prefixed(), rule(a, write, "t").denied()}, true},
		"all, one denied":            {[]Rule{rule(a, write, "*"), rule(a, write, "t").denied()}, true},
		"all denied":                 {[]Rule{rule(a, write, "*"), rule(Anyone, write, "*").denied()}, false},
		"another host":               {[]Rule{rule(a, write, "t").from("10.0.0.1")}, false},
	} {
		require.Equal(t, x.want, with(t, x.rules...).DecideAny(a, "127.0.0.1", write, kmsg.ACLResourceTypeTopic), name)
	}
}

// TestIndexEqualsSearchOfAllRules compares with the plain definition, for random rules and changes.
func TestIndexEqualsSearchOfAllRules(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	random := func() Rule {
		r := rule(pick("User:a", "User:b", Anyone), kmsg.ACLOperation(2+rng.IntN(8)), pick("*", "n", "na", "name", "other")).from(pick("*", "h"))
		if rng.IntN(3) == 0 {
			r = r.denied()
		}
		if rng.IntN(2) == 0 {
			r = r.prefixed()
		}
		return r
	}
	var rules *Rules
	var plain []Rule
	for range 2000 {
		r := random()
		before, listed := rules, rules.All()
		if i := slices.Index(plain, r); rng.IntN(2) == 0 || i < 0 && rng.IntN(2) == 0 {
			var err error
			rules, err = rules.With([]Rule{r})
			require.NoError(t, err)
			if i < 0 {
				plain = append(plain, r)
			}
		} else {
			rules = rules.Without([]Rule{r})
			if i >= 0 {
				plain = slices.Delete(plain, i, i+1)
			}
		}
		require.True(t, slices.Equal(listed, before.All()), "a change of %v altered the earlier rules", r)
		require.Equal(t, len(plain), rules.Len())
		q := Question{Principal: pick("User:a", "User:c"), Host: pick("h", "i"), Operation: kmsg.ACLOperation(3 + rng.IntN(7)),
			Kind: kmsg.ACLResourceTypeTopic, Name: pick("n", "name", "names", "other", "x")}
		require.Equal(t, search(plain, q), rules.Decide(&q).Allowed, "%+v", q)
	}
	require.ElementsMatch(t, plain, rules.All())
}

func search(rules []Rule, q Question) (allowed bool) {
	match := kmsg.ACLResourcePatternTypeMatch
	f := Filter{Kind: q.Kind, Name: &q.Name, Pattern: match, Operation: kmsg.ACLOperationAny, Permission: kmsg.ACLPermissionTypeAny}
	for _, r := range rules {
		if !f.Matches(&r) || r.Principal != q.Principal && r.Principal != Anyone || r.Host != "*" && r.Host != q.Host {
			continue
		}
		if r.Permission == kmsg.ACLPermissionTypeDeny && (r.Operation == all || r.Operation == q.Operation) {
			return false
		}
		allowed = allowed || r.Permission == kmsg.ACLPermissionTypeAllow && implies(r.Operation, q.Operation)
	}
	return allowed
}

func TestBitsAreThoseOfKafka(t *testing.T) {
	everything := func(kmsg.ACLOperation) bool { return true }
	require.EqualValues(t, 3576, Bits(kmsg.ACLResourceTypeTopic, everything))
	require.EqualValues(t, 3400, Bits(kmsg.ACLResourceTypeGroup, everything))
	require.EqualValues(t, 8096, Bits(kmsg.ACLResourceTypeCluster, everything))
}

func TestCredentialProvesItsPassword(t *testing.T) {
	for _, m := range Mechanisms {
		salted, err := Salted(m, "secret", []byte("salt"), IterationsMin)
		require.NoError(t, err)
		c := NewCredential(m, salted, []byte("salt"), IterationsMin)
		u := User{Name: "u"}.With(c)
		require.NoError(t, u.Check())
		require.True(t, c.Proves("secret"))
		require.False(t, c.Proves("Secret"))
		decoy := Decoy(m, []byte("key"), "u")
		require.Equal(t, decoy, Decoy(m, []byte("key"), "u"))
		require.NotEqual(t, decoy.Salt, Decoy(m, []byte("key"), "v").Salt)
		d := User{Name: "d"}.With(decoy)
		require.NoError(t, d.Check())
	}
}

// BenchmarkDecide asks among 10,000 rules, most of them of others.
func BenchmarkDecide(b *testing.B) {
	var rules []Rule
	for i := range 10_000 {
		r := rule(fmt.Sprintf("User:%d", i%100), write, fmt.Sprintf("team-%d.topic-%d", i%100, i))
		if i%3 == 0 {
			r = r.prefixed()
		}
		rules = append(rules, r)
	}
	all := with(b, rules...)
	q := Question{Principal: "User:7", Host: "127.0.0.1", Operation: write, Kind: kmsg.ACLResourceTypeTopic, Name: "team-7.topic-7"}
	require.True(b, all.Decide(&q).Allowed)
	b.ReportAllocs()
	for b.Loop() {
		all.Decide(&q)
	}
}
