package pop

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/wire"
)

func TestPositionIsCommittedEveryFiveSecondsIfItHasChanged(t *testing.T) {
	c := newCluster(t, 2)
	c.send("a", "xxx")
	r := c.pop("invisibleTime=999999")
	c.pass(3999) // the clock starts at one second
	c.called("commit", "")
	c.pass(1)
	slices.Sort(c.calls) // queues are committed in any order
	c.called("commit", "a0, b0")
	r.ack(0)
	c.pass(4999)
	c.called("commit", "")
	c.pass(1)
	c.called("commit", "a1")
	r.ack(2)
	c.pass(5000)
	c.called("commit", "")

	c.connect(c.addNode()).ask(wire.AckMessage, r.receipt(1), "")
	c.pass(5000)
	c.called("commit", "a3, a3") // by both nodes
	c.ask(wire.AckMessage, r.receipt(1), "")
	c.s.Forget("g", func(error) {})
	c.pass(5000)
	c.called("commit", "")
}

func TestIdleGroupsAreDroppedFromMemory(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "x")
	r := c.pop("")
	c.ask(wire.AckMessage, r.receipt(0)+"consumerGroup=unknown", "").is("ok") // a client may use any number of names
	c.pass(5000)
	c.pass(595_000)
	c.equal("groups after ten minutes", len(c.s.counters), 1)
	c.pass(4999)
	c.equal("groups before the next check", len(c.s.counters), 1)
	c.pass(1)
	c.equal("groups", len(c.s.counters), 0)

	c.seek(c.queue("a"), 0)
	c.settle()
	r.ack(0)
	c.equal("groups after an acknowledgment", len(c.s.counters), 1)
	for _, stage := range []string{"read", "watch", "offsets"} { // the request is stuck there
		c := newCluster(t, 1)
		c.pause(stage)
		c.pop(map[string]string{"watch": "pollTime=1"}[stage])
		if c.pass(1); stage == "read" {
			c.disconnect()
		}
		c.pass(700_000)
		c.equal("groups during "+stage, len(c.s.counters), 1)
	}
}

func TestOffsetChangesMoveAGroupThatPops(t *testing.T) {
	c := newCluster(t, 2)
	q := c.queue("a")
	c.send("a", "xxxx")
	c.Truncate(q.Name, 4)
	c.seek(q, 1)
	c.s.Went("g", q, 1)
	c.pop("maxMsgNums=2").is("a0 a1")
	c.calls = nil
	c.s.Went("g", q, 2)
	c.s.Went("g", q, 1)
	c.called("append", "")
	c.s.Went("g", q, 3)
	c.settle()
	c.recorded("a", 3, 0, 1)
	for _, to := range []core.Offset{0, 2} {
		c.seek(q, to)
		c.settle()
		c.recorded("a", to)
	}
	c.pop("").is("a2 a3")
	result := error(errInjected)
	c.s.Forget("g", func(err error) { result = err })
	c.settle()
	c.equal("result", result, nil)
	c.recorded("a", -1)
	q.Stream.Store(nil)
	c.seek(q, 1)
}

func TestPositionIsNotCommittedFromALedgerThatLacksAReset(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xx")
	r := c.pop("maxMsgNums=2")
	r.ack(0)
	r.ack(1)
	c.pause("ledger")
	c.seek(c.queue("a"), 1)
	c.generation++
	c.pass(5000)
	c.called("commit", "")
	c.pause("")
	c.pass(100)
	c.called("commit", "a1")
}

// ledgerRange returns the first and the next offset of the ledger's stream.
func (c *cluster) ledgerRange() (r [2]core.Offset) {
	for i, kind := range []core.FindKind{core.FindStart, core.FindEnd} {
		c.Log().Find(core.Find{Stream: c.s.clerk.stream.ID(), Kind: kind}, func(f core.Found, _ error) { r[i] = f.Offset })
	}
	c.settle()
	return r
}

func TestLeaderReplacesTheLedgersEntriesWithASnapshot(t *testing.T) {
	c := newCluster(t, 3)
	for _, queue := range []string{"a", "b", "c"} {
		c.send(queue, "x")
	}
	c.pop("")
	c.pop("consumerGroup=other")
	c.Streams().Remove(c.queue("c").Name, 0, func(error) {})
	write := func(size int, start, end core.Offset) {
		t.Helper()
		c.s.clerk.Write([][]byte{ledger.Forget(ledger.Key{Group: strings.Repeat("n", size)})}, nil)
		c.settle()
		c.equal("offsets of the ledger", c.ledgerRange(), [2]core.Offset{start, end})
	}
	c.s.clerk.o.SumMin = c.s.clerk.bytes + 104 // the size of the next entry
	write(100, 0, 7)
	c.pause("sync")
	write(1, 0, 8)
	write(1, 0, 9)
	c.pause("")
	c.equal("queues", len(c.s.clerk.l.Keys()), 4)
	write(1, 9, 12) // after an entry that forgets the deleted queue, and the snapshot

	c.failing = "Sync"
	write(1000, 9, 13)
	c.failing = "Append"
	c.pause("append")
	write(1, 9, 15)
	c.pause("")
	c.equal("offsets after a failed snapshot", c.ledgerRange(), [2]core.Offset{9, 15})
	c.failing = ""
	write(1000, 16, 17)
	c.Cluster().Move(Name, []core.NodeID{2}, func(error) {})
	write(1000, 16, 18)
	c.Cluster().Move(Name, []core.NodeID{1}, func(error) {})
	write(1, 19, 20)

	c.pass(1000)
	c.connect(c.addNode()).pop("").is("a0' b0'")
}

