//go:build full

package connected

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/admin/health/healthtest"
	"trine/internal/launch/netns"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

const (
	building matrix.Phase = iota // rows create their objects and connect their clients
	before                       // all leaders are where the cells need them
	during                       // the disturbance has begun
	after                        // it has ended, and all nodes have rejoined
)

// diskSize is the size of each node's disk. The disks are in memory, so that a slow flush disturbs no node.
const diskSize = 512 << 20

var allNodes = []int{1, 2, 3}

// run is one execution of a column.
type run struct {
	*testing.T
	*nodes.Networked
	column column

	disturbed, healthy, third int // the roles of the nodes
	offline                   int // the node that cannot serve clients during the disturbance, or 0
	undo                      []func() error
	faults                    healthtest.Faults // that the column has injected

	begun atomic.Bool // whether the disturbance has begun
	mu    sync.Mutex
	hosts []string
}

func (col column) Name() string { return col.name }

func (col column) Test(t *testing.T) {
	r := &run{T: t, column: col}
	r.start()

	var cells sync.WaitGroup
	defer cells.Wait()
	schedule := matrix.NewSchedule(during, "during the setup", "before the disturbance", "during the disturbance", "after the disturbance")
	defer schedule.Close()
	schedule.ExplainBy(func() string { return r.host(r.healthy) })
	for _, row := range rows {
		for _, side := range sides {
			if name := row.name + "/" + side; !exceptions.Omit(name, col.name) {
				c := r.newCell(schedule.NewCell(exceptions.Results(name, col.name)), row, side)
				cells.Go(func() { c.Test(t, name, func() { c.test(row) }) })
				time.Sleep(20 * time.Millisecond) // starting all at once could stall a node
			}
		}
	}
	schedule.AwaitRows()
	r.step("the rows have built their state", []step{placeLeaders})
	schedule.BeginNext()
	schedule.AwaitRows()

	r.expectHealthyStatus("before the disturbance")
	r.begun.Store(true)
	r.step("the disturbance begins", col.begin)
	schedule.BeginNext()
	time.Sleep(col.duration)
	if !col.brief {
		schedule.AwaitRows()
		r.expectStatusToNameTheDisturbance()
	}
	r.step("the disturbance ends", col.end)
	r.awaitNodes()
	time.Sleep(time.Second) // a node that has rejoined may still be closing connections
	r.step("all nodes have rejoined", nil)
	schedule.BeginNext()
	r.expectHealthyStatus("after the disturbance")
}

func (r *run) step(event string, steps []step) {
	r.Log(time.Now().Format(clock), event)
	for _, do := range steps {
		do(r)
	}
}

// start starts the cluster, applies the settings that the rows rely on, and selects the node to disturb.
func (r *run) start() {
	r.Networked = nodes.NewNetworked(r.T, netns.Config{Hosts: len(allNodes)}, "--mqtt", "0.0.0.0:1883", "--stomp", "0.0.0.0:61613")
	r.hosts = slices.Clone(r.Hosts)
	for _, node := range allNodes {
		check(r, os.Mkdir(r.Node(node), 0o750))
		unmount := nodes.Must(nodes.Mount(r.Node(node), diskSize))(r)
		r.Cleanup(func() { check(r, unmount()) })
	}
	r.step("the nodes start", r.column.prepare)
	check(r, r.Nodes.Start())
	check(r, r.Nodes.WaitReady(r.Context(), site.Timeout))
	r.trine(1, "policy", "set", "mirrored", "--pattern", "mirrored", "--definition", "ha-mode=all", "--definition", "ha-sync-mode=automatic")
	site.Eventually(r.T, func() error { // a broker appears shortly after its node is ready
		_, err := r.tryTrine(1, "broker", "alter", "broker-1", "broker-2", "broker-3", "--mode", "dledger", "--setting", "transactionTimeOut=1000",
			"--setting", "transactionCheckInterval=1000", "--setting", "transactionCheckMax=1000")
		return err
	})
	status := r.Until(r.T, 1, r.Whole)
	for _, n := range status.Nodes {
		if r.disturbed == 0 && n.Leads == r.column.central {
			r.disturbed = n.Node
		}
	}
	r.healthy, r.third = next(r.disturbed), next(next(r.disturbed))
	if r.column.offline != nil {
		r.offline = r.column.offline(r)
	}
	r.Logf("node %d is disturbed, node %d is healthy, and node %d is the third", r.disturbed, r.healthy, r.third)
}

func next(node int) int { return node%len(allNodes) + 1 }

// from returns all nodes, starting with the given one.
func from(node int) []int { return []int{node, next(node), next(next(node))} }

// host returns the current address of a node.
func (r *run) host(node int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hosts[node-1]
}

// cluster returns the nodes as a client lists them that prefers the given one.
func (r *run) cluster(node int) *nodes.Cluster {
	return &nodes.Cluster{Hosts: matrix.Describe(from(node), r.host)}
}

func (r *run) api(node int, method, path string, body, answer any) error {
	return nodes.API(r.host(node), method, "guest:guest", path, body, answer)
}

func (r *run) tryTrine(node int, args ...string) (string, error) {
	return nodes.Trine(append(args, "--http", r.host(node))...)
}

func (r *run) trine(node int, args ...string) {
	r.Helper()
	nodes.Must(r.tryTrine(node, args...))(r)
}

// placeLeaders moves the leader of each replicated log to the node that its cell or the column requires.
func placeLeaders(r *run) {
	site.Eventually(r.T, func() error {
		var status nodes.Status
		err := r.api(r.healthy, "GET", "trine/v1/streams", nil, &status.Streams)
		for _, s := range status.Streams {
			leader := r.healthy
			if strings.Contains(s.Name, prefix(leaderSide)) || r.column.central && !strings.Contains(s.Name, prefix(clientSide)) {
				leader = r.disturbed
			}
			if len(s.Members) == len(allNodes) && s.Leader != leader {
				err = errors.Join(err, fmt.Errorf("node %d leads %s", s.Leader, s.Name), r.Move(url.QueryEscape(s.Name), from(leader)...))
			}
		}
		return err
	})
}

// awaitNodes waits until all nodes are ready, and know that the others are alive.
func (r *run) awaitNodes() {
	check(r, r.Nodes.WaitReady(r.Context(), site.Timeout))
	for _, node := range allNodes {
		site.Eventually(r.T, func() error {
			var status nodes.Status
			err := r.api(node, "GET", "trine/v1/nodes", nil, &status.Nodes)
			for _, n := range status.Nodes {
				if !n.Alive {
					err = fmt.Errorf("node %d reports that node %d is down", node, n.Node)
				}
			}
			return err
		})
	}
}
