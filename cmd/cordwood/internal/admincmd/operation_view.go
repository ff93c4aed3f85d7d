package admincmd

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// operationView is the state of a balance or decommission.
type operationView struct {
	APIVersion string `json:"apiVersion"`
	client.OperationReport
}

func (v *operationView) Names() []string {
	if v.Operation == nil {
		return nil
	}
	return []string{string(v.Operation.State)}
}

func (v *operationView) Table(w io.Writer, wide bool) {
	var b strings.Builder
	if op := v.Operation; op == nil {
		b.WriteString("no balance or decommission has run\n")
	} else {
		writeOperation(&b, op, wide)
		writeStaleJoins(&b, op)
	}
	if v.Continuous.Enabled {
		fmt.Fprintf(&b, "\ncontinuous balancing is on; throttle %s\n", throttleText(v.Continuous.Rate))
	}
	_, _ = io.WriteString(w, b.String()) // print reports the error of flushing w
}

func writeOperation(b *strings.Builder, op *client.OperationStatus, wide bool) {
	name := string(op.Kind)
	switch {
	case op.Kind == metadata.OperationDecommission:
		name += " " + strconv.Itoa(int(op.Node))
	case op.Automatic:
		name += " (continuous)"
	}
	fmt.Fprintf(b, "OPERATION\tSTATE\tMOVES\tCOPIED\tTHROTTLE\tTIME LEFT\n%s\t%s\t%d of %d\t%s of %s\t%s\t%s\n", name, op.State,
		op.Done.Moves, op.Total.Moves, client.Bytes(op.Done.Bytes), client.Bytes(op.Total.Bytes), throttleText(op.Rate), timeLeft(op))
	if op.Skipped > 0 {
		fmt.Fprintf(b, "\n%s skipped: the partitions were deleted or changed by someone else\n", cli.Count(op.Skipped, "move"))
	}
	writeAbandoned(b, op)
	for i, why := range op.Stalls {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(b, "waiting: %s\n", why)
	}
	if len(op.Nodes) > 0 {
		b.WriteString("\nNODE\tREPLICAS\tLEADERS\tBYTES\n")
	}
	for _, n := range op.Nodes {
		fmt.Fprintf(b, "%d\t%d -> %d\t%d -> %d\t%s -> %s\n", n.Node, n.Before.Replicas, n.After.Replicas, n.Before.Leaders, n.After.Leaders,
			client.Bytes(n.Before.Bytes), client.Bytes(n.After.Bytes))
	}
	if wide && len(op.Moves) > 0 {
		b.WriteString("\nPARTITION\tFROM\tTO\tCOPIES\n")
		for _, m := range op.Moves {
			fmt.Fprintf(b, "%s/%d\t%s\t%s\t%s\n", m.Topic, m.Partition, client.IDList(m.From), client.IDList(m.To), client.Bytes(m.Bytes))
		}
	}
}

// writeAbandoned names every partition whose replica is replaced without a copy.
func writeAbandoned(b *strings.Builder, op *client.OperationStatus) {
	if len(op.Abandoned) > 0 {
		b.WriteString("\nABANDONED\tFROM\tTO\tRECORDS\n")
	}
	for _, m := range op.Abandoned {
		records := "lost"
		if len(m.From) > 1 {
			records = "lost unless another replica returns with them"
		}
		fmt.Fprintf(b, "%s/%d\t%s\t%s\t%s\n", m.Topic, m.Partition, client.IDList(m.From), client.IDList(m.To), records)
	}
}

func abandonedPartitions(op *client.OperationStatus) string {
	var names []string
	for _, m := range op.Abandoned {
		names = append(names, fmt.Sprintf("%s/%d", m.Topic, m.Partition))
	}
	return strings.Join(names, ", ")
}

// writeStaleJoins says whose cluster.join has to change.
func writeStaleJoins(b *strings.Builder, op *client.OperationStatus) {
	var nodes, stranded []int32
	var addresses []string
	for _, j := range op.StaleJoins {
		nodes, addresses = append(nodes, j.Node), append(addresses, j.Addresses...)
		if j.Stranded {
			stranded = append(stranded, j.Node)
		}
	}
	slices.Sort(addresses)
	if len(nodes) > 0 {
		fmt.Fprintf(b, "\ncluster.join on node %s lists %s, which no remaining node advertises: remove that; no restart is needed\n",
			client.IDList(nodes), strings.Join(slices.Compact(addresses), ", "))
	}
	if len(stranded) > 0 {
		fmt.Fprintf(b, "cluster.join on node %s names no other remaining node: it must change before the next restart\n", client.IDList(stranded))
	}
}

func throttleText(rate int64) string {
	if rate == 0 {
		return "off"
	}
	return client.Bytes(rate) + "/s"
}

func timeLeft(op *client.OperationStatus) string {
	if op.SecondsLeft <= 0 {
		return "-"
	}
	left := (time.Duration(op.SecondsLeft) * time.Second).String()
	if op.State == client.OperationPlanned { // only the throttle is known
		return "at least " + left
	}
	return left
}

// operationProgress describes a running operation.
func operationProgress(op *client.OperationStatus) string {
	line := fmt.Sprintf("%d of %s, %s of %s", op.Done.Moves, cli.Count(op.Total.Moves, "move"), client.Bytes(op.Done.Bytes),
		client.Bytes(op.Total.Bytes))
	switch {
	case len(op.Stalls) > 0:
		return line + "; waiting: " + op.Stalls[0]
	case op.Done.Moves == op.Total.Moves:
		return line + "; finishing"
	case op.SecondsLeft > 0:
		return line + ", about " + timeLeft(op) + " left for the moves"
	}
	return line
}

// operationFraction weighs each move like a mebibyte, so that the bar advances for empty partitions as for large ones.
func operationFraction(op *client.OperationStatus) float64 {
	work := func(t metadata.Tally) float64 { return float64(t.Bytes) + float64(t.Moves)*(1<<20) }
	if op.Done.Moves == op.Total.Moves {
		return cli.UnknownFraction // leaders and votes follow
	}
	return work(op.Done) / work(op.Total)
}
