package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

// read subscribes to a stream and starts to read it.
func (c *conn) read(stream string, o ReadOptions, want ...string) {
	c.f.t.Helper()
	c.call(func() {
		c.start("subscribe " + stream)
		cs := c.cs
		cs.Seek(o, func(err error) {
			if err != nil {
				c.note(err)
			}
			cs.Read()
		})
	}, want...)
}

var fromFirst = ReadOptions{Start: Start{Kind: StartFirst}}

// fillStream creates the stream s with the batches "a b", "c" and "d e", at intervals of a second.
func (f *fixture) fillStream() {
	f.admin.must("queue s x-queue-type=stream")
	for _, batch := range []string{"publish - s a; publish - s b", "publish - s c x-stream-filter-value=red", "publish - s d; publish - s e"} {
		f.admin.send(batch)
		f.admin.take()
		f.advance(1000)
	}
}

func (f *fixture) trim(queue string, before core.Offset) {
	f.node.Log().Trim(core.Trim{Stream: f.queue(queue).Stream.ID, Before: before}, func(core.Offset, error) {})
	f.settle()
}

func TestStreamCountsOnlyRetainedMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		for _, start := range []core.Offset{0, 2, 3} {
			f.trim("s", start)
			c.do("inspect s", fmt.Sprintf("s: %d ready, 0 consumers", 5-start))
		}
	})
}

func TestStreamIsReadFromTheRequestedPosition(t *testing.T) {
	for arguments, want := range map[string]string{"": "f g", "x-stream-offset=next": "f g", "x-stream-offset=first": "a b c d e f g",
		"x-stream-offset=last": "d e f g", "x-stream-offset=1": "b c d e f g", "x-stream-offset=6": "g", "x-stream-offset=-3": "a b c d e f g",
		"x-stream-offset=2s": "c d e f g", "timestamp": "d e f g", "future": "f g", "or-next": "f g", "x-stream-offset=first x-stream-filter=red": "c"} {
		run(t, func(f *fixture, c *conn) {
			f.fillStream()
			now := c.Now().Wall
			o := ReadOptionsOf(argumentsOf(arguments), now)
			switch arguments {
			case "timestamp":
				o.Start = StartOf(wire.Table(nil).PutTime("x-stream-offset", int64(now/1000-1)), now)
			case "future":
				o.Start = Start{Kind: StartTime, Time: now + 1}
			case "or-next":
				o.Start = Start{Kind: StartOffsetOrNext, Offset: 6}
			}
			c.must("subscribe s")
			c.event(func() { c.cs.Seek(o, func(error) { c.cs.Read() }) })
			f.settle()
			f.admin.must("publish - s f; publish - s g")
			f.equal(arguments, strings.Join(c.take(), " "), want)
			f.equal("position", c.cs.Position(), 7)
		})
	}
}

