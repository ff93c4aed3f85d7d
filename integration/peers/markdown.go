package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// median returns the middle one of at least one value; of two in the middle, the larger.
func median[T cmp.Ordered](values []T) T { return slices.Sorted(slices.Values(values))[len(values)/2] }

// printMarkdown writes a table and an empty line. The first row is the header.
func printMarkdown(w io.Writer, rows [][]string) error {
	var b strings.Builder
	for i, row := range rows {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			fmt.Fprintf(&b, "%s|\n", strings.Repeat("|---", len(row)))
		}
	}
	_, err := fmt.Fprintln(w, b.String())
	return err
}

// tableRow returns a title and a cell for each subject.
func tableRow(title string, subjects []subject, cell func(subject) string) []string {
	row := []string{title}
	for _, who := range subjects {
		row = append(row, cell(who))
	}
	return row
}

// notMeasured fills the cells that an error left without a result.
const notMeasured = "not measured"
