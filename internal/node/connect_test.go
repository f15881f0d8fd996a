package node

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

// unusedShard is a data shard that owns no stream.
type unusedShard struct{}

func (unusedShard) Step(core.Now, []shard.Event, *shard.Turn) {}
func (unusedShard) WakeAt() core.Time                         { return 0 }
func (unusedShard) Held() int                                 { return 0 }

// offering returns enough shards for a node to offer so many bulk connections. The script still gets all events.
func offering(bulk int) shards {
	return shards{data: slices.Repeat([]dataShard{unusedShard{}}, 2*bulk), router: shard.Router{}}
}

// pairOffering starts nodes 1 and 2, which offer these numbers of bulk connections, and waits for their link.
func pairOffering(t *testing.T, first, second int, secret string) (a, b *member) {
	t.Helper()
	free := freeAddresses(t, 2)
	at := map[core.NodeID]string{1: free[0], 2: free[1]}
	a = mustStart(t, setup{id: 1, listen: at[1], peers: at, shards: offering(first), secret: secret, patient: true})
	b = mustStart(t, setup{id: 2, listen: at[2], peers: at, shards: offering(second), secret: secret, patient: true})
	eventually(t, "the link is up", func() bool { return a.script.count("up 2") == 1 && b.script.count("up 1") == 1 }, a, b)
	return a, b
}

// onlyLink waits for the member's link and returns it.
func (m *member) onlyLink(t *testing.T) *link {
	t.Helper()
	var links []*link
	eventually(t, "the link is up", func() bool { links = m.peers.links(); return len(links) == 1 }, m)
	return links[0]
}

// entrySizes cover copied and referenced payloads, and messages of one and of several frames.
var entrySizes = []int{10, 3000, 15_000, 70_000, 10, 10, 2*largeBuffer + 1, 20_000}

// sendAppends sends one append of each size for each stream, with a goroutine and an outbox per stream.
func sendAppends(k *link, streams int, data []byte) {
	var wait sync.WaitGroup
	for stream := range streams {
		wait.Go(func() {
			var o outbox
			for i, size := range entrySizes {
				m := &core.Replicate{Stream: core.StreamID(stream), Type: core.RepAppend, Index: core.Index(i),
					Entries: []core.Entry{{Kind: core.EntryBatch, Data: data[stream : stream+size]}}}
				o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: m})
				o.flush(i%4 != 3)
			}
		})
	}
	wait.Wait()
}

// expectAppends waits for what sendAppends has sent, and checks its order and content.
func expectAppends(t *testing.T, m *member, from core.NodeID, streams int, data []byte) {
	t.Helper()
	line := fmt.Sprintf("message %d *core.Replicate", from)
	eventually(t, "all appends arrive", func() bool { return m.script.count(line) == streams*len(entrySizes) }, m)
	next := make([]core.Index, streams)
	for _, e := range m.script.events() {
		if r, ok := e.Msg.(*core.Replicate); ok {
			if r.Index != next[r.Stream] || !bytes.Equal(r.Entries[0].Data, data[r.Stream:][:entrySizes[r.Index]]) {
				t.Fatalf("stream %d: append %d is corrupt or out of order (expected %d)", r.Stream, r.Index, next[r.Stream])
			}
			next[r.Stream]++
		}
	}
}

func TestNodesAgreeOnBulkConnectionsAndKeepEachStreamInOrder(t *testing.T) {
	const streams = 9
	data := make([]byte, slices.Max(entrySizes)+streams)
	for i := range data {
		data[i] = byte(i % 251)
	}
	for _, c := range []struct {
		dialer, listener, want int
		secret                 string
	}{{1, 4, 1, ""}, {4, 1, 1, ""}, {pace.BulkMax, 3, 3, ""}, {4, pace.BulkMax, 4, "a secret of two nodes"}} {
		t.Run(fmt.Sprintf("%d and %d", c.dialer, c.listener), func(t *testing.T) {
			a, b := pairOffering(t, c.dialer, c.listener, c.secret)
			for _, m := range []*member{a, b} {
				k := m.onlyLink(t)
				if got := len(k.lanes) - 1; got != c.want {
					t.Fatalf("node %d has %d bulk connections, want %d", m.self.Node, got, c.want)
				}
				sendAppends(k, streams, data)
			}
			expectAppends(t, b, 1, streams, data)
			expectAppends(t, a, 2, streams, data)
			eventually(t, "no memory is counted", func() bool {
				return a.memory.unsent.Load() == 0 && a.onlyLink(t).pending.Load() == 0
			})
		})
	}
}

func TestBlockedBulkConnectionDoesNotDelayTheOthers(t *testing.T) {
	a, b := pairOffering(t, 4, 4, "")
	k, blocked := a.onlyLink(t), core.StreamID(2)
	lane := k.lanes[1+pace.Bucket(blocked, 4)]
	lane.writeMu.Lock()
	unblock := sync.OnceFunc(lane.writeMu.Unlock)
	defer unblock()
	var o outbox
	others := 0
	for id := blocked; id < 20; id++ {
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Lends{Stream: id}})
		if pace.Bucket(id, 4) != pace.Bucket(blocked, 4) {
			others++
		}
	}
	o.flush(true)
	const line = "message 1 *core.Lends"
	eventually(t, "the other streams arrive", func() bool { return b.script.count(line) == others }, a, b)
	unblock()
	eventually(t, "all streams arrive", func() bool { return b.script.count(line) == 18 }, a, b)
}

