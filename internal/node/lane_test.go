package node

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

func proposal(id, size int) *core.Request {
	return &core.Request{ID: uint64(id), Body: &core.Propose{Command: bytes.Repeat([]byte{byte(id), 1, 2}, size/3+1)}}
}

func filled(stream core.StreamID, size int) *core.Filled {
	return &core.Filled{Stream: stream, Entries: []core.Entry{{Kind: core.EntryBatch, Data: make([]byte, size)}}}
}

// choppedConn returns its data in pieces of the sizes that next chooses, and the last one together with io.EOF.
type choppedConn struct {
	net.Conn
	data []byte
	next func() int
}

func (c *choppedConn) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, io.ErrShortBuffer
	}
	n = copy(b[:min(len(b), c.next())], c.data)
	if c.data = c.data[n:]; len(c.data) == 0 {
		err = io.EOF
	}
	return n, err
}

func TestReaderDecodesMessagesHoweverTheyAreDivided(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		for seed := range uint64(24) {
			random, l := rand.New(rand.NewPCG(seed, 0)), k.lanes[seed%2]
			frame := wire.FrameMax(l.kind)
			conn := &choppedConn{Conn: l.conn, next: func() int { return 1 + random.IntN([]int{3000, frame, 100 * frame}[seed%3]) }}
			var sent []*core.Request
			for i := range 10 {
				sent = append(sent, proposal(i, random.IntN([]int{100, smallBuffer, frame / 2, 3 * frame}[random.IntN(4)])))
				conn.data, _ = wire.AppendFrames(conn.data, wire.Version, l.kind, sent[i])
			}
			size, r := len(conn.data), newLaneReader(l)
			l.conn = conn
			l.bytesRead.Store(0)
			time.Sleep(time.Second)
			for len(conn.data) > 0 {
				_, err := r.read()
				must(t, err)
				for _, e := range r.events {
					if got := e.Msg.(*core.Request); e.Peer != k.peer || !bytes.Equal(got.Body.(*core.Propose).Command, sent[0].Body.(*core.Propose).Command) {
						t.Fatalf("seed %d: message %d is corrupt", seed, sent[0].ID)
					}
					sent = sent[1:]
				}
			}
			_, err := r.read()
			check(t, "end", list(len(sent), err, l.bytesRead.Load(), k.heard.Load(), l.reading.Load(), len(r.retained), len(r.buffer) <= frame),
				list(0, io.EOF, size, int64(m.mono()), false, 0, true))
			l.conn = conn.Conn
		}
	})
}

func TestReadBufferGrowsOnlyForABusyBulkLane(t *testing.T) {
	simulate(t, func(t *testing.T) {
		k, far := idle(t, setup{}).addLink(t, 1, 1)
		for _, c := range []struct{ lane, burst, want int }{{0, 200, smallBuffer}, {1, 60, smallBuffer}, {1, 200, largeBuffer}} {
			r, read := newLaneReader(k.lanes[c.lane]), 0
			for range 5 {
				for range c.burst {
					b, _ := wire.AppendFrames(nil, wire.Version, r.kind, proposal(1, 100))
					far[c.lane].Write(b)
				}
				for read += c.burst; read > 0; read -= len(r.events) {
					_, err := r.read()
					must(t, err)
				}
			}
			r.makeRoom()
			check(t, list(c), list(len(r.buffer), r.to), list(c.want, 0))
		}
	})
}

func TestBulkReaderPausesWhileItsWindowIsExceeded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		wide, _ := m.addLink(t, 3, 8)
		k, _ := m.addLink(t, 1, 2)
		check(t, "windows", list(k.window, wide.window), list(windowBytes/2, windowMin))
		control, bulk := newLaneReader(k.lanes[0]), newLaneReader(k.lanes[1])
		control.owed.Store(2 * k.window)
		bulk.owed.Store(k.window + 2)
		continues := false
		resumed := background(func() { continues = control.awaitWindow() && bulk.awaitWindow() })
		for _, want := range []bool{false, true} {
			pass(0)
			bulk.pay(1)
			pass(0)
			check(t, "resumed", list(signaled(resumed), continues), list(want, want))
		}
		bulk.owed.Add(1)
		k.end(errEnded)
		check(t, "ended link", bulk.readAll(), errEnded)
	})
}

