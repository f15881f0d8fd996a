//go:build full

package workloads

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// Waits count ticks instead of reading the clock, so a stall of the machine does not use them up.
const (
	tick     = 100 * time.Millisecond
	stallMax = time.Minute // without any progress
	// blockedMax replaces stallMax for publishers without confirms during a fault. It is less than the 30 s after which
	// a write to a failed node times out, because that timeout lets a blocked publisher advance a little.
	blockedMax = 25 * time.Second
	stepMax    = 5 * time.Minute // even with progress, which endless retries also make

	compactionMax        = 2 * time.Minute // according to the manual
	pausedFailureTimeout = 6 * time.Second
)

// run is one execution of a workload.
type run struct {
	workload
	t       *testing.T
	ctx     context.Context
	abort   context.CancelCauseFunc // fails the run from any goroutine
	servers *nodes.Servers
	members []*node
	active  []*flow
	probe   *probe

	ordinary bool // the clients must notice no error, throttling or redelivery

	progress    atomic.Int64 // increases with each acknowledgment and each new delivery
	faultActive atomic.Bool
	draining    chan struct{} // closed when all consumers become fast
	began       time.Time
	step        string
	timeline    []string
}

func newRun(t *testing.T, w workload) *run {
	r := &run{workload: w, t: t, draining: make(chan struct{}), began: time.Now()}
	r.ctx, r.abort = context.WithCancelCause(t.Context())
	return r
}

func testWorkload(t *testing.T, w workload, hosts []string) {
	t.Log(w)
	r := newRun(t, w)
	r.prepareNodes(hosts)
	defer r.report()
	r.servers.Start(t, stepMax)
	if w.fault == paused {
		r.servers.SetFailureTimeout(t, pausedFailureTimeout)
	}
	r.startProbe()
	for i, spec := range w.flows {
		r.addFlow(fmt.Sprint("flow", i), spec)
	}
	r.monitorNodes()

	loadBegan := time.Now()
	consumers := r.newGroup()
	r.startConsumers(consumers, early)
	r.publish()
	r.startConsumers(consumers, late)
	r.awaitProbe(8)
	if w.restart {
		consumers.stop()
		r.restartNodes()
		consumers = r.newGroup()
		r.startConsumers(consumers, early, late)
	}
	r.drain(consumers)

	// Space must be freed as fast as it was written. Consumers stay connected until then, to remove duplicates.
	r.awaitNodes("free disk space", 30*time.Second+time.Since(loadBegan), (*node).checkDiskReturned)
	r.awaitNodes("compact retained messages", compactionMax, (*node).checkCompacted)
	consumers.stop()
	r.awaitNodes("free memory", stallMax, (*node).checkMemoryReturned)
	r.restartNodes()
	r.awaitNodes("check peak memory", 0, (*node).checkPeak)
}

func (r *run) prepareNodes(hosts []string, flags ...string) {
	for range hosts {
		r.members = append(r.members, newNode(r.t, r.memory))
	}
	r.servers = nodes.NewServers(r.t, hosts, func(n *launch.Node) []string {
		n.Enable = []string{"mqtt", "stomp"}
		member := r.members[n.ID-1]
		member.data, member.pprof = n.Data, n.Host+":6060"
		return append([]string{"--event-loops", strconv.Itoa(r.loops), "--pprof", member.pprof}, flags...)
	})
	for i, n := range r.members {
		n.attach(r.servers.Nodes[i], r.abort)
	}
}

func (r *run) monitorNodes() {
	monitors := r.newGroup()
	for _, n := range r.members {
		n.idle = n.resident()
		monitors.start(n.monitor)
	}
}

// addFlow creates the queues, topics or sessions of a flow.
func (r *run) addFlow(name string, spec flowSpec) *flow {
	f := newFlow(r, name, spec)
	r.active = append(r.active, f)
	r.perform("create", f, f.driver.create)
	return f
}

func (r *run) startConsumers(consumers *group, arrivals ...arrival) {
	for _, f := range r.active {
		for _, now := range arrivals {
			f.startConsumers(consumers, now)
		}
	}
}

// publish injects the fault, and returns when it has ended and all messages are acknowledged.
func (r *run) publish() {
	last := r.servers.Nodes[r.nodes-1]
	switch r.fault {
	case killed:
		launch.Cluster{last}.Kill()
	case paused:
		last.Signal(syscall.SIGSTOP)
	}
	r.faultActive.Store(r.fault != noFault)
	publishers := r.newGroup()
	for _, f := range r.active {
		f.startPublishers(publishers)
	}
	if r.fault != noFault {
		r.awaitProbe(12)
		for _, f := range r.active {
			if f.feature == unconfirmed {
				r.await("publish "+f.name+" during the fault", blockedMax, f.published)
			} else if !f.needsAllNodes() {
				r.await("publish "+f.name+" during the fault", stallMax, f.published)
			}
		}
		last.Signal(syscall.SIGCONT)
		if r.fault == killed {
			nodes.Check(r.t, last.Start())
		}
		r.awaitReady()
		r.faultActive.Store(false)
	}
	for _, f := range r.active {
		r.await("publish "+f.name, stallMax, f.published)
	}
	publishers.stop()
}

