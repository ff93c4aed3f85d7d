//go:build integration

package compat

import (
	"debug/buildinfo"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestOneYAMLLibrary keeps Cordwood's code on the library that viper links anyway.
func TestOneYAMLLibrary(t *testing.T) {
	info, err := buildinfo.ReadFile(*binary)
	require.NoError(t, err)
	var linked []string
	for _, module := range info.Deps {
		if strings.Contains(strings.ToLower(module.Path), "yaml") {
			linked = append(linked, module.Path)
		}
	}
	require.Equal(t, []string{"go.yaml.in/yaml/v3"}, linked)
}
