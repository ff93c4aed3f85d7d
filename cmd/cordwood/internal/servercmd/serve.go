package servercmd

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
)

// NewServeCommand returns the serve command.
func NewServeCommand(a *cli.App) *cobra.Command {
	var source cli.ConfigSource
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node in the foreground",
		Long: `Run a node until SIGTERM or SIGINT. The node then transfers its leaderships, completes in-flight requests,
flushes its logs and exits. A second signal ends it at once.

SIGHUP reloads certificates, secrets and log.level. Other settings need a restart, or cordwood cluster config.

A file with the name of the configuration file and the suffix .maintenance lists node ids. If it exists at the start, the process
watches it. While its node is listed, the node is stopped and the process serves only the HTTP probes: it is live, but not ready.`,
		Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, sources, err := source.Load(a)
			if err != nil {
				return err
			}
			logger, level, flushLog := newLogger(cfg.Log, a.Err)
			defer flushLog()
			if configs.InKafkaImage() {
				leaveRoot(cfg.Node.DataDir, logger)
			}
			r := reloader{
				load: func() (*configs.Config, *configs.Sources, error) { return source.Load(a) }, started: sources, level: level, log: logger,
			}
			reload, stop := r.watch()
			defer stop()
			for _, w := range configs.SecurityWarnings(cfg, sources) {
				logger.Warn("a security setting protects less than it appears to", "reason", w.Text)
			}
			for _, w := range configs.RetentionWarnings(cfg, sources) {
				logger.Warn("a retention setting deletes everything", "reason", w.Text)
			}
			for _, w := range sources.UnexpandedValues() {
				logger.Warn("a setting is taken literally", "reason", w.Text)
			}
			if err := recordTranslation(sources, logger); err != nil {
				return err
			}
			opt := broker.Options{Config: cfg, Version: cli.BuildVersion(), Logger: logger, LogLevel: level, Reload: reload, JAAS: sources.JAAS()}
			return serveUnlessInMaintenance(cmd.Context(), opt, configs.Path(source.File))
		},
	}
	source.Register(cmd)
	return cmd
}

// serve runs a node until ctx ends.
func serve(ctx context.Context, opt broker.Options) error {
	cfg, logger := opt.Config, opt.Logger
	logger.Info("cordwood starts", "version", cli.BuildVersion(), "node", cfg.Node.ID, "cluster", cfg.Cluster.Name, "dir", cfg.Node.DataDir)
	applyMemoryLimit(cfg, containerMemory(), logger)
	b, err := broker.New(opt)
	if err != nil {
		return err
	}
	err = b.Run(ctx)
	if err != nil {
		if ctx.Err() != nil { // App.Report prints an error only if no signal has arrived
			logger.Error("failed to shut down cleanly", "err", err)
		}
		return &cli.Failure{Code: cli.ExitOther, Err: errors.New(err.Error())} // unwrapped, so that client exit codes and hints do not apply
	}
	logger.Info("cordwood ended")
	return nil
}

// newLogger writes the node's own log: text on a terminal, one JSON object a line otherwise, unless configured. Call flush before the exit.
func newLogger(cfg configs.Log, out io.Writer) (logger *slog.Logger, level *broker.LogLevel, flush func()) {
	level = broker.NewLogLevel(cfg.Level)
	opt := &slog.HandlerOptions{Level: level, ReplaceAttr: readableDuration}
	format := cfg.Format
	if f, ok := out.(*os.File); format == "auto" {
		format = "json"
		if ok && term.IsTerminal(int(f.Fd())) {
			format = "text"
		}
	}
	loggerOn := func(w io.Writer) *slog.Logger {
		if format == "text" {
			return slog.New(slog.NewTextHandler(w, opt))
		}
		return slog.New(slog.NewJSONHandler(cli.JSONEscaper{W: w}, opt))
	}
	output := &logOutput{out: out, onDropped: func(lines int) {
		loggerOn(out).Warn("the log could not be written for a while: lines were dropped", "lines", lines)
	}}
	return loggerOn(output), level, func() { output.flush(logFlushTimeout) }
}

// readableDuration writes a duration as 12ms in JSON too, where slog would write nanoseconds.
func readableDuration(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}