func TestLinkEndsAndReturnsWhenAnyConnectionBreaks(t *testing.T) {
	a, b := pairOffering(t, 3, 3, "")
	for i := range 4 {
		old := []*link{a.onlyLink(t), b.onlyLink(t)}
		old[i%2].lanes[i].conn.Close()
		eventually(t, "the link is up again", func() bool {
			return a.script.count("up 2") == i+2 && b.script.count("up 1") == i+2
		}, a, b)
		for _, k := range old {
			for j, l := range k.lanes {
				if l.conn.SetDeadline(time.Time{}) == nil {
					t.Errorf("connection %d is open after connection %d broke", j, i)
				}
			}
		}
	}
}

func TestUnsentLimitAppliesToTheWholeLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, _ := pairOffering(t, 4, 4, "")
		k := a.onlyLink(t)
		for _, l := range k.lanes {
			l.writeMu.Lock()
			defer l.writeMu.Unlock()
		}
		var o outbox
		entries := []core.Entry{{Kind: core.EntryBatch, Data: make([]byte, mebibyte)}}
		for id := range core.StreamID(pendingMax/mebibyte + 1) {
			o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Filled{Stream: id, Entries: entries}})
		}
		if a.logged.has("send buffer is full") {
			t.Fatal("a burst ended the link before its writers could run")
		}
		time.Sleep(time.Duration(pendingGrace) + time.Millisecond)
		if o.send(k, &shard.Send{Msg: &core.Beat{}}); !a.logged.has("send buffer is full") {
			t.Error("the link is still up")
		}
	})
}

func TestReaderReassemblesLargeControlMessages(t *testing.T) {
	a, b := pairOffering(t, 1, 1, "")
	var o outbox
	var sent [][]byte
	for i := range 12 {
		sent = append(sent, bytes.Repeat([]byte{byte(i), 1, 2}, i*2500+1))
		o.send(a.onlyLink(t), &shard.Send{Msg: &core.Request{ID: uint64(i), Body: &core.Propose{Command: sent[i]}}})
	}
	o.flush(false)
	eventually(t, "all arrive", func() bool { return b.script.count("message 1 *core.Request") == len(sent) }, a, b)
	for _, e := range b.script.events() {
		if r, ok := e.Msg.(*core.Request); ok && !bytes.Equal(r.Body.(*core.Propose).Command, sent[r.ID]) {
			t.Errorf("message %d is corrupt", r.ID)
		}
	}
}

// openLane performs the dialer's side of one connection's handshake.
func openLane(t *testing.T, m *member, h wire.Hello) net.Conn {
	t.Helper()
	c := dial(t, m.Address())
	c.SetDeadline(time.Now().Add(30 * time.Second))
	c.Write(wire.AppendGo(wire.AppendHello(nil, h), wire.Version))
	if answer, err := readHello(c); err != nil || answer.Refusal != wire.Accepted {
		t.Fatalf("the answer is %+v, %v", answer, err)
	}
	return c
}

func TestListenerValidatesBulkConnections(t *testing.T) {
	free := freeAddresses(t, 1)
	m := mustStart(t, setup{id: 2, peers: map[core.NodeID]string{1: free[0]}, shards: offering(4), patient: true})
	hello := func(id uint64, purpose wire.Purpose, count, index int) wire.Hello {
		return wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Knows: core.ClusterVersion, Cluster: 5, Calls: 2, Link: id,
			Peer: core.Peer{Node: 1, Disk: 101, Incarnation: 9}, Purpose: purpose, Bulk: count, BulkIndex: index}
	}
	for _, c := range [][2]int{{2, 2}, {2, -1}, {0, 1}, {pace.BulkMax + 1, 0}} {
		answer := call(t, m.Address(), hello(1, wire.ForBulk, c[0], c[1]))
		if answer.Refusal != wire.Misplaced || !strings.Contains(answer.Text, "invalid bulk connection") {
			t.Errorf("connection %d of %d: the answer is %v, %q", c[1], c[0], answer.Refusal, answer.Text)
		}
	}

	abandoned := openLane(t, m, hello(1, wire.ForBulk, 4, 3))
	p := m.peers.get(1, "", false)
	eventually(t, "the connection waits for the others", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.partial != nil
	}, m)
	// Earlier releases send no number, and open one bulk connection.
	openLane(t, m, hello(2, wire.ForControl, 0, 0))
	openLane(t, m, hello(2, wire.ForBulk, 0, 0))
	if got := len(m.onlyLink(t).lanes); got != 2 {
		t.Errorf("the link to an earlier release has %d connections", got)
	}
	if _, err := abandoned.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("reading from a connection of an abandoned link: %v", err)
	}
}

func TestBulkConnectionsFollowLoopsAndClusterSize(t *testing.T) {
	for _, c := range []struct{ loops, peers, want int }{
		{0, 2, 1}, {1, 2, 1}, {3, 2, 1}, {4, 2, 2}, {8, 0, 4}, {8, 2, 4}, {32, 4, 8}, {32, 8, 4}, {32, 16, 2}, {32, 29, 1},
		{32, 100, 1},
	} {
		if got := bulkConnections(c.loops, c.peers); got != c.want {
			t.Errorf("%d loops and %d peers: %d connections, want %d", c.loops, c.peers, got, c.want)
		}
	}
}
