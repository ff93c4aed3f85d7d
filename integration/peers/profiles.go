package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"cordwood/integration/harness"
)

// startProfiles records a CPU and an allocation profile of each of c.profiled, for d. The channel receives the outcome.
func (b *bench) startProfiles(ctx context.Context, c cluster, name string, round int, d time.Duration) <-chan error {
	who := strings.ToLower(strings.ReplaceAll(c.subject.String(), " ", "-"))
	prefix := filepath.Join(b.fixedRate.profiles, fmt.Sprintf("%s-%s-run%d", name, who, round))
	done := make(chan error, 1)
	go func() { done <- saveProfiles(ctx, prefix, d, c.profiled) }()
	return done
}

func saveProfiles(ctx context.Context, prefix string, d time.Duration, nodes []*harness.Node) error {
	if len(nodes) == 0 {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(prefix), 0o755); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d+timeout)
	defer cancel()
	kinds := []struct{ route, name string }{{"profile", "cpu"}, {"allocs", "allocs"}}
	return parallel(len(nodes)*len(kinds), func(i int) error {
		node, kind := nodes[i/len(kinds)], kinds[i%len(kinds)]
		url := fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", node.HTTP, kind.route, max(1, int(d.Seconds())))
		return download(ctx, url, fmt.Sprintf("%s-node%d.%s.pprof", prefix, node.ID, kind.name))
	})
}

// download is used instead of harness.Node.Get, whose timeout is shorter than a profile.
func download(ctx context.Context, url, file string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return fmt.Errorf("GET %s: %w", url, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s returned %s: %.200s", url, resp.Status, body)
	}
	return os.WriteFile(file, body, 0o644)
}
