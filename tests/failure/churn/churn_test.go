//go:build full

package churn

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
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
	flags   []string // for trine serve; kinds with the same flags share a cluster
	serial  bool     // its cycles must not overlap
	prepare func(t *testing.T, c *nodes.Cluster) cycle
}

// cycle creates something whose name contains i, and deletes or abandons it.
type cycle func(i int) error

var kinds []kind

func register(more ...kind) { kinds = append(kinds, more...) }

// nameOf returns a name that is long enough for the test to notice if a node keeps nothing else.
func nameOf(i int) string { return fmt.Sprintf("n%0110d", i) }

// payload is the body of messages that must leave the disk. It is too large for the buffers that a connection keeps.
var payload = []byte(strings.Repeat("x", 9<<10))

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

func TestChurnLeavesNothingBehind(t *testing.T) {
	n, size := setting(t, "CHURN_N", "12"), setting(t, "CHURN_NODES", "1")
	selection := nodes.Must(regexp.Compile(os.Getenv("CHURN_KINDS")))(t)
	var groups [][]kind
	for _, k := range kinds {
		switch i := slices.IndexFunc(groups, func(g []kind) bool { return slices.Equal(g[0].flags, k.flags) }); {
		case !selection.MatchString(k.name):
		case i < 0:
			groups = append(groups, []kind{k})
		default:
			groups[i] = append(groups[i], k)
		}
	}
	if len(groups) == 0 {
		t.Fatalf("CHURN_KINDS %q matches no kind", selection)
	}
	for i, group := range groups {
		t.Run(fmt.Sprint("cluster-", i+1), func(t *testing.T) {
			t.Parallel()
			r := &run{t: t, kinds: group, n: n, cycles: map[string]cycle{}}
			r.start(nodes.Hosts(i*size, size))
			r.check()
		})
	}
}

// run is the test of the kinds that share a cluster.
type run struct {
	t       *testing.T
	kinds   []kind
	n       int
	servers *nodes.Servers
	cycles  map[string]cycle // by the name of their kind
	done    int              // cycles of all kinds
}

// start starts the cluster, and runs the first N cycles of each kind.
func (r *run) start(hosts []string) {
	r.servers = nodes.NewServers(r.t, hosts, func(n *launch.Node) []string {
		n.Enable = []string{"mqtt", "stomp"}
		return append([]string{"--event-loops", "1", "--pprof", n.Host + pprofPort}, r.kinds[0].flags...)
	})
	for _, p := range r.servers.Nodes {
		p.Env = append(p.Env, profileSetting)
	}
	r.servers.Start(r.t, requestTimeout)
	for _, k := range r.kinds {
		r.cycles[k.name] = k.prepare(r.t, r.servers.Cluster)
	}
	for _, k := range r.kinds {
		r.runWindow(k)
	}
}

// runWindow runs N cycles.
func (r *run) runWindow(k kind) {
	errs := make([]error, concurrentCycles)
	if k.serial {
		errs = errs[:1]
	}
	var started atomic.Int64
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := int(started.Add(1)); i <= r.n && errs[w] == nil; i = int(started.Add(1)) {
				errs[w] = r.cycles[k.name](r.done + i)
			}
		})
	}
	workers.Wait()
	r.done += r.n
	if err := cmp.Or(errs...); err != nil {
		r.t.Fatalf("%s: %v", k.name, err)
	}
}

// A node releases the caches of an idle log within idleTime. Everything else must expire within releaseTimeout.
const (
	idleTime       = 10 * time.Second
	releaseTimeout = 80 * time.Second
)

// check runs 10 N cycles of each kind. Background work can disturb the counts, and buffers can still be growing to their
// final size, so it repeats the cycles before it fails.
func (r *run) check() {
	time.Sleep(idleTime)
	r.twice("retained state", func() error {
		usage := r.usage()
		heaps := map[string]heap{}
		for _, host := range r.servers.Hosts {
			heaps[host] = r.heapOf(host)
		}
		for _, k := range r.kinds {
			var first counts
			r.twice("work of "+k.name, func() error { return r.checkWork(k, &first) })
		}
		return r.awaitRelease(usage, heaps)
	})
}

func (r *run) twice(what string, try func() error) {
	err := try()
	if err != nil {
		r.t.Logf("%s has grown; repeating:\n%v", what, err)
		err = try()
	}
	if err != nil {
		r.t.Errorf("%s keeps growing:\n%v", what, err)
	}
}

// checkWork runs 10 N cycles, and compares the last windows with the first ones, which it stores unless first is set.
// Background work only adds to a count, so it uses the lowest.
func (r *run) checkWork(k kind, first *counts) error {
	var work []counts
	for i := range windows {
		if i < compared || i >= windows-compared {
			work = append(work, r.measure(func() { r.runWindow(k) }))
		} else {
			r.runWindow(k)
		}
	}
	if *first == nil {
		*first = lowest(work[:compared])
	}
	last, limits := lowest(work[compared:]), counts{}
	for name, count := range *first {
		limits[name] = 2*count + 4<<10
	}
	r.t.Logf("%s: %d cycles need %v", k.name, r.n, last)
	return last.within(limits)
}

// Logs of internal state grow by up to diskPerCycle until they are compacted.
const (
	diskPerCycle   = 4 << 10
	uncompactedMax = 128 << 20
)

// awaitRelease waits until the nodes use about as much as before the last 10 N cycles.
func (r *run) awaitRelease(usage counts, heaps map[string]heap) error {
	cycles := windows * r.n
	limits := counts{goroutines: 32, streams: 0, files: 64, segmentBytes: min(len(r.kinds)*cycles*diskPerCycle, uncompactedMax)}
	for deadline := time.Now().Add(releaseTimeout); ; {
		time.Sleep(2 * idleTime) // a profile costs CPU time
		err := r.usage().minus(usage).within(limits)
		for host, before := range heaps {
			err = errors.Join(err, r.heapOf(host).checkGrowth(before, cycles))
		}
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
