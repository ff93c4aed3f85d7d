package main

import "runtime/debug"

// version is set by -ldflags "-X main.version=v0.x.y+<commit>".
var version string

// release is the version of a build that sets none.
const release = "v0.4.0"

// buildVersion is never empty: a build without -ldflags names the commit that the toolchain recorded.
func buildVersion() string {
	if version != "" {
		return version
	}
	commit := "unknown"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && len(s.Value) >= 12 {
				commit = s.Value[:12]
			}
		}
	}
	return release + "+" + commit
}
