package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"cordwood/cluster/broker"
	"cordwood/cmd/cordwood/internal/cli"
)

func TestReferencePagesAreUpToDate(t *testing.T) {
	pages, err := referencePages()
	require.NoError(t, err)
	for name, want := range pages {
		page, err := os.ReadFile(filepath.Join("../../docs/reference", name))
		require.NoError(t, err)
		require.Equal(t, want, string(page), "%s is older than the code: run make reference", name)
	}
	require.Len(t, pages, 6)
}

// requireDocumented checks that the page of metrics tells the type and meaning of everything that a node reports.
func requireDocumented(t *testing.T, address string) {
	t.Helper()
	metrics, err := broker.Metrics()
	require.NoError(t, err)
	page := map[string]string{}
	for _, m := range metrics {
		page[m.Name] = m.Type + ": " + m.Help
	}
	resp, err := http.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	found, help := 0, ""
	for line := range strings.Lines(string(b)) { // "# HELP name text", then "# TYPE name type"
		about := strings.SplitN(strings.TrimSpace(line), " ", 4)
		switch {
		case about[0] != "#" || strings.HasPrefix(about[2], "go_") || strings.HasPrefix(about[2], "process_"):
		case about[1] == "HELP":
			help = about[3]
		case about[1] == "TYPE":
			require.Equal(t, about[3]+": "+help, page[about[2]], about[2])
			found++
		}
	}
	require.Greater(t, found, 60)
}

func TestCommandsPageListsRunnableParents(t *testing.T) {
	page := commandsPage()
	for command, want := range map[string]bool{"cordwood torture": true, "cordwood topic": false, "cordwood": false} {
		require.Equal(t, want, strings.Contains(page, "## `"+command+"`"), command)
	}
}

func TestCommandsPageHasEveryFlagAndDefaultOfTheHelp(t *testing.T) {
	page := commandsPage()
	flagLine := regexp.MustCompile(`(?m)^  (?:-\w, |    )(--[\w-]+).*?(?:\(default "?\[?([^ ]*?)\]?"?\))?$`)
	eachCommand(newRoot(&cli.App{}), func(c *cobra.Command) {
		if c.Hidden || onlyHoldsCommands(c) {
			return
		}
		_, section, found := strings.Cut(page, "## `"+strings.TrimSuffix(c.UseLine(), " [flags]")+"`")
		require.True(t, found, c.CommandPath())
		section, _, _ = strings.Cut(section, "\n## ")
		_, flags, _ := strings.Cut(cordwood(t, "", "", append(strings.Fields(cli.CommandName(c)), "--help")...).out, "\nFlags:\n")
		for _, m := range flagLine.FindAllStringSubmatch(flags, -1) {
			name, fallback := m[1], m[2]
			if name == "--help" {
				continue
			}
			section := section
			if c.InheritedFlags().Lookup(name[2:]) != nil && c.LocalFlags().Lookup(name[2:]) == nil { // listed once, with the parent
				_, section, _ = strings.Cut(page, "## `"+c.Parent().CommandPath()+"`")
				section, _, _ = strings.Cut(section, "\n## ")
			}
			row := regexp.MustCompile("(?m)^\\| `(?:-\\w, )?" + name + "[ `\\[].*").FindString(section)
			require.NotEmpty(t, row, "%s %s", c.CommandPath(), name)
			if fallback != "" && fallback != "-1" { // -1 stands for a default in words
				require.Contains(t, row, "| `"+fallback+"` |", c.CommandPath())
			}
		}
	})
}
