package sim

import (
	"fmt"
	"io"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// Events that runs with moves count among their faults.
const (
	nodeRepaired    = "node down beyond the repair delay"
	nodeDrained     = "node drained during a run with moves"
	nodeReplaced    = "node removed and added again"
	diskReplaced    = "disk replaced"
	metadataStale   = "stream defined while a node was cut off"
	spaceTaken      = "other data fills the target of a move"
	targetRestarted = "target of a move restarted"
	objectLost      = "object lost"
	objectForbidden = "object forbidden"
	bucketDown      = "bucket unavailable during a move"
	repairNoSpace   = "repair blocked by space"
	replicaPartial  = "replica partial"
)

const (
	moveRecordBytes = 8 << 10
	// moveReserve exceeds a batch of fetched entries, as a real disk's reserve does.
	moveReserve = 512 << 10
	// liveSpace is more than the clients of a run write to a disk, so only a move can fill it.
	liveSpace = 150 << 10
	// moveTime is enough to copy all logs of a run.
	moveTime = 20 * core.Second
)

// RunMoves plays one seed in which repairs, drains, rebalancing and replaced disks meet small disks, lost and
// forbidden objects, outages of the bucket and stale metadata. moveaudit.go has its rules.
func RunMoves(seed uint64, trace io.Writer) *Report {
	return runWith(roomy, seed, trace, "", func(r *runner) {
		w := r.w
		w.tiny, w.light, w.ampleMemory, w.reserve, w.opt.TailBytes = true, true, true, moveReserve, 16<<10
		w.opt.Copying.TakeBytesMax = 512 << 10
		w.EnableTiering()
		if w.tiering.options.ObjectBytes = 32 << 10; !r.begin() {
			return
		}
		m := &moveRun{runner: r, objects: &tierAudit{w: w}, quiet: w.chance(50)}
		w.tiering.onDelete = m.objects.deleting
		if !m.prepare() {
			return
		}
		for range 2 {
			if m.round(); len(r.broken) > 0 {
				return
			}
		}
		m.finish()
	})
}

type moveRun struct {
	*runner
	logs    []*movedLog
	objects *tierAudit
	quiet   bool // only the planned faults occur, so leaders change only on purpose

	rebuilding bool      // a disk was replaced, so one copy is missing
	fullUntil  core.Time // other data has taken the space of a disk, which may be full until then
	stop       bool
}

// prepare stores the logs, limits the disks, and starts the clients and the checks.
func (m *moveRun) prepare() bool {
	w := m.w
	m.setRepairDelay(core.Second)
	for i := range 4 {
		copies := 2 + w.rng.IntN(2)
		p := []core.Policy{core.Majority(3), core.Mirror(copies, core.FlushEach), core.InSync(copies, 1, core.FlushLazy)}[w.rng.IntN(3)]
		l := &movedLog{subject: m.subject(fmt.Sprintf("log-%d-%s", i, p.Mode()), p, false), stored: core.Offset(30 + w.rng.IntN(30))}
		if i > 0 {
			l.keep.Tier = core.Tiering{Upload: true, LocalBytes: []int64{0, int64(l.stored) * moveRecordBytes * 3 / 4}[w.rng.IntN(2)]}
		}
		if !m.define(l.subject) || !m.store(l) {
			return false
		}
		m.logs = append(m.logs, l)
	}
	w.Run(3 * core.Second)
	for _, n := range w.Nodes {
		leaveFree(n, liveSpace+[]int64{0, 640 << 10, 4 << 20, 4 << 20}[w.rng.IntN(4)])
	}
	w.onEnd = m.observeNode
	m.watch()
	m.keepWriting()
	if !m.quiet {
		m.only = []string{"kill", "pause", "silent cut", "one-way cut", "reset"}
	}
	return true
}

// unlimitedDisk is the free space that a vfs.MemFS reports if it has no quota.
const unlimitedDisk = 1 << 40

// leaveFree sets the capacity of a node's disk to what it uses now, plus some space above that at which it is full.
func leaveFree(n *Node, free int64) {
	n.fs.SetQuota(unlimitedDisk)
	left, _ := n.fs.FreeBytes("data") // it cannot fail
	n.fs.SetQuota(unlimitedDisk - left + n.j.Usage(0).Reserved + free)
	n.limited = true
}

func (m *moveRun) store(l *movedLog) bool {
	l.stop = true // a node that restarts gets none of the usual producers
	m.objects.logs = append(m.objects.logs, &tieredLog{subject: l.subject})
	for i := range l.stored {
		value := m.write(l, m.w.Nodes[0], fmt.Sprintf("stored.%06d", i), moveRecordBytes)
		if !m.w.Until(5*core.Second, func() bool { return l.acked[value] }) {
			m.fail(Stuck, "%s does not accept %s", l.name, value)
			return false
		}
	}
	return true
}

// round disturbs the bucket, causes moves, and waits until the cluster is healthy again.
func (m *moveRun) round() {
	w := m.w
	m.disturbBucket()
	if !m.quiet {
		m.calm = false
		w.After(w.between(core.Second, 3*core.Second), m.fault)
	}
	n := w.Nodes[w.rng.IntN(len(w.Nodes))]
	[]func(*Node){m.outage, m.outage, m.drainNode, m.drainNode, m.replaceDisk, m.staleMetadata}[w.rng.IntN(6)](n)
	m.heal()
	w.Run(core.Second) // the last scheduled fault finds the run calm
	if !m.await(3*moveTime, m.settled) {
		m.fail(Stuck, "the moves do not end: %+v", m.unsettled())
	}
	m.rebuilding, w.tiering.failing = false, 0
}

func (m *moveRun) disturbBucket() {
	w, b := m.w, m.w.tiering
	if w.chance(40) {
		w.fired(bucketDown)
		b.failing = 100
	}
	for _, l := range m.logs {
		_, objects := b.listed(l.manifest)
		for _, key := range l.recentKeys(objects) {
			switch w.rng.IntN(4) {
			case 0:
				w.fired(objectLost)
				delete(b.objects, key)
			case 1:
				w.fired(objectForbidden)
				b.forbidden = append(b.forbidden, key)
			}
		}
	}
}

// disturbTarget waits until a node fetches a replica, and then may restart it or take its space.
func (m *moveRun) disturbTarget() {
	w := m.w
	var target *Node
	fetches := func(n *Node) bool {
		return n.runs() && slices.ContainsFunc(n.j.Usage(0).Streams, func(s core.StreamUsage) bool { return s.Fetched > 50<<10 })
	}
	if !m.await(5*core.Second, func() bool {
		i := slices.IndexFunc(w.Nodes, fetches)
		if i >= 0 {
			target = w.Nodes[i]
		}
		return i >= 0
	}) {
		return
	}
	switch w.rng.IntN(3) {
	case 0:
		w.fired(targetRestarted)
		m.killed(target)
	case 1:
		if m.rebuilding || !m.quiet {
			return // a replica that is not moving cannot be canceled, and a canceled move needs a leader
		}
		m.takeSpace(target)
	}
}

// takeSpace lets other data fill a disk. A move that ends before the next plan cannot be canceled, which is the same as
// if the data had come after it. The operator then frees some space.
func (m *moveRun) takeSpace(n *Node) {
	const nextPlan = 2500 * core.Millisecond
	w, before := m.w, m.completeOn(n)
	w.fired(spaceTaken)
	leaveFree(n, liveSpace)
	m.fullUntil = w.now + 2*nextPlan
	w.After(nextPlan, func() {
		if slices.ContainsFunc(m.completeOn(n), func(l *movedLog) bool { return !slices.Contains(before, l) }) {
			leaveFree(n, liveSpace)
		}
	})
}

// await is World.Until for a condition that is too expensive to check after every event.
func (m *moveRun) await(limit core.Time, condition func() bool) bool {
	for end := m.w.now + limit; !condition(); m.w.Run(50 * core.Millisecond) {
		if m.w.now >= end {
			return false
		}
	}
	return true
}

// outage keeps a node down until its repair is complete or blocked, or for a part of that time.
func (m *moveRun) outage(n *Node) {
	w := m.w
	w.fired(nodeRepaired)
	n.held = true
	n.Kill("fault")
	m.disturbTarget()
	other := w.Nodes[int(n.ID)%len(w.Nodes)]
	m.await([]core.Time{core.Second, moveTime, moveTime}[w.rng.IntN(3)], func() bool {
		r := other.repairOf(n.ID)
		if r.State == core.RepairBlocked && r.Obstacles[0].Reason == core.RepairNoSpace {
			w.fired(repairNoSpace)
			return true
		}
		return r.State == core.RepairCompleted
	})
	n.held = false
}

// drainNode drains a node as far as space allows. An empty node may then be replaced, which causes rebalancing.
func (m *moveRun) drainNode(n *Node) {
	w := m.w
	w.fired(nodeDrained)
	m.drained = n
	m.operate(n, core.Operation{Drain: &core.Draining{Node: n.ID}}, func(error) {})
	m.disturbTarget()
	if m.await(moveTime/2, func() bool { return len(m.completeOn(n)) == 0 }) && w.chance(50) {
		w.fired(nodeReplaced)
		m.removeWhenEmpty(n, w.now+5*core.Second)
	} else {
		m.undrain(n)
	}
	m.await(moveTime, func() bool { return m.drained == nil })
}

// completeOn returns the logs that have a complete replica on a node.
func (m *moveRun) completeOn(n *Node) []*movedLog {
	return slices.DeleteFunc(slices.Clone(m.logs), func(l *movedLog) bool { return !l.complete[n.disk] })
}

func (m *moveRun) replaceDisk(n *Node) {
	// With two replicas, another fault could leave the lost disk as the only one in sync.
	m.heal()
	if m.w.Run(core.Second); !m.await(moveTime, m.settled) {
		return
	}
	m.w.fired(diskReplaced)
	m.rebuilding = true
	n.Kill("fault")
	for _, l := range m.logs {
		delete(l.complete, n.disk)
	}
	n.fs, n.lost = vfs.NewMemFS(), true
	n.used++
	n.disk = core.DiskID(1000 + 100*n.used + int(n.ID))
	m.restart(n, core.Second)
	m.disturbTarget()
}

// staleMetadata defines a stream that uploads objects while a node that sweeps the bucket has not heard of it.
func (m *moveRun) staleMetadata(n *Node) {
	w := m.w
	if !m.quiet || n.ID == 1 { // node 1 defines the stream
		return
	}
	// A process first sweeps after its delete delay, if it has been a member for long enough to find the bucket.
	const sweepAfter = 6 * core.Second
	usual := w.tiering.options.DeleteDelay
	w.tiering.failing, w.tiering.options.DeleteDelay = 0, time.Duration(sweepAfter)
	n.Kill("fault")
	m.start(n)
	sweepAt := w.now + sweepAfter
	m.await(5*core.Second, m.allMembers)
	w.Run(500 * core.Millisecond)
	w.tiering.options.DeleteDelay = usual
	w.fired(metadataStale)
	w.Isolate(n.ID)
	m.await(5*core.Second, func() bool { return !w.Nodes[0].info(n.ID).Alive })
	l := &movedLog{subject: m.subject(fmt.Sprint("new-", len(m.subjects)), core.Mirror(2, core.FlushEach), false), stored: 1}
	if l.keep.Tier.Upload = true; m.define(l.subject) && m.store(l) {
		w.Run(max(sweepAt-w.now, 0) + core.Second)
	}
	w.Repair()
}

func (m *moveRun) settled() bool { return m.allMembers() && m.unsettled() == nil }

// unsettled returns a log that has a move in progress or an incomplete replica on some node, or nil.
func (m *moveRun) unsettled() *core.Stream {
	for _, n := range m.w.Nodes {
		for _, l := range m.logs {
			if v := n.Streams[l.name]; v != nil && (v.To != nil || v.InSyncCount() != l.policy.Copies || len(v.Partial) > 0) {
				return v
			}
		}
	}
	return nil
}

func (r *runner) setRepairDelay(d core.Time) {
	n := r.w.Nodes[0]
	n.Ask(&request.Operate{Args: &core.Operation{RepairAfterMs: new(int64(d / core.Millisecond))}, Done: func(error) {}})
	if !r.w.Until(5*core.Second, func() bool { return core.DecodeRepairDelay(n.Docs[core.RepairDelayKey].Value) == d }) {
		r.fail(Stuck, "the repair delay was not set")
	}
}

func (n *Node) repairOf(id core.NodeID) core.Repair {
	return core.DecodeRepair(n.Docs[core.RepairKey(id)].Value)
}
