// Command oracle sends fixed requests to a Kafka cluster and records the responses, or compares them with recorded ones.
// That is how we know that cordwood responds as a real Kafka does.
//
//	oracle record  -b ADDR -out DIR [-only PREFIXES]       send the requests, write one JSON file for each scenario
//	oracle compare -b ADDR -fixtures DIR [-only PREFIXES] [-explained FILE] [-v]
//	                                                     send them again and print every step whose response differs;
//	                                                     the exit code is 1 if there is any
//	oracle node    -bin PATH -fixtures DIR [-only PREFIXES] [-explained FILE] [-v]
//	                                                     the same with a new cordwood node, started for the comparison
//	oracle list                                          print the names of the scenarios
//	oracle proxy   -listen ADDR -b ADDR -out FILE        forward clients to a broker, record the requests they send
//	oracle replay  -b ADDR -fixtures FILE                send recorded requests again; it must be possible to decode
//	                                                     every response
//
// A scenario (files s01_… to s16_…) is a list of steps; a step is one request and its response. PREFIXES selects scenarios by
// the start of their names, separated by commas. Those of SASL and ACLs (s17_… and s18_…) need a cluster with logins and access
// rules: -logins ADDR,ADDR selects them instead of the others. The second listener ends SASL sessions after four seconds.
//
// FILE lists the differences from Kafka that are intended, one on each line: scenario, tab, step (* matches any text), tab,
// reason. They do not count as differences, but a line that matches no difference counts as one, so that the file stays
// true. Two lines are special: "absent", tab, the numbers of the APIs that the server does not have, tab, reason; and
// "extra", tab, the names of the settings that it has and Kafka has not, tab, reason. Those APIs and settings are removed
// from responses that list all of them, and the rest of the response is still compared. Lines "no effect" and "refused" name
// settings that do not act; a test compares them with the settings that we have.
//
// The cluster must be new, because scenarios create topics and groups with fixed names. Values that differ from run to run
// (ids of topics, members and producers, host names, ports, times, throttling) are replaced by tokens such as <member>, and
// free text by "<text>". What remains is what a client can rely on.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"
)

// maxSummary limits how many differing steps are named again at the end of the output.
const maxSummary = 20

func main() {
	if len(os.Args) < 2 {
		fmt.Println("usage: oracle record|compare|node|list|proxy|replay [flags]")
		os.Exit(2)
	}
	fs := flag.NewFlagSet("oracle", flag.ExitOnError)
	addr := fs.String("b", "127.0.0.1:9092", "broker address")
	out := fs.String("out", "", "record: directory for the responses; proxy: file for the requests")
	fix := fs.String("fixtures", "", "directory of recorded responses; replay: file of recorded requests")
	only := fs.String("only", "", "run only the scenarios whose names start with one of these, separated by commas")
	explained := fs.String("explained", "", "compare, node: file of intended differences")
	bin := fs.String("bin", "bin/cordwood", "node: cordwood binary to start")
	listen := fs.String("listen", "127.0.0.1:9092", "proxy: address to listen on")
	verbose := fs.Bool("v", false, "print every step")
	logins := fs.String("logins", "", "run the scenarios of SASL and ACLs; addresses of SASL listeners: "+
		"one, then one whose logins last 4 seconds, separated by a comma")
	_ = fs.Parse(os.Args[2:]) // ends the program on errors
	to := destination{addr: *addr, scenarios: scenarios}
	if *logins != "" {
		to.scenarios = accessScenarios
		to.saslAddr, to.shortSessionAddr, _ = strings.Cut(*logins, ",")
	}
	names := chosen(to.scenarios, *only)
	switch os.Args[1] {
	case "proxy":
		proxy(*listen, *addr, *out)
	case "replay":
		replay(*addr, *fix)
	case "list":
		for _, n := range names {
			fmt.Println(n)
		}
	case "record":
		record(to, *out, names)
	case "compare":
		exit(compare(to, *fix, names, readExplained(*explained), 1, *verbose))
	case "node":
		exit(compareNode(*bin, *fix, *only, readExplained(*explained), *verbose))
	default:
		must(fmt.Errorf("unknown command %q", os.Args[1]))
	}
}

// destination is the cluster under test and its capabilities.
type destination struct {
	addr                       string
	saslAddr, shortSessionAddr string // see run
	scenarios                  map[string]scenario
}

