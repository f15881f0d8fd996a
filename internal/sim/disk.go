package sim

import (
	"trine/internal/core"
	"trine/internal/core/shard"
)

// diskFaults are the lasting faults of a node's disk. They survive restarts, until RepairDisk.
type diskFaults struct {
	stalled bool
	blocked []func()  // operations that finish when the stall ends
	flush   core.Time // minimum duration of a flush
	filled  bool
	free    int64 // bytes that were left when the disk was filled
}

// diskMonitor is what one process measures of its disk.
type diskMonitor struct {
	reported   core.Time // when the shard was last sent a measurement
	latency    core.Time // of the last flush
	flushed    core.Time // when it finished
	completed  core.DiskWork
	unloaded   core.Time // see core.DiskStats
	probing    bool
	probeBegun core.Time
	cramped    bool              // as last reported
	congested  bool              // likewise
	network    core.NetworkStats // of the last measurement
}

// measureEvery is shorter than a heartbeat, so every heartbeat carries a new measurement.
const measureEvery = 50 * core.Millisecond

// StallDisk blocks every read, write and flush of the node until RepairDisk.
func (n *Node) StallDisk() { n.diskFaults.stalled = true }

// SlowDisk makes every flush take at least d, until RepairDisk. Unflushed writes keep their speed.
func (n *Node) SlowDisk(d core.Time) { n.diskFaults.flush = d }

// SlowDisks makes the disks of all nodes equally slow.
func (w *World) SlowDisks(d core.Time) {
	for _, n := range w.Nodes {
		n.SlowDisk(d)
	}
}

// Free bytes for FillDisk.
const (
	NoSpace     = 0            // even metadata and acknowledgements are refused
	OnlyReserve = reserveBytes // new messages are refused; small writes use up the journal's reserve
)

// FillDisk leaves the node only free bytes, until RepairDisk.
func (n *Node) FillDisk(free int64) {
	n.diskFaults.filled, n.diskFaults.free = true, free
	n.faults.SetRoom(free)
}

// RepairDisk ends the effects of StallDisk, SlowDisk and FillDisk.
func (n *Node) RepairDisk() {
	was := n.diskFaults
	n.diskFaults = diskFaults{}
	if was.filled {
		n.faults.SetRoom(-1)
	}
	for _, finish := range was.blocked {
		n.w.After(0, finish)
	}
}

// afterDisk calls finish after d, or once the disk is no longer stalled, unless the process has ended.
func (n *Node) afterDisk(d core.Time, finish func()) {
	run := n.run
	n.w.After(d, func() {
		switch {
		case n.run != run:
		case n.diskFaults.stalled:
			n.diskFaults.blocked = append(n.diskFaults.blocked, func() {
				if n.run == run {
					finish()
				}
			})
		default:
			finish()
		}
	})
}

// flushAge returns the age of the oldest unfinished write or probe.
func (n *Node) flushAge() core.Time {
	var age core.Time
	for i := range n.lanes {
		if l := &n.lanes[i]; l.busy {
			age = max(age, n.w.now-l.begun)
		}
	}
	if n.monitor.probing {
		age = max(age, n.w.now-n.monitor.probeBegun)
	}
	return age
}

// queueAge returns the age of the oldest unfinished write, including its time in the queue.
func (n *Node) queueAge() (age core.Time) {
	for i := range n.lanes {
		if l := &n.lanes[i]; l.busy && i != int(aside) {
			age = max(age, n.w.now-l.oldest)
		}
	}
	return age
}

// probeUnloadedDisk carries out Turn.ProbeUnloadedDisk.
func (n *Node) probeUnloadedDisk() {
	n.monitor.unloaded = n.diskFaults.flush
	if n.device != nil {
		n.monitor.unloaded = max(n.monitor.unloaded, n.device.first)
	}
}

// recordFlush records that a flush which began at begun has finished.
func (n *Node) recordFlush(begun core.Time) {
	n.monitor.latency, n.monitor.flushed = n.w.now-begun, n.w.now
}

// recordWork records that the disk has completed a flush of so many bytes.
func (n *Node) recordWork(bytes int) {
	n.monitor.completed.Written += int64(bytes)
	n.monitor.completed.Operations++
}

// probeBytes is the size of a probe's write.
const probeBytes = 4 << 10

// probeDisk carries out Turn.ProbeDisk.
func (n *Node) probeDisk() {
	if n.monitor.probing {
		return
	}
	n.monitor.probing, n.monitor.probeBegun = true, n.w.now
	delay := n.w.between(100*core.Microsecond, core.Millisecond)
	if n.device != nil {
		delay = n.device.flush(n.w.now, nil)
	}
	n.afterDisk(max(delay, n.stall-n.w.now, n.diskFaults.flush), func() {
		n.monitor.probing = false
		n.recordFlush(n.monitor.probeBegun)
		n.recordWork(probeBytes)
	})
}

// measure appends the disk's measurements to the events of a step, if they are due.
func (n *Node) measure(in []shard.Event) []shard.Event {
	m := &n.monitor
	if n.w.now-m.reported < measureEvery {
		return in
	}
	m.reported = n.w.now
	free, err := n.faults.FreeBytes("data")
	if err != nil {
		free = -1
	}
	if cramped := (n.diskFaults.filled || n.limited) && n.j.NearlyFull(); cramped != m.cramped {
		m.cramped = cramped
		in = append(in, shard.Event{Kind: shard.Room, Gone: cramped})
	}
	// The load is too light to fill the memory, so every other light world acts as if it did.
	if congested := n.w.light && n.w.Seed%2 == 0 && n.diskFaults.stalled && n.flushAge() > core.Second; congested != m.congested {
		m.congested = congested
		in = append(in, shard.Event{Kind: shard.Congested, Gone: congested})
	}
	return append(in, shard.Event{Kind: shard.Measured, Disk: n.w.lies.disk(&core.DiskStats{Pending: n.flushAge(),
		Latency: m.latency, Idle: n.w.now - m.flushed, Free: free, Full: free == 0, Completed: m.completed,
		Queued: n.queueAge(), Unloaded: m.unloaded}),
		Network: n.measureNetwork(), Delay: n.cpu.takeDelay(), CPU: n.cpu.usedTime()})
}
