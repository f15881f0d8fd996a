package node

import (
	"testing"

	"trine/internal/core"
)

const flushTakes = 400 * core.Microsecond

// flusher plays the synced road against clients in simulated time.
type flusher struct {
	spacing
	now     core.Time
	waits   int // writes
	flushed int // flushes so far
}

func (f *flusher) write(patient bool) {
	f.adds(f.now, &core.Write{Patient: patient, Entries: []core.Entry{{Data: make([]byte, 100)}}})
	f.waits++
}

// flush lets time pass until all that waits is flushed. comes is called for each 10 us.
func (f *flusher) flush(comes func()) {
	step := func(until func() core.Time) (waited bool) {
		for ; f.now < until(); f.now += 10 * core.Microsecond {
			waited = true
			comes()
		}
		return waited
	}
	if step(func() core.Time { return f.gap(f.now, f.waits) }) && f.now >= f.spacing.flushed+flushGap {
		f.waited(f.now)
	}
	f.flushes(f.now, 0)
	f.waits = 0
	f.flushed++
	end := f.now + flushTakes
	step(func() core.Time { return end })
}

// TestSteadyPublishersShareFlushes: 3,000 patient messages a second take a fraction of the flushes
// that the disk could make.
func TestSteadyPublishersShareFlushes(t *testing.T) {
	f := &flusher{now: core.Second}
	next := f.now
	comes := func() {
		for ; next <= f.now; next += core.Second / 3000 {
			f.write(true)
		}
	}
	for f.now < 2*core.Second {
		comes()
		if f.waits == 0 {
			f.now += 10 * core.Microsecond
			continue
		}
		f.flush(comes)
	}
	if f.flushed > 600 || f.flushed < 300 {
		t.Errorf("%d flushes in a second, should be 300 to 600", f.flushed)
	}
}

// TestGapsEndWhereNothingComesMeanwhile: who publishes ten messages and waits for their confirms is
// not held up for more than a hundredth of its time.
func TestGapsEndWhereNothingComesMeanwhile(t *testing.T) {
	f := &flusher{now: core.Second}
	const rounds = 10_000
	for range rounds {
		for range 10 {
			f.write(true)
		}
		f.flush(func() {})
	}
	if took := f.now - core.Second; took > rounds*flushTakes*101/100 {
		t.Errorf("%d rounds took %v, should be %v", rounds, took, rounds*flushTakes)
	}
}

// TestNobodyWaitsForAGapWhoWaitsForOneWrite, nor when much is to be written.
func TestNobodyWaitsForAGapWhoWaitsForOneWrite(t *testing.T) {
	f := &flusher{now: core.Second}
	f.write(true)
	f.flush(func() {})
	f.write(true)
	if f.gap(f.now, f.waits) == 0 {
		t.Error("a patient write does not wait for others")
	}
	f.write(false)
	if f.gap(f.now, f.waits) != 0 {
		t.Error("a write for which somebody waits is held up")
	}
	f.flush(func() {})
	for range gapBytesMax / 100 {
		f.write(true)
	}
	f.write(true)
	if f.gap(f.now, f.waits) != 0 {
		t.Errorf("%d bytes wait for a gap to end", f.bytes)
	}
}

func TestOnlyPatientWritesOnTheSyncedRoadLeaveTimeToHelp(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	for _, c := range []struct{ synced, patient, want bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		r := newRoad(m.Node, "", nil, nil)
		if c.synced {
			r.rest = m.disk.RecordFlush
		}
		r.spacing.flushed = never - flushGap // the gap cannot end during the test
		if r.start([]core.Write{{Patient: c.patient}}, true); r.inGap() != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