func (t destination) run(name string) *run {
	r := newRun(t.addr, name)
	r.saslAddr, r.shortSessionAddr = t.saslAddr, t.shortSessionAddr
	return r
}

func exit(differ int) {
	if differ > 0 {
		os.Exit(1)
	}
}

// chosen returns the sorted names of the scenarios that start with one of the prefixes.
func chosen(from map[string]scenario, prefixes string) []string {
	var names []string
	for n := range from {
		if slices.ContainsFunc(strings.Split(prefixes, ","), func(p string) bool { return strings.HasPrefix(n, p) }) {
			names = append(names, n)
		}
	}
	sort.Strings(names)
	return names
}

// record runs the scenarios and writes the responses of each to a file of its own.
func record(to destination, out string, names []string) {
	must(os.MkdirAll(out, 0o755))
	for _, n := range names {
		r := to.run(n)
		r.play(to.scenarios[n])
		must(os.WriteFile(filepath.Join(out, n+".json"), encode(r.steps), 0o644))
		fmt.Printf("%-28s %d steps\n", n, len(r.steps))
	}
}

// compare runs the scenarios, atOnce of them at the same time, and prints and counts the steps whose responses differ from the
// recorded ones without being listed in known. The names of those steps are printed again at the end, because of a long log
// often only the end is kept.
func compare(to destination, fixtures string, names []string, known differences, atOnce int, verbose bool) (differ int) {
	runs := playAll(to, names, known, atOnce)
	steps, silent := 0, 0
	var differing []string
	for i, n := range names {
		want, err := recorded(fixtures, n, known)
		if err != nil {
			fmt.Printf("%-28s no recorded responses: %v\n", n, err)
			differ++
			continue
		}
		r := runs[i]
		d, e := diff(n, want, r.steps, known.intended, verbose)
		steps, differ, silent = steps+len(r.steps), differ+len(d), silent+e
		fmt.Printf("%-28s %d steps, %d differ, %d explained\n", n, len(r.steps), len(d), e)
		for _, step := range d {
			differing = append(differing, n+": "+step)
		}
	}
	for _, m := range known.intended {
		if !m.used && slices.Contains(names, m.scenario) {
			fmt.Printf("%s: the line about %q matches no difference: remove it\n", m.scenario, m.step)
			differ++
		}
	}
	for _, name := range differing[:min(len(differing), maxSummary)] {
		fmt.Println("differs:", name)
	}
	fmt.Printf("steps %d differ %d explained %d\n", steps, differ, silent)
	return differ
}

// playAll runs scenarios, atOnce of them at the same time. They do not disturb each other: each has its own topics, and
// ignores all others in responses that list everything.
func playAll(to destination, names []string, known differences, atOnce int) []*run {
	runs := make([]*run, len(names))
	places := make(chan struct{}, atOnce)
	var wg sync.WaitGroup
	order := make([]int, 0, len(names))
	for i, n := range names {
		if n == awaitsLockExpiry {
			order = slices.Insert(order, 0, i)
		} else {
			order = append(order, i)
		}
	}
	for _, i := range order {
		n := names[i]
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			runs[i] = to.run(n)
			runs[i].extra = known.extra
			runs[i].play(to.scenarios[n])
		})
	}
	wg.Wait()
	return runs
}

// recorded reads the recorded responses of a scenario and removes the APIs that we are known not to have.
func recorded(fixtures, scenario string, known differences) ([]Step, error) {
	raw, err := os.ReadFile(filepath.Join(fixtures, scenario+".json"))
	if err != nil {
		return nil, err
	}
	var want []Step
	if err := json.Unmarshal(raw, &want); err != nil {
		return nil, err
	}
	for i := range want {
		want[i].Answer = without(want[i].Answer, known.absent)
	}
	return want, nil
}

func must(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	must(e.Encode(v))
	return b.Bytes()
}

// without removes the APIs with these numbers from a response that lists APIs.
func without(response any, keys map[string]bool) any {
	if m, ok := response.(map[string]any); ok {
		if l, ok := m["ApiKeys"].([]any); ok {
			m["ApiKeys"] = slices.DeleteFunc(l, func(e any) bool { return keys[fmt.Sprint(e.(map[string]any)["ApiKey"])] })
		}
	}
	return response
}

