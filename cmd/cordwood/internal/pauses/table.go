package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/scenarios"
)

// plannedLimit is the wait above which the table marks a planned operation. It fails nothing: that would depend on the machine.
const plannedLimit = time.Second

var columns = []string{"isr", "quorum", scenarios.Uninvolved, scenarios.OffsetCommits, scenarios.Transactions}

const legend = "Seconds until the acknowledgement / until the consumer has the record: the longest wait of a run, as the median of\n" +
	"the rounds. Errors and lost records are summed, and shown if there are any. Bold: a planned operation above 1 s.\n"

// report returns a table for each build, and the verdict, in Markdown.
func (s *series) report(events []scenarios.Event, failures, explained []string) string {
	var text strings.Builder
	text.WriteString(legend)
	for _, b := range s.all() {
		fmt.Fprintf(&text, "\n### %s\n\n%s", b.Name, b.table(events))
		writeList(&text, "Notes", b.notes(events))
	}
	writeList(&text, "Explained", explained)
	writeList(&text, "FAILED", failures)
	switch {
	case len(failures) > 0:
	case s.baseline == nil:
		text.WriteString("\nNo record was lost. Without a baseline, no wait was compared.\n")
	default:
		text.WriteString("\nPASSED\n")
	}
	return text.String()
}

func writeList(text *strings.Builder, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(text, "\n%s:\n\n- %s\n", title, strings.Join(items, "\n- "))
	}
}

// table has a row for each event and client.
func (b *build) table(events []scenarios.Event) string {
	var text strings.Builder
	writeRow := func(event, client string, cells []string) {
		fmt.Fprintf(&text, "| %s | %s | %s |\n", event, client, strings.Join(cells, " | "))
	}
	writeRow("event", "client", columns)
	fmt.Fprintf(&text, "|%s\n", strings.Repeat("---|", 2+len(columns)))
	for _, e := range events {
		cells := b.summary(e.Name)
		if len(cells) == 0 && len(b.Runs[e.Name]) > 0 {
			writeRow(e.Name, "", slices.Repeat([]string{"unknown"}, len(columns)))
		}
		for _, client := range clientsOf(cells) {
			row := make([]string, len(columns))
			for _, c := range cells {
				if c.Client == client {
					row[slices.Index(columns, c.Subject)] = markedText(e, c)
				}
			}
			writeRow(e.Name, client, row)
		}
	}
	return text.String()
}

func clientsOf(cells []scenarios.Cell) (clients []string) {
	for _, c := range cells {
		if !slices.Contains(clients, c.Client) {
			clients = append(clients, c.Client)
		}
	}
	return clients
}

// notes returns an example of each cell's errors, and the runs whose event did not finish.
func (b *build) notes(events []scenarios.Event) (notes []string) {
	for _, e := range events {
		for i, r := range b.Runs[e.Name] {
			if r.Unfinished != "" {
				notes = append(notes, fmt.Sprintf("%s, round %d: %s", e.Name, i+1, r.Unfinished))
			}
		}
		for _, c := range b.summary(e.Name) {
			if c.Errors > 0 {
				notes = append(notes, fmt.Sprintf("%s, %s: the first error was %q", e.Name, c.Stream, c.FirstError))
			}
		}
	}
	return notes
}

func markedText(e scenarios.Event, c scenarios.Cell) string {
	if e.Planned && max(c.Ack, c.Delivery) > plannedLimit {
		return "**" + cellText(c) + "**"
	}
	return cellText(c)
}

func cellText(c scenarios.Cell) string {
	text := seconds(c.Ack)
	if c.HasConsumer() {
		text += " / " + seconds(c.Delivery)
	}
	if c.Errors > 0 {
		text += fmt.Sprintf(", errors: %d", c.Errors)
	}
	if c.Lost > 0 {
		text += fmt.Sprintf(", lost: %d", c.Lost)
	}
	if c.LostUnknown != "" {
		text += ", lost: unknown"
	}
	return text
}

func seconds(wait time.Duration) string {
	if wait == scenarios.Never {
		return "never"
	}
	return fmt.Sprintf("%.2f", wait.Seconds())
}

func waitText(wait time.Duration) string {
	if wait == scenarios.Never {
		return "unbounded"
	}
	return seconds(wait) + " s"
}

// text is the line of progress for one run.
func (r result) text() string {
	if r.Error != "" {
		return "unknown: " + r.Error
	}
	parts := []string{"the event took " + waitText(r.Took)}
	for _, c := range r.Cells {
		parts = append(parts, strings.TrimPrefix(c.Stream.String(), scenarios.Franz+", ")+" "+cellText(c))
	}
	return strings.Join(parts, "; ")
}
