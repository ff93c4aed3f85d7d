package broker

import (
	"cmp"
	"log/slog"
	"sync"
)

// LogLevel is the level of a node's log: the override of its root logger, else the dynamic log.level, else the static one. A change of
// either log.level ends the override. Levels are valid values of log.level. It is safe for concurrent use.
type LogLevel struct {
	effective slog.LevelVar

	mu                        sync.Mutex // a leaf lock
	static, dynamic, override string     // empty: not set
}

// NewLogLevel returns a level that starts at the static log.level.
func NewLogLevel(static string) *LogLevel {
	l := &LogLevel{}
	l.SetStatic(static)
	return l
}

// Level implements slog.Leveler.
func (l *LogLevel) Level() slog.Level { return l.effective.Level() }

// SetStatic sets the level of the configuration file.
func (l *LogLevel) SetStatic(level string) { l.set(&l.static, level) }

// Override sets the level of the root logger; "" removes it.
func (l *LogLevel) Override(level string) { l.set(&l.override, level) }

func (l *LogLevel) setDynamic(level string) { l.set(&l.dynamic, level) }

func (l *LogLevel) staticLevel() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.static
}

func (l *LogLevel) set(layer *string, level string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *layer == level {
		return
	}
	l.override = ""
	*layer = level
	_ = l.effective.UnmarshalText([]byte(cmp.Or(l.override, l.dynamic, l.static))) // every source validates its levels
}