// dropErrorMessages removes the messages from a response. In the APIs of share groups Kafka often sends none where Cordwood names the
// cause. Listing those steps as differences would hide their error codes from the comparison.
func dropErrorMessages(response any) {
	switch v := response.(type) {
	case map[string]any:
		delete(v, "ErrorMessage")
		delete(v, "AcknowledgeErrorMessage")
		for _, field := range v {
			dropErrorMessages(field)
		}
	case []any:
		for _, element := range v {
			dropErrorMessages(element)
		}
	}
}

// An explainedDifference is one line of the file of intended differences.
type explainedDifference struct {
	scenario, step, why string
	pattern             *regexp.Regexp
	used                bool
}

// differences is the content of the file of intended differences.
type differences struct {
	intended []*explainedDifference
	absent   map[string]bool // numbers of the APIs that we do not have
	extra    map[string]bool // names of the settings that we have and Kafka has not
	noEffect map[string]bool // names of Kafka's settings that we take, and that change nothing
	refused  map[string]bool // names of Kafka's settings that we take at their default only
}

// readExplained reads a file of intended differences. Without a file name there are none.
func readExplained(file string) differences {
	d := differences{absent: map[string]bool{}, extra: map[string]bool{}, noEffect: map[string]bool{}, refused: map[string]bool{}}
	named := map[string]map[string]bool{"absent": d.absent, "extra": d.extra, "no effect": d.noEffect, "refused": d.refused}
	if file == "" {
		return d
	}
	raw, err := os.ReadFile(file)
	must(err)
	for i, line := range strings.Split(string(raw), "\n") {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(line, "\t")
		if len(f) != 3 || strings.TrimSpace(f[2]) == "" {
			must(fmt.Errorf("%s:%d: want scenario, step and reason, separated by tabs", file, i+1))
		}
		if set := named[f[0]]; set != nil {
			for _, name := range strings.Fields(f[1]) {
				set[name] = true
			}
			continue
		}
		p := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(f[1]), `\*`, ".*") + "$")
		d.intended = append(d.intended, &explainedDifference{f[0], f[1], f[2], p, false})
	}
	return d
}

// diff compares the steps of a scenario with the recorded ones. It prints those that differ or are missing and returns their
// names, without those listed in intended, which it counts.
func diff(scenario string, want, got []Step, intended []*explainedDifference, verbose bool) (differ []string, explained int) {
	allowed := func(step string) bool {
		for _, m := range intended {
			if m.scenario == scenario && m.pattern.MatchString(step) {
				m.used = true
				explained++
				if verbose {
					fmt.Printf("  %s: differs as intended, %s\n", step, m.why)
				}
				return true
			}
		}
		differ = append(differ, step)
		return false
	}
	byName := map[string]Step{}
	for _, s := range want {
		byName[s.Name] = s
	}
	for _, g := range got {
		w, ok := byName[g.Name]
		delete(byName, g.Name)
		if !ok {
			if !allowed(g.Name) {
				fmt.Printf("  %s: was not recorded, response: %v\n", g.Name, g.Answer)
			}
			continue
		}
		if strings.Contains(g.API, "Share") {
			dropErrorMessages(w.Answer)
			dropErrorMessages(g.Answer)
		}
		a, b := string(encode(w.Answer)), string(encode(g.Answer))
		if a == b {
			if verbose {
				fmt.Printf("  %s: same\n", g.Name)
			}
			continue
		}
		if allowed(g.Name) {
			continue
		}
		fmt.Printf("  %s (%s v%d):\n", g.Name, g.API, g.Version)
		printLines(strings.Split(a, "\n"), strings.Split(b, "\n"))
	}
	for _, w := range want {
		if _, left := byName[w.Name]; left && !allowed(w.Name) {
			fmt.Printf("  %s: was recorded, but not sent now\n", w.Name)
		}
	}
	return differ, explained
}

// printLines prints the first lines that differ.
func printLines(want, got []string) {
	line := func(lines []string, i int) string {
		if i < len(lines) {
			return strings.TrimSpace(lines[i])
		}
		return ""
	}
	shown := 0
	for i := range max(len(want), len(got)) {
		if w, g := line(want, i), line(got, i); w != g {
			fmt.Printf("    want %s\n    got  %s\n", w, g)
			if shown++; shown == 6 {
				fmt.Println("    ...")
				return
			}
		}
	}
}
