package configs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// translationMarker is the file that marks a data directory as created from Kafka's variables. Only its existence matters.
const translationMarker = "cordwood-kafka-environment"

// imageDataDirs are the default data directories of Kafka's images, each followed by the parents that users mount instead.
// The Dockerfile creates them.
var imageDataDirs = [][]string{
	{"/var/lib/kafka/data", "/var/lib/kafka"},
	{"/bitnami/kafka/data", "/bitnami/kafka", "/bitnami"},
	{"/tmp/kafka-logs"},
	{"/tmp/kraft-combined-logs"},
}

// wurstmeisterDataDir is in the volume of wurstmeister's image. Only cordwood:kafka uses it, and only if none of imageDataDirs is mounted.
const wurstmeisterDataDir = "/kafka/kafka-logs"

// kafkaImageMarker is a file that only the image cordwood:kafka has.
const kafkaImageMarker = "/usr/share/cordwood/kafka-image"

// A machine is the host that a node starts on. Tests replace its root directory.
type machine struct{ root, hostname string }

// path returns where a file of the machine is.
func (m machine) path(elem ...string) string {
	return filepath.Join(append([]string{m.root}, elem...)...)
}

// has reports whether dir contains any of the names.
func (m machine) has(dir string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Stat(m.path(dir, name))
		return err == nil
	})
}

// inImage reports whether this is Cordwood's container image. Elsewhere, Kafka's paths may belong to a real Kafka.
func (m machine) inImage() bool {
	return m.inKafkaImage() || m.has("/", "cordwood") && m.has("/", "bitnami/kafka")
}

// InKafkaImage reports whether this process runs in the image cordwood:kafka, which replaces Kafka's images.
func InKafkaImage() bool { return machine{}.inKafkaImage() }

func (m machine) inKafkaImage() bool { return m.has("/", kafkaImageMarker) }

func (m machine) translated(dir string) bool { return m.has(dir, translationMarker) }

func (m machine) holdsCordwoodData(dir string) bool {
	return m.has(dir, "session.json", "hosted", "raft")
}

// holdsUntranslatedData also reports true for a directory that cannot be inspected: a node must fail on it, not start empty elsewhere.
func (m machine) holdsUntranslatedData(dir string) bool {
	_, err := os.Stat(m.path(dir, translationMarker))
	return errors.Is(err, fs.ErrPermission) || err != nil && m.holdsCordwoodData(dir)
}

// writtenByKafka matches a ZooKeeper-era broker id, or the date comment that Java puts in every properties file.
var writtenByKafka = regexp.MustCompile(`(?m)^(broker\.id=|#\w{3} \w{3} \d\d )`)

// HoldsKafkaData reports whether dir is a log directory of Apache Kafka that no Cordwood node has used.
func HoldsKafkaData(dir string) bool { return machine{}.holdsKafkaData(dir) }

func (m machine) holdsKafkaData(dir string) bool {
	meta, _ := os.ReadFile(m.path(dir, "meta.properties")) // a node that cannot read it does not start either
	return !m.holdsCordwoodData(dir) &&
		(writtenByKafka.Match(meta) || m.has(dir, "__cluster_metadata-0", "bootstrap.checkpoint", ".kafka_cleanshutdown"))
}

// mountPoints returns all mount points except the root. Only Linux lists them, and the images run only there.
func (m machine) mountPoints() (points []string, err error) {
	var mounts []*procfs.MountInfo
	proc, err := procfs.NewFS(m.path("/proc"))
	if err == nil {
		mounts, err = proc.GetMounts()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, mount := range mounts {
		if mount.MountPoint != "/" {
			points = append(points, mount.MountPoint)
		}
	}
	return points, err
}

// within reports whether path is one of dirs or below one.
func within(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(filepath.Join("/", path)+"/", dir+"/") })
}

// mountedDataDirs returns those of imageDataDirs that are on a volume.
func (m machine) mountedDataDirs() (dirs []string) {
	mounts, _ := m.mountPoints() // chooseDataDir reports an error
	for _, paths := range imageDataDirs {
		if slices.ContainsFunc(paths, func(p string) bool { return slices.Contains(mounts, p) }) {
			dirs = append(dirs, paths[0])
		}
	}
	if m.inKafkaImage() && len(dirs) == 0 && within(wurstmeisterDataDir, mounts) {
		return []string{wurstmeisterDataDir}
	}
	return dirs
}

// chooseDataDir falls back to the mounted directory, and rejects a choice that would hide or take over existing data.
func (t *translation) chooseDataDir(m machine, mounted []string) {
	if t.own.given(keyDataDir) {
		return
	}
	if inUse := slices.DeleteFunc(slices.Clone(mounted), func(dir string) bool { return !m.translated(dir) }); len(inUse) > 0 {
		mounted = inUse
	}
	mounts, err := m.mountPoints()
	if err != nil {
		t.warn(keyDataDir, "may not be on a volume, because the mounts are unknown: %v", err)
	}
	// Confluent's and Bitnami's images always set log.dirs, which overrides log.dir.
	if p, set := t.settings[keyDataDir]; set && p.origin == t.props["log.dir"].origin && m.inImage() && len(mounted) > 0 &&
		!within(p.value, mounts) && !m.translated(p.value) {
		t.warn(p.origin, "is ignored in favor of the mounted %s", mounted[0])
		delete(t.settings, keyDataDir)
	}
	switch p, set := t.settings[keyDataDir]; {
	case set && len(mounted) > 0 && !within(p.value, mounted):
		t.warn(p.origin, "data is stored in %s, not in the mounted %s; check that it is on a volume", p.value, mounted[0])
	case set && m.inImage() && !within(p.value, mounts):
		t.warn(p.origin, "%s is not on a volume; its data is lost when the container is removed", p.value)
	case !set && len(mounted) > 1:
		t.fail("environment", "the data directory is ambiguous: %s are mounted; set KAFKA_LOG_DIRS", strings.Join(mounted, " and "))
	case !set && len(mounted) == 1:
		t.set(keyDataDir, mounted[0], "mounted volume")
	case !set && m.inImage():
		for _, dir := range []string{"/tmp", "/kafka"} { // other images store data below these, but they may be scratch space
			if slices.Contains(mounts, dir) {
				t.warn("environment", "data is stored in %s, not in the mounted %s; set KAFKA_LOG_DIRS to change that", t.get(keyDataDir), dir)
			}
		}
	}
	p, set := t.settings[keyDataDir]
	if !set || m.translated(p.value) {
		return
	}
	if m.holdsCordwoodData(p.value) {
		t.fail(p.origin, "%s belongs to a node that was not configured by Kafka variables; to run that node, set %s",
			p.value, keyAndVariable(keyDataDir))
	}
	for _, dir := range append(mounted, t.own.get(keyDataDir)) {
		if m.translated(dir) {
			t.fail(p.origin, "this node's data is in %s, not in %s; move it, or choose one with %s", dir, p.value, keyAndVariable(keyDataDir))
		}
	}
}
