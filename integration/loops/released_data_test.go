//go:build integration

package loops

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/fsm/metadata"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

var recordRelease = flag.String("record", "", "let this release write its data directories to integration/compat/testdata")

// TestReleasedDataOpens starts this build on the data directories that three nodes of each release wrote. Clients must see exactly
// what that release served: at the old metadata level, and after an upgrade and a restart.
func TestReleasedDataOpens(t *testing.T) {
	e2e.OptIn(t, "compat")
	requireListed(t, *recordRelease)
	for _, r := range releases {
		t.Run(r.commit, func(t *testing.T) {
			t.Parallel()
			sample := filepath.Join("../compat/testdata", r.commit)
			if *recordRelease == r.commit {
				recordSample(t, r, sample)
			}
			want := e2e.ReadFile(t, filepath.Join(sample, "data.txt"))
			opt := r.options(t)
			opt.Dir = t.TempDir()
			opt.Settings += "\ngroups: { offsets_retention: 36500d }" // the sample gets older every day
			c := e2e.Prepare(t, 3, opt)
			e2e.Exec(t, "tar", "-xzf", filepath.Join(sample, "data.tar.gz"), "-C", opt.Dir)
			c.StartAll(time.Minute)
			require.Equal(t, want, contents(t, c, r))

			c.CLI("cluster", "upgrade").RequireExit(0)
			stopNodes(t, c)
			c.StartAll(time.Minute)
			require.Equal(t, want, contents(t, c, r))
			for _, name := range []string{"isr", "quorum"} {
				acked := filepath.Join(t.TempDir(), "acked")
				c.CLI("produce", name, "--count", "10", "--tag", "new", "--acks", "all", "--acked", acked).RequireExit(0)
				require.Equal(t, e2e.Verified{Acknowledged: 10, Found: 10, Verdict: "ok"}, c.Verify(name, acked))
			}
		})
	}
}

func recordSample(t *testing.T, r release, sample string) {
	opt := r.options(t)
	opt.Dir, opt.Binary = t.TempDir(), r.build(t)
	opt.RaftSettings = []string{"snapshot_threshold: 16", "snapshot_interval: 100ms"} // a snapshot and entries after it
	if r.level >= metadata.AccessLevel {
		opt.Settings += "\nstorage: { compaction_interval: 200ms }"
	}
	c := e2e.Start(t, 3, opt)
	run := func(command string) { c.CLI(strings.Fields(command)...).RequireExit(0) }
	c.CreateTopic("isr", 2, "retention.ms=-1", "min.insync.replicas=2")
	c.CreateTopic("quorum", 2, "retention.ms=-1", "commit.rule=quorum", "commit.durability=disk")
	for i, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		for _, name := range []string{"isr", "quorum"} {
			run(fmt.Sprintf("produce %s --count 6 --size 40 --acks all -k k{n} --tag %s --compression %[2]s", name, codec))
		}
		if i < len(c.Nodes) { // several leader epochs in each log
			e2e.RestartAs(t, c.Nodes[i], opt.Binary)
			c.AwaitInSync("isr")
			c.AwaitCertified("quorum")
		}
	}
	if r.level >= metadata.AccessLevel {
		c.CreateTopic("compacted", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
		run("produce compacted --count 5 --size 20 -k k{n} --tag old")
		run("produce compacted --count 3 --size 20 -k k{n} --tag new")
		e2e.Await(t, time.Minute, "compaction removes the old values", func() error {
			values := c.CLI("consume", "compacted", "-O", "beginning", "-e").RequireExit(0).Stdout
			return e2e.Check(strings.Count(values, "\n") == 5, values)
		})
		run("consume isr -g billing -O beginning -n 20")
		run("consume quorum -g shipping -O beginning -n 30")
		addAlice(t, c)
		run("acl add --user bob --deny --operation read --topic isr --host 10.0.0.1")
		run("quota set --user alice --write-rate 10MiB")
	}
	if r.level >= metadata.TransactionsLevel {
		abortThenCommit(t.Context(), t, c)
	}
	require.NoError(t, os.MkdirAll(sample, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(sample, "data.txt"), []byte(contents(t, c, r)), 0o644))
	stopNodes(t, c)
	e2e.Exec(t, "tar", "-czf", filepath.Join(sample, "data.tar.gz"), "-C", opt.Dir, "--numeric-owner", "--exclude=*reserve*",
		"n1/data", "n2/data", "n3/data")
}

func stopNodes(t *testing.T, c *e2e.Cluster) {
	errs := make(chan error)
	for _, n := range c.Nodes {
		go func() { errs <- n.Stop(time.Minute) }()
	}
	for range c.Nodes {
		require.NoError(t, <-errs)
	}
}

// contents lists everything that clients stored in the cluster, in sorted lines.
func contents(t *testing.T, c *e2e.Cluster, r release) string {
	ctx := e2e.Context(t, time.Minute)
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	lines := []string{"cluster " + c.Info().ClusterID}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }

	topics, err := admin.ListTopics(ctx)
	require.NoError(t, err)
	for name, detail := range topics {
		c.AwaitInSync(name)
		c.AwaitCertified(name)
		for _, p := range detail.Partitions {
			add("partition %s/%d id %s replicas %v", name, p.Partition, detail.ID, p.Replicas)
		}
		records := c.CLI("consume", name, "-O", "beginning", "-e", "-f", `%p %o %e %m %k %h %v\n`).RequireExit(0).Stdout
		for line := range strings.Lines(records) {
			add("record %s/%q", name, line)
		}
	}
	configs, err := admin.DescribeTopicConfigs(ctx, topics.Names()...)
	require.NoError(t, err)
	for _, resource := range configs {
		for _, config := range resource.Configs {
			if config.Source.String() == "DYNAMIC_TOPIC_CONFIG" || strings.HasPrefix(config.Key, "commit.") {
				add("config %s %s=%s", resource.Name, config.Key, config.MaybeValue())
			}
		}
	}
	if r.level >= metadata.TransactionsLevel {
		add("committed %q",
			c.CLI("consume", "transactional", "-O", "beginning", "-e", "--isolation-level", "read_committed").RequireExit(0).Stdout)
	}
	if r.level >= metadata.AccessLevel {
		for _, group := range []string{"billing", "shipping"} {
			offsets, err := admin.FetchOffsets(ctx, group)
			require.NoError(t, err)
			offsets.Each(func(o kadm.OffsetResponse) {
				add("offset %s %s/%d %d epoch %d", group, o.Topic, o.Partition, o.At, o.LeaderEpoch)
			})
		}
		for _, kind := range []string{"user", "acl", "quota"} {
			add("%ss %s", kind, strings.Join(strings.Fields(c.CLI(kind, "list", "-o", "json").RequireExit(0).Stdout), " "))
		}
		alice, err := client.Security{User: "alice", Password: alicePassword}.Open(c.Nodes[0].More["login"])
		require.NoError(t, err)
		defer alice.Close()
		_, err = alice.View(ctx)
		require.NoError(t, err, "the stored credential authenticates")
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}
