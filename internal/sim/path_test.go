package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// bareLink connects two nodes that run no shards, and records when messages arrive at the second.
type bareLink struct {
	*wire
	sent    core.StreamID
	order   []core.StreamID
	arrived map[core.StreamID]core.Time // since the link was created
	began   core.Time
}

func newBareLink(bulk int) *bareLink {
	w := NewWorld(1, 2)
	w.even = true
	for _, n := range w.Nodes {
		n.up, n.paused = true, true
	}
	l := &bareLink{wire: w.wire(1, 2), arrived: map[core.StreamID]core.Time{}, began: w.now}
	l.up, l.bulk = true, bulk
	return l
}

// post sends a message of about size bytes from node 1, and returns its number.
func (l *bareLink) post(connection, size int) core.StreamID {
	l.sent++
	l.sendOn(l.a, connection, &core.Replicate{Stream: l.sent, Type: core.RepCheckpoint,
		Checkpoint: &core.Checkpoint{Machine: make([]byte, size)}})
	return l.sent
}

func (l *bareLink) run(d core.Time) {
	l.w.Until(d, func() bool {
		for _, e := range l.b.in {
			if m, ok := e.Msg.(*core.Replicate); ok {
				l.order, l.arrived[m.Stream] = append(l.order, m.Stream), l.w.now-l.began
			}
		}
		l.b.in = nil
		return false
	})
}

func (l *bareLink) expect(t *testing.T, what string, id core.StreamID, fromMs, toMs core.Time) {
	t.Helper()
	if at, ok := l.arrived[id]; !ok || at < fromMs*core.Millisecond || at > toMs*core.Millisecond {
		t.Errorf("%s: arrived %v, after %s; want %d to %d ms", what, ok, seconds(at), fromMs, toMs)
	}
}

func TestConnectionsShareTheBandwidth(t *testing.T) {
	l := newBareLink(2)
	l.w.SetBandwidth(1, 2, 1e6)
	l.w.SetLatency(1, 2, 100*core.Millisecond)
	long, short := l.post(1, 3e6), l.post(2, 1e6)
	l.run(core.Second)
	heartbeat := l.post(0, 10)
	l.run(5 * core.Second)
	l.expect(t, "1 MB at half of the bandwidth", short, 2100, 2130)
	l.expect(t, "3 MB beside 1 MB", long, 4100, 4110)
	l.expect(t, "a control message behind the router's queue", heartbeat, 1110, 1125)
}

func TestLargePacketBlocksItsConnectionUntilTheLinkEnds(t *testing.T) {
	l := newBareLink(1)
	l.w.DropLarger(1, 2, 1000)
	before, _, _, control := l.post(1, 10), l.post(1, 2000), l.post(1, 10), l.post(0, 10)
	l.run(2900 * core.Millisecond)
	if slices.Sort(l.order); !l.up || !slices.Equal(l.order, []core.StreamID{before, control}) {
		t.Fatalf("up: %v, arrived: %v", l.up, l.order)
	}
	if l.run(200 * core.Millisecond); l.up {
		t.Fatal("the write did not time out")
	}
	l.up = true
	small := l.post(1, 600)
	l.post(1, 600) // in the same packet
	if l.run(core.Second); !slices.Equal(l.order[2:], []core.StreamID{small}) {
		t.Errorf("the new connection delivered %v", l.order[2:])
	}
}

func TestStalledConnectionContinuesAfterReconnect(t *testing.T) {
	l := newBareLink(2)
	l.w.StallConnection(1, 2, 2)
	l.w.StallConnection(2, 1, 1)
	stalled, other := l.post(2, 10), l.post(1, 10)
	l.run(core.Second)
	l.w.Reconnect(1, 2)
	l.run(5 * core.Second)
	l.expect(t, "the other connection", other, 0, 1)
	l.expect(t, "the stalled connection", stalled, 1000, 1001)
	if !l.up {
		t.Error("the link ended")
	}
}

func TestLossAndShortCutsKeepTheOrderOfAConnection(t *testing.T) {
	l := newBareLink(1)
	l.w.SetLatency(1, 2, 150*core.Millisecond)
	l.w.SetBandwidth(1, 2, 1e6)
	l.w.LosePackets(1, 2, 20)
	for i := range 500 {
		l.post(1, 5000)
		if l.cutAB = i%50 == 49; i%50 == 0 {
			l.heal()
		}
		l.run(10 * core.Millisecond)
	}
	l.heal()
	l.run(10 * core.Second)
	if lost := l.w.Fired[packetLost]; len(l.order) != 500 || !slices.IsSorted(l.order) || lost < 20 || lost > 80 {
		t.Errorf("%d of 2000 packets were lost; arrived: %v", lost, l.order)
	}
}

func TestFailedRetransmissionsEndTheLink(t *testing.T) {
	l := newBareLink(1)
	l.w.LosePackets(1, 2, 1000)
	l.post(1, 10)
	l.run(2900 * core.Millisecond)
	if !l.up {
		t.Fatal("the link ended before the write timeout")
	}
	l.run(200 * core.Millisecond)
	if l.up {
		t.Error("the write did not time out")
	}
}

func TestLatencyDelaysHandshakes(t *testing.T) {
	w := start(t, 1, 3)
	w.SetLatency(1, 2, 100*core.Millisecond)
	l, began := w.wire(1, 2), w.now
	l.end("test")
	w.Until(5*core.Second, func() bool { return l.up })
	if took := w.now - began; took < core.Second || took > 1110*core.Millisecond { // with a pause between attempts
		t.Errorf("the reset and the handshake took %s, want ten trips of 100 ms", seconds(took))
	}
}
