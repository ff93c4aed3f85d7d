// Package released lists the releases of Cordwood, and builds their binaries. Each function takes the root of the repository.
package released

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Commits returns the commits of the releases whose public surface integration/compat has pinned, oldest first.
func Commits(root string) ([]string, error) {
	names, err := os.ReadFile(filepath.Join(root, "integration/compat/testdata/names.txt"))
	if err != nil {
		return nil, err
	}
	firstRow, _, _ := strings.Cut(string(names), "\n")
	return strings.Fields(firstRow), nil
}

// Build returns the binary of a released commit. It is built from this clone's history and kept in .cache.
func Build(ctx context.Context, root, commit string) (string, error) {
	bin, err := filepath.Abs(filepath.Join(root, ".cache", "cordwood-"+commit))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}
	dir, err := os.MkdirTemp("", "cordwood-release-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	archive := filepath.Join(dir, "source.tar")
	unfinished := bin + "." + rand.Text() // other tests, also in other processes, must never find a partial file
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", archive, commit},
		{"tar", "-xf", archive, "-C", dir},
		{"go", "build", "-C", dir, "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.version=v0.1.0+" + commit, "-o", unfinished,
			"./cmd/cordwood"},
	} {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		// GOGC saves the compiler about a fifth of its CPU time, and does not change the binary.
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-tags=hashicorpmetrics", "GOGC=400")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	return bin, os.Rename(unfinished, bin)
}
