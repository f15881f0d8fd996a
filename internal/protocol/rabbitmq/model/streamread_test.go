package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestStreamOffsetArgumentSelectsTheStart(t *testing.T) {
	for argument, want := range map[string]Start{
		"":                      {Kind: StartNext},
		"x-stream-offset=next":  {Kind: StartNext},
		"x-stream-offset=first": {Kind: StartFirst},
		"x-stream-offset=last":  {Kind: StartLast},
		"x-stream-offset=0":     {Kind: StartOffset},
		"x-stream-offset=2s":    {Kind: StartTime, Time: 7000},
	} {
		equal(t, "start for "+argument, StartOf(argumentsOf(argument), 9000), want)
	}
}

func TestStartTimeBeforeTheFirstMessageReadsTheWholeStream(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		c.read("s", ReadOptions{Start: Start{Kind: StartTime, Time: 1}}, "a", "b", "c", "d", "e")
	})
}

// offsetsReadFrom returns the offsets that a cursor delivers from a log, and whether it reaches the end. The log has
// the steps of batchOf, and a dot for an offset without a batch. Retention has removed the offsets before start.
func offsetsReadFrom(log string, start int, from position) (offsets []int, finished bool) {
	cur := &cursor{position: from}
	for range 2 * len(log) {
		a := core.ReadAnswer{Start: core.Offset(start), Stable: core.Offset(len(log))}
		if cur.position.next < a.Start {
			a.Err = failure(core.OutOfRange)
		}
		for i := int(cur.position.next); i < len(log) && a.Err == nil; i++ {
			if log[i] != '.' {
				batch := batchOf(rune(log[i]), 1)
				record.SetBase(batch, core.Offset(i), 1)
				a.Batches = append(a.Batches, batch)
			}
		}
		cur.apply(cur.decode(a))
		for _, e := range cur.entries {
			offsets = append(offsets, int(e.Offset))
		}
	}
	return offsets, cur.position == position{next: core.Offset(len(log))}
}

func TestBatchesWithoutMessagesAreSkippedInBothDirections(t *testing.T) {
	logs := []string{"p", "C", "_"}
	for i := 0; len(logs[i]) < 4; i++ {
		logs = append(logs, logs[i]+"p", logs[i]+"C", logs[i]+"_")
	}
	for _, log := range logs {
		for start := range len(log) {
			var all []int
			for i := start; i < len(log); i++ {
				if log[i] == 'p' {
					all = append(all, i)
				}
			}
			what := fmt.Sprintf("log %s that starts at %d", log, start)
			got, finished := offsetsReadFrom(log, start, position{})
			equal(t, "all messages of "+what, []any{got, finished}, []any{all, true})
			got, finished = offsetsReadFrom(log, start, position{next: core.Offset(len(log) - 1), rewind: true})
			equal(t, "last message of "+what, []any{got, finished}, []any{all[max(len(all)-1, 0):], true})
		}
	}
	_, finished := offsetsReadFrom("p.C", 0, position{next: 2, rewind: true})
	equal(t, "finished after a gap in the offsets", finished, true)
}

func TestSearchForTheLastMessageStopsAtTheStartOfTheStream(t *testing.T) {
	marker := batchOf('C', 1)
	record.SetBase(marker, 3, 1)
	cur := &cursor{position: position{next: 3, rewind: true}}
	r := cur.decode(core.ReadAnswer{Batches: [][]byte{marker}, Start: 3, Stable: 4})
	equal(t, "position", r.position, position{next: 4})
}

func TestLastBatchIsDeliveredWithoutItsDeletedRecords(t *testing.T) {
	cur := &cursor{position: position{next: 2, rewind: true}}
	batch := batchAt(0, core.Record{}, core.Record{}, core.Record{})
	cur.apply(cur.decode(core.ReadAnswer{Batches: [][]byte{batch}, Start: 1, Stable: 3}))
	equal(t, "first offset", cur.entries[0].Offset, core.Offset(1))
}

func TestOverlappingReadsDoNotDuplicateMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		release := f.delayNext("read")
		c.read("s", fromFirst)
		f.equal("reading", c.cs.Reading(), true)
		c.call(c.cs.Read)
		release(nil)
		c.expect("a", "b", "c", "d", "e")
	})
}

func TestStreamIsReadLocallyOnlyFromAReplica(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		for name, node := range map[string]core.NodeID{"local": 1, "remote": 2} {
			f.define(name, topology.Label{Node: node, Kind: topology.Stream}, core.Owner{})
			f.calls("")
			c.read(name, fromFirst)
			f.equal("local read of "+name, strings.Contains(f.calls("read")[0], "Local:true"), node == 1)
		}
		f.equal("replica of a deleted stream", f.b.hasReplica(nil), false)
	})
}

