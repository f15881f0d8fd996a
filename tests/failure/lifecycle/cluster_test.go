//go:build full

package lifecycle

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/launch"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// failureTimeout is long enough that a busy machine causes no failovers, and short enough for drains to wait for it.
const failureTimeout = 5 * time.Second

var usedHosts atomic.Int32

// newHost returns an address that no node of any seed has had.
func newHost() string { return nodes.Hosts(int(usedHosts.Add(1)), 1)[0] }

// cluster is a set of nodes that changes over time.
type cluster struct {
	l       *life
	dir     string
	flags   []string
	members []*member
	lastID  int
	linked  bool // it has a standby link
}

// member is a node's machine.
type member struct {
	id      int
	host    string
	program string
	process *launch.Process
	moving  bool        // its address is about to change, so the other nodes do not list it in --peers
	removed atomic.Bool // it may exit by itself
}

// startCluster starts a new cluster with the nodes 1 to size.
func (l *life) startCluster(program string, size int, replicated bool) *cluster {
	l.Helper()
	c := &cluster{l: l, dir: filepath.Join(l.dir, fmt.Sprint("cluster-", len(l.clusters)+1)), lastID: size}
	c.flags = []string{"--replicas", "1"}
	if replicated {
		c.flags = []string{"--replicas", "3"}
	}
	l.note("start %s with %d nodes and the flags %q", filepath.Base(c.dir), size, c.flags)
	check(l, os.Mkdir(c.dir, 0o750))
	l.clusters = append(l.clusters, c)
	for id := 1; id <= size; id++ {
		c.members = append(c.members, &member{id: id, host: newHost(), program: program})
	}
	for _, m := range c.members {
		c.start(m)
	}
	c.awaitReady()
	await(l, "the new cluster's version", func() error {
		return c.site().API("PUT", guest, "trine/v1/cluster/failure-timeout", object{"timeout_ms": failureTimeout.Milliseconds()}, nil)
	})
	return c
}

func (c *cluster) data(m *member) string { return filepath.Join(c.dir, fmt.Sprint("node-", m.id)) }

// start starts a node with the current addresses of the others, and does not wait for it.
func (c *cluster) start(m *member) {
	c.l.Helper()
	node := launch.Node{ID: m.id, Host: m.host, Data: c.data(m), Enable: []string{"mqtt", "stomp"}}
	for _, other := range c.members {
		if other != m && !other.moving {
			node.Peers = append(node.Peers, fmt.Sprintf("%d=%s", other.id, launch.Address(other.host, "listen")))
		}
	}
	m.process = node.Process(m.program, c.flags...)
	m.process.Env = append(m.process.Env, launch.CrashOnPanic)
	m.process.OnCrash = func(state *os.ProcessState) {
		if !m.removed.Load() || state.ExitCode() != 1 {
			c.l.Errorf("node %d of %s has exited: %v", m.id, filepath.Base(c.dir), state)
		}
	}
	check(c.l, m.process.Start())
}

func (m *member) running() bool { return m.process != nil && m.process.PID() != 0 }

func (m *member) kill() { launch.Cluster{m.process}.Kill() }

func (c *cluster) stop(m *member) {
	c.l.Helper()
	check(c.l, launch.Cluster{m.process}.Stop(syscall.SIGTERM, patience))
}

func (c *cluster) kill() { c.site().Kill() }

func (c *cluster) awaitReady() {
	c.l.Helper()
	check(c.l, c.site().Nodes.WaitReady(c.l.Context(), patience))
}

// site returns the running nodes.
func (c *cluster) site() *site.Site {
	servers := &nodes.Servers{Cluster: &nodes.Cluster{Data: c.dir}}
	for _, m := range c.members {
		if m.running() {
			servers.Hosts, servers.Nodes = append(servers.Hosts, m.host), append(servers.Nodes, m.process)
		}
	}
	return &site.Site{Servers: servers}
}

func (c *cluster) ids() (ids []int) {
	for _, m := range c.members {
		ids = append(ids, m.id)
	}
	return ids
}

// command is a trine command of a procedure.
type command struct {
	args  []string
	input string
	// done is for a command that fails if it has already taken effect. It reports whether that has happened.
	done func() bool
	// ignored is the text of an error that the manual says to ignore.
	ignored string
}

func (c *cluster) run(args ...string) {
	c.l.Helper()
	c.execute(command{args: args})
}

// execute runs a command, which a kill may interrupt. The command must succeed at once, unless it
// was interrupted or says that its outcome is unknown. It is then repeated, as an operator would do.
func (c *cluster) execute(cmd command) {
	l := c.l
	l.Helper()
	l.note("trine %s", strings.Join(cmd.args, " "))
	ctx, cancel := context.WithTimeout(l.Context(), 2*patience)
	defer cancel()
	try := func(s *site.Site) error {
		_, err := s.TryContext(ctx, cmd.input, cmd.args...)
		if err != nil && cmd.ignored != "" && strings.Contains(err.Error(), cmd.ignored) {
			return nil
		}
		return err
	}
	result, s := make(chan error, 1), c.site()
	go func() { result <- try(s) }()
	interrupted := c.interrupt()
	for err := <-result; err != nil; err = try(c.site()) {
		if ctx.Err() != nil || !interrupted && !strings.Contains(err.Error(), "may still take effect") {
			l.Fatal(err)
		}
		l.note("the command has failed: %v", err)
		time.Sleep(time.Second)
		if cmd.done != nil && cmd.done() {
			return
		}
	}
}

// interrupt sometimes kills a running node after a moment, and starts it again. It reports whether it has done so.
func (c *cluster) interrupt() bool {
	l := c.l
	l.Helper()
	if !l.chance(interruptions) {
		return false
	}
	delay, choice := time.Duration(50+l.random.IntN(600))*time.Millisecond, l.random.Int()
	time.Sleep(delay)
	running := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return !m.running() })
	victim := running[choice%len(running)]
	l.note("kill and restart node %d", victim.id)
	victim.kill()
	c.start(victim)
	return true
}

// streams returns the queues and partitions.
func (c *cluster) streams() (nodes.Status, error) {
	var status nodes.Status
	err := c.site().API("GET", guest, "trine/v1/streams", nil, &status.Streams)
	return status, err
}

// checkReplicated returns an error if something has only one replica, except the queues of a connection or a process.
func (c *cluster) checkReplicated() error {
	status, err := c.streams()
	var single []string
	for _, s := range status.Streams {
		if len(s.Members) < 2 && !strings.Contains(s.Name, "amq.gen-") && !strings.HasPrefix(s.Name, "amqp/mqtt/nodes/") {
			single = append(single, s.Name)
		}
	}
	if len(single) > 0 {
		return fmt.Errorf("these have one replica: %s", strings.Join(single, ", "))
	}
	return err
}

// warnings returns the last lines of each node's log that are not merely informational.
func (c *cluster) warnings() string {
	const perNode = 15
	all := "the last warnings of " + filepath.Base(c.dir) + ":\n"
	files, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is valid
	for _, file := range files {
		text, _ := os.ReadFile(file) // the test has already failed
		var lines []string
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, " level=INFO ") {
				lines = append(lines, filepath.Base(file)+": "+line)
			}
		}
		all += strings.Join(lines[max(0, len(lines)-perNode):], "")
	}
	return all
}
