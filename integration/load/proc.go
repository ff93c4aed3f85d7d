package load

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of CPU time in /proc. It is the same on all Linux machines.
const clockTick = time.Second / 100

// CPU returns the CPU time that running processes have used so far, in user and kernel mode.
func CPU(pids ...int) (time.Duration, error) {
	var sum time.Duration
	for _, pid := range pids {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}
		// The second field is the command name in parentheses, which may contain anything.
		fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
		if len(fields) < 13 {
			return 0, fmt.Errorf("/proc/%d/stat has %d fields after the name", pid, len(fields))
		}
		for _, f := range fields[11:13] {
			n, err := strconv.ParseInt(f, 10, 64)
			if err != nil {
				return 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
			}
			sum += time.Duration(n) * clockTick
		}
	}
	return sum, nil
}

// Resident returns the resident memory of a process in bytes.
func Resident(pid int) (int64, error) { return statusBytes(pid, "VmRSS") }

// Anonymous returns the part of Resident that is not backed by files. The rest is mostly the binary, which processes share.
func Anonymous(pid int) (int64, error) { return statusBytes(pid, "RssAnon") }

// PeakResident returns the most that Resident has been since the process started its program.
func PeakResident(pid int) (int64, error) { return statusBytes(pid, "VmHWM") }

func statusBytes(pid int, field string) (int64, error) {
	return procBytes(fmt.Sprintf("/proc/%d/status", pid), field)
}

// procBytes reads a line such as "MemFree: 12 kB".
func procBytes(file, field string) (int64, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			kb, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", file, err)
			}
			return kb << 10, nil
		}
	}
	return 0, fmt.Errorf("%s has no %s", file, field)
}

// ProcessesNaming returns the running processes whose command line contains a text, such as the path of a temporary directory.
func ProcessesNaming(text string) (pids []int, err error) {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		pid, _ := strconv.Atoi(e.Name())
		line, _ := os.ReadFile("/proc/" + e.Name() + "/cmdline") // empty if the process has exited
		if pid > 0 && bytes.Contains(line, []byte(text)) {
			pids = append(pids, pid)
		}
	}
	return pids, err
}
