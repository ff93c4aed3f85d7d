package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// result is what a command line left behind.
type result struct {
	code     int
	out, err string
}

// cordwood runs a command line in this process against brokers.
func cordwood(t *testing.T, brokers, in string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return cordwoodCtx(ctx, brokers, in, args...)
}

func cordwoodCtx(ctx context.Context, brokers, in string, args ...string) result {
	var out, errOut bytes.Buffer
	if brokers != "" {
		args = append([]string{"-b", brokers}, args...)
	}
	code := run(ctx, args, strings.NewReader(in), &out, &errOut)
	if code == exitUnreachable {
		return result{code, out.String(), errOut.String()}
	}
	return result{code, out.String(), slowSeedNote.ReplaceAllString(errOut.String(), "")}
}

// slowSeedNote is printed whenever a busy machine delays the first response by a second, so no test can expect its absence.
var slowSeedNote = regexp.MustCompile(`(?m)^\S+ does not respond: trying for \S+ \(--timeout\)\n`)

// golden compares with a file of testdata; UPDATE_GOLDEN=1 writes it.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(want) != got {
		t.Errorf("%s differs:\n%s\nwanted:\n%s", path, got, want)
	}
}
