package copycmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

var notInTheStore = []string{"records that were not uploaded", "untiered topics", "group offsets", "ACLs", "users", "quotas"}

type tierRestoredView struct {
	APIVersion  string              `json:"apiVersion"`
	DryRun      bool                `json:"dryRun"`
	Restored    bool                `json:"restored"`
	Topics      []tierRestoredTopic `json:"topics"`
	NotRestored []string            `json:"notRestored"`
	Warnings    []string            `json:"warnings"`
}

type tierRestoredTopic struct {
	Name        string                   `json:"name"`
	Source      string                   `json:"source"` // its name in the store
	ClusterID   string                   `json:"clusterId"`
	RemoteLogID string                   `json:"remoteLogId"`
	Partitions  []*tierRestoredPartition `json:"partitions"`
}

type tierRestoredPartition struct {
	Partition int       `json:"partition"`
	Start     int64     `json:"logStartOffset"`
	End       int64     `json:"endOffset"`
	Bytes     int64     `json:"bytes"`
	AsOf      time.Time `json:"asOf,omitzero"` // when the cluster last recorded the partition
	Gaps      []string  `json:"gaps,omitempty"`
	Forks     []string  `json:"forks,omitempty"`
	Omitted   []string  `json:"omitted,omitempty"`
}

func (v *tierRestoredView) countProblems() (gaps, forks, omitted int) {
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			gaps += len(p.Gaps)
			forks += len(p.Forks)
			omitted += len(p.Omitted)
		}
	}
	return gaps, forks, omitted
}

func (v *tierRestoredView) Names() (topics []string) {
	for _, t := range v.Topics {
		topics = append(topics, t.Name)
	}
	return topics
}

func (v *tierRestoredView) Table(w io.Writer, _ bool) {
	var notes []string
	_, _ = fmt.Fprintln(w, "PARTITION\tFROM\tSTART\tEND\tSIZE\tAS OF")
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			asOf := "unknown"
			if !p.AsOf.IsZero() {
				asOf = p.AsOf.Format(time.RFC3339)
			}
			_, _ = fmt.Fprintf(w, "%s/%d\t%s\t%d\t%d\t%s\t%s\n", t.Name, p.Partition, t.Source, p.Start, p.End, client.Bytes(p.Bytes), asOf)
			note := func(kind string, details []string) {
				for _, detail := range details {
					notes = append(notes, fmt.Sprintf("%s/%d: %s: %s", t.Source, p.Partition, kind, detail))
				}
			}
			note("gap", p.Gaps)
			note("fork", p.Forks)
			note("left out", p.Omitted)
		}
	}
	if v.Restored {
		notes = append(notes, "restored "+cli.Count(len(v.Topics), "topic"))
	} else if v.DryRun {
		notes = append(notes, "this was a dry run")
	}
	notes = append(notes, "the store knows of no deletion or config change after AS OF", "not restored: "+strings.Join(v.NotRestored, ", "))
	_, _ = fmt.Fprintln(w, strings.Join(notes, "\n"))
}