func TestNodeThatMissesTrimmedEntriesFailsItsClaimsAndReloads(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xx")
	c.pop("maxMsgNums=1")
	c.pause("ledger")
	r := c.pop("")
	c.s.clerk.Write(c.s.clerk.l.Sum(1), nil)
	c.edit = func(_ string, _ *core.Read, a *core.ReadAnswer) {
		*a, c.edit = core.ReadAnswer{Start: 2, Err: core.Fail("read", core.OutOfRange, "")}, nil
	}
	c.pause("")
	r.is("none")
	c.equal("loaded from an older snapshot", c.s.clerk.l.Whole(), false)
}

func TestGroupThatWasMovedToTheStartIgnoresItsCommittedOffset(t *testing.T) {
	c := newCluster(t, 1)
	c.topic("popular", "", readable("b1", 1)) // its stream's name begins with the ledger's
	c.send("a", "xx")
	c.committed["a"] = 1
	c.pop("").is("a1")
	c.equal("the ledger has its own stream", c.Streams().Lookup(Name) != nil, true)
	c.seek(c.queue("a"), 0)
	other := c.connect(c.addNode())
	c.calls = nil
	other.ask(wire.PeekMessage, "", "").is("a0 a1")
	c.called("current", "")
	c.pop("").is("a0 a1")
}

func TestFailedClaimsAreReportedOnce(t *testing.T) {
	c := newCluster(t, 1)
	c.failOn("append", Name)
	var results []any
	c.s.clerk.Take([]*ledger.Take{{From: -1}, {From: -1}}, func(taken []bool, err error) { results = append(results, taken, err) })
	c.settle()
	c.equal("results", results, []any{[]bool{false, false}, errInjected})
}

func TestInvalidLedgerEntriesAreLoggedAndSkipped(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xx")
	c.pop("maxMsgNums=1")
	c.equal("log", c.logged.String(), "")
	c.s.clerk.Write([][]byte{{0}}, nil)
	c.settle()
	c.Garble(Name)
	c.s.clerk.Write([][]byte{{0}}, nil)
	c.settle()
	c.Garble("")
	c.pop("").is("a1")
	c.equal("errors", strings.Count(c.logged.String(), "level=ERROR"), 2)
}

// blocking runs events until do returns.
func (c *cluster) blocking(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	for ; ; runtime.Gosched() {
		select {
		case <-done:
			c.settle()
			return
		default:
			c.step()
		}
	}
}

// expired is a context that has ended, but does not interrupt a wait.
type expired struct{ context.Context }

func (expired) Err() error { return context.DeadlineExceeded }

func TestStatesAreExportedOnceCurrentAndAdoptedIfTheyDiffer(t *testing.T) {
	c := newCluster(t, 4)
	key := func(queue string) ledger.Key { return ledger.Key{Group: "g", Stream: c.queue(queue).Stream.Load().ID} }
	export := func(ctx context.Context, want error) (states map[ledger.Key][]byte) {
		t.Helper()
		var err error
		c.blocking(func() { states, err = c.s.States(ctx) })
		c.equal("error of the export", err, want)
		return states
	}
	adopt := func(local, states map[ledger.Key][]byte) (err error) {
		c.calls = nil
		end := func(id core.StreamID) (core.Offset, bool) { return 2, id != key("d").Stream }
		c.blocking(func() { err = c.s.Adopt(t.Context(), local, states, end) })
		return err
	}
	c.equal("states without a ledger", len(export(t.Context(), nil)), 0)
	c.pause("ledger")
	c.claim("a", 3)
	c.claim("b", 1)
	export(expired{t.Context()}, context.DeadlineExceeded)
	c.pause("")
	local := export(t.Context(), nil)
	state := local[key("a")]
	c.equal("error", adopt(local, map[ledger.Key][]byte{key("a"): state, key("b"): nil, key("c"): state, key("d"): state, {}: {0xff}}), nil)
	c.called("append", "2")
	c.recorded("a", 3, 0, 1, 2)
	c.recorded("b", -1)
	c.recorded("c", 2, 0, 1)
	c.recorded("d", -1)

	large := map[ledger.Key][]byte{}
	for i := range 5 { // each entry takes a quarter of a batch
		k := ledger.Key{Group: fmt.Sprint(i, strings.Repeat("g", 64<<10-core.EntryOverhead-7))}
		local[k], large[k] = state, nil
	}
	c.equal("error", adopt(local, large), nil)
	c.called("append", "4, 1")
	c.failOn("append", Name)
	c.equal("error", adopt(local, large), error(errInjected))
	c.failOn("find", Name)
	export(t.Context(), errInjected)
}
