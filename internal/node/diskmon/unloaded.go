package diskmon

import (
	"context"
	"time"

	"trine/internal/core"
)

// A flush takes long both on a slow disk and behind the node's own writes. An unloaded probe tells these apart: it holds
// back new flushes and writebacks, and probes repeatedly. The first probe waits for the work that is in progress.

const (
	// unloadedProbesMax is how many probes make a measurement, unless one takes at most fastProbe.
	unloadedProbesMax = 3
	fastProbe         = 10 * core.Millisecond
	// gateMax is the longest that other work is held back.
	gateMax = 2 * time.Second
	// The pause after a measurement is unloadedPauseFactor times its duration, and at least unloadedPauseMin.
	unloadedPauseFactor = 4
	unloadedPauseMin    = core.Second
	// unloadedGrace is for how long a result is valid after that pause. The disk may have been repaired since.
	unloadedGrace = 10 * core.Second
	// The disk was still loaded if it completed more than these amounts during the last probe.
	strayBytes      = 512 << 10
	strayOperations = 8
)

// gate holds back flushes and writebacks until open is closed.
type gate struct{ open <-chan struct{} }

// ProbeUnloaded starts a measurement of core.DiskStats.Unloaded, unless the last one is too recent. It does not wait for
// the result.
func (m *Monitor) ProbeUnloaded() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.now() >= m.unloadedAt {
		m.wantsUnloaded = true
		m.requestProbe()
	}
}

// awaitGate blocks during an unloaded probe.
func (m *Monitor) awaitGate() {
	if g := m.gate.Load(); g != nil {
		<-g.open
	}
}

func (m *Monitor) measureUnloaded(p *prober) (err error) {
	ctx, release := context.WithTimeout(context.Background(), gateMax)
	m.gate.Store(&gate{ctx.Done()})
	began, shortest, loaded := m.now(), core.Hour, false
	for i := 0; i < unloadedProbesMax && shortest > fastProbe && err == nil; i++ {
		before := m.work.measure()
		err = p.probe(false)
		after := m.work.measure()
		loaded = after.Written+after.Read-before.Written-before.Read > strayBytes || after.Operations-before.Operations > strayOperations
		m.mu.Lock()
		shortest = min(shortest, m.latency)
		m.mu.Unlock()
	}
	m.gate.Store(nil)
	release()

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unloaded = shortest; loaded || err != nil {
		m.unloaded = 0
	}
	now := m.now()
	m.wantsUnloaded, m.unloadedAt = false, now+max(unloadedPauseFactor*(now-began), unloadedPauseMin)
	return err
}