func TestElectionWithoutTruncationDoesNotDiscardARead(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		f.put(core.Change{Stream: f.queue("s").Stream.Name, Alter: &core.Alteration{Policy: new(core.Majority(3))}})
		f.api.editAnswer = func(a *core.ReadAnswer) { a.Epoch++ }
		c.read("s", fromFirst, "a", "b", "c", "d", "e")
	})
}

func TestReadAnsweredBeforeATruncationIsDelivered(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		s := f.queue("s").Stream
		release := f.delayNext("read")
		c.read("s", fromFirst)
		f.node.Truncate(s.Name, 2)
		f.settle()
		f.api.editAnswer = func(a *core.ReadAnswer) { a.Epoch, f.api.editAnswer = s.Epoch, nil }
		release(nil)
		c.expect("a", "b")
		f.admin.must("publish - s x")
		c.expect("x")
	})
}

func TestTruncationAfterThePositionKeepsTheRequestedStart(t *testing.T) {
	for start, want := range map[Start]string{{Kind: StartOffset, Offset: 6}: "y", {Kind: StartLast}: "d e x y"} {
		run(t, func(f *fixture, c *conn) {
			f.fillStream()
			c.out.B = make([]byte, WindowBytes) // delays the first read
			c.read("s", ReadOptions{Start: start})
			f.node.Truncate(f.queue("s").Stream.Name, 5)
			f.admin.must("publish - s x; publish - s y")
			c.out.B = nil
			c.event(func() { c.Drained(c.Now()) })
			f.equal(fmt.Sprint("messages from ", start), strings.Join(c.take(), " "), want)
		})
	}
}

func TestOnlyLargeReadsWaitForADecodingSlot(t *testing.T) {
	for size, waits := range map[int]bool{convert.InlineMax - 1: false, convert.InlineMax: false, convert.InlineMax + 1: true} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue s x-queue-type=stream; publish - s a")
			value := make([]byte, size-100)
			value = make([]byte, len(value)+size-len(batchAt(0, core.Record{Value: value})))
			batch := batchAt(0, core.Record{Value: value})
			f.equal("size of the batch", len(batch), size)
			f.api.editAnswer = func(a *core.ReadAnswer) { a.Batches = [][]byte{batch} }
			slots := f.b.decodeSlots
			for range cap(slots) {
				slots <- struct{}{}
			}
			c.read("s slow", fromFirst)
			f.equal(fmt.Sprint("a read of ", size, " bytes waits"), c.cs.Reading(), waits)
			<-slots
			f.settle()
			f.equal("entries and free slots", []int{len(c.cs.Entries()), cap(slots) - len(slots)}, "[1 1]")
		})
	}
}

func TestOnlyUndeliveredEntriesOfTheCurrentCursorAreCharged(t *testing.T) {
	for name, row := range map[string]struct {
		onReadable func(*Consumer)
		charged    bool
	}{
		"none delivered": {func(*Consumer) {}, true},
		"some delivered": {func(cs *Consumer) { cs.Advance(4) }, true},
		"all delivered":  {func(cs *Consumer) { cs.Advance(5) }, false},
		"repositioned":   {func(cs *Consumer) { cs.Seek(ReadOptions{}, func(error) {}) }, false},
	} {
		run(t, func(f *fixture, c *conn) {
			f.fillStream()
			release := f.delayNext("read")
			c.read("s slow", fromFirst)
			c.cs.opts.OnReadable = func() { row.onReadable(c.cs) }
			release(nil)
			f.equal("charged if "+name, f.b.Budget().Used() > 0, row.charged)
		})
	}
}

func TestEntriesBeforeACorruptBatchAreKeptWhenMemoryIsLow(t *testing.T) {
	budget := socket.NewBudget(1 << 20)
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		f.equal("node's limit", []bool{c.CanKeep(1 << 18), c.CanKeep(1<<18 + 1)}, "[true false]")
		c.read("s slow", fromFirst)
		budget.Resize(1)
		f.api.editAnswer = func(a *core.ReadAnswer) { a.Batches = [][]byte{a.Batches[0], {1}} }
		c.read("s slow", fromFirst)
		f.equal("entries", len(c.cs.Entries()), 2)
	}, func(_ *fixture, o *Options) { o.Budget = budget })
}

func TestDeliveredEntriesDoNotKeepTheirBatchesInMemory(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.fillStream()
		c.read("s slow", fromFirst)
		entries := c.cs.Entries()
		c.call(func() { c.cs.Advance(2) })
		for i, e := range entries {
			f.equal(fmt.Sprint("entry ", i, " is released"), e.Batch == nil && e.Record.Value == nil, i < 2)
		}
		c.call(func() { c.cs.Advance(3) })
		f.equal("the list is released", c.cs.Entries() == nil, true)
	})
}
