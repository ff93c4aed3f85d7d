package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// These are the steps of docs/operate/migrate.md. They run cordwood as mirrorUser, through profiles.

// exitDifferent is the exit code of mirror verify for a difference.
const exitDifferent = 20

const allowEveryone = "allow.everyone.if.no.acl.found"

// command returns a command line of cordwood with the migration's profiles.
func (m *migration) command(args ...string) []string {
	return append([]string{"env", "XDG_CONFIG_HOME=" + m.dir, m.binary}, args...)
}

// mirrorArgs returns the arguments of a mirror command that needs the source.
func (m *migration) mirrorArgs(verb string, args ...string) []string {
	args = append([]string{"mirror", verb, mirrorName}, args...)
	switch {
	case m.fromProperties:
		return append(args, "--from-config", m.from.file("client.properties"))
	case verb == "create": // the mirror stores the profile's name
		return append(args, "--from", sourceName)
	}
	return args
}

// output is what a command printed.
type output struct{ stdout, stderr string }

func (o output) String() string { return o.stdout + o.stderr }

// cordwood runs a command, requires an exit code, and appends both to the stage's commands.log.
func (m *migration) cordwood(ctx context.Context, wantCode int, args ...string) (output, error) {
	var stdout, stderr bytes.Buffer
	line := m.command(args...)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return output{}, err
	}
	out, code := output{stdout.String(), stderr.String()}, cmd.ProcessState.ExitCode()
	transcript := fmt.Sprintf("$ cordwood %s\n%sexit code %d", strings.Join(args, " "), out, code)
	if _, err := fmt.Fprintf(m.commands, "%s at %s\n\n", transcript, time.Now().Format(time.TimeOnly)); err != nil {
		return out, err
	}
	if code != wantCode {
		return out, fmt.Errorf("%s, want %d", transcript, wantCode)
	}
	return out, nil
}

// mirror runs a mirror command that needs the source and must succeed.
func (m *migration) mirror(ctx context.Context, verb string, args ...string) error {
	_, err := m.cordwood(ctx, 0, m.mirrorArgs(verb, args...)...)
	return err
}

// prepare gives the mirror its user in Cordwood, the profiles, and a client.properties for the source.
func (m *migration) prepare(ctx context.Context) error {
	profiles := []string{"current: " + targetName, "profile:"}
	for _, e := range []*endpoint{m.from, m.to} {
		password, err := e.writePassword(mirrorUser)
		if err != nil {
			return err
		}
		profiles = append(profiles, fmt.Sprintf(`  %s: { brokers: ["%s"], ca: %q, user: %s, password_file: %q }`,
			e.name, strings.Join(e.seeds, `", "`), e.caFile(), mirrorUser, password))
	}
	dir := filepath.Join(m.dir, "cordwood")
	err := errors.Join(os.MkdirAll(dir, 0o700), writeLines(filepath.Join(dir, "cordwood.yaml"), profiles),
		writeLines(m.from.file("client.properties"), m.from.javaProperties(mirrorUser)))
	if err != nil {
		return err
	}
	if err := m.addUser(ctx, mirrorUser, "--profile=", "-b", m.seeds); err != nil {
		return err
	}
	return createACLs(ctx, m.target, targetACLs())
}

func (m *migration) addUser(ctx context.Context, user string, flags ...string) error {
	password, err := m.to.writePassword(user)
	if err != nil {
		return err
	}
	_, err = m.cordwood(ctx, 0, append([]string{"user", "add", user, "--new-password-file", password}, flags...)...)
	return err
}

var createFlags = []string{"--acls", "all", "--quotas"}

func (m *migration) dryRun(ctx context.Context) (string, error) {
	out, err := m.cordwood(ctx, 0, append(m.mirrorArgs("create", createFlags...), "--dry-run")...)
	return out.String(), err
}

// warnsOfAllowEveryone runs a dry run while the source is started with allow.everyone.if.no.acl.found, which is not a dynamic config.
func (m *migration) warnsOfAllowEveryone(ctx context.Context) error {
	progress("  restarting Kafka with %s and without", allowEveryone)
	usual := m.old.Properties
	if err := m.restartSource(ctx, usual+"\n"+allowEveryone+"=true"); err != nil {
		return err
	}
	out, err := m.dryRun(ctx)
	if err != nil {
		return err
	}
	if !strings.Contains(out, "the source sets "+allowEveryone) {
		return fmt.Errorf("the dry run does not warn of %s:\n%s", allowEveryone, out)
	}
	return m.restartSource(ctx, usual)
}

func (m *migration) restartSource(ctx context.Context, properties string) error {
	if err := m.old.Stop(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, upLimit)
	defer cancel()
	m.old.Properties = properties
	_, err := m.old.Start(ctx)
	return err
}