func TestReaderOwesEachByteOnceAndOnlyABulkReaderWrites(t *testing.T) {
	for lane := range 2 {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{})
			k, far := m.addLink(t, 1, 1)
			l, size := k.lanes[lane], int64(0)
			m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
				if in[0].Kind == shard.Message {
					check(t, "owed", l.owed.Load(), size)
					out.Writes = append(out.Writes, core.Write{})
				}
			}
			k.start()
			b, _ := wire.AppendFrames(nil, wire.Version, l.kind, proposal(1, 100))
			size = int64(len(b))
			for _, part := range [][]byte{b[:20], b[20:], b} {
				far[lane].Write(part)
				pass(0)
			}
			check(t, "messages, debt and writes", list(m.script.count("message 1 *core.Request"), l.owed.Load(), len(m.disk.written())), list(2, 0, 2*lane))
			k.of.mu.Lock()
			k.of.link = nil
			k.of.mu.Unlock()
			far[lane].Write(b)
			pass(0)
			check(t, "replaced link", list(m.script.count("message 1 *core.Request"), signaled(k.done)), "2 true")
		})
	}
}

func TestInvalidFrameOrFailedWriteEndsTheLink(t *testing.T) {
	for want, harm := range map[string]func(*link, *memConn){
		"invalid length":        func(_ *link, far *memConn) { io.WriteString(far, "\xff\xff\xff\xff") },
		"unexpected frame type": func(_ *link, far *memConn) { far.Write(wire.AppendGo(nil, wire.Version)) },
		"EOF":                   func(_ *link, far *memConn) { far.Close() },
		"broken pipe": func(k *link, far *memConn) {
			var o outbox
			far.net.locked(func() { far.net.failIn = 1 })
			o.add(k.lanes[1], filled(1, 20_000))
			o.flush(true)
		},
	} {
		simulateCase(t, want, func(t *testing.T) {
			m := idle(t, setup{})
			k, far := m.addLink(t, 1, 1)
			k.start()
			harm(k, far[1])
			pass(0)
			check(t, "events and log", list(m.queued(), m.logCount(want)), "down 1 gone=false 1")
		})
	}
}

func TestLaneCountsItsBacklogUntilItIsWritten(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, far := m.addLink(t, 1, 1)
		l := k.lanes[1]
		l.pending.Lane = core.LaneControl // without fragments, the writer takes everything at once
		expect := func(what string, unsent, weight int64) {
			t.Helper()
			held, _ := m.Memory()
			check(t, what, list(held/mebibyte, k.pending.Load()/mebibyte), list(unsent, weight))
		}
		must(t, l.add(filled(1, mebibyte-1000)))
		expect("below the threshold", 0, 0)
		must(t, l.add(filled(1, 1000)), l.add(filled(1, mebibyte/2)))
		expect("above the threshold", 1, 1)
		must(t, l.add(filled(1, 5*mebibyte)))
		expect("large message", 6, 5)
		check(t, "taken within a limit", list(l.take(l.pending.Len()-1), l.take(l.pending.Len())), "false true")
		expect("taken", 6, 0)
		must(t, l.add(filled(1, 2*mebibyte)), l.writeTaken())
		expect("written", 2, 2)
		check(t, "bytes", list(l.bytesWritten.Load(), l.unwritten, signaled(l.wake)), list(len(far[1].received), "[]", false))
		l.take(1 << 30)
		far[1].net.failIn = 1
		checkError(t, "failed write", l.writeAll(), "broken pipe")
		must(t, l.add(filled(1, mebibyte)))
		expect("not written", 3, 1)
		k.end(errEnded)
		k.of.wait.Add(1)
		l.write()
		must(t, l.add(filled(1, mebibyte)))
		l.take(1 << 30)
		l.release()
		check(t, "after the link has ended", m.memory.unsent.Load(), 0)
	})
}

