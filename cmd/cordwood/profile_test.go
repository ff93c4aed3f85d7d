package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/transport/client/clienttest"
)

// withProfiles writes the file of profiles and returns its name.
func withProfiles(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", dir)
	path := filepath.Join(dir, "cordwood", "cordwood.yaml")
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFlagsComeBeforeTheEnvironmentAndThatBeforeTheProfile(t *testing.T) {
	node := func(topic string) string {
		f := clienttest.Start(t, "127.0.0.1:0")
		f.Topic(topic, 1)
		return f.Addr
	}
	flag, env, profiled, current := node("from-flag"), node("from-environment"), node("from-profile"), node("from-current")
	path := withProfiles(t, "current: b # the usual one\nprofile:\n  a: { brokers: ["+profiled+"] } # first\n"+
		"  b: { brokers: ["+current+"] }\n")
	list := func(args ...string) string {
		t.Helper()
		r := cordwood(t, "", "", append(slices.Clone(args), "__complete", "topic", "delete", "")...)
		require.Equal(t, cli.ExitDone, r.code, r.err)
		return r.out
	}
	require.Contains(t, list(), "from-current")
	require.Contains(t, list("--profile", "a"), "from-profile")
	t.Setenv(cli.ProfileVariable, "a")
	require.Contains(t, list(), "from-profile")
	t.Setenv(cli.BrokersVariable, env)
	require.Contains(t, list(), "from-environment")
	require.Contains(t, list("-b", flag), "from-flag")

	t.Setenv(cli.ProfileVariable, "nope")
	r := cordwood(t, "", "", "topic", "list")
	require.Equal(t, cli.ExitNotFound, r.code)
	require.Contains(t, r.err, `there is no profile "nope", which CORDWOOD_PROFILE names`)
	require.Contains(t, r.err, "profiles are a, b")
	t.Setenv(cli.ProfileVariable, "")
	require.Contains(t, list(), "from-environment", "an empty name means no profile")

	require.Equal(t, cli.ExitDone, cordwood(t, "", "", "profile", "use", "a").code)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(text), "current: a # the usual one")
	require.Contains(t, string(text), "# first")
	require.Equal(t, cli.ExitNotFound, cordwood(t, "", "", "profile", "use", "c").code)
}

func TestProfilesAreListed(t *testing.T) {
	withProfiles(t, "profile:\n  laptop: { brokers: [localhost:19092] }\n"+
		"  production: { brokers: [n1:9094, n2:9094], ca: ca.pem, user: alice }\n")
	require.Equal(t, cli.ExitDone, cordwood(t, "", "", "profile", "use", "production").code)
	clitest.Golden(t, "profile-list.txt", cordwood(t, "", "", "profile", "list").out)
	clitest.Golden(t, "profile-list.json", cordwood(t, "", "", "profile", "list", "-o", "json").out)
	require.Equal(t, "production\n", cordwood(t, "", "", "profile", "current").out)
	require.Equal(t, "laptop\n", cordwood(t, "", "", "profile", "current", "--profile", "laptop").out)
}

func TestMistakesInProfilesAreNamedWithTheirLine(t *testing.T) {
	path := withProfiles(t, "profile:\n  a:\n    password: secret\n")
	r := cordwood(t, "", "", "topic", "list")
	require.Equal(t, cli.ExitConfig, r.code)
	require.Contains(t, r.err, path+": line 3: field password not found")
	require.NotContains(t, r.err, "in type")
}

func TestAProfilesPasswordIsOnlyForItsUser(t *testing.T) {
	file := clitest.FileWith(t, "p", []byte("secret"))
	withProfiles(t, "current: a\nprofile:\n  a: { brokers: [127.0.0.1:1], user: alice, password_file: "+file+" }\n")
	r := cordwood(t, "", "", "topic", "list", "--timeout", "100ms")
	require.Equal(t, cli.ExitUnreachable, r.code, r.err)
	r = cordwood(t, "", "", "topic", "list", "--user", "bob")
	require.Equal(t, cli.ExitUsage, r.code)
	require.Contains(t, r.err, "there is no password")
}
