package servercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
)

// An account is a user and a group.
type account struct{ uid, gid int }

// imageAccount is appuser of the Apache and Confluent images.
var imageAccount = account{uid: 1000, gid: 1000}

// accountFor returns the account that should write dir: the owner of dir or, if it does not exist yet, of its nearest parent. Root is
// not needed where everybody may write.
func accountFor(dir string) (account, error) {
	info, err := os.Stat(dir)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		info, err = os.Stat(dir)
	}
	if err != nil {
		return account{}, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return account{}, fmt.Errorf("%s has no owner", dir)
	}
	if stat.Uid == 0 && info.Mode().Perm()&0o007 == 0o007 {
		return imageAccount, nil
	}
	return account{uid: int(stat.Uid), gid: int(stat.Gid)}, nil
}

// become switches every thread of this process to the account, permanently.
func (a account) become() error {
	if err := syscall.Setgroups(nil); err != nil {
		return err
	}
	if err := syscall.Setgid(a.gid); err != nil {
		return err
	}
	return syscall.Setuid(a.uid)
}

// leaveRoot makes a node of the image cordwood:kafka the owner of its data directory. Kafka's images run as uid 1000 (Apache, Confluent),
// 1001 (Bitnami) or root (wurstmeister), so no fixed user could write all their bind mounts, and root would fill them with files that
// their owner cannot delete.
func leaveRoot(dataDir string, logger *slog.Logger) {
	if os.Getuid() != 0 {
		return
	}
	owner, err := accountFor(dataDir)
	if err == nil && owner.uid != 0 {
		err = owner.become()
	}
	if err != nil { // for example without CAP_SETUID; root may still be able to write the directory
		logger.Warn("cannot switch to the owner of the data directory: running as root; set the container's user", "dir", dataDir, "err", err)
		return
	}
	logger.Info("running as the owner of the data directory", "dir", dataDir, "uid", owner.uid, "gid", owner.gid)
}
