package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
)

const (
	recordedResponses = "../testdata/kafka-4.4.0/answers"
	differencesFile   = "../../docs/kafka-differences.tsv"
)

// notServed reports whether clients cannot use any version of an API.
func notServed(t *testing.T, name string) bool {
	t.Helper()
	var req kmsg.Request
	for key := int16(0); key <= kmsg.MaxKey; key++ {
		if kmsg.NameForKey(key) == name {
			req = kmsg.RequestForKey(key)
		}
	}
	if req == nil {
		return false
	}
	h := apitest.New(t, 1).Handlers
	for v := range req.MaxVersion() + 1 {
		if _, action := h.Lookup(req.Key(), v, false); action == transport.Serve {
			return false
		}
	}
	return true
}

// notBuilt reports whether we take a topic setting at its default only.
func notBuilt(name string) bool {
	s, ok := metadata.LookupSetting(name)
	return ok && !s.Honoured && s.NoEffect == ""
}

func TestEveryDifferenceFromKafkaHasAReason(t *testing.T) {
	raw, err := os.ReadFile(differencesFile)
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]int{}
	for i, line := range strings.Split(strings.TrimSuffix(string(raw), "\n"), "\n") {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(line, "\t")
		if len(f) != 3 {
			t.Fatalf("line %d has %d fields, want 3", i+1, len(f))
		}
		kinds[f[0]]++
		kind, what, _ := strings.Cut(f[2], ": ")
		if kind != "better" && kind != "design" && kind != "issue" || what == "" {
			t.Errorf("line %d: the reason %q must start with \"better: \", \"design: \" or \"issue: \"", i+1, f[2])
		}
		if f[0] == "absent" || f[0] == "extra" {
			continue
		}
		subject, _, _ := strings.Cut(what, " ")
		if kind == "issue" && !notBuilt(subject) && !notServed(t, subject) {
			t.Errorf("line %d: the reason must start with an API that we do not serve or a setting that we refuse; %q is neither", i+1,
				subject)
		}
	}
	if kinds["absent"] != 1 || kinds["extra"] != 1 {
		t.Errorf("%d lines for absent APIs and %d for extra settings, want one each", kinds["absent"], kinds["extra"])
	}
}

func TestAbsentAPIsAreNotServed(t *testing.T) {
	absent := readExplained(differencesFile).absent
	h := apitest.New(t, 1).Handlers
	for key := int16(0); key <= kmsg.MaxKey; key++ {
		name := kmsg.NameForKey(key)
		req := kmsg.RequestForKey(key)
		if req == nil {
			continue
		}
		for v := range req.MaxVersion() + 1 {
			_, action := h.Lookup(key, v, false)
			if served := action == transport.Serve; served && absent[strconv.Itoa(int(key))] {
				t.Errorf("%s (%d) v%d is served, but listed as absent", name, key, v)
			}
		}
	}
}

func TestOnlyScenariosOfMissingAPIsAreExplainedAsAWhole(t *testing.T) {
	intended := readExplained(differencesFile).intended
	for _, m := range intended {
		if strings.Trim(m.step, "*") != "" {
			continue
		}
		raw, err := os.ReadFile(filepath.Join(recordedResponses, m.scenario+".json"))
		if err != nil {
			t.Fatal(err)
		}
		var steps []Step
		if err := json.Unmarshal(raw, &steps); err != nil {
			t.Fatal(err)
		}
		for _, s := range steps {
			if s.API == "" || !notServed(t, s.API) {
				t.Errorf("all of %s is listed as different, but its step %q uses %s, which we serve", m.scenario, s.Name, s.API)
			}
		}
	}
}