func TestStreamReaderContinuesAfterInterruptions(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		byTime := ReadOptions{Start: Start{Kind: StartTime, Time: 1}}
		f.failNext("find", failure(core.Unavailable), nil, failure(core.Unavailable), failure(core.Unavailable))
		c.read("s", byTime, timedOut)
		c.must("detach")
		c.read("s", byTime, timedOut)
		findEnd := func() { c.cs.FindEnd(result[core.Offset](c)) }
		c.call(findEnd, timedOut)
		c.call(findEnd, "5")
		f.called("read")
		c.must("detach")

		f.failNext("read", failure(core.Unavailable))
		c.read("s", ReadOptions{Start: Start{Kind: StartOffset, Offset: 3}})
		f.advance(199)
		c.event(func() { c.TickAt(c.Tick(c.Now())) })
		c.expect()
		f.advance(1)
		c.expect("d", "e")
		f.equal("time of the event and next tick", []core.Time{c.EventTime(), c.tickAt}, []core.Time{c.Now().Mono, 0})
		f.called("undecodable")
		f.advance(1)
		f.admin.must("publish - s -")
		f.equal("time of a read", c.EventTime(), c.Now().Mono)
		c.expect("")
		c.must("detach; subscribe s")
		c.cs.opts.OnReadable = c.finished
		c.call(func() { c.Drained(c.Now()); c.cs.Seek(fromFirst, c.done); c.Drained(c.Now()) }, "ok") // it is not readable yet
		c.do("detach", "finished")

		c.out.B = make([]byte, WindowBytes)
		c.read("s", fromFirst)
		f.trim("s", 2)
		c.out.B = c.out.B[1:]
		c.event(func() { c.Drained(c.Now()) })
		c.expect("c", "d", "e", "")

		f.node.Garble(f.queue("s").Stream.Name)
		f.admin.must("publish - s f")
		f.called("undecodable", "6")
		f.node.Garble("")
		f.admin.must("publish - s g")
		f.advance(200)
		c.expect("g")

		other := f.connect(AMQP091, "ann")
		f.failNext("read", failure(core.NotExist))
		other.read("s", fromFirst, "canceled: "+notFound)
		other.must("queue t x-queue-type=stream; subscribe t; subscribe s")
		f.admin.must("delete s")
		c.expect("canceled: " + notFound)
		other.expect("canceled: NOT_FOUND - no queue 's'*")
		f.equal("state of a detached consumer", fmt.Sprint(c.cs.Position(), c.cs.Reading(), c.cs.Entries()), "-1 false []")
		c.call(func() { c.cs.Advance(1); c.cs.Read() })
		f.called("detach")
	})
}

func TestStreamReaderReturnsToATruncation(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		name, early := f.queue("s").Stream.Name, f.connect(AMQP091, "ann")
		f.put(core.Change{Stream: name, Alter: &core.Alteration{Policy: new(core.Mirror(3, core.FlushLazy))}})
		early.out.B = make([]byte, WindowBytes)
		early.read("s", ReadOptions{Start: Start{Kind: StartOffset, Offset: 1}})
		stale := f.delayNext("read")
		c.read("s", ReadOptions{Start: Start{Kind: StartOffset, Offset: 4}})
		f.node.Truncate(name, 2)
		f.admin.must("publish - s x; publish - s y; publish - s z")
		stale(nil) // its answer begins at z
		f.failNext("find", failure(core.Unavailable))
		f.advance(200)
		c.expect()
		resolved := f.delayNext("find")
		f.advance(200)
		f.equal("reading", c.cs.Reading(), true)
		resolved(nil)
		c.expect("x", "y", "z")
		early.out.B = nil
		early.event(func() { early.Drained(early.Now()) })
		early.expect("b", "x", "y", "z")
		early.must("detach")
		early.read("s", ReadOptions{Start: Start{Kind: StartOffset, Offset: 4}}, "z")
		early.must("detach")

		freed := false
		f.api.editAnswer = func(a *core.ReadAnswer) { // this node does not know the new epoch yet
			a.Epoch, a.Lent = a.Epoch+1, &core.Lent{Back: []func(){func() { freed = true }}}
		}
		f.admin.must("publish - s n")
		c.expect()
		f.equal("freed", freed, true)
		f.api.editAnswer = nil
		f.advance(200)
		c.expect("n")
	})
}

func TestLookupInTieredStorageIsLeftToTheFirstRead(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		f.api.editFound = func(find core.Find, found *core.Found) {
			if find.Kind == core.FindStamp {
				found.Remote, f.api.editFound = &core.Remote{Start: 1}, nil
			}
		}
		f.failNext("find", nil, nil)
		outage := f.delayNext("find")
		c.read("s", ReadOptions{Start: Start{Kind: StartTime, Time: c.Now().Wall - 1000}})
		f.equal("busy, reading, position", []any{c.ch.Busy(), c.cs.Reading(), c.cs.Position()}, "[false true 1]")
		outage(failure(core.Unavailable))
		f.advance(200)
		c.expect("d", "e")
	})
}

