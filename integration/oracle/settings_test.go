package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"cordwood/fsm/metadata"
)

// kafkasSettings returns the settings that a real Kafka described in a step of a scenario, or without one in any step.
func kafkasSettings(t *testing.T, scenario, step string) (names []string) {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(recordedResponses, scenario+".json"))
	if err != nil {
		t.Fatal(err)
	}
	var steps []struct {
		Name   string
		Answer struct {
			Resources []struct{ Configs []struct{ Name string } }
		}
	}
	if err := json.Unmarshal(raw, &steps); err != nil {
		t.Fatal(err)
	}
	for _, s := range steps {
		if step == "" || s.Name == step {
			for _, r := range s.Answer.Resources {
				for _, c := range r.Configs {
					names = append(names, c.Name)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// otherValue returns a legal value of a setting that is not its default.
func otherValue(t *testing.T, s *metadata.Setting) string {
	t.Helper()
	for _, v := range []string{"true", "2", "2000", "2000000", "0.25", "compact", "gzip", "LogAppendTime", "0:1", "false",
		"earliest", "read_committed", "3000"} {
		if canonical, err := s.Parse(v); err == nil && canonical != s.Default {
			return v
		}
	}
	t.Fatalf("no other value is known for %s: add one to the list", s.Name)
	return ""
}

// A manifest written for Kafka may name any of these. Each one acts, or docs/kafka-differences.tsv says that it does not.
func TestEverySettingOfKafkaActsOrIsListed(t *testing.T) {
	defaults, err := metadata.NewDefaults(nil)
	if err != nil {
		t.Fatal(err)
	}
	listed := readExplained(differencesFile)
	for _, kind := range []struct {
		scenario, step string
		many           int
		lookup         func(name string) (*metadata.Setting, bool)
		acts           func(configs map[string]string, name string) bool
	}{
		{"08-describe-configs", "every key of a topic, v4", 37, metadata.LookupSetting, func(configs map[string]string, name string) bool {
			topic := &metadata.Topic{Configs: configs}
			if name == metadata.SettingDeadLetterEnable {
				return true // through Image.DeadLetterTopic, which scenario 16-share-dead-letters covers
			}
			return defaults.Effective(topic) != defaults.Effective(nil) || topic.Throttled(name, 1).Has(0)
		}},
		{"08-group-configs", "", 22, metadata.LookupGroupSetting,
			func(configs map[string]string, _ string) bool {
				img := metadata.NewState().Image()
				return metadata.GroupSettingsOf(configs) != metadata.GroupSettings{} || img.ShareSettingsOf(configs) != img.ShareSettingsOf(nil)
			}},
	} {
		names := kafkasSettings(t, kind.scenario, kind.step)
		if len(names) != kind.many {
			t.Fatalf("Kafka 4.4 describes %d settings, want %d: %v", len(names), kind.many, names)
		}
		for _, name := range names {
			s, known := kind.lookup(name)
			if !known {
				t.Errorf("%s is unknown", name)
				continue
			}
			value := otherValue(t, s)
			_, err := s.Accept(value)
			acts := kind.acts(map[string]string{name: value}, name)
			noEffect, refused := listed.noEffect[name], listed.refused[name]
			delete(listed.noEffect, name)
			delete(listed.refused, name)
			switch {
			case noEffect && refused:
				t.Errorf("%s is listed twice", name)
			case refused:
				if err == nil {
					t.Errorf("%s=%s is taken, but listed as refused", name, value)
				}
			case err != nil:
				t.Errorf("%s=%s is refused and not listed: %v", name, value, err)
			case noEffect != (s.NoEffect != ""), noEffect == acts:
				t.Errorf("%s=%s: acts %v, listed as without effect %v, described as without effect: %q", name, value, acts, noEffect, s.NoEffect)
			}
		}
	}
	for name := range listed.noEffect {
		t.Errorf("%s is listed as without effect, but is no setting of Kafka's", name)
	}
	for name := range listed.refused {
		t.Errorf("%s is listed as refused, but is no setting of Kafka's", name)
	}
}