func TestFragmentsKeepTheirWeightUntilTheEarlierBacklogIsTaken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		l := k.lanes[1]
		must(t, l.add(filled(1, 2*mebibyte)))
		writeOneBatch(t, l)
		first := l.pending.Len()
		must(t, l.add(filled(1, 2*mebibyte)))
		check(t, "weight of the second message", k.pending.Load(), l.pending.Len()-first)
		for second := l.pending.Len() - first; l.pending.Len() > 0; writeOneBatch(t, l) {
			check(t, "weight, memory, wake-up and socket", list(k.pending.Load() > 0, m.memory.unsent.Load(), signaled(l.wake), l.shallow),
				list(l.pending.Len() > second, l.pending.Len(), true, true))
		}
		writeOneBatch(t, l)
		check(t, "end", list(m.memory.unsent.Load(), signaled(l.wake), l.shallow), "0 false false")
	})
}

func TestLinkEndsIfItsBacklogStaysAboveTheLimit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		var o outbox
		sendAfter := func(what string, d core.Time, want string) {
			t.Helper()
			time.Sleep(time.Duration(d))
			o.send(k, &shard.Send{Msg: &core.Beat{}})
			check(t, what, m.queued(), want)
		}
		k.pending.Store(pendingMax)
		sendAfter("at the limit", 0, "")
		must(t, k.lanes[1].add(filled(1, mebibyte)))
		sendAfter("burst", core.Minute, "")
		sendAfter("end of the grace period", pendingGrace, "")
		k.lanes[1].take(1 << 30)
		k.pending.Add(1)
		sendAfter("second burst", core.Minute, "")
		check(t, "lanes to flush", len(o.lanes), 1)
		k.lanes[1].take(1 << 30)
		sendAfter("still full", pendingGrace+1, "down 1 gone=false")
		o.flush(false)
		check(t, "flush", list(signaled(k.lanes[0].wake), len(o.lanes), o.lanes[:1]), "true 0 [<nil>]")
	})
}

func TestSkipBytesLeavesTheRestOfTheParts(t *testing.T) {
	for n := range 7 {
		parts := skipBytes([][]byte{[]byte("ab"), []byte("c"), []byte("def")}, n)
		check(t, list(n, "bytes"), list(string(bytes.Join(parts, nil)), len(parts)), list("abcdef"[n:], []int{3, 3, 2, 1, 1, 1, 0}[n]))
	}
}

func TestOversizeMessageIsLoggedOnceForEachStream(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		m.view.publish(&shard.View{Streams: []*core.Stream{{ID: 7, Definition: core.Definition{Name: "a"}}, {ID: 8, Definition: core.Definition{Name: "b"}}}})
		for _, c := range []struct {
			m    core.Message
			size int
			want string
		}{
			{&core.Replicate{Stream: 8}, 1, "times=1 stream=b\n"},
			{&core.Lends{Stream: 7}, 1, "times=1 stream=a\n"},
			{&core.Filled{Stream: core.CatalogStream}, 1, `times=1 stream="cluster metadata"` + "\n"},
			{&core.Request{Body: &core.Enter{Stream: 7}}, 1, "times=1 stream=a\n"},
			{&core.Lends{Stream: 9}, 1, "times=1\n"},
		} {
			m.logged.b.Reset()
			m.oversized.said = nil
			for range 2 {
				new(outbox).refuseOversize(k.lanes[1], c.m, &wire.SizeError{Size: core.PeerMessageBytesMax + c.size})
			}
			check(t, m.logged.text(), list(m.logCount("\n"), m.logCount(c.want)), "1 1")
		}
	})
}
