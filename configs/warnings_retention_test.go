package configs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestZeroRetentionIsWarnedOf(t *testing.T) {
	cfg, src := Defaults()
	require.Empty(t, RetentionWarnings(cfg, src))
	cfg.Storage.RetentionMS, cfg.Storage.RetentionBytes, cfg.Groups.OffsetsRetention = 0, 0, 0
	require.Equal(t, []ValidationError{
		{Text: "storage.retention_ms: 0 deletes every record at the next retention check; -1 means no limit"},
		{Text: "storage.retention_bytes: 0 deletes every record at the next retention check; -1 means no limit"},
		{Text: "groups.offsets_retention: 0 deletes the offsets of every group without members at the next check; " +
			"use a long duration to keep them"},
	}, RetentionWarnings(cfg, src))
}

func TestShortRetentionsAndUnexpandedValuesAreWarnedOf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	require.NoError(t, os.WriteFile(path, []byte(`node:
  rack: ${ZONE}
  data_dir: ~/data
storage: { retention_ms: 7 }
groups: { offsets_retention: 1m }
access: { principal_rules: 'RULE:^CN=(.*?),.*$/$1/L,DEFAULT' }
`), 0o600))
	cfg, src, err := Load(path, nil, []string{"CORDWOOD_NODE_BOOT_ID_FILE=$HOME/id"})
	require.NoError(t, err)
	var texts []string
	for _, w := range append(RetentionWarnings(cfg, src), src.UnexpandedValues()...) {
		texts = append(texts, w.Text)
	}
	require.Equal(t, []string{
		"storage.retention_ms: keeps records for only 7ms; write a unit, as in 7d",
		`node.rack: "${ZONE}" is taken literally: variables are not expanded; write the value, or set CORDWOOD_NODE_RACK to it`,
		`node.data_dir: "~/data" is taken literally: ~ is not the home directory here; write the full path`,
		`node.boot_id_file: "$HOME/id" is taken literally: variables are not expanded; write the value, or set CORDWOOD_NODE_BOOT_ID_FILE to it`,
	}, texts)
}
