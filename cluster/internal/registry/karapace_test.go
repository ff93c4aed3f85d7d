package registry

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cluster/internal/registry/schema"
	"cordwood/cluster/internal/registry/state"
)

// karapaceLog is a topic with records as Karapace encodes them.
type karapaceLog struct {
	*state.State
	end int64
}

func (l *karapaceLog) add(r state.Record) {
	l.Apply(l.end, r)
	l.end++
}

func (l *karapaceLog) addVersion(subject string, number int, value []byte) {
	l.add(state.Record{Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, number), Value: value})
}

func (l *karapaceLog) addProtobuf(subject string, number, id int, body string, references ...state.Reference) {
	list, _ := json.Marshal(references)
	const value = `{"id":%d,"schema":%q,"deleted":false,"references":%s,"schemaType":"PROTOBUF"}`
	l.addVersion(subject, number, fmt.Appendf(nil, value, id, proto3(body), list))
}

func proto3(body string) string { return `syntax = "proto3"; ` + body }

// registeredVersion returns the version that registering a Protobuf schema in the subject "s" would give.
func (l *karapaceLog) registeredVersion(t *testing.T, text string, references ...state.Reference) int {
	t.Helper()
	r := New(Options{Logger: slog.New(slog.DiscardHandler)})
	c := &change{View: &View{State: l.State}, ids: l.Allocator(state.History{}, time.Now(), 0)}
	version, err := r.decideRegistration(t.Context(), c, "s", Proposal{Format: schema.Protobuf, Text: text, References: references})
	require.NoError(t, err, text)
	return version.Number
}

func asDescriptor(t *testing.T, body string) string {
	t.Helper()
	parsed, err := schema.Parse(t.Context(), schema.Protobuf, proto3(body), nil)
	require.NoError(t, err)
	descriptor, err := parsed.Serialized()
	require.NoError(t, err)
	return descriptor
}

func TestProducerKeepsTheVersionThatKarapaceAbridged(t *testing.T) {
	const plain = `message M { string id = 1; }`
	for sent, stored := range map[string]string{
		plain + ` service S { rpc Get(M) returns (M); }`:                     plain,
		`message M { string a_b = 1 [deprecated = true, json_name = "N"]; }`: `message M { string a_b = 1; }`,
		`option go_package = "p"; message M { option deprecated = true; }`:   `option go_package = "p"; message M {}`,
		`enum T { T0 = 0; T1 = 1 [deprecated = true]; reserved 5; }`:         `enum T { T0 = 0; T1 = 1 [deprecated = true]; }`,
		`message M { reserved 2, 4 to 6; reserved "a", "b"; }`:               `message M { reserved 2, 4 to 6, "a", "b"; }`,
		`option optimize_for = CODE_SIZE;`:                                   `option optimize_for = 2;`,
		`enum T { option allow_alias = true; A = 0; B = 0; }`:                "enum T {\n  A = 0;\n  B = 0;\n}",
		`message M { map<string, int64> c = 1; message I {} }`: `message M { repeated M.CEntry c = 1; ` +
			`message CEntry { string key = 1; int64 value = 2; } message I {} }`,
	} {
		l := &karapaceLog{State: state.New()}
		l.addProtobuf("s", 1, 1, stored)
		require.Equal(t, 1, l.registeredVersion(t, asDescriptor(t, sent)), sent)
	}
}

func TestOptionsDifferUnlessKarapaceDroppedThem(t *testing.T) {
	const plain, deprecated = `message M { string id = 1; }`, `message M { string id = 1 [deprecated = true]; }`
	l := &karapaceLog{State: state.New()}
	l.addProtobuf("s", 1, 1, plain)
	require.Equal(t, 2, l.registeredVersion(t, proto3(deprecated)), "Karapace keeps the options of a text")
	require.Equal(t, 2, l.registeredVersion(t, asDescriptor(t, `option go_package = "p"; `+plain)), "and the common options of a file")

	written := state.PutVersion(*l.Version("s", 1))
	l = &karapaceLog{State: state.New()}
	l.add(written)
	require.Equal(t, 2, l.registeredVersion(t, asDescriptor(t, deprecated)), "other registries keep all options")
}

func TestReferenceMayNameAnEquivalentVersion(t *testing.T) {
	const referrer = `import "c.proto"; message M { C c = 1; }`
	common := func(number int) state.Reference {
		return state.Reference{Name: "c.proto", Subject: "c", Version: number}
	}
	l := &karapaceLog{State: state.New()}
	l.addProtobuf("c", 1, 1, `option go_package = "p"; option java_package = "p"; message C {}`)
	l.addProtobuf("c", 2, 2, `option java_package = "p"; option go_package = "p"; message C {}`)
	l.addProtobuf("c", 3, 3, `option java_package = "p"; option go_package = "p"; message C { int32 n = 1; }`)
	l.addProtobuf("s", 1, 4, referrer, common(1))
	require.Equal(t, 1, l.registeredVersion(t, proto3(referrer), common(2)))
	require.Equal(t, 2, l.registeredVersion(t, proto3(referrer), common(3)))
}

func TestKarapaceForgetsTheConfigOfAPurgedSubject(t *testing.T) {
	hasConfig := func(l *karapaceLog) bool {
		_, set := l.Served().Config("s")
		return set
	}
	l := &karapaceLog{State: state.New()}
	l.addProtobuf("s", 1, 1, "message A {}")
	l.addProtobuf("s", 2, 2, "message B {}")
	l.add(state.PutConfig("s", state.Config{Level: "NONE"}))
	l.addVersion("s", 1, []byte{})
	require.True(t, hasConfig(l), "one version is left")
	l.addVersion("s", 2, []byte{})
	l.addProtobuf("s", 1, 3, "message C {}")
	require.False(t, hasConfig(l))
	require.Subset(t, l.Served().Corrections(), l.RemoveConfig("s"))
	l.add(state.PutConfig("s", state.Config{Level: "FULL"}))
	require.True(t, hasConfig(l))
}
