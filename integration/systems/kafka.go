package systems

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"cordwood/integration/harness"
)

// Kafka is Apache Kafka on free ports. Each node is broker and controller, and has its data in Dir/ID/data.
type Kafka struct {
	Script, Dir string // Script is the path of integration/kafka/kafka.sh
	Version     string // an earlier one, which runs with ZooKeeper; default: that of kafka.sh
	KeyStore    string // as for Cordwood
	Properties  string // more lines for server.properties
	Nodes       int    // 1 or 3; default 3
	Heap        string // of each node, as for java -Xmx; default 1g
	JavaOptions string // more options for the JVM; may be empty
	Proxy       Proxy  // adds an inter-broker listener behind it; may be nil

	reserve sync.Once
	port    int // of node 1
	portErr error
	proxies string // the addresses that Proxy returned, separated by spaces
	started bool
	down    int32 // killed node, or 0
}

const (
	// kafka.sh puts the nodes' ports portStep apart. A node uses four in a row: for clients, its controller, TLS and other brokers.
	portStep, portsPerNode    = 10, 4
	tlsOffset, internalOffset = 2, 3

	stopLimit = 2 * time.Minute
)

func (k *Kafka) nodes() int { return cmp.Or(k.Nodes, 3) }

// firstPort reserves the ports on first use, so that the addresses are known before Start and survive a restart.
func (k *Kafka) firstPort() (int, error) {
	k.reserve.Do(func() { k.port, k.portErr = reservePorts(k.nodes()) })
	return k.port, k.portErr
}

func reservePorts(nodes int) (first int, err error) {
	if nodes != 1 && nodes != 3 {
		return 0, fmt.Errorf("kafka.sh runs 1 or 3 nodes, not %d", nodes)
	}
	span := portStep*(nodes-1) + portsPerNode
	for { // FreePorts never repeats a port, so it fails in the end
		ports, err := harness.FreePorts(span)
		if err != nil {
			return 0, err
		}
		if ports[span-1] == ports[0]+span-1 {
			return ports[0], nil
		}
	}
}

// output runs kafka.sh and returns what it printed. An error includes that too.
func (k *Kafka) output(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, k.Script, args...)
	cmd.Env = append(os.Environ(), "HEAP="+cmp.Or(k.Heap, "1g"), "KEYSTORE="+k.KeyStore, "EXTRA="+k.Properties+"\n"+os.Getenv("EXTRA"))
	cmd.Env = append(cmd.Env, "INTERNAL_ADVERTISED="+k.proxies, "KAFKA_VERSION="+k.Version)
	if k.JavaOptions != "" {
		cmd.Env = append(cmd.Env, "JAVA_TOOL_OPTIONS="+k.JavaOptions)
	}
	cmd.WaitDelay = time.Second // the children of a cancelled script may keep its output open
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", k.Script, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (k *Kafka) run(ctx context.Context, args ...string) error {
	_, err := k.output(ctx, args...)
	return err
}

// Tool runs one of Kafka's tools, such as org.apache.kafka.tools.TopicCommand, and returns its output. It needs no started cluster.
func (k *Kafka) Tool(ctx context.Context, class string, args ...string) (string, error) {
	return k.output(ctx, append([]string{"tool", class}, args...)...)
}

// TieringJar downloads the jar with LocalTieredStorage, and returns its path for remote.log.storage.manager.class.path. It needs no
// started cluster.
func (k *Kafka) TieringJar(ctx context.Context) (string, error) {
	out, err := k.output(ctx, "tiering-jar")
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.TrimSpace(out), "\n") // Maven's output precedes it
	return lines[len(lines)-1], nil
}

// Start implements System.
func (k *Kafka) Start(ctx context.Context) (time.Duration, error) {
	first, err := k.firstPort()
	if err != nil {
		return 0, err
	}
	if err := k.run(ctx, "install"); err != nil {
		return 0, err
	}
	for i := range k.nodes() {
		if port := first + portStep*i; !harness.PortsFree(port, port+1, port+2, port+3) {
			return 0, fmt.Errorf("one of the ports %d to %d is in use, perhaps by another Kafka", port, port+3)
		}
	}
	if err := k.startProxies(); err != nil {
		return 0, err
	}
	began := time.Now()
	k.started = true
	err = k.run(ctx, "start", k.Dir, strconv.Itoa(k.nodes()), strconv.Itoa(first))
	return time.Since(began), err
}

// startProxies does nothing at a restart, so that the advertised addresses stay the same.
func (k *Kafka) startProxies() error {
	if k.Proxy == nil || k.proxies != "" {
		return nil
	}
	var proxies []string
	for _, target := range k.addresses(internalOffset) {
		address, err := k.Proxy.Route(target)
		if err != nil {
			return err
		}
		proxies = append(proxies, address)
	}
	k.proxies = strings.Join(proxies, " ")
	return nil
}

// Seeds implements System.
func (k *Kafka) Seeds() []string { return k.addresses(0) }

// TLSSeeds returns the addresses of the listener that KeyStore adds.
func (k *Kafka) TLSSeeds() []string { return k.addresses(tlsOffset) }

func (k *Kafka) addresses(offset int) []string {
	first, err := k.firstPort()
	if err != nil {
		return nil // Start reports it
	}
	var s []string
	for i := range k.nodes() {
		s = append(s, fmt.Sprintf("127.0.0.1:%d", first+portStep*i+offset))
	}
	return s
}

// Pids implements System.
func (k *Kafka) Pids() []int {
	var p []int
	for id := 1; id <= k.nodes(); id++ {
		b, err := os.ReadFile(filepath.Join(k.Dir, strconv.Itoa(id), "pid"))
		if err != nil || id == int(k.down) {
			continue
		}
		if pid, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil {
			p = append(p, pid)
		}
	}
	return p
}

// Kill implements System. It does not wait for the exit.
func (k *Kafka) Kill(node int32) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	k.down = node
	return k.run(ctx, "node", "kill", k.Dir, strconv.Itoa(int(node)))
}

// Terminate shuts a node down cleanly, and waits for its exit.
func (k *Kafka) Terminate(ctx context.Context, node int32) error {
	k.down = node
	return k.run(ctx, "node", "terminate", k.Dir, strconv.Itoa(int(node)))
}

// Revive implements System. It also works after Stop.
func (k *Kafka) Revive(ctx context.Context, node int32) error {
	k.started = true
	if err := k.run(ctx, "node", "start", k.Dir, strconv.Itoa(int(node))); err != nil {
		return err
	}
	k.down = 0
	return nil
}

// Stop implements System. It waits for the exit of every node, also of a killed one. A second call does nothing.
func (k *Kafka) Stop() error {
	if !k.started {
		return nil
	}
	k.started = false
	ctx, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	return k.run(ctx, "stop", k.Dir)
}
