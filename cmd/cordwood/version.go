package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
)

type versionView struct {
	APIVersion string `json:"apiVersion"`
	Version    string `json:"version"`
	Go         string `json:"go"`
	OS         string `json:"os"`
	Arch       string `json:"arch"`
}

func (v versionView) Table(w io.Writer, wide bool) {
	fmt.Fprintf(w, "cordwood %s\n", v.Version)
	if wide {
		fmt.Fprintf(w, "%s %s/%s\n", v.Go, v.OS, v.Arch)
	}
}

func (v versionView) Names() []string { return []string{v.Version} }

func newVersionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.Output == "help" {
				return cli.WriteShape(a.Out, versionView{})
			}
			return a.Print(versionView{cli.APIVersion, cli.BuildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH})
		}}
}
