//go:build full

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"trine/internal/admin/health"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

const previousRelease = "37acdd4d"

// procedure is a section of docs/operate. When its function returns, the operator has done everything that it says.
type procedure struct {
	name               string
	weight             int
	minNodes, maxNodes int
	run                func(*life)
}

// procedures omits the upgrade, which is the first step of the seeds that begin with the previous release.
var procedures = []procedure{
	{"add a node", 12, 1, 2, addNode},
	{"add a node", 3, 3, 3, addNode},
	{"add a node", 1, 4, 4, addNode},
	{"drain and undrain a node", 3, 3, 5, drainAndUndrain},
	{"drain and remove a node", 8, 4, 5, drainAndRemove},
	{"replace a failed node", 4, 3, 4, replaceFailedNode},
	{"replace a failed disk", 2, 3, 5, replaceFailedDisk},
	{"replace a working disk", 2, 3, 5, replaceWorkingDisk},
	{"change a node's address", 2, 1, 5, changeAddress},
	{"change the default replicas", 3, 1, 5, changeDefaultReplicas},
	{"change modes", 3, 3, 5, changeModes},
	{"restore a backup", 2, 1, 5, restore},
	{"switch to a standby", 2, 1, 5, switchToStandby},
}

func (l *life) drawProcedure() *procedure {
	var choices []*procedure
	for i, p := range procedures {
		if size := len(l.cluster.members); size >= p.minNodes && size <= p.maxNodes {
			choices = append(choices, slices.Repeat([]*procedure{&procedures[i]}, p.weight)...)
		}
	}
	return pick(l, choices...)
}

func (c *cluster) waitForReplicas() {
	c.l.Helper()
	c.awaitReady()
	c.site().Run(c.l.T, "status", "--wait", patience.String())
}

// join starts a node on a new machine. Its ID is new, or that of a removed node.
func (c *cluster) join() *member {
	m := &member{id: c.lastID + 1, host: newHost(), program: c.members[0].program}
	if c.l.chance(25) {
		for m.id = 1; slices.Contains(c.ids(), m.id); {
			m.id++
		}
	}
	c.l.note("start node %d", m.id)
	c.members, c.lastID = append(c.members, m), max(c.lastID, m.id)
	c.start(m)
	return m
}

// remove runs trine node remove, and expects a running node to exit.
func (c *cluster) remove(m *member, flags ...string) {
	c.l.Helper()
	m.removed.Store(true)
	c.execute(command{args: append([]string{"node", "remove", strconv.Itoa(m.id)}, flags...), done: func() bool {
		h, err := c.health()
		return err == nil && !slices.ContainsFunc(h.Nodes, func(n health.NodeHealth) bool { return int(n.Node.Node) == m.id })
	}})
	ctx, cancel := context.WithTimeout(c.l.Context(), patience)
	defer cancel()
	if errors.Is(m.process.Wait(ctx), context.DeadlineExceeded) {
		c.l.Fatalf("node %d still runs after its removal", m.id)
	}
	c.members = slices.DeleteFunc(c.members, func(other *member) bool { return other == m })
	check(c.l, os.RemoveAll(c.data(m)))
	c.l.updateClients()
}

func (c *cluster) health() (h health.Report, err error) {
	err = c.site().API("GET", guest, "trine/v1/health", nil, &h)
	return h, err
}

// drain drains a node. In a cluster of three, the replicated queues and partitions have no node to move to.
func (c *cluster) drain(m *member) {
	c.l.Helper()
	drain := command{args: []string{"node", "drain", strconv.Itoa(m.id)}}
	if len(c.members) == 3 {
		drain.ignored = "replication factor is 3"
	}
	c.execute(drain)
}

func addNode(l *life) {
	c := l.cluster
	m := c.join()
	c.interrupt()
	c.waitForReplicas()
	l.updateClients()
	if len(c.members) == 2 { // the first node's queues must not depend on the second
		l.awaitHealthy()
		l.fail(m, func(f *flow) bool { return f.row.name == classicQueue.name })
		c.start(m)
	}
}

func drainAndUndrain(l *life) {
	m := pick(l, l.cluster.members...)
	l.cluster.drain(m)
	l.awaitFlows(l.flows)
	l.cluster.run("node", "undrain", strconv.Itoa(m.id))
}

func drainAndRemove(l *life) {
	m := pick(l, l.cluster.members...)
	l.cluster.drain(m)
	l.cluster.remove(m)
}

// lose kills a node that will not return with its disk. The messages without another replica are lost with it.
func (l *life) lose(m *member) {
	l.Helper()
	l.note("lose node %d", m.id)
	m.kill()
	for _, f := range l.flows {
		if !l.protected(f) {
			f.excuseFrom(0)
		}
	}
}

func replaceFailedNode(l *life) {
	c, failed := l.cluster, pick(l, l.cluster.members...)
	l.lose(failed)
	c.join()
	c.awaitReady()
	if l.replicated {
		c.remove(failed)
	} else {
		c.remove(failed, "--force")
	}
	c.waitForReplicas()
}

// startWithEmptyDisk starts a stopped node, and waits until it has joined.
func (c *cluster) startWithEmptyDisk(m *member) {
	c.l.Helper()
	c.l.note("start node %d with an empty disk", m.id)
	check(c.l, os.RemoveAll(c.data(m)))
	c.start(m)
	c.interrupt()
	c.awaitReady()
}

