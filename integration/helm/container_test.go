//go:build integration && linux

package helm

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"syscall"

	"cordwood/integration/internal/proc"
)

const (
	subnet = "10.244.0."
	hostIP = subnet + "1"
)

func bindMount(source, target string) error {
	return os.NewSyscallError("mount "+target, syscall.Mount(source, target, "", syscall.MS_BIND, ""))
}

// sandbox is a pod's network namespace and root file system. Like the image, it has no program but the binary.
type sandbox struct {
	pod
	release *release
	host    int    // last byte of its address
	dir     string // holds "image", the writable view of the root; "root", which the container sees; and "net", the namespace

	process   *proc.Process                // of the latest container; guarded by kubelet.mu
	projected map[string]map[string][]byte // current files of each volume but the claim
}

func (s *sandbox) ip() string              { return fmt.Sprint(subnet, s.host) }
func (s *sandbox) file(name string) string { return filepath.Join(s.dir, "image", name) }

// logFile holds the output of all pods of this name.
func (r *release) logFile(pod string) string {
	return filepath.Join(workDir, r.namespace+"-"+pod+".log")
}

func (r *release) volumeDir(claim string) string {
	return filepath.Join(workDir, r.namespace+"-"+claim)
}

func (s *sandbox) create() error {
	root, net := filepath.Join(s.dir, "root"), filepath.Join(s.dir, "net")
	container := &s.Spec.Containers[0]
	err := errors.Join(os.MkdirAll(root, 0o755), os.MkdirAll(s.file("proc"), 0o755), os.MkdirAll(s.file("etc"), 0o755),
		os.WriteFile(net, nil, 0o644), os.WriteFile(s.file("cordwood"), nil, 0o755), bindMount(s.file(""), root),
		bindMount(s.release.binary, root+"/cordwood"), bindMount("/proc", root+"/proc"))
	if container.SecurityContext.ReadOnlyRootFilesystem {
		err = errors.Join(err, syscall.Mount("", root, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
	for path, v := range s.mounts() {
		err = errors.Join(err, os.MkdirAll(s.file(path), 0o755))
		if v.PersistentVolumeClaim != nil {
			dir := s.release.volumeDir(v.PersistentVolumeClaim.ClaimName)
			// A new ext4 volume after the kubelet has applied fsGroup. lost+found stays unreadable, as with some CSI drivers.
			err = errors.Join(err, os.MkdirAll(dir+"/lost+found", 0o700), os.Chown(dir, 0, s.Spec.SecurityContext.FSGroup),
				os.Chmod(dir, 0o775|os.ModeSetgid), bindMount(dir, root+path))
		}
	}
	if err := errors.Join(err, s.projectVolumes()); err != nil {
		return err
	}
	// The MAC address follows from the IP address, so that ARP caches stay valid when another pod takes that over.
	inside := "nsenter --net=" + net + " ip "
	return run("unshare --net="+net+" true",
		fmt.Sprintf("ip link add pod%d type veth peer name eth0 address 02:00:00:00:00:%02x netns %s", s.host, s.host, net),
		fmt.Sprintf("ip link set pod%d master pods up", s.host),
		inside+"addr add "+s.ip()+"/24 dev eth0", inside+"link set eth0 up", inside+"link set lo up")
}

// disconnect removes the pod's address. Connections to it then time out instead of being refused.
func (s *sandbox) disconnect() error { return run(fmt.Sprintf("ip link del pod%d", s.host)) }

// mounts returns the container's volumes by path.
func (s *sandbox) mounts() map[string]volume {
	all := map[string]volume{}
	for _, m := range s.Spec.Containers[0].VolumeMounts {
		for _, v := range s.Spec.Volumes {
			if v.Name == m.Name {
				all[m.MountPath] = v
			}
		}
	}
	return all
}

// projectVolumes writes the ConfigMaps, Secrets and downward API volumes that have changed.
func (s *sandbox) projectVolumes() error {
	for path, v := range s.mounts() {
		var secret struct{ Data map[string][]byte }
		var mode uint32
		var err error
		switch {
		case v.Secret != nil:
			mode, err = v.Secret.DefaultMode, s.release.do(http.MethodGet, s.release.path("secrets", v.Secret.SecretName), nil, &secret)
		case v.ConfigMap != nil:
			mode = v.ConfigMap.DefaultMode
			secret.Data, err = s.release.configMap(v.ConfigMap.Name)
		case v.DownwardAPI != nil:
			mode, secret.Data = v.DownwardAPI.DefaultMode, s.downwardFiles(v)
		}
		if err == nil && !reflect.DeepEqual(secret.Data, s.projected[path]) {
			s.projected[path] = secret.Data
			err = s.project(s.file(path), secret.Data, os.FileMode(mode))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *release) configMap(name string) (map[string][]byte, error) {
	var configMap struct{ Data map[string]string }
	err := r.do(http.MethodGet, r.path("configmaps", name), nil, &configMap)
	files := map[string][]byte{}
	for key, text := range configMap.Data {
		files[key] = []byte(text)
	}
	return files, err
}

// project replaces the files of a volume as the kubelet does: they belong to root, and are links through ..data, which is swapped.
func (s *sandbox) project(dir string, files map[string][]byte, mode os.FileMode) error {
	version, err := os.MkdirTemp(dir, "..version")
	if err != nil {
		return err
	}
	err = os.Chmod(version, 0o755)
	for name, text := range files {
		file := filepath.Join(version, name)
		err = errors.Join(err, os.WriteFile(file, text, mode), os.Chown(file, 0, s.Spec.SecurityContext.FSGroup))
		if linkErr := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(linkErr, os.ErrExist) {
			err = errors.Join(err, linkErr)
		}
	}
	return errors.Join(err, os.Symlink(filepath.Base(version), dir+"/..next"), os.Rename(dir+"/..next", dir+"/..data"))
}

// command returns a command that runs the binary in the container.
func (s *sandbox) command(args ...string) (*exec.Cmd, error) {
	environ, err := s.environ()
	ids := s.Spec.SecurityContext
	cmd := exec.Command("nsenter", append([]string{
		"--net=" + filepath.Join(s.dir, "net"), "unshare", "--mount",
		"chroot", fmt.Sprintf("--userspec=%d:%d", ids.RunAsUser, ids.RunAsGroup), fmt.Sprint("--groups=", ids.FSGroup),
		filepath.Join(s.dir, "root"), "/cordwood",
	}, args...)...)
	cmd.Env = append(environ, "PATH="+os.Getenv("PATH"))
	return cmd, err
}

// start starts the container.
func (s *sandbox) start() (*proc.Process, error) {
	cmd, err := s.command(s.Spec.Containers[0].Args...)
	if err != nil {
		return nil, err
	}
	return proc.Start(cmd, s.release.logFile(s.Metadata.Name))
}

// terminated returns the state of a container that has exited.
func (s *sandbox) terminated(code int) (object, error) {
	const maxMessage = 2048
	state := object{"exitCode": code}
	if code == 0 || s.Spec.Containers[0].TerminationMessagePolicy != "FallbackToLogsOnError" {
		return object{"terminated": state}, nil
	}
	log, err := os.ReadFile(s.release.logFile(s.Metadata.Name))
	state["message"] = string(log[max(0, len(log)-maxMessage):])
	return object{"terminated": state}, err
}
