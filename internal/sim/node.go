package sim

import (
	"cmp"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
	"trine/internal/service/tier"
)

// Node is one simulated node: its process comes and goes, its disk stays.
type Node struct {
	ID   core.NodeID
	Rack string // takes effect at the next start

	w         *World
	fs        *vfs.MemFS
	faults    *vfs.FaultFS
	j         *journal.Journal
	sh        *shard.Shard
	tier      *tier.Service
	self      core.Peer // of this run
	was       core.Peer // of the last run
	disk      core.DiskID
	runsKnown core.DiskRuns // of the disk, as this run found them
	run       int           // counts processes
	knows     int           // the newest cluster version of its release
	up        bool
	paused    bool
	held      bool      // a lasting fault keeps it paused or down
	ended     core.Time // when its last process ended
	wake      core.Time // of its timer, on its own clock; 0: none
	drift     core.Time // of the monotonic clock's reading
	rate      core.Time // and what it gains in a million
	skew      core.Stamp
	clock     nodeClock
	stall     core.Time  // until then no flush ends
	late      core.Time  // what was read from the disk comes so much later
	hurried   int        // writes that may not wait for others
	used      int        // disks so far
	past      *vfs.MemFS // its disk as it was when an earlier run ended, or before the present run of the disk
	copied    *vfs.MemFS // its disk as it was, until the cluster knows that it is in another run
	// When its consumers' attachments may have been ended last: everywhere, for it was held dead,
	// and at a leader that it had no link to for long.
	apart   core.Time
	without map[core.NodeID]core.Time
	lost    bool // its disk was deleted: nothing links to it before its last run is fenced

	loops        []*dataLoop
	barrier      bool // n.in has an event of the class shard.Barrier
	controlSteps int
	cpu          *cpu // nil: steps take no time

	uncheckedSteps int // see checkInvariants

	in     []shard.Event // for the control shard
	turn   shard.Turn
	due    bool    // a step is scheduled
	lanes  []lane  // by core.Flush, aside, and then the unsynced lane of each data shard
	device *device // to which it flushes; nil: flushes take what the seed draws
	flight map[core.StreamID]flight
	sums   sums

	diskFaults diskFaults
	limited    bool // its disk has a capacity
	monitor    diskMonitor
	order      changeOrder

	Streams map[string]*core.Stream
	Docs    map[string]core.Document
	Infos   []core.NodeInfo
	Version int
	Member  bool
	stopped error
	restAt  core.Time // no write ended since restAfter before
	// What the disk was found to lack in this run, as an operator reads it.
	complaints []string

	loads, loadedBytes int                          // successful reads from the disk, over all runs
	done               map[core.StreamID]core.Index // what each copy of this run has applied
	answers            func(shard.Question) ([]byte, error)
}

// lane is one road to disk: everything queued while the last write ran goes in one.
type lane struct {
	write func([]core.Write) ([]journal.Refusal, error)
	queue []core.Write
	busy  bool
	begun core.Time // of what is being written

	oldest, queuedAt core.Time // when the first write was submitted: of what is being written, and of the queue
}

// aside is the lane of what is copied from other nodes.
const aside = core.FlushEach + 1

// flight is what a stream has on its way to disk, all of it by one lane, and what waits for
// that because it goes by another.
type flight struct {
	lane   core.Flush
	writes int
	held   []core.Write
}

func newNode(w *World, id core.NodeID) *Node {
	return &Node{ID: id, w: w, fs: vfs.NewMemFS(), disk: firstDisk(id), without: map[core.NodeID]core.Time{}}
}

func firstDisk(id core.NodeID) core.DiskID { return core.DiskID(1000 + id) }

func (n *Node) runs() bool { return n.up && !n.paused }

