package cli

import (
	"slices"
	"testing"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

func TestAcksFlagSetsRuleAndMinAcks(t *testing.T) {
	set := func(name string) func(string) client.Setting {
		return func(value string) client.Setting { return client.Setting{Name: name, Value: value} }
	}
	rule, durability, minAcks := set(metadata.SettingCommitRule), set(metadata.SettingCommitDurability), set(metadata.SettingMinAcks)
	for _, c := range []struct {
		flags CommitFlags
		want  []client.Setting // nil: refused
	}{
		{CommitFlags{}, []client.Setting{}},
		{CommitFlags{Acks: "isr"}, []client.Setting{rule("isr"), minAcks("all")}},
		{CommitFlags{Acks: "quorum"}, []client.Setting{rule("quorum"), minAcks("all")}},
		{CommitFlags{Acks: "leader"}, []client.Setting{rule("isr"), minAcks("1")}},
		{CommitFlags{Acks: "2"}, []client.Setting{rule("isr"), minAcks("2")}},
		{CommitFlags{Acks: "quorum", Durability: "disk"}, []client.Setting{rule("quorum"), durability("disk"), minAcks("all")}},
		{CommitFlags{Acks: "quorum", rule: "quorum", minAcks: "all"}, []client.Setting{rule("quorum"), minAcks("all")}},
		{CommitFlags{rule: "quorum", minAcks: "1"}, []client.Setting{rule("quorum"), minAcks("1")}},
		{CommitFlags{rule: "nonsense"}, []client.Setting{rule("nonsense")}}, // the cluster knows what it takes
		{CommitFlags{Acks: "quorum", rule: "isr"}, nil},
		{CommitFlags{Acks: "leader", minAcks: "0"}, nil},
		{CommitFlags{Acks: "0"}, nil},
		{CommitFlags{Acks: "-1"}, []client.Setting{minAcks("all")}},
		{CommitFlags{Acks: "ALL"}, []client.Setting{minAcks("all")}},
		{CommitFlags{Acks: "all", rule: "quorum"}, []client.Setting{rule("quorum"), minAcks("all")}},
		{CommitFlags{Acks: "all", minAcks: "1"}, nil},
		{CommitFlags{Acks: "some"}, nil},
		{CommitFlags{Acks: "40000"}, nil},
	} {
		got, err := c.flags.With(nil)
		if (err == nil) != (c.want != nil) {
			t.Errorf("%+v: %v", c.flags, err)
		}
		if err == nil && !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v", c.flags, got)
		}
	}
	if _, err := (&CommitFlags{rule: "isr"}).With([]string{"commit.rule=quorum"}); err == nil {
		t.Error("a setting given twice was taken")
	}
}