func (m *migration) startMirror(ctx context.Context) error {
	progress("  starting the mirror")
	out, err := m.dryRun(ctx)
	if err != nil {
		return err
	}
	for _, user := range applicationUsers {
		if !strings.Contains(out, "user "+user) {
			return fmt.Errorf("the dry run does not warn of the user %s:\n%s", user, out)
		}
	}
	if strings.Contains(out, allowEveryone) {
		return fmt.Errorf("the dry run warns of %s, which the source does not set:\n%s", allowEveryone, out)
	}
	if err := m.mirror(ctx, "create", createFlags...); err != nil {
		return err
	}
	return m.startCopier(ctx)
}

func (m *migration) startCopier(context.Context) (err error) {
	m.copier, err = m.start(fmt.Sprint("copier-", m.kills), m.command(m.mirrorArgs("run", "--interval", "1s")...)...)
	return err
}

// awaitInSync also waits until the copier has committed offsets of every group.
func (m *migration) awaitInSync(ctx context.Context) error {
	return m.until(ctx, workLimit, "the mirror to be in sync", func(ctx context.Context) error {
		client.Pause(ctx, time.Second) // each attempt starts a process
		var status struct{ Mirrors []metadata.MirrorSummary }
		out, err := m.cordwood(ctx, 0, "mirror", "status", mirrorName, "-o", "json")
		if err == nil {
			err = json.Unmarshal([]byte(out.stdout), &status)
		}
		if err == nil && (len(status.Mirrors) != 1 || status.Mirrors[0].State != metadata.MirrorInSync) {
			err = errors.New(out.stdout)
		}
		return errors.Join(err, m.supervise(ctx), committing(ctx, m.target))
	})
}

// missesUsers requires that mirror verify --all objects to the applications' users, and to nothing else.
func (m *migration) missesUsers(ctx context.Context) error {
	progress("  verifying without the users")
	out, err := m.cordwood(ctx, exitDifferent, m.mirrorArgs("verify", "--all", "-o", "json")...)
	if err != nil {
		return err
	}
	var result struct {
		Differences, Incomplete int
		Items                   []struct{ Kind, Name, Verdict string }
	}
	if err := json.Unmarshal([]byte(out.stdout), &result); err != nil {
		return err
	}
	var missing []string
	for _, item := range result.Items {
		if item.Kind == "user" && item.Verdict == "different" {
			missing = append(missing, item.Name)
		}
	}
	if !slices.Equal(missing, applicationUsers) || result.Differences != len(missing) || result.Incomplete > 0 {
		return fmt.Errorf("mirror verify --all must object to exactly the users %v:\n%s", applicationUsers, out)
	}
	return nil
}

// addUsers creates the applications' users, with new passwords.
func (m *migration) addUsers(ctx context.Context) error {
	for _, user := range applicationUsers {
		if err := m.addUser(ctx, user); err != nil {
			return err
		}
	}
	m.note("%d users created", len(applicationUsers))
	return nil
}

// importUsers imports from a copy of the metadata log of a running node. The mirror's own user must keep its password in Cordwood.
func (m *migration) importUsers(ctx context.Context) error {
	const metadataLog = "__cluster_metadata-0"
	brokers, err := m.source.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	copied := filepath.Join(m.dir, metadataLog)
	if err := os.CopyFS(copied, os.DirFS(filepath.Join(m.old.Dir, fmt.Sprint(brokers.Controller), "data", metadataLog))); err != nil {
		return err
	}
	out, err := m.cordwood(ctx, 0, "user", "import", "--from-kafka-metadata", copied, "-o", "json")
	if err != nil {
		return err
	}
	var result struct {
		Users []struct{ Name, Status string }
	}
	if err := json.Unmarshal([]byte(out.stdout), &result); err != nil {
		return err
	}
	got, want := map[string]string{}, map[string]string{mirrorUser: "skipped"}
	for _, user := range result.Users {
		got[user.Name] = user.Status
	}
	for _, user := range applicationUsers {
		want[user] = "added"
		m.to.passwords[user] = m.from.passwords[user]
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("user import reports %v, want %v", got, want)
	}
	m.note("%d users imported", len(applicationUsers))
	return nil
}

func (m *migration) verifyAll(ctx context.Context) error {
	progress("  verifying")
	return m.mirror(ctx, "verify", "--all")
}

// promote cuts over with the product's own checks, which wait until Kafka has aborted the transaction of Streams and expired its member.
func (m *migration) promote(ctx context.Context) error {
	progress("  promoting")
	err := m.until(ctx, workLimit, "promote --dry-run", func(ctx context.Context) error {
		client.Pause(ctx, 2*time.Second) // each attempt starts a process
		return errors.Join(m.supervise(ctx), m.mirror(ctx, "promote", "--dry-run"))
	})
	if err != nil {
		return err
	}
	if err := m.mirror(ctx, "verify"); err != nil {
		return err
	}
	if err := m.mirror(ctx, "promote", "--settle", "2s"); err != nil {
		return err
	}
	return errors.Join(m.copier.Fault(), m.copier.Stop(syscall.SIGTERM, stopTimeout), m.copier.Err())
}
