//go:build full

package manage

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

const patience = 90 * time.Second

var cluster *nodes.Cluster

func TestMain(m *testing.M) {
	os.Exit(nodes.Main(func() int {
		dir, err := os.MkdirTemp("", "trine-manage-")
		if err == nil {
			defer os.RemoveAll(dir)
			cluster, err = nodes.Dev(dir, 3)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer cluster.Stop()
		code := m.Run()
		if code != 0 {
			fmt.Fprint(os.Stderr, cluster.Complaints())
		}
		return code
	}))
}

// try runs a command against a node, and returns all that it printed.
func try(node int, args ...string) (string, error) {
	return nodes.Trine(append(args, "--http", cluster.Hosts[node-1]+":15672")...)
}

// trine runs a command that must succeed.
func trine(t *testing.T, node int, args ...string) string {
	t.Helper()
	out, err := try(node, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// refused runs a command that must fail with an error that matches pattern.
func refused(t *testing.T, node int, pattern string, args ...string) {
	t.Helper()
	if out, err := try(node, args...); err == nil || !matches(pattern, out) {
		t.Fatalf("trine %v: got %q, want an error that matches %q", args, out, pattern)
	}
}

// await repeats a command until its output matches pattern.
func await(t *testing.T, node int, pattern string, args ...string) string {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		out, err := try(node, args...)
		if err == nil && matches(pattern, out) {
			return out
		}
		if time.Now().After(deadline) {
			t.Fatalf("trine %v does not print %q:\n%s", args, pattern, out)
		}
	}
}

func matches(pattern, out string) bool { return regexp.MustCompile("(?m)" + pattern).MatchString(out) }

var check = nodes.Check
