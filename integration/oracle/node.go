package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
)

const (
	readyIn         = 30 * time.Second // a node must be ready after this time
	scenariosAtOnce = 8                // they spend most of their time waiting for responses that never come
)

// compareNode starts a cluster with one cordwood node on free ports of 127.0.0.1, compares its responses with the recorded
// ones and deletes it. The scenarios of SASL and ACLs get a cluster of their own. Their recorded responses are beside the others.
func compareNode(binary, fixtures, only string, known differences, verbose bool) (differ int) {
	if names := chosen(scenarios, only); len(names) > 0 {
		settings := harness.Options{Settings: "groups: { consumer_heartbeat_interval: 5s }"} // as a Kafka
		differ += withNode(binary, settings, func(node *harness.Node) int {
			return compare(destination{addr: node.External, scenarios: scenarios}, fixtures, names, known, scenariosAtOnce, verbose)
		})
	}
	if names := chosen(accessScenarios, only); len(names) > 0 {
		differ += compareAccess(binary, strings.TrimSuffix(fixtures, "/")+"-access", names, known, verbose)
	}
	return differ
}

// compareAccess compares one scenario after another, because they change the access rules of everybody.
func compareAccess(binary, fixtures string, names []string, known differences, verbose bool) (differ int) {
	dir, err := os.MkdirTemp("", "cordwood-oracle-secret-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	secret := filepath.Join(dir, "secret")
	must(os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
	const listener = "login: { mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512], without_tls: true, lifetime: %s }"
	return withNode(binary, harness.Options{
		Settings:        "groups: { consumer_heartbeat_interval: 5s }\naccess: { mode: enforce, super_users: [\"User:ANONYMOUS\"] }",
		ClusterSettings: []string{fmt.Sprintf("secret_file: %q", secret)},
		Listeners:       map[string]string{"login": fmt.Sprintf(listener, "0s"), "short": fmt.Sprintf(listener, "4s")},
	}, func(node *harness.Node) (differ int) {
		to := destination{addr: node.External, saslAddr: node.More["login"], shortSessionAddr: node.More["short"], scenarios: accessScenarios}
		if slices.Contains(names, listsUsers) {
			differ += compare(to, fixtures, []string{listsUsers}, known, 1, verbose)
			names = slices.DeleteFunc(names, func(name string) bool { return name == listsUsers })
		}
		r := to.run("users")
		defer r.close()
		for _, name := range testUsers() {
			resp, ok := r.requestUnrecorded(0, upsertCredentialRequest(name, 1, 4096, "salt", name)).(*kmsg.AlterUserSCRAMCredentialsResponse)
			if !ok || resp.Results[0].ErrorCode != 0 {
				must(fmt.Errorf("no user %s: %v", name, resp))
			}
		}
		return differ + compare(to, fixtures, names, known, 1, verbose)
	})
}

// withNode calls f with a node that is ready, and counts it as a difference if the node fails.
func withNode(binary string, opt harness.Options, f func(node *harness.Node) int) (differ int) {
	dir, err := os.MkdirTemp("", "cordwood-oracle-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	opt.Binary, opt.Nodes, opt.Dir = binary, 1, dir
	c, err := harness.New(opt)
	must(err)
	must(c.Start())
	defer func() { must(c.Close()) }()
	node := c.Nodes[0]
	if err := c.WaitReady(context.Background(), readyIn); err != nil {
		fmt.Printf("the node did not become ready: %v\n%s", err, node.LogTail(20))
		return 1
	}
	began := time.Now()
	differ = f(node)
	if !node.Running() {
		fmt.Printf("the node stopped during the comparison, the end of its log:\n%s", node.LogTail(20))
		differ++
	}
	fmt.Printf("took %s\n", time.Since(began).Round(time.Second))
	return differ
}