func replaceFailedDisk(l *life) {
	c, m := l.cluster, pick(l, l.cluster.members...)
	l.lose(m)
	c.startWithEmptyDisk(m)
	await(l, "a healthy cluster, or the advice to elect leaders", func() error {
		h, err := c.health()
		if err == nil && len(h.Stranded) > 0 && !l.replicated {
			l.note("trine stream elect --replaced-disks")
			c.site().Run(l.T, "stream", "elect", "--replaced-disks", "--yes")
		}
		if err == nil && h.Verdict != health.OK {
			err = fmt.Errorf("status is %s: %v", h.Verdict, h.Reasons)
		}
		return err
	})
	c.waitForReplicas()
}

// replaceWorkingDisk must lose nothing, even without replicas.
func replaceWorkingDisk(l *life) {
	c, m := l.cluster, pick(l, l.cluster.members...)
	c.drain(m)
	c.stop(m)
	c.startWithEmptyDisk(m)
	c.run("node", "undrain", strconv.Itoa(m.id))
	c.waitForReplicas()
}

func changeAddress(l *life) {
	c, moving := l.cluster, pick(l, l.cluster.members...)
	moving.moving = true
	for _, m := range c.members {
		if m != moving {
			c.stop(m)
			c.start(m)
			c.waitForReplicas()
		}
	}
	c.stop(moving)
	moving.host = newHost()
	l.note("start node %d at another address", moving.id)
	c.start(moving)
	c.interrupt()
	c.waitForReplicas()
	moving.moving = false
	l.updateClients()
}

func changeDefaultReplicas(l *life) {
	if l.replicated {
		l.setReplicas(1)
	} else {
		l.setReplicas(3)
	}
}

func (l *life) setReplicas(count int) {
	l.Helper()
	l.cluster.run("cluster", "replicas", strconv.Itoa(count), "--yes")
	l.replicated = count == 3
}

// changeModes uses one of the ways in docs/MODES.md. All of its modes fail over, and lose no acknowledged message.
func changeModes(l *life) {
	policy := []string{"policy", "set", "modes", "--apply-to", "queues", "--pattern", "^(dead-letters|delayed|amqp-transactions|stomp)-"}
	first := func(r row) string {
		return l.flows[slices.IndexFunc(l.flows, func(f *flow) bool { return f.row.name == r.name })].name
	}
	l.cluster.run(pick(l,
		slices.Concat(policy, []string{"--definition", "trine-kind=quorum"}),
		slices.Concat(policy, []string{"--definition", "ha-mode=exactly", "--definition", "ha-params=3"}),
		[]string{"broker", "alter", "--all", "--mode", "dledger"},
		[]string{"broker", "alter", "--all", "--mode", "sync", "--promote"},
		[]string{"stream", "alter", "kafka/" + first(kafkaTransactions) + "/0", "--mode", "majority", "--replicas", "3"},
		[]string{"stream", "alter", "amqp/q/%2F/" + first(amqp10Queue), "--mode", "insync", "--replicas", "3", "--min-in-sync", "2"},
	)...)
}

// upgrade may begin with a replacement on the previous release, whose damage the upgrade must repair.
func upgrade(l *life) {
	c := l.cluster
	if l.chance(50) {
		replaceFailedNode(l)
	}
	for _, m := range c.members {
		l.note("upgrade node %d", m.id)
		c.stop(m)
		m.program = nodes.Must(nodes.Program())(l)
		c.start(m)
		c.interrupt()
		c.waitForReplicas()
	}
	c.run("cluster", "raise")
}

// startSecondCluster starts an empty cluster of three nodes, and reports whether it has three replicas by default.
func (l *life) startSecondCluster() (c *cluster, replicated bool) {
	l.Helper()
	replicated = l.chance(75)
	return l.startCluster(l.cluster.members[0].program, 3, replicated), replicated
}

// restore loses the cluster after a backup. Only the messages that were confirmed after its start may be missing.
func restore(l *life) {
	source, file := l.cluster, filepath.Join(l.TempDir(), "all.trinebackup")
	target, replicated := l.startSecondCluster()
	var latest []int64
	for _, f := range l.flows {
		latest = append(latest, f.sent.Load())
	}
	source.site().Run(l.T, "backup", "create", file)
	source.kill()
	for i, f := range l.flows {
		f.excuseFrom(latest[i])
	}
	target.execute(command{args: []string{"backup", "restore", file}, done: func() bool {
		status, err := target.streams()
		return err == nil && strings.Contains(fmt.Sprint(status.Streams), l.flows[0].name)
	}})
	l.replicated = l.replicated && replicated
	l.moveClients(target)
}

// switchToStandby sets up a standby and switches to it. After a while, it may switch back. It then removes the standby.
func switchToStandby(l *life) {
	first := l.cluster
	second, replicated := l.startSecondCluster()
	first.linked, second.linked = true, true
	second.execute(command{args: second.site().CreateArgs(first.site()), input: "guest\n", done: func() bool {
		_, err := second.site().LinkStatus()
		return err == nil
	}})
	l.replicated = l.replicated && replicated
	standby := l.switchTo(second)
	if l.chance(50) {
		l.verify()
		standby = l.switchTo(first)
	}
	l.cluster.awaitReady()
	l.cluster.run("link", "delete", site.Link, "--yes")
	standby.kill()
	l.cluster.linked = false
}

// switchTo returns the former primary.
func (l *life) switchTo(standby *cluster) *cluster {
	l.Helper()
	primary := l.cluster
	standby.site().AwaitCopied(l.T)
	standby.execute(command{args: []string{"link", "switch", site.Link, "--timeout", patience.String()}, done: func() bool {
		status, err := standby.site().LinkStatus()
		return err == nil && status.Phase == "primary"
	}})
	primary.site().AwaitPhase(l.T, "standby")
	l.moveClients(standby)
	return primary
}