// Start begins a run of the node's process on its disk.
func (n *Node) Start() error {
	n.faults = vfs.NewFaultFS(n.fs)
	j, rep, err := journal.Open(n.faults, "data", n.options())
	if err != nil {
		return fmt.Errorf("open node %d: %w", n.ID, err)
	}
	if n.diskFaults.filled {
		n.faults.SetRoom(n.diskFaults.free)
	}
	n.monitor = diskMonitor{flushed: n.w.now}
	n.run++
	n.j, n.up, n.paused, n.in, n.due, n.stopped = j, true, false, nil, false, nil
	n.checkJournal(nil)
	n.flight, n.sums = map[core.StreamID]flight{}, sums{}
	n.Streams, n.Docs, n.Member = map[string]*core.Stream{}, map[string]core.Document{}, false
	n.drift = n.w.between(0, 3600*core.Second)
	n.rate, n.stall, n.done, n.lost = n.w.rates(), 0, map[core.StreamID]core.Index{}, false
	n.Infos, n.Version = nil, 0
	n.order = changeOrder{owed: []confirmation{{0, n.w.confirmed}}}
	n.self = core.Peer{Node: n.ID, Disk: rep.Disk, Incarnation: core.Incarnation(n.w.rng.Int64N(1<<61) + 1)}
	var peers []core.NodeID
	for _, o := range n.w.Nodes {
		if o != n {
			peers = append(peers, o.ID)
		}
	}
	n.w.lies.trust(rep)
	n.runsKnown = rep.Runs
	if rep.Cluster == 0 {
		if err := j.Bind(n.w.cluster(), n.ID); err != nil {
			return err
		}
	}
	opt := n.w.opt
	if n.w.Seed%2 == 0 && !n.w.ampleMemory { // hardly any memory: checkpoints all the time
		opt.TailsBytes = tailsLittle
		if n.w.Seed%4 == 2 { // all queues are encoded and decoded outside the loop
			opt.LargeState = 1
		}
	}
	born, knows := n.release()
	n.knows = knows
	shards := n.w.drawShards()
	n.sh, err = shard.New(shard.Config{Self: n.self, Peers: peers, Disk: *rep, Cluster: n.w.cluster(), Voters: n.w.voters(),
		Rack: n.Rack, Born: born, Knows: knows, Witness: n.ID == n.w.witness || n.ID == n.w.spare,
		Seed: n.w.rng.Uint64(), Shards: shards, Options: opt, Usage: n.j.Usage, Clock: n.startClock(), WrapLog: n.cpu.start(shards)})
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.ID, err)
	}
	n.startLoops(shards)
	n.startLanes(shards)
	n.w.trace("node %d starts, run %d", n.ID, n.run)
	n.complaints = append([]string(nil), rep.Damage...)
	for i := range rep.Streams {
		if d := rep.Streams[i].Damage; d != "" {
			n.complaints = append(n.complaints, d)
		}
	}
	n.clean()
	n.startTier()
	n.push(shard.Event{Kind: shard.Tick})
	for _, o := range n.w.Nodes {
		if o != n {
			n.redial(n.w.wire(n.ID, o.ID), core.Millisecond)
		}
	}
	return nil
}

// tailsLittle is what the tails of a node may have together in every other world.
const tailsLittle = 16 << 10

// reserveBytes is the space that the journal keeps for small writes.
const reserveBytes = 64 << 10

func (n *Node) options() journal.Options {
	o := journal.Options{NewDiskID: func() core.DiskID { return n.disk }, LogBytes: 1 << 20,
		SegmentBytes: 256 << 10, ReserveBytes: cmp.Or(n.w.reserve, reserveBytes), Began: n.began, Damaged: n.harmed,
		DrawRun: n.w.rng.Uint64, ConfirmRules: true, Aged: n.aged, Now: n.now}
	if n.w.tiny {
		o.LogBytes, o.SegmentBytes, o.SmallBytes, o.ReserveBytes = 8<<10, 2<<10, 2<<10, cmp.Or(n.w.reserve, 4<<10)
		o.PurgeMs = 3000
	}
	return o
}

// Kill ends the process as SIGKILL does: what it wrote is in the page cache.
func (n *Node) Kill(why string) { n.end(why, func() *vfs.MemFS { return n.fs.Kill() }) }

// PowerCut ends the process and drops what was not flushed, as far as the seed says.
func (n *Node) PowerCut() {
	n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(n.w.rng.Uint64(), n.w.rng.IntN(101)) })
}

