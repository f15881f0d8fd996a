package drill

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/drill/mqttclient"
	"trine/internal/launch"
	testnodes "trine/tests/support/nodes"
)

// trio is three nodes of which each may run another program, on loopback addresses of their own.
type trio struct {
	t       *testing.T
	dir     string
	address string // 127.X.Y.
	procs   [4]*launch.Process
}

func newTrio(t *testing.T) *trio {
	c := &trio{t: t, dir: t.TempDir(), address: fmt.Sprintf("127.%d.%d.", 100+os.Getpid()/250%100, 1+os.Getpid()%250)}
	t.Cleanup(func() {
		for n := 1; n <= 3; n++ {
			if c.procs[n] != nil {
				c.stop(n)
				if t.Failed() {
					t.Logf("node %d:\n%s", n, c.procs[n].Output())
				}
			}
		}
	})
	return c
}

func (c *trio) at(n int, port int) string { return fmt.Sprintf("%s%d:%d", c.address, n, port) }

func (c *trio) data(n int) string { return filepath.Join(c.dir, fmt.Sprint("n", n)) }

// start starts a node and does not wait for it.
func (c *trio) start(program string, n int, more ...string) {
	c.t.Helper()
	c.procs[n] = launch.Node{ID: n, Host: fmt.Sprint(c.address, n), Data: c.data(n),
		Peers:     launch.Peers(0, 3, func(n int) string { return c.at(n, 7400) }), // a node may list itself
		Overrides: map[string]string{"kafka": "off", "nameserver": "off", "broker": "off"},
	}.Process(program, more...)
	c.procs[n].Env = append(c.procs[n].Env, launch.Unreplicated)
	if err := c.procs[n].Start(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *trio) ready(nodes ...int) {
	c.t.Helper()
	for _, n := range nodes {
		if err := (launch.Cluster{c.procs[n]}).WaitReady(c.t.Context(), time.Minute); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *trio) stop(nodes ...int) {
	for _, n := range nodes {
		c.procs[n].Signal(syscall.SIGTERM)
		c.procs[n].Wait(context.Background())
	}
}

func (c *trio) kill(n int) { launch.Cluster{c.procs[n]}.Kill() }

// ends waits until a node ended by itself, and gives what it said.
func (c *trio) ends(n int) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := c.procs[n].Wait(ctx); err == nil || ctx.Err() != nil {
		c.t.Errorf("node %d did not exit with an error: %v", n, err)
	}
	c.kill(n)
	return c.procs[n].Output()
}

// connectMQTT connects a persistent session to node 1.
func (c *trio) connectMQTT() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	conn, err := (&mqttclient.Session{ID: "device", Expiry: time.Hour}).Connect(ctx, c.at(1, 1883))
	if err == nil {
		conn.Disconnect()
	}
	return err
}

func (c *trio) awaitMQTT() {
	c.t.Helper()
	testnodes.Poller{Timeout: time.Minute, Interval: backOffMax}.Await(c.t, "MQTT", c.connectMQTT)
}

// refusedOnceRaised upgrades a cluster, raises its version, and starts the release before on data that
// has seen that, and on data that has not.
func refusedOnceRaised(t *testing.T, older, program string, knows int) {
	c := newTrio(t)
	for n := 1; n <= 3; n++ {
		c.start(older, n)
	}
	c.ready(1, 2, 3)
	raise := func() (string, error) {
		out, err := exec.Command(program, "cluster", "raise", "--http", c.at(1, 15672)).CombinedOutput()
		return string(out), err
	}
	c.stop(1, 2)
	c.start(program, 1, "--mqtt", c.at(1, 1883))
	c.start(program, 2)
	c.ready(1, 2)
	c.awaitMQTT()
	if out, err := raise(); err == nil || !strings.Contains(out, fmt.Sprint("node 3 supports version ", knows)) {
		t.Errorf("with a node of the release before: %v\n%s", err, out)
	}
	c.stop(3)
	c.start(program, 3)
	c.ready(3)
	c.stop(3)
	asleep := c.data(3) + ".asleep"
	if err := os.CopyFS(asleep, os.DirFS(c.data(3))); err != nil {
		t.Fatal(err)
	}
	c.start(program, 3)
	c.ready(3)
	if out, err := raise(); err != nil || !strings.Contains(out, fmt.Sprintf("The cluster version is %d.", core.ClusterVersion)) {
		t.Errorf("with this release everywhere: %v\n%s", err, out)
	}
	c.ready(1, 2, 3)
	c.awaitMQTT()
	c.stop(3)
	c.start(older, 3)
	want := fmt.Sprintf("unsupported format version %d (this release supports 1 to %d", core.ClusterVersion, knows)
	if said := c.ends(3); !strings.Contains(said, want) {
		t.Errorf("on data that has seen the newer version: %s", said)
	}
	if err := os.RemoveAll(c.data(3)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(asleep, c.data(3)); err != nil {
		t.Fatal(err)
	}
	c.start(older, 3)
	want = fmt.Sprintf("the cluster is at version %d, but the release on node 3 supports up to %d", core.ClusterVersion, knows)
	if said := c.ends(3); !strings.Contains(said, want) {
		t.Errorf("on data that has not: %s", said)
	}
}
