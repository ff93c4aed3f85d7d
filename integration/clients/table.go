package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Row is the result of one client.
type Row struct {
	Name, Version string
	Absent        error               // why the client could not run
	Codecs        []string            // codecs that it was tested with
	Findings      map[string]Findings // by codec
}

// Table is the matrix of clients and checks.
type Table struct {
	Rows   []Row
	Groups []GroupRow
	Tools  []ToolRow
	// Secured has the clients that logged in, with a column for each of Logins.
	Secured []LoginRow
	Logins  []Login

	transactions []txnRow
}

// OK reports whether all checks passed. A client that is not installed counts as failed unless forgiveAbsent is true. A table without any
// check is not OK.
func (t *Table) OK(forgiveAbsent bool) bool {
	done := 0
	for _, r := range t.Rows {
		if r.Absent != nil {
			if !forgiveAbsent || !notInstalled(r.Absent) {
				return false
			}
			continue
		}
		for _, c := range r.Codecs {
			if len(r.Findings[c]) > 0 {
				return false
			}
			done++
		}
	}
	for _, r := range t.Groups {
		if r.Absent != nil && forgiveAbsent && notInstalled(r.Absent) {
			continue
		}
		if r.Absent != nil || r.Findings.failed() {
			return false
		}
		done++
	}
	for _, r := range t.Tools {
		if r.Fault != nil {
			if forgiveAbsent && notInstalled(r.Fault) {
				continue
			}
			return false
		}
		done++
	}
	for _, r := range t.Secured {
		if r.Absent != nil {
			if !forgiveAbsent || !notInstalled(r.Absent) {
				return false
			}
			continue
		}
		for _, fault := range r.Faults {
			if fault != nil && !errors.Is(fault, errUntested) {
				return false
			}
			done++
		}
	}
	for _, r := range t.transactions {
		for _, fault := range r.faults {
			switch {
			case fault == nil:
				done++
			case errors.Is(fault, errUntested), forgiveAbsent && notInstalled(fault):
			default:
				return false
			}
		}
	}
	return done > 0
}

// Write prints the table in Markdown.
func (t *Table) Write(w io.Writer) {
	if len(t.Rows) > 0 {
		header := slices.Concat([]string{"client", "version"}, Codecs, Checks[2:])
		writeRow(w, header)
		writeRow(w, slices.Repeat([]string{"---"}, len(header)))
		for _, r := range t.Rows {
			writeRow(w, r.cells())
		}
	}
	if len(t.Groups) > 0 {
		fmt.Fprintln(w)
		header := slices.Concat([]string{"in a group", "version", "assignor"}, GroupChecks)
		writeRow(w, header)
		writeRow(w, slices.Repeat([]string{"---"}, len(header)))
		for _, r := range t.Groups {
			writeRow(w, r.cells())
		}
	}
	if len(t.transactions) > 0 {
		fmt.Fprintln(w)
		writeRow(w, append([]string{"transactions"}, txnChecks...))
		writeRow(w, slices.Repeat([]string{"---"}, 1+len(txnChecks)))
		for _, r := range t.transactions {
			cells := []string{r.name}
			for _, fault := range r.faults {
				cells = append(cells, verdict(fault))
			}
			writeRow(w, cells)
		}
	}
	if len(t.Secured) > 0 {
		fmt.Fprintln(w)
		header := []string{"with TLS and a login"}
		for _, l := range t.Logins {
			header = append(header, l.Name)
		}
		writeRow(w, header)
		writeRow(w, slices.Repeat([]string{"---"}, len(header)))
		for _, r := range t.Secured {
			cells := []string{r.Name}
			for _, l := range t.Logins {
				if r.Absent != nil {
					cells = append(cells, verdict(r.Absent))
					continue
				}
				cells = append(cells, verdict(r.Faults[l.Name]))
			}
			writeRow(w, cells)
		}
	}
	if len(t.Tools) > 0 {
		fmt.Fprintln(w)
		writeRow(w, []string{"program", "what it did", ""})
		writeRow(w, slices.Repeat([]string{"---"}, 3))
		for _, r := range t.Tools {
			writeRow(w, []string{r.Tool, r.Did, verdict(r.Fault)})
		}
	}
}

func (r Row) cells() []string {
	cells := []string{r.Name, r.Version}
	if r.Absent != nil {
		return append(append(cells[:1], verdict(r.Absent)), slices.Repeat([]string{""}, len(Codecs)+len(Checks)-2)...)
	}
	for _, codec := range Codecs {
		if !slices.Contains(r.Codecs, codec) {
			cells = append(cells, "–")
			continue
		}
		var fault error
		for _, check := range Checks {
			if err := r.Findings[codec][check]; err != nil {
				fault = err
				break
			}
		}
		cells = append(cells, verdict(fault))
	}
	for _, check := range Checks[2:] {
		var fault error
		for _, codec := range r.Codecs {
			f := r.Findings[codec]
			if f["produce"] != nil {
				fault = f["produce"] // there are no records to check
			} else if f[check] != nil {
				fault = f[check]
			}
		}
		cells = append(cells, verdict(fault))
	}
	return cells
}

func (r GroupRow) cells() []string {
	cells := []string{r.Name, r.Version, r.Assignor}
	if r.Absent != nil {
		cells[1] = verdict(r.Absent)
	}
	for _, check := range GroupChecks {
		if r.Absent != nil {
			cells = append(cells, "")
			continue
		}
		cells = append(cells, verdict(r.Findings[check]))
	}
	return cells
}

// errUntested stands for a check that was not made.
var errUntested = errors.New("not tested")

// errClientBug stands for a fault of the client, which it has with a real Kafka too.
var errClientBug = errors.New("the client does so with a real Kafka, too")

func verdict(fault error) string {
	switch {
	case fault == nil:
		return "ok"
	case errors.Is(fault, errUntested):
		return "–"
	case errors.Is(fault, errClientBug):
		return "as with Kafka"
	case notInstalled(fault):
		return "**not installed**"
	}
	return "**miss**"
}

func notInstalled(fault error) bool {
	var a absent
	return errors.As(fault, &a)
}

func writeRow(w io.Writer, cells []string) { fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")) }
