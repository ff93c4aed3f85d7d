package servercmd

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/logstore/vfs"
)

// recordTranslation logs what became of Kafka's variables and marks the data directory as translated. The marker must be durable
// before the node writes any data, or the next start would take the directory for an untranslated one.
func recordTranslation(sources *configs.Sources, logger *slog.Logger) error {
	for _, w := range sources.Warnings() {
		logger.Warn("Kafka setting needs attention", "setting", w.Origin, "reason", w.Text)
	}
	marker := sources.TranslationMarker()
	if marker == "" {
		return nil
	}
	for _, s := range sources.All() {
		if s.Where != "" {
			logger.Info("configuration after translating Kafka's variables", "key", s.Key.Name, "value", s.Value, "from", s.Where)
		}
	}
	disk, dir := vfs.OS{}, filepath.Dir(marker)
	_, err := disk.Stat(marker)
	if err != nil {
		if err = disk.MkdirAll(dir); err == nil {
			err = vfs.WriteFile(disk, marker, []byte("This node takes its configuration from KAFKA_* variables.\n"))
		}
	}
	if err != nil {
		return &cli.Failure{Code: cli.ExitOther, Err: fmt.Errorf("node.data_dir %s: %w", dir, err),
			Hint: fmt.Sprintf("the directory must be writable by uid %d", os.Getuid())}
	}
	return nil
}
