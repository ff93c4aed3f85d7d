//go:build integration

package loops

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
)

// churnVerifiedTopics keeps replacing and deleting keys, in transactions of which some abort, until stop is called.
func churnVerifiedTopics(t *testing.T, seeds []string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	p, result := kafkaClient(t, seeds, kgo.TransactionalID("churn"), kgo.ProducerLinger(0)), make(chan error, 1)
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
	t.Parallel()
	opt := harness.Options{Settings: fastCompaction}
	source, target := start(t, 1, opt).Bootstrap(), start(t, 1, opt).Bootstrap()
	from := "--from-brokers " + strings.Join(source, ",")
	createBackedUpTopics(t, source)
	fillBackedUpTopics(t, source, 0)
	cli(t, target, 0, "mirror create m %s", from)
	require.Contains(t, cli(t, target, 20, "mirror verify m %s", from), "not mirrored yet")
	copier := cliCommand(t, target, "mirror run m --interval 200ms %s", from)
	require.NoError(t, copier.Start())
	t.Cleanup(func() { _ = copier.Wait() }) // the test's context kills it
	eventually(t, time.Minute, "the copier to catch up", func() bool {
		return cliCommand(t, target, "mirror promote m --dry-run %s", from).Run() == nil
	})

	stop := churnVerifiedTopics(t, source)
	for began, runs := time.Now(), 0; runs < 3 || time.Since(began) < 2*time.Second; runs++ {
		cli(t, target, 0, "mirror verify m %s", from)
	}
	stop()
	cli(t, target, 0, "mirror promote m --settle 0s %s", from)
	sendBatch(t, kafkaClient(t, target), "plain", 1, "local")
	sendBatch(t, kafkaClient(t, source), "plain", 1, "stranded", "stranded")
	out := cli(t, target, 0, "mirror verify m %s", from)
	require.Regexp(t, `plain +0 +equal +batch +1-8 +0`, out)
	require.Regexp(t, `plain +1 +equal +batch +0-2 +2 +promoted: the lag will not be copied`, out)
	require.Regexp(t, `compacted +2 +equal +key`, out)

	_, err := kadm.NewClient(kafkaClient(t, source)).UpdatePartitions(t.Context(), 4, "plain")
	require.NoError(t, err)
	eventually(t, time.Minute, "the new partition", func() bool { return cliCommand(t, target, "mirror verify m %s", from).Run() != nil })
	require.Equal(t, "plain\n", cli(t, target, 20, "mirror verify m -q -o name %s", from))
	cli(t, target, 0, "mirror verify m compacted %s", from)
	cli(t, target, 4, "mirror verify m unknown %s", from)
}
