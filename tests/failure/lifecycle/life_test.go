//go:build full

package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/health/healthtest"
	"trine/internal/core"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

const (
	// sample is the default of LIFECYCLE_SEEDS. Choose it again after a change to the procedures or their weights.
	sample = "5"
	// parallel is the default of LIFECYCLE_PARALLEL. A seed can use 0.6 cores, so more seeds would overload two cores.
	parallel = 3
	// steps is the number of procedures that a seed draws.
	steps = 10
	// interruptions is the percentage of the commands and starts of nodes during which a node is killed.
	interruptions = 30
	// patience is how long anything may take on a busy machine.
	patience = 60 * time.Second
)

var (
	check  = nodes.Check
	poller = nodes.Poller{Timeout: patience, Interval: 100 * time.Millisecond}
	await  = poller.Await
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestClusterWorksAfterEveryProcedure(t *testing.T) {
	nodes.RunSeeds(t, "LIFECYCLE", sample, parallel, func(t *testing.T, seed, _ int) {
		l := &life{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), began: time.Now(), dir: dataDirectory(t)}
		t.Cleanup(l.close)
		l.live()
	})
}

// dataDirectory returns the directory for a seed's data and logs. Below LIFECYCLE_KEEP, it outlasts a failed test.
func dataDirectory(t *testing.T) string {
	parent := os.Getenv("LIFECYCLE_KEEP")
	if parent == "" {
		return t.TempDir()
	}
	dir := nodes.Must(os.MkdirTemp(parent, strings.ReplaceAll(t.Name(), "/", "-")+"-"))(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the data and the logs are in", dir)
		} else {
			check(t, os.RemoveAll(dir))
		}
	})
	return dir
}

// life is the run of one seed. Clients use only its field hosts.
type life struct {
	*testing.T
	random *rand.Rand // the number of draws must not depend on timing
	began  time.Time
	dir    string

	cluster  *cluster   // the one that clients use
	clusters []*cluster // all that were started
	// replicated is set if the manual promises three replicas, given three nodes, to all that follows the default.
	replicated bool

	hosts       atomic.Pointer[[]string] // the addresses in the clients' configuration
	flows       []*flow
	generations int
}

func (l *life) note(format string, args ...any) {
	l.Helper()
	l.Logf("%s %4.0fs %s", time.Now().Format("15:04:05.000"), time.Since(l.began).Seconds(), fmt.Sprintf(format, args...))
}

func (l *life) chance(percent int) bool { return l.random.IntN(100) < percent }

func pick[T any](l *life, choices ...T) T { return choices[l.random.IntN(len(choices))] }

func (l *life) live() {
	program, first := nodes.Must(nodes.Program())(l), (*procedure)(nil)
	if l.chance(20) {
		program, first = nodes.BuildRelease(l.T, previousRelease), &procedure{name: "upgrade", run: upgrade}
	}
	size := pick(l, 1, 3, 3)
	if first != nil {
		size = 3 // the previous release cannot safely grow from one node
	}
	l.replicated = l.chance(70)
	l.moveClients(l.startCluster(program, size, l.replicated))
	l.flows = l.startFlows(slices.Concat(rows, []row{exclusiveQueue, exclusiveQueue})) // one of these for each node
	l.awaitFlows(l.flows)
	for step := range steps {
		p := cmp.Or(first, l.drawProcedure())
		first = nil
		l.perform(fmt.Sprint("step ", step+1), p)
	}
	for len(l.cluster.members) < 3 {
		l.perform("finally", &procedure{name: "add a node", run: addNode})
	}
	if !l.replicated {
		l.perform("finally", &procedure{name: "change the default replicas", run: func(l *life) { l.setReplicas(3) }})
	}
	l.killEachNode()
	l.readLogsAgain()
}

// perform runs a procedure, during which some of the flows have a backlog, and checks the cluster afterward.
func (l *life) perform(when string, p *procedure) {
	l.note("%s: %s (nodes %v, replicated: %t)", when, p.name, l.cluster.ids(), l.replicated)
	var paused []*flow
	for _, f := range l.flows {
		if l.chance(50) && !f.transient {
			f.pause()
			paused = append(paused, f)
		}
	}
	l.forAll(paused, (*flow).awaitRound)
	p.run(l)
	l.verify()
}

