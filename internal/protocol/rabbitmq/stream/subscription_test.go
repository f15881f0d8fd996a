package stream

import (
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

func (c *client) resolve(stream string, spec wire.OffsetSpec) uint64 {
	c.t.Helper()
	f := c.call(wire.OK, withSpec(command(wire.ResolveOffsetSpec).Text(stream), spec).Count(0))
	equal(c.t, "offset type", wire.OffsetType(f.Uint16()), wire.OffsetAbsolute)
	return f.Uint64()
}

func (c *client) stats(stream string) map[string]int64 {
	c.t.Helper()
	f, stats := c.call(wire.OK, command(wire.StreamStats).Text(stream)), map[string]int64{}
	for range f.Uint32() {
		name := f.Text()
		stats[name] = int64(f.Uint64())
	}
	return stats
}

func storeOffset(reference, stream string, offset uint64) wire.Writer {
	return wire.Begin(nil, wire.StoreOffset).Text(reference).Text(stream).Uint64(offset)
}

// appendRecords stores records as another protocol would.
func (n *node) appendRecords(stream string, records ...core.Record) {
	n.core.Log().Append([]core.Append{{Stream: n.server.broker.View().Queue("/", stream).Stream.ID, Records: records}})
	n.core.Idle()
}

func TestSubscriptionStartsAtTheResolvedOffset(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	equal(t, "empty stream", c.stats("s"), map[string]int64{"first_chunk_id": -1, "last_chunk_id": -1, "committed_chunk_id": -1, "committed_offset": -1})
	for stamp := core.Stamp(1000); stamp <= 3000; stamp += 1000 {
		n.appendRecords("s", core.Record{Stamp: stamp}, core.Record{Stamp: stamp})
	}
	n.core.Log().Trim(core.Trim{Stream: n.server.broker.View().Queue("/", "s").Stream.ID, Before: 1}, func(core.Offset, error) {})
	equal(t, "statistics", c.stats("s"), map[string]int64{"first_chunk_id": 1, "last_chunk_id": 5, "committed_chunk_id": 5, "committed_offset": 5})

	since := func(ms uint64) wire.OffsetSpec { return wire.OffsetSpec{Type: wire.OffsetTimestamp, Value: ms} }
	starts := map[wire.OffsetSpec]uint64{first: 1, {Type: wire.OffsetLast}: 4, next: 6, at(0): 1, at(3): 3, at(100): 6,
		at(math.MaxUint64): 6, since(1500): 2, since(math.MaxInt64): 6}
	clients := map[wire.OffsetSpec]*client{}
	for spec, want := range starts {
		equal(t, "resolved offset", c.resolve("s", spec), want)
		clients[spec] = n.connect()
		clients[spec].call(wire.OK, subscribe(0, "s", spec, 0))
	}
	c.store("s", "new")
	for spec, want := range starts {
		clients[spec].send(credit(0, 1))
		d := clients[spec].expectChunk()
		if d.First != want || want < 6 && (d.Timestamp != int64(want/2+1)*1000 || len(d.messages) != int(2-want%2)) {
			t.Errorf("%v: got %d messages from offset %d at %d, want offset %d", spec, len(d.messages), d.First, d.Timestamp, want)
		}
	}
}

func TestEachChunkNeedsCreditAndFitsAFrame(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	messages := numbered(20, 3000)
	n.connect("s").store("s", messages...)
	c := n.dial()
	c.login("guest", FrameMin, 0)
	c.call(wire.OK, command(wire.Open).Text("/"))
	c.call(wire.OK, command(wire.ExchangeCommandVersions).Count(1).Uint16(uint16(wire.Deliver)).Uint16(1).Uint16(2))
	c.call(wire.OK, subscribe(7, "s", first, 0))
	for offset := 0; offset < len(messages); offset += 2 {
		c.call(wire.SubscriptionIDExists, subscribe(7, "s", first, 1)) // no chunk comes before the response
		c.send(credit(7, 1))
		d := c.expectChunk()
		equal(t, "chunk", []any{d.Subscription, d.Committed, d.messages}, []any{uint8(7), uint64(19), messages[offset : offset+2]})
	}
	c.call(wire.OK, command(wire.Unsubscribe).Uint8(7))
	c.send(credit(7, 1))
	equal(t, "credit response", c.expect(wire.Credit|wire.Response).B, []byte{0, 4, 7})
}

func TestFilterOmitsMessagesOutsideTheMatches(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.call(wire.OK, declarePublisher(0, "", "s"))
	for _, values := range []string{"bb", "babcb", "b-b", "a"} { // a batch for each; - stands for none
		w := wire.BeginVersion(nil, wire.Publish, 2).Uint8(0).Count(len(values))
		for i, value := range strings.Split(values, "") {
			if w = w.Uint64(uint64(i)); value == "-" {
				w = w.Uint16(0xffff)
			} else {
				w = w.Text(value)
			}
			w = w.Bytes([]byte(value))
		}
		c.send(w)
		c.expectConfirms(0, len(values))
	}
	c.call(wire.OK, subscribe(0, "s", first, 10, "filter.0", "a", "filter.1", "c"))
	equal(t, "matches", append(c.receive(3, 3), c.receive(10, 1)...), []string{"a", "b", "c", "a"})
	c.call(wire.OK, subscribe(1, "s", at(4), 10, "filter.0", "a", "match-unfiltered", "true"))
	equal(t, "unfiltered", append(c.receive(8, 1), c.receive(10, 1)...), []string{"-", "a"})
	c.call(wire.PreconditionFailed, subscribe(2, "s", first, 1, "filter.0", strings.Repeat("v", 32_767),
		"filter.1", strings.Repeat("v", 32_767)))
}

func TestRecordsOfOtherProtocolsAreConverted(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("s")
	c.store("s", "before")
	n.appendRecords("s", core.Record{Stamp: -1, Value: []byte("plain")})
	c.store("s", "after")
	c.call(wire.OK, subscribe(0, "s", first, 10))
	got := c.receive(0, 3)
	if got[0] != "before" || !strings.HasSuffix(got[1], "\x00\x53\x75\xa0\x05plain") || got[2] != "after" {
		t.Errorf("got %q, want a data section between the unchanged messages", got)
	}
}

func TestSlowClientWithManySubscriptionsUsesBoundedMemory(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	const subscriptions, batches = 64, 4
	producer, c := n.connect("s"), n.connect()
	for id := range uint8(subscriptions) {
		c.call(wire.OK, subscribe(id, "s", first, 1))
	}
	messages := numbered(2, 100_000)
	for range batches {
		producer.store("s", messages...)
	}
	for id := range uint8(subscriptions) {
		c.send(credit(id, 100))
	}
	for range 50 { // the client reads nothing meanwhile
		if used := n.budget.Used() + int64(n.server.broker.Connections()[0].Pending+n.server.broker.Connections()[1].Pending); used > 11<<20 {
			t.Fatalf("%d bytes are in use", used)
		}
		time.Sleep(2 * time.Millisecond)
	}
	equal(t, "another client is served", producer.resolve("s", next), 2*batches)

	var received [subscriptions]uint64
	for total := 0; total < subscriptions*2*batches; {
		d := c.expectChunk()
		equal(t, "offset", d.First, received[d.Subscription])
		equal(t, "message", d.messages[0], messages[d.First%2])
		received[d.Subscription] += uint64(len(d.messages))
		total += len(d.messages)
	}
}

func TestLastStoredOffsetWins(t *testing.T) {
	t.Parallel()
	c := startNode(t).connect("s")
	query := command(wire.QueryOffset).Text("app").Text("s")
	c.call(wire.NoOffset, query)
	c.send(storeOffset("app", "s", 9), storeOffset("app", "s", 4), storeOffset("app", "missing", 1), storeOffset("", "s", 1))
	equal(t, "offset", c.call(wire.OK, query).Uint64(), 4)
}

// expectUpdate requires a ConsumerUpdate, and returns the start of its response.
func (c *client) expectUpdate(active uint8) wire.Writer {
	c.t.Helper()
	f := c.expect(wire.ConsumerUpdate)
	id := f.Uint32()
	equal(c.t, "subscription and state", f.B, []byte{0, active})
	return wire.Begin(nil, wire.ConsumerUpdate|wire.Response).Uint32(id).Code(wire.OK)
}

func TestSingleActiveConsumerHandsOver(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	a, b := n.connect(), n.connect()
	a.call(wire.OK, createSuperStream("super", "p0", "p1"))
	a.store("p1", "x", "y", "z")
	a.call(wire.PreconditionFailed, subscribe(0, "p1", first, 5, "single-active-consumer", "true"))
	join := subscribe(0, "p1", first, 5, "single-active-consumer", "true", "name", "app", "super-stream", "super")
	a.call(wire.OK, join)
	a.send(withSpec(a.expectUpdate(1), at(1)))
	equal(t, "messages", a.receive(1, 2), []string{"y", "z"})

	b.call(wire.OK, join) // the second partition belongs to the second member
	response := a.expectUpdate(0)
	b.send(credit(0, 1))
	equal(t, "credit while inactive", b.expect(wire.Credit|wire.Response).B, []byte{0, 17, 0})
	b.store("p1", "new")
	a.send(withSpec(response, wire.OffsetSpec{}))
	b.send(withSpec(b.expectUpdate(1), at(3)))
	equal(t, "messages", b.receive(3, 1), []string{"new"})

	b.socket.Close()
	a.send(withSpec(a.expectUpdate(1), wire.OffsetSpec{}))
	equal(t, "messages from the subscription's own start", a.receive(0, 4), []string{"x", "y", "z", "new"})
}

func TestSingleActiveConsumerContinuesAfterAPause(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	a, b := n.connect("s"), n.connect()
	a.call(wire.OK, subscribe(0, "s", first, 5, "single-active-consumer", "true", "name", "app"))
	a.send(withSpec(a.expectUpdate(1), at(0)))
	b.store("s", "before")
	equal(t, "messages", a.receive(0, 1), []string{"before"})

	// The coordinator's checks stop while it waits for the cluster's nodes.
	n.paused.Lock()
	time.Sleep(700 * time.Millisecond)
	resumed := make(chan struct{})
	time.AfterFunc(200*time.Millisecond, func() {
		close(resumed)
		n.paused.Unlock()
	})
	b.store("s", "after")
	equal(t, "messages", a.receive(1, 1), []string{"after"})
	select {
	case <-resumed:
	default:
		t.Error("the member delivered a message before its node had verified it")
	}
}

// countingWork is a front.Work that counts the calls that it accepts.
type countingWork struct {
	calls   atomic.Int32
	running sync.WaitGroup
}

func (*countingWork) Begin()          {}
func (*countingWork) End(func()) bool { return false }

func (w *countingWork) Later(do func()) bool {
	w.calls.Add(1)
	w.running.Go(do)
	return true
}

func TestReadingGoroutineDecodesOnlyUncompressedBatches(t *testing.T) {
	t.Parallel()
	for codec, want := range map[record.Codec]int32{record.None: 1, record.Snappy: 0} {
		work, messages := new(countingWork), numbered(50, 1000)
		n := newNode(t).listen(work)
		c := n.connect("s")
		batch, err := record.Recompress(storedBatch(t, messages).Data, codec)
		if err != nil {
			t.Fatal(err)
		}
		n.core.Log().Append([]core.Append{{Stream: n.server.broker.View().Queue("/", "s").Stream.ID, Batch: batch}})
		n.core.Idle()
		c.call(wire.OK, subscribe(0, "s", first, 1))
		equal(t, "messages", c.receive(0, len(messages)), messages)
		equal(t, codec.String()+": reads that were decoded without a new goroutine", work.calls.Load(), want)
	}
}

func TestSingleSubscriptionReadsItsBacklogInLargeSteps(t *testing.T) {
	t.Parallel()
	work := new(countingWork)
	n := newNode(t).listen(work)
	c := n.connect("s")
	const messages = 25 // five fit into the first read, which finds the backlog, and ten into each further one
	for range messages {
		n.appendRecords("s", core.Record{Value: make([]byte, 100_000)})
	}
	n.core.Fail(func(string, string) error {
		work.running.Wait() // a read that overtakes the previous call is decoded without one, and would not be counted
		return nil
	})
	c.call(wire.OK, subscribe(0, "s", first, messages))
	c.receive(0, messages)
	equal(t, "reads", work.calls.Load(), 3)
}

func (*countingWork) Interruptions() uint32 { return 0 }

func (*countingWork) AwaitMetadata(<-chan struct{}) bool { return false }
