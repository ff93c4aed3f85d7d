//go:build integration

package loops

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// churnVerifiedTopics keeps replacing and deleting keys, in transactions of which some abort, until stop is called.
func churnVerifiedTopics(t *testing.T, e *e2e.Endpoint) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	p, result := e.ManualClient(kgo.TransactionalID("churn"), kgo.ProducerLinger(0)), make(chan error, 1)
	round := func(i int) error {
		if err := p.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for _, topic := range backedUpTopics {
			records = append(records, &kgo.Record{Topic: topic, Partition: 2, Key: fmt.Append(nil, i%7), Value: fmt.Append(nil, i)})
		}
		if i%5 == 0 {
			records[0].Value = nil
		}
		if err := p.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			return err
		}
		return p.EndTransaction(t.Context(), i%3 != 0)
	}
	go func() {
		var err error
		for i := 0; err == nil && ctx.Err() == nil; i++ {
			err = round(i)
		}
		result <- err
	}()
	return func() {
		cancel()
		require.NoError(t, <-result)
	}
}

func TestVerifyMirrorUnderLoadAndAfterPromotion(t *testing.T) {
	e2e.Parallel(t)
	opt := harness.Options{Settings: fastCompaction}
	source, target := e2e.Start(t, 1, opt).Endpoint, e2e.Start(t, 1, opt).Endpoint
	from := "--from-brokers " + strings.Join(source.Seeds(), ",")
	createBackedUpTopics(t, source)
	fillBackedUpTopics(t, source, 0)
	target.CLIf("mirror create m %s", from).RequireExit(0)
	require.Contains(t, target.CLIf("mirror verify m %s", from).RequireExit(20).Output(), "not mirrored yet")
	copier := target.Commandf("mirror run m --interval 200ms %s", from)
	require.NoError(t, copier.Start())
	t.Cleanup(func() { _ = copier.Wait() }) // the test's context kills it
	e2e.Await(t, time.Minute, "the copier to catch up", func() error {
		result := target.CLIf("mirror promote m --dry-run %s", from)
		return e2e.Check(result.Code == 0, result)
	})

	stop := churnVerifiedTopics(t, source)
	for began, runs := time.Now(), 0; runs < 3 || time.Since(began) < 2*time.Second; runs++ {
		target.CLIf("mirror verify m %s", from).RequireExit(0)
	}
	stop()
	target.CLIf("mirror promote m --settle 0s %s", from).RequireExit(0)
	e2e.SendBatch(t, target.ManualClient(), "plain", 1, "local")
	out := target.CLIf("mirror verify m %s", from).RequireExit(0).Output()
	require.Regexp(t, `plain +0 +equal +batch +1-8 +0`, out)
	require.Regexp(t, `plain +1 +equal +batch +0-2 +0`, out)
	require.Regexp(t, `compacted +2 +equal +key`, out)

	_, err := source.KafkaAdmin().UpdatePartitions(t.Context(), 4, "plain")
	require.NoError(t, err)
	e2e.Await(t, time.Minute, "the new partition", func() error {
		result := target.CLIf("mirror verify m %s", from)
		return e2e.Check(result.Code != 0, result)
	})
	require.Equal(t, "plain\n", target.CLIf("mirror verify m -q -o name %s", from).RequireExit(20).Output())
	target.CLIf("mirror verify m compacted %s", from).RequireExit(0)
	e2e.SendBatch(t, source.ManualClient(), "compacted", 1, "stranded", "also stranded") // two keys, so that the cleaner keeps both
	require.Regexp(t, `compacted +1 +different .* 2 +the source has records from offset 0 on`,
		target.CLIf("mirror verify m compacted %s", from).RequireExit(20).Output())
	target.CLIf("mirror verify m unknown %s", from).RequireExit(4)
}
