//go:build full && linux

package helm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// pod has the fields of a Pod that the test's kubelet implements.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels                       map[string]string
	}
	Spec struct {
		ServiceAccountName           string
		AutomountServiceAccountToken bool

		RestartPolicy   string
		SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup uint32 }
		Containers      []struct {
			Args []string
			Env  []struct {
				Name, Value string
				ValueFrom   struct {
					FieldRef     *struct{ FieldPath string }
					SecretKeyRef *struct{ Name, Key string }
				}
			}
			Ports []struct {
				Name          string
				ContainerPort int
			}
			VolumeMounts                                []struct{ Name, MountPath string }
			StartupProbe, ReadinessProbe, LivenessProbe probe
		}
		Volumes []volume
	}
}

type probe struct {
	HTTPGet        struct{ Path, Port, Scheme string }
	TimeoutSeconds int
}

type volume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	ConfigMap             *struct{ Name string }
	Projected             *struct {
		DefaultMode os.FileMode
		Sources     []struct {
			Secret struct {
				Name  string
				Items []struct{ Key, Path string }
			}
		}
	}
}

func (p *pod) ordinal() int {
	n, _ := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"])
	return n
}

// sandbox is the root directory and the environment of a pod's container.
type sandbox struct {
	*kubelet
	pod  pod
	root string
	env  []string
}

// hasSecrets reports whether the Secrets of the pod's volumes exist.
func (s *sandbox) hasSecrets() bool {
	for _, v := range s.pod.Spec.Volumes {
		if v.Projected == nil {
			continue
		}
		for _, source := range v.Projected.Sources {
			if _, err := s.secret(source.Secret.Name); err != nil {
				return false
			}
		}
	}
	return true
}

// prepare creates what the image and the kubelet provide to a container.
func (s *sandbox) prepare() error {
	s.root = filepath.Join(s.dir, "pods", s.pod.Metadata.UID)
	at := func(name string) string { return filepath.Join(s.root, name) }
	return errors.Join(
		os.MkdirAll(at("etc"), 0o755), os.Mkdir(at("proc"), 0o755), unix.Mount("proc", at("proc"), "proc", unix.MS_RDONLY, ""),
		os.Link(s.program, at("trine")), os.WriteFile(at("etc/hosts"), s.network.hosts, 0o644),
		s.resolveEnv(), s.syncVolumes())
}

var (
	labelPath = regexp.MustCompile(`^metadata\.labels\['(.+)'\]$`)
	reference = regexp.MustCompile(`\$\((\w+)\)`)
)

func (s *sandbox) resolveEnv() error {
	s.env = []string{"PATH=/", "TRINE_IMAGE=1", "TRINE_CONFIG=/etc/trine/trine.toml"} // as in release/image.go
	values := map[string]string{}
	for _, e := range s.pod.Spec.Containers[0].Env {
		value := reference.ReplaceAllStringFunc(e.Value, func(ref string) string { return values[ref[2:len(ref)-1]] })
		if from := e.ValueFrom.FieldRef; from != nil {
			value = s.pod.Metadata.Labels[labelPath.ReplaceAllString(from.FieldPath, "$1")]
		}
		if from := e.ValueFrom.SecretKeyRef; from != nil {
			data, err := s.secret(from.Name)
			if err != nil {
				return err
			}
			value = string(data[from.Key])
		}
		values[e.Name] = value
		s.env = append(s.env, e.Name+"="+value)
	}
	return nil
}

// syncVolumes mounts the pod's claim, and updates the files of its other volumes.
func (s *sandbox) syncVolumes() (err error) {
	for _, mount := range s.pod.Spec.Containers[0].VolumeMounts {
		v := s.pod.Spec.Volumes[slices.IndexFunc(s.pod.Spec.Volumes, func(v volume) bool { return v.Name == mount.Name })]
		dir := filepath.Join(s.root, mount.MountPath)
		switch {
		case v.PersistentVolumeClaim != nil:
			err = s.mountClaim(v.PersistentVolumeClaim.ClaimName, dir)
		case v.ConfigMap != nil:
			var config struct{ Data map[string]string }
			err = s.call(context.Background(), "GET", s.path("configmaps/"+v.ConfigMap.Name), "", &config)
			for name, text := range config.Data {
				err = errors.Join(err, s.project(dir, name, []byte(text), 0o644))
			}
		case v.Projected != nil:
			for _, source := range v.Projected.Sources {
				data, getErr := s.secret(source.Secret.Name)
				for _, item := range source.Secret.Items {
					err = errors.Join(err, getErr, s.project(dir, item.Path, data[item.Key], v.Projected.DefaultMode))
				}
			}
		default:
			err = fmt.Errorf("volume %s has an unsupported type", v.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// project replaces a file, which belongs to root and the pod's fsGroup, if its content has changed.
func (s *sandbox) project(dir, name string, content []byte, mode os.FileMode) error {
	file, temporary := filepath.Join(dir, name), filepath.Join(dir, "..next")
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(temporary, content, mode),
		os.Chown(temporary, 0, int(s.pod.Spec.SecurityContext.FSGroup)), os.Rename(temporary, file))
}

// mountClaim mounts a directory that lasts as long as the claim does.
func (s *sandbox) mountClaim(name, dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	var claim struct{ Metadata struct{ UID string } }
	if err := s.call(context.Background(), "GET", s.path("persistentvolumeclaims/"+name), "", &claim); err != nil {
		return err
	}
	data := filepath.Join(s.dir, "claims", claim.Metadata.UID)
	return errors.Join(os.MkdirAll(filepath.Join(data, "lost+found"), 0o700), os.Chown(data, 0, int(s.pod.Spec.SecurityContext.FSGroup)),
		os.Chmod(data, 0o775|os.ModeSetgid), os.MkdirAll(dir, 0o755), unix.Mount(data, dir, "", unix.MS_BIND, ""))
}

// command returns a command that runs trine as the pod's user, in its root directory.
func (s *sandbox) command(args ...string) *exec.Cmd {
	user := s.pod.Spec.SecurityContext
	return &exec.Cmd{Path: "/trine", Args: append([]string{"/trine"}, args...), Env: s.env, Dir: "/",
		SysProcAttr: &syscall.SysProcAttr{Chroot: s.root, Pdeathsig: syscall.SIGKILL,
			Credential: &syscall.Credential{Uid: user.RunAsUser, Gid: user.RunAsGroup, Groups: []uint32{user.FSGroup}}}}
}

// probeURL returns the URL that a probe requests.
func (s *sandbox) probeURL(p probe) string {
	port := 0
	for _, declared := range s.pod.Spec.Containers[0].Ports {
		if declared.Name == p.HTTPGet.Port {
			port = declared.ContainerPort
		}
	}
	return fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.HTTPGet.Scheme), podIP(s.pod.ordinal()), port, p.HTTPGet.Path)
}
