package cli

import (
	"github.com/spf13/cobra"

	"cordwood/configs"
)

// ConfigSource holds the flags of commands that need a node's configuration.
type ConfigSource struct {
	File string
	Sets []string
}

// Register adds --config and --set.
func (s *ConfigSource) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.File, "config", "", "Configuration file (default: "+configs.DefaultPath+" if it exists)")
	cmd.Flags().StringArrayVar(&s.Sets, "set", nil, "Override a configuration key, key=value; may be repeated")
}

// Load reads the configuration. Validation errors end the command with exit code 9.
func (s *ConfigSource) Load(a *App) (*configs.Config, *configs.Sources, error) {
	flags, err := s.Flags()
	if err != nil {
		return nil, nil, err
	}
	return configs.LoadNode(configs.Path(s.File), flags, a.Environ)
}

// Flags returns the values of --set by key.
func (s *ConfigSource) Flags() (map[string]string, error) {
	sets, err := KeyValues("--set", s.Sets)
	flags := map[string]string{}
	for _, kv := range sets {
		flags[kv.Name] = kv.Value
	}
	return flags, err
}

// NoteConfigWarnings prints the warnings on standard error.
func (a *App) NoteConfigWarnings(warnings []configs.ValidationError) {
	for _, w := range warnings {
		a.Note("warning: %s", w)
	}
}