func TestUndeliveredEntriesAreChargedToTheBudget(t *testing.T) {
	const size = 40_000 // it is decoded on another goroutine
	const cost = size + 1000
	budget := socket.NewBudget(4 * 2 * cost)
	run(t, func(f *fixture, c *conn) {
		f.admin.must(fmt.Sprint("queue s x-queue-type=stream; publish - s a size=", size))
		kept := func(want int) {
			t.Helper()
			f.equal("kept reads", []int64{budget.Used() / size, int64(c.readers.keptBytes / size)}, []int{want, want})
		}
		var readers []*Consumer
		for i := range 3 {
			c.read("s slow", fromFirst)
			readers = append(readers, c.cs)
			f.equal("entries and position", []int{len(c.cs.Entries()), int(c.cs.Position())}, []int{1 - i/2, 0})
		}
		kept(2)
		f.calls("")
		c.call(readers[0].Read)
		f.called("read")
		c.call(func() { readers[0].Advance(0); readers[1].Advance(1) })
		kept(1)
		f.equal("positions", []core.Offset{readers[0].Position(), readers[1].Position()}, "[0 1]")
		budget.Account().Add(memory.Reads, size/2)
		c.call(readers[2].Read)
		kept(1)
		c.call(func() { readers[0].Rewind(0) })
		kept(0)
		c.call(readers[2].Read)
		kept(1)
		c.call(func() { readers[2].Seek(fromFirst, c.done) }, "ok")
		kept(0)
		stale := f.delayNext("read")
		c.call(func() { readers[2].Read(); readers[2].Read(); readers[2].Seek(ReadOptions{}, c.done) }, "ok")
		stale(nil)
		kept(0)
		c.call(readers[0].Read)
		kept(1)
		budget.Account().Add(memory.Reads, -size/2)
		budget.Resize(1 << 40)
		f.equal("connection's limit", []bool{c.CanKeep(keptBytesMax - c.readers.keptBytes), c.CanKeep(keptBytesMax - c.readers.keptBytes + 1)}, "[true false]")
		f.equal("decoding goroutines", len(f.b.decodeSlots), 0)
	}, func(_ *fixture, o *Options) { o.Budget = budget })
}

func TestBacklogOnAnotherNodeIsReadInLargerParts(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("remote", topology.Label{Node: 2, Kind: topology.Stream}, core.Owner{})
		f.admin.must("queue local x-queue-type=stream; publish - local a; publish - local b; publish - remote a size=999; publish - remote b")
		second := func(stream, want string) (release func(error)) {
			t.Helper()
			c.must("subscribe " + stream + " slow")
			c.call(func() { c.cs.Seek(fromFirst, func(error) { c.cs.SetReadBytes(1); c.cs.Read() }) })
			f.equal("behind", c.cs.Behind(), true)
			f.calls("")
			release = f.delayNext("read")
			c.call(func() { c.cs.Advance(1); c.cs.Read() })
			f.called("read", want)
			return release
		}
		second("local", "Bytes:1 From:1 Local:true")(nil)
		second("remote", "Bytes:3* From:1")(nil)
		f.equal("behind", c.cs.Behind(), false)
	})
}

func batchAt(base core.Offset, records ...core.Record) []byte {
	var b record.Builder
	b.Reset(0, 0, 1)
	b.AddAll(records, nil)
	batch := b.Finish()
	record.SetBase(batch, base, 1)
	return batch
}