func (n *Node) end(why string, disk func() *vfs.MemFS) {
	if !n.up {
		return
	}
	if n.w.trace("node %d ends: %s", n.ID, why); n.w.onEnd != nil {
		n.w.onEnd(n)
	}
	n.up, n.was, n.copied, n.ended, n.wake = false, n.self, nil, n.w.now, 0
	n.run++
	n.fs = disk()
	if n.past == nil || n.w.chance(30) {
		n.past = n.fs.Clone()
	}
	for _, o := range n.w.Nodes {
		if o != n {
			n.w.wire(n.ID, o.ID).end("node ended")
		}
	}
}

// Pause stops the process without ending it, Resume lets it go on.
func (n *Node) Pause() { n.paused = true }

// Resume lets a paused process go on.
func (n *Node) Resume() {
	if n.paused && !n.held {
		n.paused = false
		n.schedule()
		for _, l := range n.loops {
			n.scheduleLoop(l)
		}
	}
}

func (n *Node) redial(l *wire, after core.Time) {
	run := n.run
	n.w.After(after, func() {
		if n.up && n.run == run && n.ID == min(l.a.ID, l.b.ID) || n.up && n.run == run && !l.other(n).up {
			l.dial(n)
		}
	})
}

// Ask has the node's shard asked something.
func (n *Node) Ask(a request.Request) {
	if n.up && !n.askTier(a) {
		n.push(shard.Event{Kind: shard.Asked, Ask: a})
	}
}

func (n *Node) schedule() {
	if n.due || n.paused || !n.up {
		return
	}
	n.due = true
	run := n.run
	n.w.After(n.stepDelay(), func() {
		if n.run == run {
			n.due = false
			n.step()
		}
	})
}

// carryOut performs the actions of a step that had a number of events. It wakes the control shard at wake, unless
// that is 0.
func (n *Node) carryOut(events int, wake core.Time) {
	n.w.steps++
	if n.w.steps%500 == 0 {
		n.w.check(n)
	}
	t := &n.turn
	if n.w.observer != nil {
		n.w.observer.stepped(n, t)
	}
	n.w.traceStep(n.ID, events, t)
	for _, note := range t.Log {
		n.w.trace("node %d says %s %v", n.ID, note.Text, note.Args)
		if note.Text == shard.SaysMoved {
			n.w.fired("copies moved by themselves")
		}
	}
	n.followClock(t)
	n.show(&t.View)
	n.notifyFrontEnd(t)
	for i := range t.Writes {
		if !t.Writes[i].Patient {
			n.hurried++
		}
		n.write(t.Writes[i])
	}
	for i := range t.Loads {
		n.load(t.Loads[i])
	}
	if t.ProbeUnloadedDisk {
		n.probeUnloadedDisk()
	}
	if t.ProbeDisk {
		n.probeDisk()
	}
	for _, s := range t.Sends {
		n.w.deliveries.observe(s.To, s.Msg)
		n.w.wire(n.ID, s.To).send(n, s.Lane, s.Msg)
	}
	n.resetLinks(t.Resets)
	for _, d := range t.Dials {
		n.redial(n.w.wire(n.ID, d), core.Millisecond)
	}
	answers, lends := append([]shard.Answer(nil), t.Answers...), append([]shard.Lent(nil), t.Lends...)
	stop := t.Stop
	if wake != 0 {
		n.wakeAt(wake)
	}
	for _, e := range t.Posts {
		n.push(e)
	}
	for i := range answers {
		answers[i].Deliver()
	}
	for i := range lends {
		lends[i].Deliver()
	}
	n.asked(n.turn.Questions)
	if n.turn.Forgot {
		n.forget()
	}
	if stop != nil {
		n.stopped = stop
		n.Kill("it stopped: " + stop.Error())
		n.w.stopped(n)
	}
}

// wakeAt schedules a step for a time on the node's clock.
func (n *Node) wakeAt(at core.Time) {
	once := n.w.light || n.cpu != nil // redundant steps would take time
	if once && n.wake != 0 && n.wake <= at {
		return
	}
	n.wake = at
	run := n.run
	n.w.After((at-n.now().Mono)*1001/1000+1, func() {
		if n.run == run && n.up && (!once || n.wake == at) {
			n.wake = 0
			n.schedule()
		}
	})
}

