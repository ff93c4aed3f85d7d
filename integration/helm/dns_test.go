//go:build integration && linux

package helm

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// dnsDelay is how long a name stays unknown, or keeps its old address, after its pod has started. Go's resolver adds up to five seconds,
// for which it caches a hosts file.
const dnsDelay = 2 * time.Second

// dns simulates the cluster DNS and its caches with hosts files. A record outlives its pod.
type dns struct {
	mu      sync.Mutex
	records []dnsRecord          // oldest first
	frozen  map[string]time.Time // by pod name: its resolver sees no record published after this time
}

type dnsRecord struct {
	name, ip  string
	published time.Time
}

func (d *dns) publish(name, ip string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.records = append(d.records, dnsRecord{name, ip, time.Now().Add(dnsDelay)})
}

// freeze keeps the pods of this name from seeing new records until thaw is called.
func (d *dns) freeze(pod string) (thaw func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen[pod] = time.Now()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.frozen, pod)
	}
}

// writeHosts writes what a pod resolves now; nil stands for the test itself. The kubelet gives a pod its own name at once.
func (d *dns) writeHosts(file string, viewer *sandbox) error {
	addresses, until := map[string]string{"localhost": "127.0.0.1"}, time.Now()
	d.mu.Lock()
	if viewer != nil && !d.frozen[viewer.Metadata.Name].IsZero() {
		until = d.frozen[viewer.Metadata.Name]
	}
	for _, r := range d.records {
		if r.published.Before(until) {
			addresses[r.name] = r.ip
		}
	}
	d.mu.Unlock()
	if viewer != nil {
		addresses[viewer.dnsName()] = viewer.ip()
	}
	var text []byte
	for name, ip := range addresses {
		text = fmt.Appendf(text, "%s %s\n", ip, name)
	}
	// In place, since the file may be a mount point, and padded instead of truncated, so that no reader finds it empty.
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, err = fmt.Fprintf(f, "%-2048s", text)
	return err
}
