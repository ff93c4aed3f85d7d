package main

import (
	"github.com/spf13/cobra"

	"cordwood/configs"
)

// configSource holds the flags of commands that need a node's configuration.
type configSource struct {
	file string
	sets []string
}

// register adds --config and --set.
func (s *configSource) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.file, "config", "", "Configuration file (default: "+configs.DefaultPath+" if it exists)")
	cmd.Flags().StringArrayVar(&s.sets, "set", nil, "Override a configuration key, key=value; may be repeated")
}

// load reads the configuration. Validation errors end the command with exit code 9.
func (s *configSource) load(a *app) (*configs.Config, *configs.Sources, error) {
	flags, err := s.flags()
	if err != nil {
		return nil, nil, err
	}
	return configs.LoadNode(configs.Path(s.file), flags, a.environ)
}

// flags returns the values of --set by key.
func (s *configSource) flags() (map[string]string, error) {
	sets, err := keyValues("--set", s.sets)
	flags := map[string]string{}
	for _, kv := range sets {
		flags[kv.Name] = kv.Value
	}
	return flags, err
}

func (a *app) noteConfigWarnings(warnings []configs.ValidationError) {
	for _, w := range warnings {
		a.note("warning: %s", w)
	}
}
