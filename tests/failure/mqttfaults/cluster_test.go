//go:build full

package mqttfaults

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch/netns"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const size = 3 // of a cluster

var (
	poller = nodes.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}
	check  = nodes.Check
)

// cluster is three nodes with the default failure timeout.
type cluster struct {
	*nodes.Networked
	t    *testing.T
	down atomic.Int32 // the faulty node, which clients avoid as they would behind a load balancer
}

func startCluster(t *testing.T, flags ...string) *cluster {
	t.Helper()
	flags = append(flags, "--mqtt", "0.0.0.0:1883", "--kafka-replicas", "3", "--kafka-min-in-sync", "2")
	c := &cluster{Networked: nodes.StartNetworked(t, netns.Config{Hosts: size}, flags...), t: t}
	// With the default range, Linux takes milliseconds to find a port for each connection beyond 14,000. The setting
	// applies only to the test's network namespace.
	check(t, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("1024 65535"), 0))
	return c
}

func (c *cluster) address(node int) string { return c.Address(node, "mqtt") }

// await waits until try returns nil. It logs the reason for a long wait.
func (c *cluster) await(what string, try func() error) {
	c.t.Helper()
	began, last := time.Now(), error(nil)
	poller.Await(c.t, what, func() error {
		err := try()
		last = cmp.Or(err, last)
		return err
	})
	if took := time.Since(began); took > 4*time.Second {
		reason, _, _ := strings.Cut(fmt.Sprint(last), "\n")
		c.t.Logf("    waited %.1fs for %s: %s", took.Seconds(), what, reason)
	}
}

// fault is a kill, a pause or an isolation of one node, or a kill of all nodes.
type fault struct {
	kind string
	node int // 0: all
}

const (
	kill    = "kill"
	pause   = "pause"
	isolate = "isolate" // from the other nodes, but not from the clients
)

var killAll = fault{kind: kill}

func (f fault) String() string {
	if f == killAll {
		return "kill all nodes"
	}
	return fmt.Sprint(f.kind, " node ", f.node)
}

func (f fault) affects(node int) bool { return f == killAll || f.node == node }

// inject applies a fault, and returns the function that ends it. After killAll, the nodes restart at once.
func (c *cluster) inject(f fault) (repair func()) {
	c.t.Helper()
	c.down.Store(int32(f.node))
	undo := func() error { return nil }
	switch {
	case f == killAll:
		c.Nodes.Kill()
		check(c.t, c.Nodes.Start())
	case f.kind == kill:
		victim := c.Nodes[f.node-1 : f.node]
		victim.Kill()
		undo = victim.Start
	case f.kind == pause:
		c.Nodes[f.node-1].Signal(syscall.SIGSTOP)
		undo = func() error { c.Nodes[f.node-1].Signal(syscall.SIGCONT); return nil }
	default:
		undo = nodes.Must(c.Network.Inject(c.Network.Around(f.node), netns.Fault{Partition: true}))(c.t)
	}
	return func() {
		c.t.Helper()
		check(c.t, undo())
		c.awaitHealthy()
		c.down.Store(0)
	}
}

// awaitHealthy waits until all nodes are ready, and agree that all of them are alive.
func (c *cluster) awaitHealthy() {
	c.t.Helper()
	for _, host := range c.Hosts {
		c.await("a healthy cluster at "+host, func() error {
			var all []struct{ Alive bool }
			err := nodes.API(host, "GET", "guest:guest", "trine/v1/nodes", nil, &all)
			for i, n := range all {
				if !n.Alive {
					return fmt.Errorf("node %d is down", i+1)
				}
			}
			return err
		})
	}
	check(c.t, c.Nodes.WaitReady(c.t.Context(), poller.Timeout))
}
