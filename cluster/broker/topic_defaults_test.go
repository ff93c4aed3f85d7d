package broker

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/configs"
	"cordwood/fsm/metadata"
)

func TestBuiltInTopicDefaultsAgree(t *testing.T) {
	cfg, _ := configs.Defaults()
	require.Empty(t, initialTopicConfigs(cfg.Topics))
	for name, value := range topicOverrides(cfg) {
		s, _ := metadata.LookupSetting(name)
		require.Equal(t, s.Default, value, name)
	}
}

func TestEveryKafkaTopicDefaultReachesItsTopicConfig(t *testing.T) {
	special := map[string]string{
		metadata.SettingCleanupPolicy: "compact,delete", metadata.SettingCompressionType: "zstd", metadata.SettingMinDirtyRatio: "0.25",
		metadata.SettingTimestampType: "LogAppendTime", metadata.SettingUncleanElection: "true", metadata.SettingSegmentBytes: "2000000",
	}
	for _, s := range metadata.Settings() {
		if s.Broker == "" || !s.Honoured || s.Tiering {
			continue
		}
		want, ok := special[s.Name]
		if !ok {
			want = "7"
		}
		variable := "KAFKA_CFG_" + strings.ToUpper(strings.ReplaceAll(s.Broker, ".", "_"))
		cfg, _, err := configs.LoadNode("", map[string]string{"node.data_dir": t.TempDir()}, []string{variable + "=" + want})
		require.NoError(t, err)
		got := topicOverrides(cfg)
		maps.Copy(got, initialTopicConfigs(cfg.Topics))
		require.Equal(t, want, got[s.Name], variable)
	}
}
