package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/tests/support/testsize"
)

const (
	linkBandwidth = 25_000_000 // 200 Mbit/s
	liveRecord    = 10_000
	liveEvery     = 2 * core.Millisecond // a fifth of the link
	growthRecord  = 4_000
	growthEvery   = 2 * core.Millisecond
)

// busyLink is a scenario in which streams gain a replica on node 3, while clients write to these streams, and to
// another one whose writes wait for node 3.
type busyLink struct {
	name      string
	roundTrip core.Time
	policy    core.Policy
	streams   int
	backlog   int  // bytes, in all streams together
	record    int  // bytes
	idle      bool // the streams have been idle, so their backlog is no longer in memory
}

func TestCatchUpFillsTheLinkWithoutDelayingLiveWrites(t *testing.T) {
	t.Parallel()
	const ms = core.Millisecond
	raft, inSync := core.Majority(3), core.InSync(3, 2, core.FlushLazy)
	scenarios := []busyLink{
		{name: "Partition1ms", roundTrip: ms, policy: inSync, streams: 1, backlog: 30e6, record: 20_000},
		{name: "OnlyTails10ms", roundTrip: 10 * ms, policy: inSync, streams: 30, backlog: 30e6, record: 20_000},
	}
	for _, s := range testsize.Pick(scenarios, append(scenarios,
		busyLink{name: "Raft1ms", roundTrip: ms, policy: raft, streams: 1, backlog: 30e6, record: 20_000},
		busyLink{name: "Raft10ms", roundTrip: 10 * ms, policy: raft, streams: 1, backlog: 30e6, record: 20_000},
		busyLink{name: "Raft60ms", roundTrip: 60 * ms, policy: raft, streams: 1, backlog: 100e6, record: 100_000},
		busyLink{name: "Partition10ms", roundTrip: 10 * ms, policy: inSync, streams: 1, backlog: 30e6, record: 20_000},
		busyLink{name: "Partition60ms", roundTrip: 60 * ms, policy: inSync, streams: 1, backlog: 100e6, record: 100_000},
		busyLink{name: "LargeEntries1ms", roundTrip: ms, policy: inSync, streams: 1, backlog: 40e6, record: 5e6},
		busyLink{name: "ManyStreams10ms", roundTrip: 10 * ms, policy: inSync, streams: 2000, backlog: 30e6, record: 5_000, idle: true},
	)) {
		t.Run(s.name, s.run)
	}
}

func TestCatchUpKeepsTheRateLimits(t *testing.T) {
	t.Parallel()
	const rate, backlog = 500_000, 2_000_000
	for _, limit := range []core.Copying{{TakeBytesMax: rate}, {GiveBytesMax: rate}} {
		w := NewWorld(1, 3)
		w.opt.Copying = limit
		startAll(t, w)
		w.even, w.light, w.Trace = true, true, nil
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{1, 2}})
		writeRecords(t, w, []*core.Stream{st}, backlog, 10_000)
		w.Run(8 * core.Second)
		w.SetLatency(1, 3, 30*core.Millisecond)
		began := w.now
		w.Nodes[0].Ask(&request.Move{Name: "s", To: []core.NodeID{1, 3}, Done: func(error) {}})
		for w.filled < backlog {
			w.Run(10 * core.Millisecond)
			seconds := float64(w.now-began) / float64(core.Second)
			if got := float64(w.filled); got > rate*(seconds+0.3) || got < rate*(seconds-1) {
				t.Fatalf("%+v: %d bytes were sent in %.2f s", limit, w.filled, seconds)
			}
		}
	}
}

// Entries that a leader still has in memory are sent as appends, which a commit may be waiting for.
func TestRateLimitsExemptOnlyEntriesInMemory(t *testing.T) {
	t.Parallel()
	for idle, wantMoved := range map[core.Time]bool{0: true, 8 * core.Second: false} {
		w := NewWorld(1, 3)
		w.opt.TailBytes, w.opt.TailsBytes = 4<<20, shard.TailsBytes
		w.opt.Copying = core.Copying{TakeBytesMax: 10_000, GiveBytesMax: 10_000}
		startAll(t, w)
		w.even, w.light, w.Trace = true, true, nil
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{1, 2}})
		writeRecords(t, w, []*core.Stream{st}, 3_000_000, 100_000)
		w.Run(idle)
		w.Nodes[0].Ask(&request.Move{Name: "s", To: []core.NodeID{1, 3}, Done: func(error) {}})
		w.Run(5 * core.Second)
		members := w.Nodes[0].Streams["s"].Members
		if moved := len(members) == 2 && members[1].Node == 3; moved != wantMoved {
			t.Errorf("idle for %v: moved = %v, want %v", idle, moved, wantMoved)
		}
	}
}

