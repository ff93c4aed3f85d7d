package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/logcopy"
)

func TestLocalRetentionFollowsTogetherWithRetention(t *testing.T) {
	configs := func(tiered, retention, local string) logcopy.Configs {
		return logcopy.Configs{
			Values:    map[string]string{"remote.storage.enable": tiered, "retention.ms": retention, "local.retention.ms": local},
			Overrides: []string{"local.retention.ms", "remote.storage.enable", "retention.ms"},
		}
	}
	target, shorter := configs("true", "9000", "8000"), configs("true", "2000", "1000")
	require.Equal(t, map[string]string{"retention.ms": "2000", "local.retention.ms": "1000"}, configChanges(shorter, target, nil))
	require.Equal(t, map[string]string{"retention.ms": "2000", "local.retention.ms": "500"},
		configChanges(shorter, target, map[string]string{"local.retention.ms": "500"}))
	require.Equal(t, map[string]string{"retention.ms": "2000"}, configChanges(shorter, configs("false", "9000", "-2"), nil))
	require.Empty(t, configChanges(configs("true", "9000", "1000"), target, nil))
	require.Empty(t, configChanges(configs("false", "9000", "-2"), target, nil), "the copy keeps its remote log")
}
