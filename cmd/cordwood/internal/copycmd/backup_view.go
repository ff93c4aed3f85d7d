package copycmd

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"cordwood/cmd/cordwood/internal/backup"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

func backupKind(b *backup.Summary) string {
	if b.ID == b.Full {
		return "full"
	}
	return "incremental"
}

type backupCreatedView struct {
	APIVersion string `json:"apiVersion"`
	backup.Created
}

func (v *backupCreatedView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintf(w, "created %s backup %s: %s, %s, %s new, in %s\n", backupKind(&v.Summary), v.ID, cli.Count(v.Topics, "topic"),
		client.Bytes(v.Bytes), client.Bytes(v.NewBytes), v.Finished.Sub(v.Started).Round(time.Millisecond))
	if v.ResumedBytes > 0 {
		_, _ = fmt.Fprintf(w, "reused %s of an interrupted backup\n", client.Bytes(v.ResumedBytes))
	}
}

func (v *backupCreatedView) Names() []string { return []string{v.ID} }

type backupListView struct {
	APIVersion string           `json:"apiVersion"`
	Backups    []backup.Summary `json:"backups"`
}

func (v *backupListView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "ID\tKIND\tCLUSTER\tSELECTION\tTOPICS\tSIZE\tNEW\tOMISSIONS")
	for _, b := range v.Backups {
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\t%d\n", b.ID, backupKind(&b), b.ClusterID, cmp.Or(b.Selection, "all"), b.Topics,
			client.Bytes(b.Bytes), client.Bytes(b.NewBytes), len(b.Omitted))
	}
}

func (v *backupListView) Names() (ids []string) {
	for _, b := range v.Backups {
		ids = append(ids, b.ID)
	}
	return ids
}

type backupVerifiedView struct {
	APIVersion string `json:"apiVersion"`
	backup.Verified
}

func (v *backupVerifiedView) Table(w io.Writer, _ bool) {
	for _, b := range v.Backups {
		verdict := "DAMAGED"
		if b.Intact {
			verdict = "intact"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\n", b.ID, verdict)
	}
	for _, problem := range v.Problems {
		_, _ = fmt.Fprintln(w, problem)
	}
	_, _ = fmt.Fprintf(w, "checked %s, %s\n", cli.Count(v.Objects, "object"), client.Bytes(v.Bytes))
}

// Names lists the intact backups.
func (v *backupVerifiedView) Names() (ids []string) {
	for _, b := range v.Backups {
		if b.Intact {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

type backupRestoredView struct {
	APIVersion string `json:"apiVersion"`
	backup.Restored
}

func (v *backupRestoredView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "TOPIC\tFROM\tPARTITIONS\tSIZE\tABORTED TRANSACTIONS")
	for _, t := range v.Topics {
		aborted := fmt.Sprint(t.Aborted)
		if v.DryRun { // it reads no records
			aborted = "unknown"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", t.Name, t.Source, t.Partitions, client.Bytes(t.Bytes), aborted)
	}
	verb := "restored"
	if v.DryRun {
		verb = "would restore"
	}
	_, _ = fmt.Fprintf(w, "%s backup %s, with %s, %s and %s\n", verb, v.ID, cli.Count(v.Groups, "group"), cli.Count(v.ACLs, "ACL"),
		cli.Count(v.Quotas, "quota"))
}

func (v *backupRestoredView) Names() (topics []string) {
	for _, t := range v.Topics {
		topics = append(topics, t.Name)
	}
	return topics
}

type backupPrunedView struct {
	APIVersion string `json:"apiVersion"`
	backup.Pruned
}

func (v *backupPrunedView) Table(w io.Writer, _ bool) {
	verb := "deleted"
	if v.DryRun {
		verb = "would delete"
	}
	for _, id := range v.Deleted {
		_, _ = fmt.Fprintln(w, verb, id)
	}
	_, _ = fmt.Fprintf(w, "%s %s; %s kept\n", verb, client.Bytes(v.Bytes), cli.Count(len(v.Kept), "backup"))
}

func (v *backupPrunedView) Names() []string { return v.Deleted }
