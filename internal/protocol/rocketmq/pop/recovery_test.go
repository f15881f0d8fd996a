package pop

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/pop/ledger"
)

// editing changes the results of one kind of read from the queue a.
func (c *cluster) editing(kind string, edit func(a *core.ReadAnswer)) {
	id := c.queue("a").Stream.Load().ID
	c.edit = func(k string, r *core.Read, a *core.ReadAnswer) {
		if k == kind && r.Parts[0].Stream == id {
			edit(a)
		}
	}
}

func (c *cluster) lastRead(kind string) core.Read { return c.reads[kind][len(c.reads[kind])-1] }

func TestReadResultsCorrectThePosition(t *testing.T) {
	outOfRange := core.Fail("read", core.OutOfRange, "")
	stream := &core.Stream{Epoch: 5, Truncations: []core.Truncation{{Epoch: 2}}}
	for name, row := range map[string]struct {
		slave bool
		a     core.ReadAnswer
		want  string // whether the result is usable, and the new position with its epoch
	}{
		"messages":              {false, core.ReadAnswer{Committed: 9, Epoch: 5}, "true"},
		"unknown leader":        {false, core.ReadAnswer{Committed: 3, Epoch: 6, Err: outOfRange}, "false"},
		"other error":           {false, core.ReadAnswer{Start: 8, Err: errInjected}, "false"},
		"shorter log":           {false, core.ReadAnswer{Committed: 6, Err: outOfRange}, "false 6 2"},
		"lagging slave":         {true, core.ReadAnswer{Committed: 6, Err: outOfRange}, "false"},
		"deleted start":         {true, core.ReadAnswer{Start: 8, Committed: 9, Err: outOfRange}, "false 8 2"},
		"within the log":        {false, core.ReadAnswer{Start: 7, Committed: 7, Err: outOfRange}, "false"},
		"diverged":              {true, core.ReadAnswer{Committed: 7, Diverging: &core.EpochStart{Epoch: 3, Base: 4}}, "false 4 3"},
		"diverged at the start": {false, core.ReadAnswer{Committed: 9, Diverging: &core.EpochStart{Base: 1}}, "false 1 2"},
		"diverged later":        {false, core.ReadAnswer{Committed: 9, Diverging: &core.EpochStart{Epoch: 3, Base: 8}}, "false 7 3"},
		"unknown epoch":         {false, core.ReadAnswer{Committed: 5, Diverging: &core.EpochStart{Epoch: -1, Base: -1}}, "false 5 2"},
	} {
		p := part{d: &counter{}, stream: stream, slave: row.slave, next: 7, from: 7}
		got := fmt.Sprint(p.judge(&row.a))
		if p.lost != nil {
			got += fmt.Sprint(" ", p.lost.Next, p.lost.Epoch)
		}
		if got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func TestGroupContinuesAfterMessagesThatWereDeleted(t *testing.T) {
	c := newCluster(t, 1)
	for range 6 {
		c.send("a", "x")
	}
	c.pop("maxMsgNums=4")
	c.trim(c.queue("a"), 1)
	c.pass(1000)
	r := c.wait("maxMsgNums=2")
	c.recorded("a", 4, 1, 2, 3)
	c.editing("read", func(a *core.ReadAnswer) { a.Batches = a.Batches[1:] }) // as by compaction
	c.pass(50)
	r.is("a2'")
	c.recorded("a", 4, 2, 3)
	marker := record.NewMarker(record.Commit, 1, 0, 0, 1)
	record.SetBase(marker, 3, 1)
	c.editing("read", func(a *core.ReadAnswer) { a.Batches = [][]byte{marker} }) // no message follows the missing one
	c.pop("").is("none")
	c.recorded("a", 4, 2)

	c.edit = nil
	c.seek(c.queue("a"), 0)
	c.trim(c.queue("a"), 5)
	r = c.wait("")
	c.recorded("a", 5)
	c.pass(50)
	r.is("a5")
}

func TestCommittedOffsetOutsideTheQueueMovesIntoIt(t *testing.T) {
	for committed, want := range map[core.Offset]string{0: "a1 a2", 9: "a2"} {
		c := newCluster(t, 1)
		c.send("a", "xx")
		c.trim(c.queue("a"), 1)
		c.committed["a"] = committed
		r := c.wait("")
		c.recorded("a", -1)
		c.send("a", "x")
		c.pass(50)
		r.is(want)
	}
}

func TestGroupContinuesWhereItsQueueWasTruncated(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "x")
	c.send("a", "xx")
	c.pop("").is("a0 a1 a2").ack(0)
	c.send("a", "yyy")
	c.pop("exp=x").is("none")
	c.equal("epoch that the leader checks", c.lastRead("read").Parts[0].LastEpoch, core.Epoch(1))
	c.Truncate(c.queue("a").Name, 1)
	c.send("a", "xxxxx")
	c.pass(5000)
	c.called("commit", "")

	c.reads["read"] = nil
	c.failOn("find", "")
	r := c.wait("exp=x maxMsgNums=2")
	c.recorded("a", 3, 1, 2)
	c.Fail(nil)
	c.pass(50)
	c.recorded("a", 1)
	r.is("pending")
	c.pass(50)
	r.is("a1 a2")
	c.pop("exp=x").is("a3 a4 a5")
	c.readFrom("read", 1, 3)
	c.readFrom("watch")
}

func TestResultsFromBeforeATruncationAreNotRemembered(t *testing.T) {
	for stage, fields := range map[string]string{"resume": "", "read": "exp=x"} {
		c := newCluster(t, 1)
		c.send("a", "yyy")
		if c.pause(stage); stage == "resume" {
			c.committed["a"] = 3
		}
		first := c.wait("maxMsgNums=1 " + fields)
		c.Truncate(c.queue("a").Name, 0)
		c.send("a", "xxxx")
		c.committed["a"] = 0
		second := c.wait("maxMsgNums=1 " + fields)
		c.pause("")
		c.pass(50)
		first.is("a0")
		second.is("a1")
	}
}

func TestResultFromAnUnknownLeaderIsDiscarded(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "x")
	c.editing("read", func(a *core.ReadAnswer) { a.Epoch++ })
	gone := c.connect(c.s)
	gone.wait("")
	gone.disconnect() // its next try must not take the message
	r := c.wait("")
	c.edit = nil
	c.pass(49)
	r.is("pending")
	c.pass(1)
	r.is("a0")
}