// writeRecords writes a number of bytes in records of one size, and returns the exact amount.
func writeRecords(t *testing.T, w *World, streams []*core.Stream, bytes, record int) int {
	l := startPacedLoad(t, w, streams, record, core.Time(record)*5) // 200 MB/s
	w.Until(core.Minute, func() bool { return int(l.sent)*record >= bytes })
	l.stopped = true
	return int(l.sent) * record
}

// pacedLoad appends records on schedule, to its streams in turn, and records their latency.
type pacedLoad struct {
	clock
	sent    uint64
	stopped bool
}

func startPacedLoad(t *testing.T, w *World, streams []*core.Stream, size int, every core.Time) *pacedLoad {
	l := &pacedLoad{clock: clock{w: w, due: map[uint64]core.Time{}, t: t}}
	value := make([]byte, size)
	var next func()
	next = func() {
		if l.stopped {
			return
		}
		l.due[l.sent] = w.now
		w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: streams[int(l.sent)%len(streams)].ID, Token: l.sent,
			To: &l.clock, Records: []core.Record{{Stamp: -1, Value: value}}}}})
		l.sent++
		w.After(every, next)
	}
	next()
	return l
}

func (s busyLink) run(t *testing.T) {
	w := start(t, 1, 4)
	w.even, w.light, w.Trace = true, true, nil
	leader := w.Nodes[0]
	var streams []*core.Stream
	for i := range s.streams {
		streams = append(streams, define(t, w, leader, core.Definition{Name: fmt.Sprint("s", i), Policy: s.policy,
			At: []core.NodeID{1, 2, 4}}))
	}
	mirror := define(t, w, leader, core.Definition{Name: "live", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{1, 3}})
	ledEverywhere(w, "live")
	w.SetLatency(1, 3, s.roundTrip/2)
	w.SetBandwidth(1, 3, linkBandwidth)
	backlog := writeRecords(t, w, streams, s.backlog, s.record)
	if s.idle {
		w.Run(8 * core.Second)
	}
	live := startPacedLoad(t, w, []*core.Stream{mirror}, liveRecord, liveEvery)
	growth := startPacedLoad(t, w, streams[:min(len(streams), 30)], growthRecord, growthEvery)
	w.Run(core.Second)
	before := live.at(0.99)

	live.delay, growth.delay = nil, nil
	began, liveBefore := w.now, live.sent
	for _, st := range streams {
		leader.Ask(&request.Move{Name: st.Name, To: []core.NodeID{1, 2, 3}, Done: func(error) {}})
	}
	for !holdsAllBut(w.Nodes[2], leader, core.Offset((2*s.roundTrip+20*core.Millisecond)/growthEvery)) {
		if w.Run(20 * core.Millisecond); w.now-began > 30*core.Second {
			t.Fatal("node 3 has not caught up after 30 s")
		}
	}
	took, during := w.now-began, live.at(0.99)
	free := linkBandwidth*float64(took)/float64(core.Second) - float64((live.sent-liveBefore)*liveRecord)
	share := float64(backlog+int(growth.sent)*growthRecord) / free
	t.Logf("caught up in %d ms, with %.0f %% of the free bandwidth; p99 %d us before, %d us during",
		took/core.Millisecond, 100*share, before/core.Microsecond, during/core.Microsecond)
	if share < 0.8 {
		t.Errorf("the catch-up used %.0f %% of the free bandwidth, want at least 80 %%", 100*share)
	}
	if during > 2*before {
		t.Errorf("the p99 of live writes rose from %d us to %d us", before/core.Microsecond, during/core.Microsecond)
	}
	joined := func() bool {
		st := leader.Streams["s0"]
		return len(st.Members) == 3 && st.Members[2].Node == 3 && st.InSyncCount() == 3
	}
	if !w.Until(10*core.Second, joined) {
		t.Errorf("node 3 has not joined under load: %+v", leader.Streams["s0"])
	}
	// These writes can have to wait for node 3 from now on, but not for its backlog.
	if own := growth.at(0.99); own > 2*before {
		t.Errorf("the p99 of writes to the streams that caught up is %d us; the link needs %d us", own/core.Microsecond, before/core.Microsecond)
	}
}

// holdsAllBut reports whether a follower lacks at most a number of records of the streams other than "live".
func holdsAllBut(follower, leader *Node, records core.Offset) bool {
	for _, d := range leader.sh.Digests() {
		if d.Name[0] == 's' {
			records -= d.Next
		}
	}
	for _, d := range follower.sh.Digests() {
		if d.Name[0] == 's' {
			records += d.Next
		}
	}
	return records >= 0
}