func TestDecodingStopsAtItsMemoryLimit(t *testing.T) {
	header := func(value string) []core.Header { return []core.Header{{Key: "h", Value: []byte(value)}} }
	small := batchAt(0, core.Record{Key: []byte("k"), Value: []byte("ab"), Headers: header("1")}, core.Record{Headers: header("22")})
	freed := false
	r := (&cursor{}).decode(core.ReadAnswer{Batches: [][]byte{small}, Stable: 3, Lent: &core.Lent{Back: []func(){func() { freed = true }}}})
	size := 2*(core.EntryOverhead+headerOverhead) + 8
	equal(t, "next, size, backlog, freed", []any{r.next, r.size, r.backlogBytes, freed}, []any{2, size, remoteReadBytesMax * len(small) / size, true})
	equal(t, "headers", []any{r.entries[0].Record.Headers, r.entries[1].Record.Headers}, []any{header("1"), header("22")})
	var fields wire.Fields
	_, err := fields.Read(r.entries[1].WithOffset(fields.Append(nil)))
	equal(t, "header with the offset", []any{fields.Headers.Any(), err}, "[map[x-stream-offset:1] <nil>]")

	half := core.Record{Value: make([]byte, decodeBytesMax/2-core.EntryOverhead)}
	r = (&cursor{}).decode(core.ReadAnswer{Batches: [][]byte{batchAt(0, half, half, core.Record{}), batchAt(3, core.Record{})}, Stable: 4})
	equal(t, "entries and next offset at the limit", []int{len(r.entries), int(r.next)}, "[2 2]")
	r = (&cursor{}).decode(core.ReadAnswer{Batches: [][]byte{small, {1}}, Stable: 4})
	equal(t, "entries, next offset, corrupt", []any{len(r.entries), r.next, r.corrupt, r.err != nil}, "[2 2 true true]")
	r = (&cursor{}).decode(core.ReadAnswer{Batches: [][]byte{batchOf('C', 1)}, Stable: 1})
	equal(t, "next offset after a marker", r.next, 1)
	r = (&cursor{position: position{next: 9}}).decode(core.ReadAnswer{Err: failure(core.OutOfRange), Start: 9})
	equal(t, "error beyond the end", r.err, "*injected failure")

	answer := core.ReadAnswer{Batches: [][]byte{small, batchAt(2, core.Record{}, core.Record{}), batchAt(4, core.Record{})}, Stable: 5}
	for _, row := range []struct {
		minimum, stopAt core.Offset
		err             error
		want            string
	}{
		{0, 9, nil, "[0 2 4] 5 30 0"}, {2, 9, nil, "[2 4] 5 20 0"}, {3, 9, nil, "[3 4] 5 20 0"},
		{0, 3, nil, fmt.Sprint("[0 2] 3 ", decodeBytesMax, " 0")}, {0, 9, errors.New("corrupt"), "[0] 2 10 0"},
	} {
		var starts []core.Offset
		cur := &cursor{minimum: row.minimum, ReadOptions: ReadOptions{OnBatch: func(b Batch) (core.Offset, int, error) {
			starts = append(starts, b.From)
			return min(b.Header.Next(), row.stopAt), 10, row.err
		}}}
		r = cur.decode(answer)
		equal(t, fmt.Sprintf("%+v", row), fmt.Sprint(starts, r.next, r.size, r.backlogBytes), row.want)
		equal(t, "corrupt", r.corrupt, row.err != nil)
	}
}

func TestBatchesAreDecodedEvenIfTheSocketCannotDoIt(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue s x-queue-type=stream; publish - s a size=40000")
		var ends []core.Offset
		c.read("s", ReadOptions{Start: fromFirst.Start, OnBatch: func(b Batch) (core.Offset, int, error) {
			ends = append(ends, b.End)
			return b.Header.Next(), 0, nil
		}})
		f.equal("decoded batches, pending", []any{ends, f.b.decodePending.Load()}, "[[1] false]")
		f.called("read", "Borrow:true *", "Borrow:true *")
		f.b.decodePending.Store(true)
		f.equal("scheduled and pending during another call", []bool{f.b.decodeLater(c.wire, nil), f.b.decodePending.Load()}, "[false true]")
	})
}

func TestStreamConsumersAreListedWithTheirLag(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		c.must("subscribe s")
		stream := f.connect(Stream, "ann")
		for _, state := range []ConsumerInfo{{Offset: 1}, {Offset: 9}, {Offset: 1, Inactive: true}} {
			stream.must("subscribe s")
			stream.cs.opts.Describe = func(info *ConsumerInfo) { info.Offset, info.Inactive = state.Offset, state.Inactive }
		}
		lags := func(ctx context.Context) (all []int64) {
			for info := range slices.Values(f.b.StreamConsumers(ctx)) {
				all = append(all, info.Lag)
			}
			return all
		}
		f.equal("lags", lags(context.Background()), "[3 0 0]")
		f.delayNext("find")
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		f.equal("lags without an answer", lags(ctx), "[0 0 0]")
	})
}