func TestSlaveIsReadWhileItsMasterIsUnavailable(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xx")
	c.pop("maxMsgNums=1")
	for _, slave := range []bool{true, false} {
		c.slave = slave
		c.pop("exp=y" + fmt.Sprint(slave))
		r := c.lastRead("read")
		c.equal("from a replica, and with an epoch", []bool{r.Copy, r.Parts[0].LastEpoch != 0}, []bool{slave, !slave})
	}
	c.pass(1000)
	c.pop("").is("a0'")
	c.equal("epoch for a redelivery", c.lastRead("read").Parts[0].LastEpoch, core.Epoch(0))
}

func TestQueueInTieredStorageDoesNotDelayOthers(t *testing.T) {
	unavailable := &core.Error{Kind: core.Unavailable, Detail: "tiered storage"}
	for _, err := range []error{nil, unavailable} {
		c := newCluster(t, 2)
		c.send("a", "x")
		c.send("b", "x")
		c.editing("read", func(a *core.ReadAnswer) { a.Batches, a.Err = nil, err })
		c.pause("download")
		c.pop("invisibleTime=9999").is("b0")
		r := c.wait("")
		c.readFrom("read", 0, 0, 1)
		c.readFrom("download", 0)
		c.editing("download", func(a *core.ReadAnswer) { a.Err = err })
		if c.pause(""); err != nil {
			c.pass(2950)
		}
		c.pass(49)
		r.is("pending")
		c.pass(1)
		r.is("a0")
	}
	for _, result := range []core.ReadAnswer{{Stable: 1, Err: errInjected}, {Stable: 1, Diverging: &core.EpochStart{}}} {
		c := newCluster(t, 1)
		c.editing("read", func(a *core.ReadAnswer) { *a = result })
		c.pop("").is("none")
		c.readFrom("download")
	}
}

func TestUndecodableBatchIsReportedAndSkippedUnlessItWasDelivered(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xx")
	c.pop("")
	c.send("a", "xxx")
	c.Garble(c.queue("a").Name)
	c.pop("").is("none")
	c.pass(1000)
	c.pop("").is("none")
	c.called("undecodable", "4, 1")
	c.Garble("")
	c.send("a", "x")
	c.pop("").is("a0' a1'")
	c.pop("").is("a5")
}

func TestVisibleReturnsWhereToContinue(t *testing.T) {
	batch := func(base core.Offset) []byte { // with two records, in the epoch base+1
		var b record.Builder
		b.Reset(core.SessionOf(1), 0, 0)
		b.AddAll(make([]core.Record, 2), nil)
		data := b.Finish()
		record.SetBase(data, base, core.Epoch(base+1))
		return data
	}
	garbled := batch(2)
	clear(garbled[record.HeaderSize:])
	for _, row := range []struct {
		second     []byte
		from, stop core.Offset
		want       string // the visited offsets, the next one, its epoch, and whether there is an error
	}{
		{batch(2), 1, 9, "[1 2 3 4 5] 6 5 false"},
		{batch(2), 0, 0, "[0] 0 0 false"},
		{batch(2), 1, 1, "[1] 1 1 false"},
		{batch(2), 0, 2, "[0 1 2] 2 1 false"},
		{batch(2), 0, 3, "[0 1 2 3] 3 3 false"},
		{garbled, 0, 9, "[0 1] 4 3 true"},
		{garbled[:9], 0, 9, "[0 1] 2 1 true"},
	} {
		var coder record.Coder
		var visited []core.Offset
		a := &core.ReadAnswer{Batches: [][]byte{batch(0), row.second, batch(4)}}
		next, epoch, err := Visible(&coder, a, row.from, func(_ *record.Header, at core.Offset, _ *core.Record) bool {
			visited = append(visited, at)
			return at != row.stop
		})
		if got := fmt.Sprint(visited, next, epoch, err != nil); got != row.want {
			t.Errorf("got %q, want %q", got, row.want)
		}
	}
}

// claim records the delivery of the next n messages of a queue, whether they exist or not.
func (c *cluster) claim(queue string, n core.Offset) {
	k := ledger.Key{Group: "g", Stream: c.queue(queue).Stream.Load().ID}
	take := ledger.Take{Key: k, From: c.s.clerk.l.Next(k), Until: c.Now().Wall + 1000}
	take.Next = max(take.From, 0) + n
	for o := range n {
		take.New = append(take.New, take.Next-n+o)
	}
	c.s.clerk.Write([][]byte{take.Encode()}, nil)
	c.settle()
}
