package main

import (
	"slices"
	"testing"
	"time"
)

// served selects the scenarios that need no whole broker. Only `make oracle` runs those that consume from share groups.
const served = "01-,02-,03-,04-,05-,06-,07-,08-,09-,10-,11-,12-,13-,14-,15-,16-share-members,16-share-settings"

func TestResponsesEqualThoseOfARealKafka(t *testing.T) {
	t.Parallel()
	for _, n := range chosen(scenarios, served) {
		t.Run(n, func(t *testing.T) {
			t.Parallel()
			// A node of its own: scenarios prefix their names, but the group with the empty name would be shared.
			compareScenario(t, newRun(startNode(t), n), scenarios[n], recordedResponses)
		})
	}
}

// compareScenario runs a scenario and compares its responses with the recorded ones.
func compareScenario(t *testing.T, r *run, s scenario, fixtures string) {
	t.Helper()
	known := readExplained(differencesFile)
	want, err := recorded(fixtures, r.name, known)
	if err != nil {
		t.Fatal(err)
	}
	r.extra = known.extra
	r.wait = 8 * time.Second // some responses never come; all others take less
	r.play(s)
	needsBroker := func(s Step) bool { return s.API == "ShareFetch" || s.API == "ShareAcknowledge" }
	skipped := filterOrNil(want, needsBroker)
	want, r.steps = slices.DeleteFunc(want, needsBroker), slices.DeleteFunc(r.steps, needsBroker)
	if d, _ := diff(r.name, want, r.steps, known.intended, false); len(d) > 0 {
		t.Errorf("%d of %d steps differ, see above: %q", len(d), len(r.steps), d)
	}
	for _, m := range known.intended {
		aboutSkipped := slices.ContainsFunc(skipped, func(s Step) bool { return m.pattern.MatchString(s.Name) })
		if m.scenario == r.name && !m.used && !aboutSkipped {
			t.Errorf("the line about %q in docs/kafka-differences.tsv matches no difference: remove it", m.step)
		}
	}
}
