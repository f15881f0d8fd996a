package sequence

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

const faultPrefix = "fault "

var faultKinds = []string{"move", "restart", "kill", "mode"}

// flushDelay is added to each flush in a comparison under faults. On a disk that takes no time, hardly anything happens
// between a write and its flush.
const flushDelay = 3 * time.Millisecond

var eventually = nodes.Poller{Timeout: startTimeout, Interval: 100 * time.Millisecond}.Eventually

// cluster is the disturbed side of a comparison.
type cluster struct {
	*nodes.Servers
	t       *testing.T
	subject *Subject
	disks   string // the control file of the nodes' disks; see vfs.ControlledFS
	victim  int    // the node that the last fault has affected
}

func (s *Subject) startCluster(t *testing.T) *cluster {
	c := &cluster{t: t, subject: s, disks: filepath.Join(t.TempDir(), "disks"), victim: 3}
	c.delayFlushes(0)
	c.Servers = s.newServers(t, nodes.Hosts(clusterHosts, 3), "--replicas", "3", "--unsafe-disk-faults", c.disks)
	c.Start(t, startTimeout)
	c.awaitHealthy()
	return c
}

func (c *cluster) delayFlushes(delay time.Duration) {
	nodes.Check(c.t, os.WriteFile(c.disks, []byte(delay.String()), 0o600))
}

// disturb causes a fault, and waits until the cluster serves all logs again. Except for a change of mode, it first
// makes node 2 or 3 the leader of all logs. A killed node stays down until repair is called.
func (c *cluster) disturb(kind string, prefixes []string) (repair func()) {
	if kind == "mode" {
		c.changeModes(prefixes)
		return func() {}
	}
	c.victim = 5 - c.victim
	c.moveLeaders()
	victim := c.Nodes[c.victim-1 : c.victim]
	start := func() {
		nodes.Check(c.t, victim.Start())
		nodes.Check(c.t, victim.WaitReady(c.t.Context(), startTimeout))
		c.awaitHealthy()
	}
	switch kind {
	case "restart":
		nodes.Check(c.t, victim.Stop(syscall.SIGTERM, startTimeout))
		start()
	case "kill":
		victim.Kill()
		c.awaitNewLeaders()
		return start
	}
	return func() {}
}

func (c *cluster) streams() (nodes.Status, error) {
	var status nodes.Status
	return status, c.API("GET", "guest:guest", "trine/v1/streams", "", &status.Streams)
}

func (c *cluster) awaitHealthy() {
	if out, err := nodes.Trine("status", "--wait", startTimeout.String(), "--http", c.Hosts[0]); err != nil {
		c.t.Fatalf("the cluster did not become healthy: %v\n%s", err, out)
	}
}

func (c *cluster) moveLeaders() {
	eventually(c.t, func() error {
		status, err := c.streams()
		for _, s := range status.Streams {
			if s.Leader != c.victim && len(s.Members) == 3 {
				moveErr := c.Move(url.QueryEscape(s.Name), c.victim, 1, 5-c.victim)
				err = errors.Join(err, fmt.Errorf("node %d leads %s", s.Leader, s.Name), moveErr)
			}
		}
		return err
	})
	c.awaitHealthy()
}

func (c *cluster) awaitNewLeaders() {
	eventually(c.t, func() error {
		status, err := c.streams()
		for _, s := range status.Streams {
			if (s.Leader == 0 || s.Leader == c.victim) && len(s.Members) == 3 {
				err = fmt.Errorf("%s has no new leader", s.Name)
			}
		}
		return err
	})
}

// changeModes changes the sessions' replicated logs from Raft to in-sync replicas, or the other way around.
func (c *cluster) changeModes(prefixes []string) {
	defer c.awaitHealthy()
	if c.subject.ChangeMode != nil {
		c.subject.ChangeMode(c.t, c.Cluster)
		return
	}
	wanted := map[string]string{}
	eventually(c.t, func() error {
		status, err := c.streams()
		for _, s := range status.Streams {
			if len(s.Members) != 3 || !slices.ContainsFunc(prefixes, func(p string) bool { return strings.Contains(s.Name, p) }) {
				continue
			}
			if wanted[s.Name] == "" {
				mode := map[bool]string{true: "insync", false: "majority"}[s.Mode == "majority"]
				body := fmt.Sprintf(`{"mode":%q,"copies":3}`, mode)
				if alterErr := c.API("PATCH", "guest:guest", "trine/v1/streams?name="+url.QueryEscape(s.Name), body, nil); alterErr != nil {
					err = alterErr
					continue
				}
				wanted[s.Name] = mode
			}
			if s.Mode != wanted[s.Name] || s.Changing {
				err = fmt.Errorf("%s has the mode %s (changing: %t), want %s", s.Name, s.Mode, s.Changing, wanted[s.Name])
			}
		}
		return err
	})
}
