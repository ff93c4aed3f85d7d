package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"cordwood/integration/harness"
	"cordwood/integration/internal/proc"
	"cordwood/integration/load"
)

// backupObject is the size of a backup's objects, and backupWriters how many it writes at a time.
const backupObject, backupWriters = 8 << 20, 4

// backup measures a full backup to a directory. The baseline is a plain consumer or the directory's own write rate, whichever is lower.
func (b *bench) backup(ctx context.Context) error {
	for _, partitions := range []int{100, 1000} {
		if err := b.backupOf(ctx, partitions); err != nil {
			return fmt.Errorf("%d partitions: %w", partitions, err)
		}
	}
	return nil
}

func (b *bench) backupOf(ctx context.Context, partitions int) error {
	c, _, err := b.start(ctx, "backup", 1)
	if err != nil {
		return err
	}
	defer b.end(c)
	if err := load.CreateTopic(ctx, c.Bootstrap(), topic, partitions, 1, nil); err != nil {
		return err
	}
	written, err := load.Produce(ctx, load.Target{Seeds: c.Bootstrap(), Topic: topic, Acks: 1}, b.bytes)
	if err != nil {
		return err
	}
	dir := filepath.Join(b.dir, "backup-store")
	var pairs []pair
	var resident float64
	for range b.rounds {
		consumed, err := consumeAll(ctx, c, written.Bytes)
		if err != nil {
			return err
		}
		stored, err := writeObjects(ctx, dir, written.Bytes)
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			return err
		}
		took, peak, err := b.runBackup(ctx, c, "create", dir)
		if err != nil {
			return err
		}
		rate := func(took time.Duration) float64 { return load.Result{Bytes: written.Bytes, Took: took}.MBs() }
		pairs, resident = append(pairs, pair{rate(took), rate(max(consumed, stored))}), max(resident, peak)
		if len(pairs) < b.rounds {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	b.table.atLeast(fmt.Sprintf("backup of %d partitions / consumer or directory", partitions), median(pairs), 0.8)
	b.table.atMost("  resident", resident, "MiB", 256)
	_, resident, err = b.runBackup(ctx, c, "restore", dir, "--rename", topic+"=restored")
	b.table.atMost("  resident during its restore", resident, "MiB", 256)
	return errors.Join(err, os.RemoveAll(dir))
}

// runBackup runs a backup command, and returns its duration and its peak resident memory in MiB.
func (b *bench) runBackup(ctx context.Context, c *harness.Cluster, args ...string) (time.Duration, float64, error) {
	cmd := exec.CommandContext(ctx, b.binary, append([]string{"-b", strings.Join(c.Bootstrap(), ","), "backup"}, args...)...)
	var out strings.Builder
	cmd.Stderr = &out
	began := time.Now()
	p, err := proc.Start(cmd, "")
	if err != nil {
		return 0, 0, err
	}
	var peak int64 // the kernel's own peak would include this process, from which the child was forked
	for p.Running() {
		select {
		case <-p.Exited():
		case <-time.After(10 * time.Millisecond):
			now, _ := load.Resident(p.Pid()) // fails once it has ended
			peak = max(peak, now)
		}
	}
	took := time.Since(began)
	if err = p.Err(); err != nil {
		err = fmt.Errorf("%w: %s", err, &out)
	}
	return took, float64(peak) / (1 << 20), err
}

// consumeAll returns how long a consumer needs for so many bytes of values.
func consumeAll(ctx context.Context, c *harness.Cluster, bytes int64) (time.Duration, error) {
	began := time.Now()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ConsumeTopics(topic))
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	for bytes > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		fetches.EachRecord(func(r *kgo.Record) { bytes -= int64(len(r.Value)) })
	}
	return time.Since(began), nil
}

// writeObjects returns how long it takes to write and fsync so many bytes, in files of a backup's size.
func writeObjects(ctx context.Context, dir string, bytes int64) (time.Duration, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return 0, err
	}
	data, began := make([]byte, backupObject), time.Now()
	writers, _ := errgroup.WithContext(ctx)
	writers.SetLimit(backupWriters)
	for ; bytes > 0; bytes -= backupObject {
		name, size := filepath.Join(dir, fmt.Sprint(bytes)), min(bytes, backupObject)
		writers.Go(func() error {
			f, err := os.Create(name)
			if err != nil {
				return err
			}
			_, err = f.Write(data[:size])
			return errors.Join(err, f.Sync(), f.Close())
		})
	}
	err := writers.Wait()
	return time.Since(began), err
}
