package servercmd

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"cordwood/cluster/broker"
	"cordwood/configs"
)

// reloader applies SIGHUP to a running node.
type reloader struct {
	load    func() (*configs.Config, *configs.Sources, error)
	started *configs.Sources // the settings that the node runs with
	level   *broker.LogLevel
	log     *slog.Logger
}

// watch handles SIGHUP until stop is called. The channel is for broker.Options.Reload.
func (r *reloader) watch() (reload <-chan struct{}, stop func()) {
	signals, requests := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
			}
			r.reloadConfig()
			select {
			case requests <- struct{}{}:
			default: // one is pending
			}
		}
	})
	return requests, func() {
		cancel()
		running.Wait()
		signal.Stop(signals)
	}
}

// reloadConfig applies log.level and names every other setting that has changed, since those need a restart.
func (r *reloader) reloadConfig() {
	cfg, sources, err := r.load()
	if err != nil {
		r.log.Error("configuration reload failed: keeping the current settings", "err", err)
		return
	}
	r.level.SetStatic(cfg.Log.Level)
	r.log.Info("log level reloaded", "logLevel", cfg.Log.Level)
	for _, key := range sources.Differences(r.started) {
		if key != "log.level" {
			r.log.Warn("a changed setting needs a restart", "setting", key)
		}
	}
}
