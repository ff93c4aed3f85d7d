package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cordwood/integration/harness"
)

// postgres is a server with an empty database, which keeps what a connector for changes needs.
type postgres struct {
	bin  string // directory of its programs
	port int
}

// startPostgres starts the newest PostgreSQL that Debian's packages installed. It refuses to run as root, so it gets another user there.
func (s *stage) startPostgres(ctx context.Context) (*postgres, error) {
	bins, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(bins) == 0 {
		return nil, errors.Join(err, absent{"PostgreSQL (Debian's package postgresql)"})
	}
	version := func(bin string) int {
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(bin))) // 0 for what is no version
		return n
	}
	ports, err := harness.FreePorts(1)
	if err != nil {
		return nil, err
	}
	db := &postgres{bin: slices.MaxFunc(bins, func(a, b string) int { return version(a) - version(b) }), port: ports[0]}
	dir := filepath.Join(s.dir, "postgres-data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	owner, err := otherUser()
	if err != nil {
		return nil, err
	}
	if owner != nil {
		if err := os.Chown(dir, int(owner.Uid), int(owner.Gid)); err != nil {
			return nil, err
		}
	}
	made, err := s.startAs("initdb", owner, filepath.Join(db.bin, "initdb"), "-D", dir, "-U", "postgres", "-A", "trust", "--no-sync")
	if err != nil {
		return nil, err
	}
	select {
	case <-made.Exited():
	case <-ctx.Done():
	}
	// After a normal exit, Kill only records that the exit was expected.
	if err := errors.Join(ctx.Err(), made.Kill(), made.Err()); err != nil {
		return nil, fmt.Errorf("create a database: %w", err)
	}
	server, err := s.startAs("postgres", owner, filepath.Join(db.bin, "postgres"), "-D", dir, "-p", strconv.Itoa(db.port),
		"-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-c", "wal_level=logical", "-c", "fsync=off")
	if err != nil {
		return nil, err
	}
	server.farewell = syscall.SIGQUIT // ends it at once, and gives its shared memory back
	return db, s.until(ctx, time.Minute, "PostgreSQL", func(ctx context.Context) error {
		_, err := db.do(ctx, "SELECT 1")
		return err
	})
}

// otherUser returns the user that Debian makes for PostgreSQL, or nil if this program does not run as root.
func otherUser() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil //nolint:nilnil // nobody else is needed
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return nil, err
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err1, err2)
}

// do runs statements, each in a transaction of its own, and returns the lines of their results.
func (db *postgres) do(ctx context.Context, statements string) ([]string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(db.bin, "psql"), "-h", "127.0.0.1", "-p", strconv.Itoa(db.port), "-U", "postgres",
		"-v", "ON_ERROR_STOP=1", "-Atq")
	var out, complaint bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(statements), &out, &complaint
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("psql: %w: %s", errors.Join(err, ctx.Err()), complaint.String())
	}
	return strings.Fields(out.String()), nil
}
