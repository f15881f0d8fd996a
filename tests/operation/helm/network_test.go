//go:build full && linux

package helm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	machines       = 4 // in testdata/cluster.yaml
	externalDomain = "mq.invalid"
	threadNetwork  = "/proc/thread-self/ns/net"
)

// podIP returns the address of the pod with an ordinal. The pod of `helm test` has the ordinal 0.
func podIP(ordinal int) string { return fmt.Sprintf("10.244.0.%d", 10+ordinal) }

// network connects a network namespace for each pod to the test's own. A hosts file replaces DNS, Services and
// load balancers.
type network struct {
	namespaces []*os.File // by ordinal
	hosts      []byte
}

func newNetwork(t *testing.T, r *release) *network {
	n := &network{hosts: []byte("127.0.0.1 localhost\n")}
	check(t, ip(nil, "link add pods type bridge", "address add 10.244.0.1/24 dev pods", "link set pods up"))
	for ordinal := 0; ordinal <= machines; ordinal++ {
		var namespace *os.File
		check(t, onThread(func() (err error) {
			if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
				namespace, err = os.Open(threadNetwork)
			}
			return err
		}))
		t.Cleanup(func() { namespace.Close() })
		n.namespaces = append(n.namespaces, namespace)
		link := fmt.Sprint("pod", ordinal)
		check(t, ip(namespace, "link add "+link+" type veth peer name eth0 netns /proc/self/fd/3", "link set "+link+" master pods up"))
		check(t, n.enter(ordinal, func() error {
			return ip(nil, "link set lo up", "address add "+podIP(ordinal)+"/24 dev eth0", "link set eth0 up")
		}))
		if ordinal > 0 {
			n.hosts = fmt.Appendf(n.hosts, "%[1]s trine-%[2]d.trine-nodes.%[3]s.svc.cluster.local trine-%[2]d.%[4]s "+
				"trine.%[3]s.svc.cluster.local trine.%[4]s\n", podIP(ordinal), ordinal, r.namespace, externalDomain)
		}
	}
	hosts := filepath.Join(r.dir, "hosts")
	check(t, os.WriteFile(hosts, n.hosts, 0o644))
	check(t, unix.Mount(hosts, "/etc/hosts", "", unix.MS_BIND, "")) // only in the test's mount namespace
	t.Cleanup(func() { check(t, unix.Unmount("/etc/hosts", unix.MNT_DETACH)) })
	return n
}

// shapeLink adds or deletes a queueing discipline for the traffic to a pod.
func shapeLink(ordinal int, verb, discipline string) error {
	args := strings.Fields(fmt.Sprintf("qdisc %s dev pod%d root %s", verb, ordinal, discipline))
	if out, err := exec.Command("tc", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("tc %q: %w: %s", args, err, out)
	}
	return nil
}

// enter calls f in a pod's network namespace. Processes that f starts stay in it.
func (n *network) enter(ordinal int, f func() error) error {
	return onThread(func() error {
		if err := unix.Setns(int(n.namespaces[ordinal].Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// onThread calls f on one thread, and then restores the thread's network namespace.
func onThread(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open(threadNetwork)
	if err != nil {
		return err
	}
	defer home.Close()
	return errors.Join(f(), unix.Setns(int(home.Fd()), unix.CLONE_NEWNET))
}

// ip runs commands of iproute2, with file as descriptor 3.
func ip(file *os.File, commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin, cmd.ExtraFiles = strings.NewReader(strings.Join(commands, "\n")+"\n"), []*os.File{file}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}
