//go:build full

package churn

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// kind is one kind of churn.
type kind struct {
	name    string
	flags   []string // for trine serve
	serial  bool     // its cycles must not overlap
	prepare func(t *testing.T, c *nodes.Cluster) cycle

	// keeps is the memory, in bytes per cycle and node, whose expiration takes longer than the test can wait.
	keeps int
}

// cycle creates something whose name contains i, and deletes or abandons it.
type cycle func(i int) error

var kinds []kind

func register(more ...kind) { kinds = append(kinds, more...) }

// nameOf returns a name that is long enough for the test to notice if a node keeps nothing else.
func nameOf(i int) string { return fmt.Sprintf("n%0110d", i) }

// payload is the body of messages that must leave the disk. It exceeds diskPerCycle.
var payload = []byte(strings.Repeat("x", 8<<10))

const (
	windows          = 10 // of N cycles each
	compared         = 2  // windows at each end whose work is measured
	concurrentCycles = 8
	requestTimeout   = 2 * time.Minute
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func setting(t *testing.T, name, fallback string) int {
	value, err := strconv.Atoi(cmp.Or(os.Getenv(name), fallback))
	if err != nil || value < 1 {
		t.Fatalf("invalid %s %q: must be a positive number", name, os.Getenv(name))
	}
	return value
}

// loadTurn limits the kinds that use the CPU at once. The others wait for their nodes to release something.
var loadTurn = make(chan struct{}, 2)

func withTurn(do func()) {
	loadTurn <- struct{}{}
	defer func() { <-loadTurn }()
	do()
}

func TestChurnLeavesNothingBehind(t *testing.T) {
	n, size := setting(t, "CHURN_N", "40"), setting(t, "CHURN_NODES", "1")
	var all sync.WaitGroup
	for i, k := range kinds {
		all.Go(func() {
			t.Run(k.name, func(t *testing.T) {
				r := &run{t: t, kind: k, n: n}
				withTurn(func() { r.start(nodes.Hosts(i*size, size)) })
				time.Sleep(idleTime)
				if profileDir == "" {
					r.check()
				} else {
					r.profile()
				}
			})
		})
	}
	all.Wait()
}

// run is the test of one kind.
type run struct {
	t *testing.T
	kind
	n       int
	servers *nodes.Servers
	cycle   cycle
	cycles  int // so far
}

// start starts the cluster, and runs the first N cycles.
func (r *run) start(hosts []string) {
	r.servers = nodes.NewServers(r.t, hosts, func(n *launch.Node) []string {
		n.Enable = []string{"mqtt", "stomp"}
		return append([]string{"--event-loops", "1", "--pprof", n.Host + pprofPort}, r.flags...)
	})
	for _, p := range r.servers.Nodes {
		p.Env = append(p.Env, profileSetting())
	}
	r.servers.Start(r.t, requestTimeout)
	r.cycle = r.prepare(r.t, r.servers.Cluster)
	r.runWindow()
}

// runWindow runs N cycles.
func (r *run) runWindow() {
	errs := make([]error, concurrentCycles)
	if r.serial {
		errs = errs[:1]
	}
	var started atomic.Int64
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := int(started.Add(1)); i <= r.n && errs[w] == nil; i = int(started.Add(1)) {
				errs[w] = r.cycle(r.cycles + i)
			}
		})
	}
	workers.Wait()
	r.cycles += r.n
	nodes.Check(r.t, errors.Join(errs...))
}

// A node releases the caches of an idle log after idleTime. Everything else must expire within releaseTimeout.
const (
	idleTime       = 7 * time.Second
	releaseTimeout = 35 * time.Second
)

// check runs 10 N cycles. Buffers and bounded caches may still grow during those, so it repeats them before it fails.
func (r *run) check() {
	const attempts = 3
	var err error
	for range attempts {
		if err = r.checkGrowth(); err == nil {
			return
		}
		r.t.Logf("after %d cycles: %v", r.cycles, err)
	}
	r.t.Errorf("still growing after %d cycles: %v", r.cycles, err)
}

func (r *run) checkGrowth() error {
	before := r.usage()
	var work []counts
	withTurn(func() {
		for i := range windows {
			if i < compared || i >= windows-compared {
				work = append(work, r.measure(r.runWindow))
			} else {
				r.runWindow()
			}
		}
	})
	for deadline := time.Now().Add(releaseTimeout); ; {
		time.Sleep(idleTime)
		growth := r.usage().minus(before)
		err := growth.within(r.allowedGrowth())
		if err == nil || time.Now().After(deadline) {
			r.t.Logf("growth per node: %v; work for %d cycles: %v", growth, r.n, lowest(work))
			return errors.Join(err, checkWork(work))
		}
	}
}

// Logs of internal state grow by up to diskPerCycle, and have an index in memory, until they are compacted.
const (
	memoryPerCycle = 32
	diskPerCycle   = 4 << 10
	uncompactedMax = 128 << 20
)

func (r *run) allowedGrowth() counts {
	cycles := windows * r.n
	return counts{
		heapBytes:    16<<10 + cycles*(memoryPerCycle+r.keeps),
		goroutines:   16,
		streams:      0,
		files:        64,
		segmentBytes: min(cycles*diskPerCycle, uncompactedMax),
	}
}

// checkWork compares the last windows with the first ones. Background work only adds to a count, so it uses the lowest.
func checkWork(work []counts) error {
	limits := lowest(work[:compared])
	for name, first := range limits {
		limits[name] = 2*first + 4<<10
	}
	return lowest(work[compared:]).within(limits)
}
