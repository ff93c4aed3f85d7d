package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"
)

type versionView struct {
	APIVersion string `json:"apiVersion"`
	Version    string `json:"version"`
	Go         string `json:"go"`
	OS         string `json:"os"`
	Arch       string `json:"arch"`
}

func (v versionView) table(w io.Writer, wide bool) {
	fmt.Fprintf(w, "cordwood %s\n", v.Version)
	if wide {
		fmt.Fprintf(w, "%s %s/%s\n", v.Go, v.OS, v.Arch)
	}
}

func (v versionView) names() []string { return []string{v.Version} }

func newVersionCommand(a *app) *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", Args: takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.output == "help" {
				return writeShape(a.out, versionView{})
			}
			return a.print(versionView{apiVersion, buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH})
		}}
}
