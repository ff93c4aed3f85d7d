package faultcmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/logstore/machine"
)

// MachineView is what bench machine measured.
type MachineView struct {
	APIVersion  string            `json:"apiVersion"`
	Dir         string            `json:"dir"`
	FileSystem  string            `json:"fileSystem"` // such as ext4; empty if unknown
	Device      string            `json:"device"`
	SizeBytes   int64             `json:"sizeBytes"` // of the file and of the memory
	Seconds     float64           `json:"seconds"`
	DiskUnseen  string            `json:"diskUnseen"` // why the disk could not be read; empty: it was
	Experiments []machine.Finding `json:"experiments"`
	FlushP50    float64           `json:"flushP50Millis"` // to write and flush one record
	FlushP99    float64           `json:"flushP99Millis"`
	Segment     *machineSegment   `json:"segment"` // null if the disk could not be read
}

// machineSegment is the recommended segment size.
type machineSegment struct {
	Bytes      int64   `json:"bytes"`
	ReadMillis float64 `json:"readMillis"` // to read a whole segment after a crash
	RollMillis float64 `json:"rollMillis"` // to begin the next one
	Means      string  `json:"means"`
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func newMachineView(dir string, where machine.Mount, f *machine.Figures, took time.Duration) *MachineView {
	v := &MachineView{APIVersion: cli.APIVersion, Dir: dir, FileSystem: where.FileSystem, Device: where.Device, SizeBytes: f.Bytes,
		Seconds: took.Seconds(), Experiments: f.Findings(), FlushP50: millis(f.FlushP50), FlushP99: millis(f.FlushP99)}
	if f.Unseen != nil {
		v.DiskUnseen = f.Unseen.Error()
	}
	if s, ok := f.Segment(); ok {
		v.Segment = &machineSegment{Bytes: s.Bytes, ReadMillis: millis(s.Again), RollMillis: millis(s.Roll), Means: s.Means}
	}
	return v
}

// describeDisk names a directory and its disk.
func describeDisk(dir string, where machine.Mount) string {
	if where.FileSystem == "" {
		return dir
	}
	return fmt.Sprintf("%s (%s on %s)", dir, where.FileSystem, where.Device)
}

// Widths of the columns with the experiments, their ratios and the explanations.
const machineWhat, machineRatio, machineMeans = 40, 7, 66

// Table implements cli.View.
func (v *MachineView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "%s, with %s of disk and memory, in %.0f s\n",
		describeDisk(v.Dir, machine.Mount{FileSystem: v.FileSystem, Device: v.Device}), configs.ByteSize(v.SizeBytes), v.Seconds)
	if v.DiskUnseen != "" {
		fmt.Fprintf(w, "The disk itself could not be measured: %s. Name a directory on the disk of your nodes with --dir.\n", v.DiskUnseen)
	}
	fmt.Fprintln(w)
	writeColumns(w, []string{"EXPERIMENT"}, "RATIO", "WHAT IT MEANS HERE")
	for _, x := range v.Experiments {
		fmt.Fprintln(w)
		speed := func(s machine.Speed) string { return "  " + s.How + ": " + x.Unit.Text(s.PerSecond) }
		writeColumns(w, []string{x.What, speed(x.Ours), speed(x.Other)}, machine.Times(x.Ratio), x.Means)
	}
	if s := v.Segment; s != nil {
		fmt.Fprintln(w)
		writeColumns(w, []string{"recommended segment size", fmt.Sprintf("  segment.bytes=%d", s.Bytes)},
			configs.ByteSize(s.Bytes).String(), s.Means)
	}
}

// writeColumns writes lines, with a figure and its explanation in the next columns.
func writeColumns(w io.Writer, lines []string, figure, means string) {
	words := wrapText(means, machineMeans)
	at := func(list []string, i int) string {
		if i < len(list) {
			return list[i]
		}
		return ""
	}
	for i := range max(len(lines), len(words)) {
		line := fmt.Sprintf("%-*s %-*s%s", machineWhat, at(lines, i), machineRatio, figure, at(words, i))
		fmt.Fprintln(w, strings.TrimRight(line, " "))
		figure = ""
	}
}

// wrapText breaks a text into lines of at most width characters.
func wrapText(text string, width int) (lines []string) {
	line := ""
	for _, word := range strings.Fields(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	return append(lines, line)
}

// Names implements cli.View.
func (v *MachineView) Names() []string {
	var out []string
	for _, x := range v.Experiments {
		out = append(out, x.Name)
	}
	return out
}
