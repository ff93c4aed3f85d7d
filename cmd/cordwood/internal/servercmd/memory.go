package servercmd

import (
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"cordwood/configs"
)

// Shares of a container's memory. The rest is for the page cache and socket buffers, which count against the limit too.
const (
	heapShare     = 70 // percent: the runtime's soft memory limit. GOMEMLIMIT overrides it
	inflightShare = 20 // percent: in-flight requests and responses
	requestShare  = 8  // percent: one request
)

// applyMemoryLimit keeps a node within its container's memory, to avoid an OOM kill. limit is in bytes, 0 if there is none.
func applyMemoryLimit(cfg *configs.Config, limit int64, log *slog.Logger) {
	if os.Getenv("GOGC") == "" {
		tuneGC(0)
	}
	if limit <= 0 {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 100 * heapShare)
	}
	l := &cfg.Limits
	l.InflightBytes = min(l.InflightBytes, configs.ByteSize(limit/100*inflightShare))
	// A batch of the largest size must still fit.
	l.RequestMaxBytes = min(l.RequestMaxBytes, max(configs.ByteSize(limit/100*requestShare), 2*cfg.Topics.MaxMessageBytes))
	log.Info("adjusting limits to the container's memory", "limit", configs.ByteSize(limit).String(),
		"limits.inflight_bytes", l.InflightBytes.String(), "limits.request_max_bytes", l.RequestMaxBytes.String())
}

// containerMemory returns the limit of this process's cgroup in bytes, 0 if there is none.
func containerMemory() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil {
		return 0
	}
	return int64(limit)
}
