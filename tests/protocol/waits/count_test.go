//go:build full

package waits

import (
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	// repetitions is how often an operation runs in a row, so that it also meets the writes of its predecessors.
	repetitions = 4
	attemptsMax = 25
	// firstPause is the time between the steps of the first attempt. Each further attempt adds as much.
	firstPause = 8 * time.Millisecond
	timeout    = time.Minute
)

// gate holds back flushes or traffic.
type gate interface {
	Hang(on bool)
	Step() bool
}

// cluster is a running layout.
type cluster struct {
	*nodes.Cluster
	layout
	disk    *nodes.Disk
	network network
	leader  int // the node that leads the metadata and all objects
	client  int // the node to which clients connect, unless their protocol sends them to the leader
	names   int

	counting sync.Mutex // held while the disk takes steps only for an operation
}

func start(t *testing.T, index int, l layout) *cluster {
	disk, unwatch := nodes.Watched()
	defer unwatch()
	c := &cluster{layout: l, disk: disk}
	hosts, proxies := nodes.Hosts(8*index, l.nodes), nodes.Hosts(8*index+4, l.nodes)
	servers := nodes.NewServers(t, hosts, func(n *launch.Node) []string {
		proxy := func(id int) string { return launch.Address(proxies[id-1], "listen") }
		c.network.forward(t, proxy(n.ID), launch.Address(n.Host, "listen"))
		n.Peers, n.Enable = launch.Peers(n.ID, l.nodes, proxy), []string{"mqtt"}
		return []string{"--replicas", fmt.Sprint(l.replicas), "--advertise", proxies[n.ID-1], "--rocketmq-advertise", n.Host,
			"--stream-advertised-host", n.Host, "--kafka-advertised-listeners", "PLAINTEXT://" + launch.Address(n.Host, "kafka")}
	})
	servers.Start(t, timeout)
	c.Cluster = servers.Cluster
	return c
}

// slowDown delays each flush until the test ends. A node whose flushes return at once would perform them on the
// goroutine of a connection, and the first one that is held back would block that connection.
func (c *cluster) slowDown(t *testing.T) {
	c.disk.Hang(true)
	var stepper sync.WaitGroup
	t.Cleanup(stepper.Wait)
	stepper.Go(func() {
		defer c.disk.Hang(false)
		for t.Context().Err() == nil {
			time.Sleep(2 * time.Millisecond)
			c.counting.Lock()
			c.disk.Step()
			c.counting.Unlock()
		}
	})
}

func (c *cluster) findLeader(t *testing.T) {
	c.Until(t, 1, func(s *nodes.Status) error {
		for _, n := range s.Nodes {
			if n.Leads {
				c.leader, c.client = n.Node, n.Node
				return nil
			}
		}
		return fmt.Errorf("the metadata has no leader")
	})
	if c.remote {
		c.client = c.leader%c.nodes + 1
	}
}

// name returns an unused name for a queue, a topic or a client.
func (c *cluster) name() string {
	c.names++
	return fmt.Sprint("object-", c.names)
}

// steps returns the number of steps that the slowest repetition of an operation needs. Each repetition counts with its
// lowest result, and the attempts end once none is above the expected number.
func (c *cluster) steps(t *testing.T, g gate, prepare preparation, expected float64) float64 {
	lowest := slices.Repeat([]int{math.MaxInt}, repetitions)
	for attempt := 1; attempt <= attemptsMax && slices.Max(lowest) > int(expected); attempt++ {
		for i, count := range c.attempt(t, g, prepare(t, c), time.Duration(attempt)*firstPause) {
			lowest[i] = min(lowest[i], count)
		}
	}
	return float64(slices.Max(lowest))
}

// attempt counts the steps of each repetition of an operation.
func (c *cluster) attempt(t *testing.T, g gate, operation func() error, pause time.Duration) (steps [repetitions]int) {
	time.Sleep(3 * pause) // for the writes of the preparation
	if g == gate(c.disk) {
		c.counting.Lock()
		defer c.counting.Unlock()
	} else {
		g.Hang(true)
		defer g.Hang(false)
	}
	result, deadline := make(chan error, 1), time.After(timeout)
	for i := range steps {
		go func() { result <- operation() }()
		for done := false; !done; {
			select {
			case err := <-result:
				nodes.Check(t, err)
				done = true
			case <-deadline:
				t.Fatalf("the operation has not completed; its repetitions took %v steps", steps)
			case <-time.After(pause):
				if g.Step() {
					steps[i]++
				}
			}
		}
	}
	return steps
}

func TestOperationsWaitOnlyForTheListedFlushesAndRoundTrips(t *testing.T) {
	for i, l := range layouts {
		t.Run(l.name, func(t *testing.T) {
			c := start(t, i, l) // one at a time, because nodes.Watched applies to all processes that are started
			t.Parallel()
			c.slowDown(t)
			for _, row := range table {
				t.Run(row.name, func(t *testing.T) {
					c.findLeader(t)
					want := row.waits[i]
					got := waits{flushes: c.steps(t, c.disk, row.prepare, want.flushes)}
					if l.nodes > 1 {
						got.roundTrips = c.steps(t, &c.network, row.prepare, 2*want.roundTrips) / 2
					}
					if got != want {
						t.Errorf("each operation waits for %v flushes and %v round trips, want %v and %v",
							got.flushes, got.roundTrips, want.flushes, want.roundTrips)
					}
				})
			}
		})
	}
}