// verify checks a cluster in which no procedure is in progress. One of the new flows continues until the end.
func (l *life) verify() {
	l.Helper()
	l.awaitHealthy()
	if l.replicated && len(l.cluster.members) >= 3 {
		await(l, "the replicas of all durable queues and topics", l.cluster.checkReplicated)
	}
	created := l.startFlows(rows)
	l.awaitFlows(slices.Concat(l.flows, created))
	kept := pick(l, created...)
	l.flows = append(l.flows, kept)
	l.forAll(slices.DeleteFunc(created, func(f *flow) bool { return f == kept }), (*flow).remove)
}

// awaitHealthy waits until every node reports that the cluster is OK. A standby link may be reported.
func (l *life) awaitHealthy() {
	l.Helper()
	l.awaitStatus("after the procedure", func(h *health.Report) error {
		if l.cluster.linked && h.OKLocally() {
			return nil
		}
		return healthtest.CheckHealthy(h)
	})
}

func (l *life) awaitStatus(when string, check func(*health.Report) error) {
	l.Helper()
	matrix.AwaitStatus(l.T, when, l.cluster.site().Hosts, patience, check)
	if l.Failed() {
		l.FailNow()
	}
}

// startFlows creates a queue or topic for each row, and starts its clients.
func (l *life) startFlows(rows []row) (flows []*flow) {
	l.Helper()
	for i, r := range rows {
		flows = append(flows, newFlow(l, r, fmt.Sprintf("%s-%d-%d", r.name, l.generations, i), i+l.generations))
	}
	l.generations++
	l.forAll(flows, (*flow).start)
	return flows
}

// awaitFlows resumes the flows' consumers, and waits until new messages and all earlier ones have arrived.
func (l *life) awaitFlows(flows []*flow) {
	l.Helper()
	l.forAll(flows, (*flow).awaitDelivery)
}

// forAll calls a method of all flows at once. If one fails, it stops the test, and reports whether status shows that.
func (l *life) forAll(flows []*flow, do func(*flow) error) {
	l.Helper()
	errs := make([]error, len(flows))
	var running sync.WaitGroup
	for i, f := range flows {
		running.Go(func() {
			if err := do(f); err != nil {
				errs[i] = fmt.Errorf("%s: %w", f.name, err)
			}
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		l.Fatalf("%s\n%v", matrix.ExplainBlocked(l.cluster.site().Hosts[0]), err)
	}
	if l.Failed() { // a node has crashed
		l.FailNow()
	}
}

// moveClients disconnects the clients, and sends them to another cluster.
func (l *life) moveClients(to *cluster) {
	l.cluster = to
	l.updateClients()
	for _, f := range l.flows {
		f.disconnect()
	}
}

// updateClients sets the node addresses that the clients use for their next connections.
func (l *life) updateClients() { l.hosts.Store(new(l.cluster.site().Hosts)) }

// fail kills a node, and checks that the status names it, and that the flows that are promised to survive continue.
func (l *life) fail(m *member, survives func(*flow) bool) {
	l.Helper()
	l.note("kill node %d", m.id)
	m.kill()
	faults := healthtest.Faults{Stopped: []core.NodeID{core.NodeID(m.id)}}
	l.awaitStatus(fmt.Sprintf("while node %d is down", m.id), faults.CheckBlocked)
	l.awaitFlows(slices.DeleteFunc(slices.Clone(l.flows), func(f *flow) bool { return !survives(f) }))
}

// protected reports whether a flow's messages survive the loss of one of at least three nodes.
func (l *life) protected(f *flow) bool { return l.replicated || f.alwaysReplicated }

func (l *life) killEachNode() {
	members := slices.Clone(l.cluster.members)
	l.random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	for _, m := range members {
		l.fail(m, l.protected)
		l.cluster.start(m)
		l.awaitHealthy()
	}
	l.awaitFlows(l.flows)
}

// readLogsAgain checks that topics and streams still have the messages that their consumers have already received.
func (l *life) readLogsAgain() {
	l.note("read all topics and streams again")
	logs := slices.DeleteFunc(slices.Clone(l.flows), func(f *flow) bool { return !f.log })
	for _, f := range logs {
		f.rewind()
	}
	l.awaitFlows(logs)
}

func (l *life) close() {
	for _, c := range l.clusters {
		c.kill()
		if l.Failed() {
			l.Log(c.warnings())
		}
	}
	l.note("end")
}