// drain checks that no message is lost, and removes all messages.
func (r *run) drain(consumers *group) {
	close(r.draining)
	for _, f := range r.active {
		switch f.feature {
		case purged:
			r.perform("count", f, rabbitDriver{f}.checkBacklog)
			r.perform("purge", f, rabbitDriver{f}.purge)
		case compacted:
			r.perform("compact", f, kafkaDriver{f}.compact)
		}
	}
	r.startConsumers(consumers, absent)
	for _, f := range r.active {
		r.await("consume "+f.name, stallMax, f.consumed)
	}
	for _, f := range r.active {
		r.perform("release", f, f.driver.release)
	}
}

func (r *run) restartNodes() {
	r.probe.stop()
	r.servers.Nodes.Kill()
	nodes.Check(r.t, r.servers.Nodes.Start())
	r.awaitReady()
	r.startProbe()
}

func (r *run) awaitReady() {
	r.beginStep("start")
	err := r.servers.Nodes.WaitReady(r.ctx, stepMax)
	r.check(err)
}

func (r *run) beginStep(name string) {
	r.step = name
	r.timeline = append(r.timeline, fmt.Sprintf("%s at %.0fs", name, time.Since(r.began).Seconds()))
}

// check stops the test if err is not nil or the run was aborted.
func (r *run) check(err error) {
	if err = errors.Join(context.Cause(r.ctx), err); err != nil {
		r.t.Fatalf("%s failed in step %q: %v", r.t.Name(), r.step, err)
	}
}

// await waits for a condition for as long as the clients or the nodes make progress. The nodes' I/O counts, because one
// message for many queues can take long on a busy machine.
func (r *run) await(step string, patience time.Duration, done func() bool) {
	r.beginStep(step)
	var idle, total time.Duration
	lastProgress, lastWritten := r.progress.Load(), r.written()
	for ; !done() && sleep(r.ctx, tick); idle, total = idle+tick, total+tick {
		if progress, written := r.progress.Load(), r.written(); progress != lastProgress || written > lastWritten+32*mib {
			idle, lastProgress, lastWritten = 0, progress, written
		}
		if idle > patience {
			r.check(fmt.Errorf("no progress for %v", patience))
		}
		if total > stepMax {
			r.check(fmt.Errorf("not complete after %v", stepMax))
		}
	}
	r.check(nil)
}

// written returns the bytes that the running nodes have written to files and sockets.
func (r *run) written() (total int) {
	for _, n := range r.members {
		total += n.procValue("io", "wchar:")
	}
	return total
}

// perform repeats an operation until it succeeds.
func (r *run) perform(step string, f *flow, operation func(context.Context) error) {
	var done atomic.Bool
	r.newGroup().start(func(ctx context.Context) {
		f.retry(ctx, step, operation)
		done.Store(true)
	})
	r.await(step+" "+f.name, compactionMax, done.Load) // the slowest operation
}

// awaitNodes waits until a check passes on every node.
func (r *run) awaitNodes(step string, timeout time.Duration, check func(*node, []*flow) error) {
	const interval = 5 * tick
	r.beginStep(step)
	for _, n := range r.members {
		err := check(n, r.active)
		for ; err != nil && timeout > 0 && sleep(r.ctx, interval); timeout -= interval {
			err = check(n, r.active)
		}
		r.check(err)
	}
}

// report logs the results. After a failure, it also moves the nodes' files to WORKLOAD_KEEP if that is set.
func (r *run) report() {
	r.beginStep("end")
	lines := []string{fmt.Sprintf("steps of %s: %s", r.t.Name(), strings.Join(r.timeline, ", "))}
	for _, f := range r.active {
		lines = append(lines, f.summary())
	}
	for _, n := range r.members {
		lines = append(lines, n.summary(r.t.Failed()))
	}
	r.t.Log(strings.Join(lines, "\n"))
	if !r.t.Failed() {
		return
	}
	if !r.ordinary {
		r.t.Logf("to repeat: WORKLOAD_SEEDS=%d go test -tags full -count=1 -run Workloads ./tests/failure/workloads", r.seed)
	}
	if keep := os.Getenv("WORKLOAD_KEEP"); keep != "" {
		r.servers.Nodes.Kill()
		target := nodes.Must(os.MkdirTemp(keep, filepath.Base(r.t.Name())+"-"))(r.t)
		target = filepath.Join(target, "cluster")
		nodes.Check(r.t, exec.Command("mv", r.servers.Data, target).Run()) // unlike os.Rename, mv crosses file systems
		nodes.Check(r.t, os.Symlink(target, r.servers.Data))               // the cleanup prints the logs
		r.t.Logf("data, logs and profiles are in %s", target)
	}
}