func (n *Node) write(wr core.Write) {
	n.w.lies.write(n, &wr)
	n.w.lies.release(&wr)
	n.sums.handed(&wr)
	if n.w.onAppend != nil {
		n.w.onAppend(wr.Entries)
	}
	n.submit(wr)
}

// submit sends a write down its lane, once nothing of its stream is left in another.
func (n *Node) submit(wr core.Write) {
	if wr.Remove {
		delete(n.done, wr.Stream) // the replica may come back before the next check
	}
	by := wr.Road
	if wr.Aside {
		by = aside
	}
	f := n.flight[wr.Stream]
	if len(f.held) > 0 || f.writes > 0 && f.lane != by {
		f.held = append(f.held, wr)
		n.flight[wr.Stream] = f
		return
	}
	n.flight[wr.Stream] = flight{lane: by, writes: f.writes + 1}
	l := n.laneOf(by, wr.Stream)
	if len(l.queue) == 0 {
		l.queuedAt = n.w.now
	}
	l.queue = append(l.queue, wr)
	n.drain(l, by)
}

// landed takes note of an ended write, and sends what waited for it.
func (n *Node) landed(s core.StreamID) {
	f := n.flight[s]
	if f.writes--; f.writes > 0 {
		n.flight[s] = f
		return
	}
	delete(n.flight, s)
	for _, wr := range f.held {
		n.submit(wr)
	}
}

// drain writes what is queued on a road, all in one.
func (n *Node) drain(l *lane, by core.Flush) {
	if l.busy || len(l.queue) == 0 {
		return
	}
	ws := l.queue
	l.queue, l.busy, l.begun, l.oldest = nil, true, n.w.now, l.queuedAt
	run := n.run
	delay := n.w.between(10*core.Microsecond, 100*core.Microsecond)
	if by != core.FlushLazy {
		delay = n.w.between(100*core.Microsecond, core.Millisecond)
	}
	if by == core.FlushEach {
		delay += n.w.lies.early(n, ws)
	}
	if n.device != nil && by != core.FlushLazy {
		delay = n.device.flush(n.w.now, ws)
		n.recordScaledWork(ws)
	}
	if by != core.FlushLazy {
		delay = max(delay, n.diskFaults.flush)
	}
	n.afterDisk(max(delay, n.stall-n.w.now), func() {
		if by == core.FlushEach {
			n.recordFlush(l.begun)
		}
		if by != core.FlushLazy {
			n.recordWork(entryBytes(ws))
		}
		n.sums.written(ws)
		refused, err := l.write(ws)
		n.checkJournal(ws)
		told := n.w.between(10*core.Microsecond, 500*core.Microsecond)
		if n.w.even {
			told = 0
		}
		n.w.After(told, func() {
			if n.run != run {
				return
			}
			l.busy = false
			if by == core.FlushEach {
				n.rest()
			}
			for i := range ws {
				e := shard.Event{Kind: shard.Flushed, ID: ws[i].ID, Err: err, Metadata: ws[i].Stream == core.CatalogStream}
				for _, r := range refused {
					if r.ID == e.ID {
						e.Err = r.Err
					}
				}
				if e.Err != nil {
					e.Kind = shard.Failed
				}
				n.push(e)
				n.landed(ws[i].Stream)
			}
			n.drain(l, by)
		})
	})
}

func (n *Node) load(l core.Load) {
	run := n.run
	n.afterDisk(n.w.between(20*core.Microsecond, core.Millisecond), func() {
		es, err := n.j.Load(l)
		if err != nil {
			n.complaints = append(n.complaints, err.Error())
			n.push(shard.Event{Kind: shard.Failed, ID: l.ID, Err: err})
			return
		}
		n.loads++
		for i := range es {
			n.loadedBytes += len(es[i].Data)
		}
		done := shard.Event{Kind: shard.Loaded, ID: l.ID, Found: es}
		if n.late == 0 {
			n.push(done)
			return
		}
		n.w.After(n.late, func() {
			if n.run == run {
				n.push(done)
			}
		})
	})
}

// began tells the shard what the disk let go.
func (n *Node) began(id core.StreamID, o core.Offset) {
	n.push(shard.Event{Kind: shard.Began, ID: uint64(id), Start: o})
}
