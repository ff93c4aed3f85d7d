//go:build integration

package loops

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/internal/e2e"
)

// configChoices has the values that the random changes set. Many combinations are invalid, and the source refuses those.
var configChoices = map[string][]string{
	"append.conditions": {"off", "optional", "required"}, "unclean.leader.election.enable": {"false", "false", "true"},
	"recovery.policy": {"wait-all", "manual", "proactive"}, "deletion.protection": {"true", "false"},
	metadata.SettingDeadLetterEnable: {"true", "false"}, "cleanup.policy": {"compact", "delete", "compact,delete"},
	"retention.ms": {"-1", "86400000", "604800000"}, "retention.bytes": {"-1", "1000000"}, "delete.retention.ms": {"7200000", "86400000"},
	"min.compaction.lag.ms": {"0", "100000", "300000"}, "max.compaction.lag.ms": {"200000", "400000"}, "min.acks": {"0", "1", "all"},
	"commit.durability": {"memory", "disk"}, "compression.type": {"producer", "zstd"}, "max.message.bytes": {"1000", "2000000"},
	"min.insync.replicas": {"1"}, "segment.ms": {"3600000", "604800000"},
}

// changeConfigsAtRandom tries one change of up to three configs. Half of them concern what append.conditions depends on.
func changeConfigsAtRandom(t *testing.T, random *rand.Rand, e *e2e.Endpoint, topic string) {
	names := slices.Sorted(maps.Keys(configChoices))
	if random.IntN(2) == 0 {
		names = []string{"append.conditions", "unclean.leader.election.enable", "recovery.policy", "deletion.protection"}
	}
	var edits []kadm.AlterConfig
	for _, i := range random.Perm(len(names))[:1+random.IntN(3)] {
		values := configChoices[names[i]]
		edit := kadm.AlterConfig{Op: kadm.SetConfig, Name: names[i], Value: &values[random.IntN(len(values))]}
		if random.IntN(4) == 0 {
			edit = kadm.AlterConfig{Op: kadm.DeleteConfig, Name: names[i]}
		}
		edits = append(edits, edit)
	}
	results, err := e.KafkaAdmin().AlterTopicConfigs(t.Context(), edits, topic)
	require.NoError(t, err)
	if err := results[0].Err; !errors.Is(err, kerr.InvalidConfig) && !errors.Is(err, kerr.ReassignmentInProgress) {
		require.NoError(t, err)
	}
}

// chosenConfigs returns the effective values of configChoices by topic/config, and the keys of those that are set on their topic.
func chosenConfigs(t *testing.T, e *e2e.Endpoint, topics []string) (values map[string]string, own map[string]bool) {
	described, err := e.KafkaAdmin().DescribeTopicConfigs(t.Context(), topics...)
	require.NoError(t, err)
	values, own = map[string]string{}, map[string]bool{}
	for _, topic := range described {
		for name := range configChoices {
			setting, _ := metadata.LookupSetting(name)
			values[topic.Name+"/"+name] = setting.Default // some are described only where they are set
		}
		for _, c := range topic.Configs {
			if key := topic.Name + "/" + c.Key; configChoices[c.Key] != nil {
				values[key], own[key] = c.MaybeValue(), c.Source == kmsg.ConfigSourceDynamicTopicConfig
			}
		}
	}
	return values, own
}

func TestMirrorFollowsAnyConfigChanges(t *testing.T) {
	e2e.Parallel(t)
	random, m := e2e.Random(t), newMirrorTest(t)
	var topics []string
	for n := range 16 {
		topics = append(topics, fmt.Sprint("t", n))
		m.source.CreateUnreplicated(topics[n], 1)
	}
	m.start("-c max.message.bytes=5000")
	m.awaitCopy(topics...)
	for range e2e.Rounds(4) {
		for _, topic := range topics {
			for range 1 + random.IntN(6) {
				changeConfigsAtRandom(t, random, m.source, topic)
			}
		}
		e2e.Await(t, e2e.LongWait, "the standby has the source's configs", func() error {
			source, own := chosenConfigs(t, m.source, topics)
			target, _ := chosenConfigs(t, m.target, topics)
			var differences []string
			for key, want := range source {
				if strings.HasSuffix(key, "/max.message.bytes") {
					want = "5000"
				}
				withheld := strings.HasSuffix(key, "/recovery.policy") && !own[key]
				if target[key] != want && !withheld {
					differences = append(differences, fmt.Sprintf("%s is %s, not %s", key, target[key], want))
				}
			}
			return e2e.Check(len(differences) == 0, differences, m.state().Report.Problems)
		})
	}
	e2e.AwaitEqual(t, 0, func() int { return len(m.state().Report.Problems) })
}

// pretendConfigs adds configs to those that the source describes for each topic.
func (m *mirrorTest) pretendConfigs(configs map[string]string) {
	m.from.intercept(func(_ kmsg.Request, forward func() kmsg.Response) kmsg.Response {
		resp := forward()
		if described, ok := resp.(*kmsg.DescribeConfigsResponse); ok {
			for i := range described.Resources {
				for name, value := range configs {
					described.Resources[i].Configs = append(described.Resources[i].Configs,
						kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig})
				}
			}
		}
		return resp
	})
}

func TestMirrorCopiesConfigsBesideARefusedOne(t *testing.T) {
	e2e.Parallel(t)
	m := newMirrorTest(t)
	m.source.CreateUnreplicated("t", 1, "recovery.policy=proactive")
	m.start("")
	m.awaitCaughtUp("t")
	awaitProblem := func(name string) {
		e2e.AwaitValue(t, e2e.LongWait, "a problem with "+name, func() string { return fmt.Sprint(m.state().Report.Problems) },
			func(problems string) bool { return strings.Contains(problems, name) })
	}

	m.pretendConfigs(map[string]string{"min.insync.replicas": "5"})
	m.source.CLIf("topic alter t -c append.conditions=required -c unclean.leader.election.enable=false -c deletion.protection=true " +
		"-c retention.ms=86400000 --delete-config recovery.policy --timeout 1m").RequireExit(0)
	m.target.AwaitConfig("t", "append.conditions", "required")
	m.target.AwaitConfig("t", "deletion.protection", "true")
	m.target.AwaitConfig("t", "retention.ms", "86400000")
	awaitProblem("min.insync.replicas")

	m.pretendConfigs(map[string]string{"cleanup.policy": "unknown", "retention.ms": "1000", "retention.bytes": "1", "segment.ms": "77777"})
	m.target.AwaitConfig("t", "segment.ms", "77777")
	awaitProblem("cleanup.policy")
	require.Equal(t, []string{"86400000", "-1"}, []string{m.target.Config("t", "retention.ms"), m.target.Config("t", "retention.bytes")})
}
