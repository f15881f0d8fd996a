//go:build full

package copies

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/health/healthtest"
	"trine/internal/core"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

const (
	building  matrix.Phase = iota // rows build their state
	timing                        // rows start their timers, so that a slow row does not use up the time of another
	lagging                       // a standby no longer copies, so a promotion loses what rows write
	verifying                     // the state has been copied
)

// delay is how long timers run. It is longer than most copies take, so timers usually expire on the copy.
const delay = 15 * time.Second

// run is one execution of a column.
type run struct {
	*testing.T
	column column
	source *site.Site // where the rows build their state
	target *site.Site // the second cluster, if the column has one

	copied  time.Time     // when the copy was complete
	stopped []core.NodeID // the nodes that the column has stopped permanently

	mu      sync.Mutex
	current *site.Site // the cluster that clients use
	hosts   []string   // its running nodes
	conns   []net.Conn
}

func (col column) Test(t *testing.T) {
	bucket := site.StartBucket(t) // each cluster must find its own directory in it
	options := site.Options{Nodes: 3, DefaultTimeout: true, Bucket: bucket, Enable: []string{"mqtt", "stomp"}}
	r := &run{T: t, column: col, source: site.Start(t, options)}
	r.configure(r.source)
	if col.targetNodes > 0 {
		options.Nodes, options.Flags = col.targetNodes, []string{"--event-loops", "2"}
		r.target = site.Start(t, options)
	}
	r.moveClients(r.source)
	r.step(col.prepare)

	var cells sync.WaitGroup
	defer cells.Wait()
	schedule := matrix.NewSchedule(verifying, "before the copy", "before the copy", "before the copy", "after the copy")
	defer schedule.Close()
	schedule.ExplainBy(func() string { return r.cluster().Hosts[0] })
	for _, group := range [][]row{slowRows, quickRows} {
		for _, row := range group {
			if col.includes(row) {
				c := &cell{Cell: schedule.NewCell(exceptions.Results(row.name, col.name)), run: r, name: prefix + row.name}
				cells.Go(func() { c.Test(t, row.name, func() { row.test(c) }) })
			}
		}
		schedule.AwaitRows()
	}
	r.expectStatus("before the copy")
	for _, steps := range [][]step{col.afterBuild, col.beforeLag} {
		r.step(steps)
		schedule.BeginNext()
		schedule.AwaitRows()
	}
	r.step(col.copy)
	r.copied = time.Now()
	schedule.BeginNext()
	r.expectStatus("after the copy")
}

// expectStatus checks the cluster that clients use. Its status must name a stopped node, whose clients are blocked, and
// must be OK otherwise. A link may be reported, because columns pause it or stop its other end.
func (r *run) expectStatus(when string) {
	faults := healthtest.Faults{Stopped: r.stopped, Kinds: []string{"link_"}}
	matrix.AwaitStatus(r.T, when, r.cluster().Hosts, site.Timeout, func(h *health.Report) error {
		switch {
		case len(r.stopped) > 0:
			return faults.CheckBlocked(h)
		case h.OKLocally():
			return faults.CheckCauses(h)
		}
		return healthtest.CheckHealthy(h)
	})
}

func (r *run) step(steps []step) {
	for _, do := range steps {
		do(r)
	}
}

// configure applies the settings that the rows rely on.
func (r *run) configure(s *site.Site) {
	s.SetFailureTimeout(r.T, 5*time.Second) // a busy machine must not cause failovers
	s.Run(r.T, "policy", "set", "mirrored", "--pattern", "classic", "--definition", "ha-mode=all",
		"--definition", "ha-sync-mode=automatic")
	site.Eventually(r.T, func() error { // a broker appears shortly after its node is ready
		_, err := s.Try("", "broker", "alter", "--all", "--mode", "dledger",
			"--setting", fmt.Sprintf("messageDelayLevel=%v %[1]v %[1]v 1h", delay), "--setting", "transactionTimeOut=1000",
			"--setting", "transactionCheckInterval=1000", "--setting", "transactionCheckMax=1000")
		return err
	})
}

// cluster returns the nodes that clients use now.
func (r *run) cluster() *nodes.Cluster {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &nodes.Cluster{Hosts: r.hosts}
}

// moveClients disconnects the clients, and sends them to another cluster as a load balancer would.
func (r *run) moveClients(to *site.Site) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current, r.hosts = to, to.Hosts
	for _, conn := range r.conns {
		conn.Close()
	}
	r.conns = nil
}

// dial connects a Kafka or AMQP client. It replaces an address in the cluster that clients have left.
func (r *run) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range []*site.Site{r.source, r.target} {
		if other != nil && other != r.current && slices.Contains(other.Hosts, host) {
			host = r.hosts[slices.Index(other.Hosts, host)%len(r.hosts)]
		}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(host, port))
	if err == nil {
		r.conns = append(r.conns, conn)
	}
	return conn, err
}
