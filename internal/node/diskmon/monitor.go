package diskmon

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const (
	// smallBytes is the largest flush whose duration is reported as the disk's latency.
	smallBytes = 1 << 20
	// bytesPerSecond is the throughput below which a larger write or flush of the log counts as pending.
	bytesPerSecond = 4 << 20
	// backgroundGrace is how long any other call may take before it counts as pending, even though
	// probes succeed. It covers faults that affect a single file or request.
	backgroundGrace = 30 * core.Second
	// suspiciousAfter is the age at which an unfinished call causes a probe.
	suspiciousAfter = 100 * core.Millisecond
	// probeInterval is the time between probes of a disk that is full, or is written but not flushed.
	probeInterval = 400 * core.Millisecond
	// timerSlack is how late the node's loop may wake without the process counting as paused.
	timerSlack = 5 * core.Millisecond
)

// Monitor measures one disk. It is safe for concurrent use, and only Run waits for the disk.
type Monitor struct {
	fs    vfs.FS
	dir   string
	now   func() core.Time
	probe chan struct{} // holds the request for the next probe
	work  workMeter

	gate atomic.Pointer[gate] // not nil during an unloaded probe

	readsKernel bool // see UseKernelCounters

	mu       sync.Mutex
	deadline core.Time // see ExpectTurn; 0: none
	paused   core.Time // total time by which deadlines were missed
	calls    []call    // unfinished calls; unused slots are reused
	latency  core.Time
	flushed  core.Time // when latency was measured
	written  bool      // something was written since then
	free     int64
	probing  bool // a probe is requested or running
	noSpace  bool // a call failed for lack of space, and no probe has found space since
	full     bool

	wantsUnloaded bool      // the next probe is an unloaded one
	unloaded      core.Time // see core.DiskStats
	unloadedAt    core.Time // the earliest time for the next one
}

// call is an unfinished call to the file system.
type call struct {
	active bool
	began  core.Time
	grace  core.Time // how long it may take before it counts as pending
}

// New returns a monitor for the data directory dir on fs. now reads a monotonic clock.
func New(fs vfs.FS, dir string, now func() core.Time) *Monitor {
	return &Monitor{fs: fs, dir: dir, now: now, probe: make(chan struct{}, 1), free: -1, flushed: now()}
}

// FS returns the file system whose calls are measured.
func (m *Monitor) FS() vfs.FS { return timedFS{m.fs, m} }

// UseKernelCounters makes the monitor ask the kernel about the disk's progress. Call it before Run, and only if the
// file system is the machine's own.
func (m *Monitor) UseKernelCounters() { m.readsKernel = true }

// ExpectTurn tells the monitor by when the node's loop will call it again, or 0 if that is unknown.
// If the loop is late, the process was stopped or starved of CPU, and the delay is not attributed to
// the disk.
func (m *Monitor) ExpectTurn(by core.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if m.deadline != 0 && now > m.deadline {
		m.paused += now - m.deadline
	}
	if m.deadline = 0; by != 0 {
		m.deadline = max(by, now) + timerSlack
	}
}

// clock returns the time for which the process has been running: it stands still while the loop is
// late. The caller holds mu.
func (m *Monitor) clock() core.Time {
	now := m.now()
	if m.deadline != 0 {
		now = min(now, m.deadline)
	}
	return now - m.paused
}

// Measure returns the current statistics, and starts a probe if they may be hiding a fault. Call it
// once per heartbeat.
func (m *Monitor) Measure() core.DiskStats {
	completed := m.work.measure()
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock()
	if m.unloaded != 0 && m.now() > m.unloadedAt+unloadedGrace {
		m.unloaded = 0
	}
	stats := core.DiskStats{Latency: m.latency, Idle: now - m.flushed, Free: m.free, Full: m.full, Completed: completed,
		Unloaded: m.unloaded}
	needed := m.noSpace && !m.full || (m.written || m.noSpace) && stats.Idle >= probeInterval
	for _, c := range m.calls {
		if !c.active {
			continue
		}
		age := now - c.began
		stats.Pending = max(stats.Pending, age-c.grace)
		needed = needed || c.grace > 0 && min(age, stats.Idle) >= suspiciousAfter
	}
	if needed {
		m.requestProbe()
	}
	return stats
}

// begin records the start of a call, and returns its slot for end.
func (m *Monitor) begin(grace core.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := call{active: true, began: m.clock(), grace: grace}
	for slot := range m.calls {
		if !m.calls[slot].active {
			m.calls[slot] = c
			return slot
		}
	}
	m.calls = append(m.calls, c)
	return len(m.calls) - 1
}

// end records the end of a call whose duration is of no interest.
func (m *Monitor) end(slot int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[slot].active = false
}

// endWrite records the end of a call that needs space on the disk, and returns its duration.
func (m *Monitor) endWrite(slot int, err error) core.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[slot].active, m.written = false, true
	m.noSpace = m.noSpace || err != nil && vfs.Full(err)
	return m.clock() - m.calls[slot].began
}

// endSmallFlush records the end of a flush that shows the disk's latency. write is the duration of the
// preceding write, which is where a file system in synchronous mode waits for the disk.
func (m *Monitor) endSmallFlush(slot int, write core.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[slot].active, m.written, m.flushed = false, false, m.clock()
	m.latency = max(m.flushed-m.calls[slot].began, write)
}

func (m *Monitor) setFree(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.free = bytes
	m.noSpace = m.noSpace || bytes == 0
}
