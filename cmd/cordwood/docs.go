package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/fsm/metadata"
)

func newDocsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "docs DIR", Short: "Write the reference pages of this version to a directory", Hidden: true, Args: cli.Takes(1, 1, "a directory"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			pages, err := referencePages()
			if err != nil {
				return err
			}
			for name, page := range pages {
				if err := os.WriteFile(filepath.Join(args[0], name), []byte(page), 0o644); err != nil {
					return err
				}
			}
			a.Note("wrote %d pages to %s", len(pages), args[0])
			return nil
		},
	}
}

// referencePages returns the generated pages by file name.
func referencePages() (map[string]string, error) {
	metrics, err := broker.Metrics()
	if err != nil {
		return nil, err
	}
	return map[string]string{
		"settings.md": settingsPage(), "topic-settings.md": topicSettingsPage(), "commands.md": commandsPage(), "errors.md": errorsPage(),
		"metrics.md": metricsPage(metrics), "broker-configs.md": brokerConfigsPage(),
	}, nil
}

// generatedHeader marks a page as generated.
const generatedHeader = "<!-- written by `make reference` -->\n"

func settingsPage() string {
	var b strings.Builder
	b.WriteString(generatedHeader + `# Node configuration

Each key can be set in the node's configuration file, or in the environment: ` + "`storage.segment_bytes`" + ` is ` +
		"`CORDWOOD_STORAGE_SEGMENT_BYTES`" + `. ` + "`cordwood config check FILE`" + ` validates a file. Topic configs are
[on their own page](topic-settings.md).

| key | default | meaning |
|---|---|---|
`)
	for _, k := range configs.Keys() {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", k.Name, code(k.Default), cell(k.Doc))
	}
	b.WriteString("\nNext: [a file with all of them](../../configs/cordwood.yaml).\n")
	return b.String()
}

func topicSettingsPage() string {
	var b strings.Builder
	b.WriteString(generatedHeader + `# Topic configs

Set them with ` + "`cordwood topic create -c KEY=VALUE`" + ` or ` + "`cordwood topic alter`" + `, or with any Kafka tool.
` + "`cordwood topic describe -o wide`" + ` shows the effective values.

| key | default | meaning |
|---|---|---|
`)
	for _, s := range metadata.Settings() {
		value := code(s.Default)
		if s.Name == metadata.SettingMinISR { // derived from the replication factor; s.Default is Kafka's
			value = "a majority: 2 of 3"
		}
		_, _ = fmt.Fprintf(&b, "| `%s` | %s | %s |\n", s.Name, value, cell(s.Documentation()))
	}
	b.WriteString("\nNext: [what each acknowledgement means](../guarantees.md).\n")
	return b.String()
}

func brokerConfigsPage() string {
	var b strings.Builder
	b.WriteString(generatedHeader + "# Dynamic broker configs\n\n" +
		"Set them with `cordwood cluster config`, or with any Kafka tool. They override the [node configuration](settings.md).\n\n" +
		"| config | scope | meaning |\n|---|---|---|\n")
	for _, s := range metadata.BrokerSettings() {
		scope, meaning := "cluster or node", cell(s.Doc)
		if s.ClusterWide {
			scope = "cluster"
		}
		if s.Initial {
			meaning = "`" + s.Topic + "` of new topics."
		} else if s.Topic != "" {
			meaning = "Default of `" + s.Topic + "`."
		} else if metadata.BrokerSettingLevel(s.Name) == metadata.ShareGroupsLevel { // the node configuration has no key for it
			meaning += " If unset: " + code(s.Default) + "."
		}
		_, _ = fmt.Fprintf(&b, "| `%s` | %s | %s |\n", s.Name, scope, meaning)
	}
	b.WriteString("\nNext: [precedence and effects](../operate/configs.md), or the [topic configs](topic-settings.md).\n")
	return b.String()
}

func errorsPage() string {
	var b strings.Builder
	b.WriteString(generatedHeader + "# Errors\n\n`cordwood errors CODE` prints one of them.\n\n" +
		"| code | name | meaning | what to do |\n|---|---|---|---|\n")
	for _, known := range knownErrors() {
		if e := explain(known); e.Meaning != "" {
			fmt.Fprintf(&b, "| %d | `%s` | %s | %s |\n", e.Code, e.Name, cell(e.Meaning), cell(e.Remedy))
		}
	}
	return b.String()
}

func metricsPage(metrics []broker.Metric) string {
	var b strings.Builder
	b.WriteString(generatedHeader + "# Metrics\n\n" +
		"Each node reports its metrics at `/metrics` on the address of `http.bind`, in the format of Prometheus. A metric with labels appears\n" +
		"when it has a value. Those that begin with `kafka_` need `http.kafka_exporter: true`.\n\n" +
		"The nodes also report `go_…` and `process_…`, the standard metrics of the Prometheus Go client: memory, CPU time\n" +
		"and open files.\n\n" +
		"| metric | type | labels | meaning |\n|---|---|---|---|\n")
	for i := range metrics {
		b.WriteString(metricRow(&metrics[i]))
	}
	b.WriteString("\nNext: [alerts and dashboards](../operate/monitoring.md).\n")
	return b.String()
}

func metricRow(m *broker.Metric) string {
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.Name, m.Type, code(strings.Join(m.Labels, "`, `")), cell(m.Help))
}

func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

// cell escapes text for a Markdown table.
func cell(s string) string { return strings.ReplaceAll(strings.ReplaceAll(s, "|", "\\|"), "\n", " ") }
