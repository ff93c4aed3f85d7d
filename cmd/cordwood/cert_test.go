package main

import (
	"crypto/tls"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/transport/certs"
)

func TestDevCertificatesFitThePrintedSettings(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	r := cordwood(t, "", "", "cert", "dev", dir, "--host", "n1.example.com")
	if r.code != cli.ExitDone {
		t.Fatal(r.code, r.err)
	}
	file := filepath.Join(t.TempDir(), "cordwood.yaml")
	pasted := r.out + "access: { mode: enforce }\n"
	if err := os.WriteFile(file, []byte(pasted), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, _, err := configs.Load(file, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	l := cfg.Cluster.TLS
	files := certs.Files{Cert: l.CertFile, Key: l.KeyFile, CA: l.CAFile, Peer: l.PeerName}
	if _, err := certs.OpenNodes(files, certs.Mode(l.Mode), os.ReadFile); err != nil {
		t.Fatalf("nodes would refuse each other: %v", err)
	}
	files.Cert, files.Key = filepath.Join(dir, "client.pem"), filepath.Join(dir, "client.key")
	if _, err := certs.OpenNodes(files, certs.Require, os.ReadFile); err == nil {
		t.Fatal("the client's certificate makes a node")
	}
	if err := filepath.WalkDir(dir, func(name string, e fs.DirEntry, _ error) error {
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: others may use it: %s", name, info.Mode())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	again := cordwood(t, "", "", "cert", "dev", dir)
	if again.code != cli.ExitExists || !strings.Contains(again.err, "ca.pem") {
		t.Fatalf("an existing CA: exit code %d, %s", again.code, again.err)
	}
}

func TestDevCertificateForANewNode(t *testing.T) {
	dir := t.TempDir()
	issue := func(args ...string) result {
		return cordwood(t, "", "", append([]string{"cert", "dev", dir}, args...)...)
	}
	contents := func() map[string]string {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		all := map[string]string{}
		for _, e := range entries {
			text, err := os.ReadFile(filepath.Join(dir, e.Name()))
			require.NoError(t, err)
			all[e.Name()] = string(text)
		}
		return all
	}
	require.Equal(t, cli.ExitNotFound, issue("--node", "n4").code)
	require.Equal(t, cli.ExitDone, issue("--days", "1").code)
	before := contents()

	r := issue("--node", "n4", "--host", "n4.example.com", "--days", "3650", "-o", "name")
	cert, key := filepath.Join(dir, "node-n4.pem"), filepath.Join(dir, "node-n4.key")
	require.Equal(t, cert+"\n"+key+"\n", r.out, r.err)
	require.Contains(t, r.err, "expires with the CA")
	files := certs.Files{Cert: cert, Key: key, CA: filepath.Join(dir, "ca.pem"), Peer: "cordwood-node"}
	_, err := certs.OpenNodes(files, certs.Require, os.ReadFile)
	require.NoError(t, err, "the other nodes would refuse it")
	pair, err := tls.LoadX509KeyPair(cert, key)
	require.NoError(t, err)
	require.NoError(t, pair.Leaf.VerifyHostname("n4.example.com"))
	info, err := os.Stat(key)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o600), info.Mode())
	after := contents()
	before["node-n4.pem"], before["node-n4.key"] = after["node-n4.pem"], after["node-n4.key"]

	for name, code := range map[string]int{"n4": cli.ExitExists, "": cli.ExitUsage, "../ca": cli.ExitUsage} {
		require.Equal(t, code, issue("--node", name).code, name)
	}
	require.Equal(t, before, contents())

	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.key"), []byte(before["node.key"]), 0o600))
	require.Equal(t, cli.ExitConfig, issue("--node", "n5").code, "the key of another certificate")
	require.NoError(t, os.WriteFile(files.CA, []byte(before["node.pem"]), 0o600))
	require.Equal(t, cli.ExitConfig, issue("--node", "n5").code, "not a CA")
}
