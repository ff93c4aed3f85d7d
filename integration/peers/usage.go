package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"cordwood/integration/load"
)

// usage is a reading of CPU counters.
type usage struct {
	brokers     time.Duration
	busy, total int64 // clock ticks of the whole machine
}

func readUsage(pids []int) (usage, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return usage{}, err
	}
	u, err := parseStat(string(stat))
	if err != nil {
		return usage{}, err
	}
	u.brokers, err = load.CPU(pids...)
	return u, err
}

// parseStat counts stolen time as busy, because the benchmark cannot use it, and I/O wait as idle.
func parseStat(stat string) (usage, error) {
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	if _, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
		return usage{}, fmt.Errorf("/proc/stat: %w", err)
	}
	busy := user + nice + system + irq + softirq + steal
	return usage{busy: busy, total: busy + idle + iowait}, nil
}

func (u usage) utilisationSince(before usage) float64 {
	return float64(u.busy-before.busy) / float64(max(1, u.total-before.total))
}

// diskReads returns how many bytes the processes have read from storage, as opposed to the page cache.
func diskReads(pids []int) (int64, error) {
	var sum int64
	for _, pid := range pids {
		n, err := procValue(fmt.Sprintf("/proc/%d/io", pid), "read_bytes:")
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// procValue returns the number that follows a label at the start of a line.
func procValue(file, label string) (int64, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, label); ok {
			var n int64
			if _, err := fmt.Sscan(rest, &n); err != nil {
				return 0, fmt.Errorf("%s, %s %w", file, label, err)
			}
			return n, nil
		}
	}
	return 0, fmt.Errorf("%s has no line %q", file, label)
}

// usageDuring calls f, and describes the CPU time that was used meanwhile, and what the brokers did not find in the page cache.
func usageDuring(c cluster, f func() error) (string, error) {
	type reading struct {
		usage
		clients   time.Duration
		diskBytes int64
		at        time.Time
	}
	read := func() (reading, error) {
		u, usageErr := readUsage(c.system.Pids())
		clients, clientsErr := load.CPU(os.Getpid())
		diskBytes, diskErr := diskReads(c.system.Pids())
		return reading{u, clients, diskBytes, time.Now()}, errors.Join(usageErr, clientsErr, diskErr)
	}
	before, err := read()
	if err != nil {
		return "", err
	}
	if err := f(); err != nil {
		return "", err
	}
	after, err := read()
	if err != nil {
		return "", err
	}
	took := float64(after.at.Sub(before.at))
	return fmt.Sprintf("brokers %.2f cores, clients %.2f cores, machine %.0f %% busy, %d MB read from disk",
		float64(after.brokers-before.brokers)/took, float64(after.clients-before.clients)/took,
		100*after.utilisationSince(before.usage), (after.diskBytes-before.diskBytes)/1e6), nil
}

// cpuDuring returns the CPU time that the processes take while f runs.
func cpuDuring(pids []int, f func() error) (time.Duration, error) {
	before, err := load.CPU(pids...)
	if err != nil {
		return 0, err
	}
	if err := f(); err != nil {
		return 0, err
	}
	after, err := load.CPU(pids...)
	return after - before, err
}

func secondsPerGB(cpu time.Duration, bytes int64) float64 {
	return cpu.Seconds() / (float64(bytes) / 1e9)
}
