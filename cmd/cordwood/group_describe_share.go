package main

import (
	"fmt"
	"io"

	"cordwood/transport/client"
)

// writeShareGroup is writeGroup for a share group.
func writeShareGroup(w io.Writer, g *client.Group, wide bool) {
	fmt.Fprintf(w, "SHARE GROUP %s   STATE %s   COORDINATOR %d   MEMBERS %d   LAG %s   LAG TIME %s   LOCKED %s   RETRYING %s\n",
		g.Name, g.State, g.Coordinator, len(g.Members), intOrDash(g.Lag), lagTime(g.LagSeconds), intOrDash(g.Share.Locked),
		intOrDash(g.Share.Retrying))
	if len(g.Members) > 0 {
		fmt.Fprintln(w, "MEMBER\tCLIENT\tHOST\tLOCKS\tASSIGNMENT")
		for _, m := range g.Members {
			locks := "-"
			if m.Locks != nil {
				locks = fmt.Sprint(*m.Locks)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", m.ID, dash(m.ClientID), m.Host, locks, dash(client.PartitionNames(m.Assigned)))
		}
	}
	if len(g.Partitions) == 0 {
		return
	}
	if len(g.Members) > 0 {
		fmt.Fprintln(w)
	}
	fmt.Fprint(w, "TOPIC\tPART\tSTART\tEND\tLAG\tLAG TIME\tLOCKED\tRETRYING")
	if wide {
		fmt.Fprint(w, "\tBACKING OFF\tARCHIVING\tMEMBERS")
	}
	fmt.Fprintln(w)
	for _, p := range g.Partitions {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s", p.Topic, p.Partition, intOrDash(p.Committed), intOrDash(p.LogEnd), intOrDash(p.Lag),
			lagTime(p.LagSeconds), intOrDash(p.Share.Locked), intOrDash(p.Share.Retrying))
		if wide {
			fmt.Fprintf(w, "\t%s\t%s\t%d", intOrDash(p.Share.BackingOff), intOrDash(p.Share.Archiving), p.Share.Members)
		}
		fmt.Fprintln(w)
	}
	writeShareNotes(w, g)
}

func writeShareNotes(w io.Writer, g *client.Group) {
	if p := g.OldestUnfinished(); p != nil {
		fmt.Fprintf(w, "The oldest unfinished record is offset %d of %s/%d", p.Share.Oldest, p.Topic, p.Partition)
		if p.Share.OldestDeliveries > 0 {
			fmt.Fprintf(w, ", delivered %s", count(int(p.Share.OldestDeliveries), "time"))
		}
		if p.Share.OldestMember != "" {
			fmt.Fprintf(w, " and locked by %s", p.Share.OldestMember)
		}
		fmt.Fprintln(w, ".")
	}
	for _, p := range g.Partitions {
		if p.Share.DeadLetterError != "" {
			fmt.Fprintf(w, "%s/%d cannot write %s: %s.\n", p.Topic, p.Partition, count(int(p.Share.Archiving), "dead letter"),
				p.Share.DeadLetterError)
		}
	}
	if omitted := g.LagOmits(); omitted != "" {
		fmt.Fprintf(w, "The total lag is partial: it leaves out %s.\n", omitted)
	}
}
