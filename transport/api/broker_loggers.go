package api

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node has one logger. As in Kafka (KIP-412), a level set on it is local to the node, needs no controller and ends with the process.
const (
	rootLogger   = "root"
	defaultLevel = "default" // ends the override
)

// loggerLevels maps Log4j's levels to the nearest value of log.level.
var loggerLevels = map[string]string{
	"trace": "debug", "debug": "debug", "info": "info", "warn": "warn", "error": "error", "fatal": "error", defaultLevel: "",
}

// errLoggerRequest rejects a logger change that runtimeChange did not take.
var errLoggerRequest = apiErrorf(kerr.InvalidRequest,
	"a node has only the logger %q: change it with an IncrementalAlterConfigs request that changes nothing else", rootLogger)

// loggerSetting returns the runtime setting for a logger.
func (h *Handlers) loggerSetting(name string) *runtimeSetting {
	return &runtimeSetting{defaultLevel, func(value string) (func(), error) {
		level, known := loggerLevels[strings.ToLower(value)]
		switch {
		case name != rootLogger:
			return nil, apiErrorf(kerr.InvalidConfig, "logger %q does not exist: a node has only %q", name, rootLogger)
		case !known:
			return nil, apiErrorf(kerr.InvalidConfig, "log level %q is not one of TRACE, DEBUG, INFO, WARN, ERROR, FATAL", value)
		}
		return func() { h.Node.Logger.Override(level) }, nil
	}}
}

// loggers describes this node's loggers.
func (h *Handlers) loggers(node string) ([]configEntry, error) {
	if err := h.checkLocalNodeID(node); err != nil || h.Node.Logger == nil {
		return nil, err
	}
	e := configEntry{name: rootLogger}
	e.value, e.source = h.Node.Logger.Level().String(), kmsg.ConfigSourceDynamicBrokerLoggerConfig
	return []configEntry{e}, nil
}
