// Package monitoring reads the alert rules and dashboards in configs/monitoring, and runs a Prometheus server with them, for tests.
package monitoring

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// Alert is one alert rule.
type Alert struct {
	Name        string `yaml:"alert"`
	Expr        string
	For         string `yaml:"for,omitempty"`
	Labels      map[string]string
	Annotations map[string]string
}

type ruleFile struct{ Groups []ruleGroup }

type ruleGroup struct {
	Name  string
	Rules []Alert
}

// Alerts returns the alert rules of the repository at root.
func Alerts(t testing.TB, root string) (all []Alert) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "configs/monitoring/prometheus/alerts.yml"))
	require.NoError(t, err)
	d := yaml.NewDecoder(strings.NewReader(string(text)))
	d.KnownFields(true)
	var file ruleFile
	require.NoError(t, d.Decode(&file))
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	require.NotEmpty(t, all)
	return all
}

// Query is the PromQL of a dashboard's panel or variable. It may contain Grafana variables.
type Query struct {
	Source string // dashboard, and panel or variable
	Expr   string
	Legend string

	Variable string // the name of the variable whose values it lists; empty for a panel
	Multiple bool   // the variable can have several values at once
}

// Queries returns the queries of all dashboards of the repository at root.
func Queries(t testing.TB, root string) (all []Query) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "configs/monitoring/grafana/dashboards/*.json"))
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var dashboard struct {
			Templating struct {
				List []struct {
					Name, Type, Query string
					Multi, IncludeAll bool
				}
			}
			Panels []struct {
				Title   string
				Targets []struct{ Expr, LegendFormat string }
			}
		}
		require.NoError(t, json.Unmarshal(text, &dashboard), file)
		name := filepath.Base(file) + ": "
		for _, v := range dashboard.Templating.List {
			if v.Type == "query" { // label_values(selector, label)
				selector := strings.TrimPrefix(v.Query[:strings.LastIndex(v.Query, ",")], "label_values(")
				all = append(all, Query{Source: name + "$" + v.Name, Expr: selector, Variable: v.Name, Multiple: v.Multi || v.IncludeAll})
			}
		}
		for _, p := range dashboard.Panels {
			require.NotEmpty(t, p.Targets, name+p.Title)
			for _, target := range p.Targets {
				all = append(all, Query{Source: name + p.Title, Expr: target.Expr, Legend: target.LegendFormat})
			}
		}
	}
	require.NotEmpty(t, all)
	return all
}
