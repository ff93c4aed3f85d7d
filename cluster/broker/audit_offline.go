package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"cordwood/fsm/access"
	"cordwood/logstore/vfs"
	"cordwood/transport/dialect"
)

// Commands that change a data directory reach no node. Each leaves its audit record in a file there, and the node moves it to the audit
// topic. The file stays until that write has committed: after a disaster the topic may be offline for hours, across restarts.

const (
	offlineAuditPrefix   = "cordwood-audit-"
	offlineAuditMaxBytes = 64 << 10
)

// withOfflineAudit runs a command's change of a data directory, and leaves its audit record there. The record comes first, because a
// running node may act on the change at once.
func withOfflineAudit(dataDir, command, action string, change func() error) error {
	now := time.Now()
	event := dialect.AuditRecord{
		Time: now, API: command, Action: action, Resource: dialect.AuditResource{Type: "cluster", Name: access.ClusterName},
		After: map[string]string{"uid": strconv.Itoa(os.Getuid())}, Outcome: dialect.AuditDone,
	}
	file := filepath.Join(dataDir, offlineAuditPrefix+strconv.FormatInt(now.UnixNano(), 10))
	if err := vfs.WriteFile(vfs.OS{}, file, event.Encode()); err != nil {
		return fmt.Errorf("write the audit record: %w", err)
	}
	if err := change(); err != nil {
		return errors.Join(err, vfs.OS{}.Remove(file))
	}
	return nil
}

// auditOfflineCommands moves the records that commands have left in the data directory to the audit topic.
func (b *Broker) auditOfflineCommands(ctx context.Context) {
	entries, err := b.fs.ReadDir(b.cfg.Node.DataDir)
	for _, entry := range entries {
		if name := entry.Name(); strings.HasPrefix(name, offlineAuditPrefix) && filepath.Ext(name) == "" {
			err = errors.Join(err, b.moveOfflineAudit(ctx, filepath.Join(b.cfg.Node.DataDir, name)))
		}
	}
	if err != nil && ctx.Err() == nil {
		b.log.Warn("failed to audit a command on the data directory: the next start tries again", "err", err)
	}
}

func (b *Broker) moveOfflineAudit(ctx context.Context, file string) error {
	if b.audit == nil {
		return b.fs.Remove(file) // nothing is audited
	}
	text, err := vfs.ReadFile(b.fs, file, offlineAuditMaxBytes)
	if err != nil {
		return err
	}
	var event dialect.AuditRecord
	if err := json.Unmarshal(text, &event); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	event.Principal = fmt.Sprintf("Node:%d", b.cfg.Node.ID)
	if err := b.audit.WriteNow(ctx, event); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return b.fs.Remove(file)
}
