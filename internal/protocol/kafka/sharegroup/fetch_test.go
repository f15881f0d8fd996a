package sharegroup

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

func TestFetchThatCannotReturnRecordsEndsAtOnce(t *testing.T) {
	for _, option := range []func(*Fetch){records(0), func(q *Fetch) { q.BytesMax = 0 }, func(q *Fetch) { q.From = nil }} {
		n := nodeWithRecords(t)
		n.produce(0, 1)
		if n.fetch("b", option); len(n.output) > 0 {
			t.Fatal("the callback ran inside Fetch")
		}
		n.expect(0, "b: nothing")
		n.expectCalls("")
	}
}

func TestWaitingFetchesShareOneWatch(t *testing.T) {
	n := nodeWithRecords(t)
	n.fetch("b", records(1))
	n.fetch("c", records(1))
	n.expect(500, "")
	n.fetch("d", waitFor(40*core.Second))
	n.expect(0, "")
	n.expectCalls("read 5, watch 5")
	n.produce(0, 2, 3)
	n.expect(0, "b: 5-6x1; c: 7-9x1")
	n.expectCalls("read 5, read 7, watch 10")
	n.acknowledge("a", 0, 4, inflight.Accept)
	n.acknowledge("b", 5, 6, inflight.Accept)
	n.acknowledge("c", 7, 9, inflight.Accept)
	n.expect(0, "a: code 0; b: code 0; c: code 0")
	n.expect(40_000, "d: nothing")
	n.expectCalls("write, write, watch 10")
}

func TestFetchSharesItsLimitBetweenPartitions(t *testing.T) {
	n := nodeWithRecords(t)
	n.fetch("a", bothPartitions, waitFor(core.Millisecond))
	n.expect(1, "a: nothing")
	n.produce(0, 3, 3)
	n.produce(1, 3, 3, 3)
	n.expect(0, "")
	n.fetch("a", bothPartitions, records(3))
	n.expect(0, "a: 5-7x1")
	n.fetch("a", bothPartitions, records(5), func(q *Fetch) { q.Exact = true })
	n.expect(0, "a: 8-10x1 /0-1x1")
	n.fetch("a", bothPartitions, func(q *Fetch) { q.Split = 0 })
	n.expect(0, "a: /2-2x1 /3-5x1 /6-8x1")
	n.fetch("a", bothPartitions)
	n.expect(10, "")
	n.produce(1, 1)
	n.expect(0, "a: /9-9x1")
}

func TestFetchWaitsForItsMinimumSize(t *testing.T) {
	n := nodeWithRecords(t)
	minimum := func(q *Fetch) { q.BytesMin, q.Wait = 2*len(batchOf(1)), 120*core.Millisecond }
	n.produce(0, 1)
	n.fetch("b", minimum)
	n.expect(60, "")
	n.expectCalls("read 5, watch 6, read 5")
	n.produce(0, 1)
	n.expect(40, "b: 5-6x1")
	n.produce(0, 1)
	n.fetch("c", minimum)
	n.expect(120, "c: 7-7x1")
	n = nodeWithRecords(t)
	n.fetch("d", minimum)
	n.expect(120, "d: nothing")
	n.expectCalls("read 5, watch 5") // an empty log is not polled
}

func TestFetchThatTimesOutDuringAReadGetsItsRecords(t *testing.T) {
	n := nodeWithRecords(t)
	n.latency.read = 2 * core.Second
	n.produce(0, 1)
	n.fetch("b")
	n.fetch("c")
	n.expect(1000, "c: nothing")
	n.expect(1000, "b: 5-5x1")
	n.expectCalls("read 5")
	n.fetch("d")
	n.expect(2000, "d: nothing")
}

func TestFetchReadsOnePartitionAtATimeWhileItWaits(t *testing.T) {
	n := nodeWithRecords(t)
	n.fetch("b", bothPartitions)
	n.expect(1, "")
	n.latency.read, n.calls = 10*core.Millisecond, nil
	n.produce(0, 1)
	n.produce(1, 1)
	n.fetch("c", func(q *Fetch) { q.From[0].Index = 1 })
	n.expect(20, "b: 5-5x1; c: /0-0x1")
}

func TestReadSizeFollowsTheRecordSize(t *testing.T) {
	n := newNode(t)
	n.produce(0, 10, 10)
	size := len(batchOf(10)) / 10
	for _, c := range []struct{ records, bytesMax, want int }{
		{100, 1 << 20, 2 * 100 * 1024}, {200, 1 << 20, 2 * 200 * ((1024 + size) / 2)}, {1, 1 << 20, 64 << 10}, {1, 500, 500},
	} {
		n.reads = nil
		n.fetch("a", records(c.records), func(q *Fetch) { q.BytesMax = c.bytesMax })
		n.w.run(n.w.now)
		if got := n.reads[0].Parts[0].BytesMax; got != c.want {
			t.Errorf("%+v: read %d bytes", c, got)
		}
		n.produce(0, 10)
		n.w.run(n.w.now)
	}
}

func TestFullWindowIsNotReadUntilRecordsAreSettled(t *testing.T) {
	n := newNode(t)
	n.group.Limits.InFlight = 5
	n.produce(0, 5, 5)
	n.fetch("a")
	n.expect(0, "a: 0-4x1")
	n.calls = nil
	n.fetch("b")
	n.expect(10, "")
	n.expectCalls("")
	n.acknowledge("a", 0, 4, inflight.Reject)
	n.expect(0, "a: code 0; b: 5-9x1")
}

func TestRaisedLimitWakesAWaitingFetch(t *testing.T) {
	n := newNode(t)
	n.group.Limits.InFlight = 5
	n.produce(0, 5, 5)
	n.fetch("a")
	n.expect(0, "a: 0-4x1")
	n.fetch("b")
	n.expect(10, "")
	n.group.Limits.InFlight = 10
	n.Reconfigure("g")
	n.expect(0, "b: 5-9x1")
}

func TestReadErrorsAreRetriedOrReported(t *testing.T) {
	for kind, code := range map[core.Kind]Code{core.Unavailable: 0, core.NoLeader: 0, core.Fenced: 0, core.Conflict: 0, core.OutOfRange: 0,
		core.NotExist: 3, core.NotLeader: 6, core.Invalid: 56} {
		for _, watching := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, " watching=", watching), func(t *testing.T) {
				n := nodeWithRecords(t)
				if n.fetch("b"); watching {
					n.expect(0, "")
				}
				n.logs[0].Err = &core.Error{Kind: kind}
				n.produce(0, 1)
				if code != 0 {
					n.expect(0, fmt.Sprint("b: error ", code))
					return
				}
				n.expect(0, "")
				n.logs[0].Err = nil
				n.expect(50, "b: 5-5x1")
			})
		}
	}
}

func TestErrorOfOnePartitionKeepsTheRecordsOfAnother(t *testing.T) {
	n := nodeWithRecords(t)
	n.fetch("a", bothPartitions, waitFor(core.Millisecond))
	n.expect(1, "a: nothing")
	n.produce(0, 1)
	n.produce(1, 1)
	n.expect(0, "")
	n.logs[0].Err = &core.Error{Kind: core.NotLeader}
	n.fetch("a", bothPartitions)
	n.expect(0, "a: error 6 /0-0x1")
}

func TestRetentionMovesTheStart(t *testing.T) {
	n := nodeWithRecords(t)
	n.produce(0, 3, 3)
	n.logs[0].Start = 8
	n.fetch("b")
	n.expect(0, "b: 8-10x1")
	n.expectStored("8 []")
	n.fetch("c")
	n.expect(0, "")
	n.logs[0].Start = 11
	n.notify(0)
	n.expect(0, "")
	n.expectStored("11 []")
}

func TestPositionBeyondTheLogIsReadAgainAfterAPause(t *testing.T) {
	n := nodeWithRecords(t)
	n.acknowledge("a", 0, 4, inflight.Accept)
	n.expect(0, "a: code 0")
	n.logs[0].Committed, n.calls = 3, nil // a new leader has not committed the rest yet
	n.fetch("b")
	n.expect(49, "")
	n.expectCalls("read 5")
	n.logs[0].Committed = 5
	n.produce(0, 1)
	n.expect(1, "b: 5-5x1")
}

func TestMarkersAndAbortedRecordsAreSkipped(t *testing.T) {
	n := newNode(t)
	n.group.Stable = true
	transactional := func(producer int64) {
		batch := batchOf(1)
		record.SetProducer(batch, producer, 0, 0, true)
		n.append(0, batch)
	}
	transactional(7)                                         // 0
	n.append(0, record.NewMarker(record.Commit, 7, 0, 0, 1)) // 1
	transactional(7)                                         // 2, aborted
	transactional(8)                                         // 3
	transactional(9)                                         // 4, aborted
	transactional(7)                                         // 5, aborted
	n.append(0, record.NewMarker(record.Abort, 7, 0, 0, 1))  // 6
	transactional(7)                                         // 7
	n.append(0, record.NewMarker(record.Commit, 8, 0, 0, 1)) // 8
	transactional(8)                                         // 9, not stable yet
	n.logs[0].Aborted, n.logs[0].Stable = []core.Span{{Producer: 9, First: 4}, {Producer: 7, First: 2}}, 9
	n.fetch("a")
	n.expect(0, "a: 0-0x1 3-3x1 7-7x1")
	n.calls = nil
	n.fetch("a")
	n.expect(1, "")
	n.expectCalls("read 9, watch 9")
	n.logs[0].Aborted = append(n.logs[0].Aborted, core.Span{Producer: 8, First: 9})
	n.append(0, record.NewMarker(record.Abort, 8, 0, 0, 1))
	n.expect(999, "a: nothing")
	n.expectStored("0 [{1 2 4 0} {4 6 4 0} {8 10 4 0}]")
}

func TestFetchConvertsForeignRecordsOutsideTheCallback(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		n, converted := nodeWithRecords(t), false
		n.convert = func(*core.Read, []core.ReadAnswer) (bool, func()) { return foreign, func() { converted = true } }
		n.produce(0, 1)
		n.fetch("b")
		if n.expect(0, "b: 5-5x1"); converted != foreign {
			t.Errorf("foreign %v: converted %v", foreign, converted)
		}
	}
}

func TestDamagedBatchIsNotDelivered(t *testing.T) {
	n := nodeWithRecords(t)
	n.convert = func(_ *core.Read, as []core.ReadAnswer) (bool, func()) {
		as[0].Batches = slices.Clone(as[0].Batches)
		as[0].Batches[len(as[0].Batches)-1] = []byte{1}
		return false, nil
	}
	n.produce(0, 1, 1)
	n.fetch("b")
	n.expect(0, "b: 5-5x1")
	n.fetch("b", waitFor(0))
	n.expect(0, "b: nothing")
}

func TestGroupBeginsWhereItsSettingsSay(t *testing.T) {
	for reset, start := range map[Reset]string{{Earliest: true}: "1", {Ago: 610}: "2", {}: "5", {Ago: 1}: "5"} { // the lookup is at 1010 ms
		n := newNode(t)
		n.group.Reset, n.latency.store = reset, 10*core.Millisecond
		n.produce(0, 1, 1, 3, 1)
		n.logs[0].Start, n.logs[0].Committed = 1, 5
		n.fetch("a")
		n.expect(15, "")
		n.logs[0].Committed = 6
		n.expect(5, "a: "+start+"-5x1") // not before the start is stored
		n.expectStored(start + " []")
	}
}

func TestLookupOfTheStartWaitsOnlyForTheBucket(t *testing.T) {
	n := newNode(t)
	n.produce(0, 1)
	n.findErr = &core.Error{Kind: core.NotExist}
	n.fetch("a")
	n.expect(0, "a: error 3")
	n.findErr = &core.Error{Kind: core.Unavailable, Detail: "tiered storage"}
	n.fetch("a", waitFor(core.Minute))
	n.expect(1500, "")
	n.End("g", "a")
	n.expect(0, "a: nothing")
	if n.expect(500, ""); len(n.parts) != 0 {
		t.Fatal("the lookup continues without a session")
	}
	n.fetch("a", waitFor(core.Minute))
	n.expect(1500, "")
	n.findErr = nil
	n.expect(500, "a: 0-0x1")
}

func TestFaultsOfTheStoreEndOrDelayTheFirstFetch(t *testing.T) {
	for fault, want := range map[store.Fault]string{store.StaleLeader: "a: error 6", store.Missing: "a: error -1"} {
		n := newNode(t)
		n.fault[store.Open] = fault
		n.fetch("a")
		n.expect(0, want)
	}
	n := newNode(t)
	n.produce(0, 1)
	n.fault[store.Open] = store.Elsewhere
	n.fetch("a", waitFor(core.Minute))
	n.expect(20+40+80+160+320+640+9*1000, "a: error 56") // the first attempt after 10 s
	clear(n.fault)
	n.fault[store.Write] = store.Elsewhere
	n.fetch("a", waitFor(core.Minute))
	n.expect(1000, "")
	clear(n.fault)
	n.expect(20, "a: 0-0x1") // a success resets the pause
}

func TestStoredStateLosesWhatTheLogHasLost(t *testing.T) {
	prepare := func(leader core.Epoch) *node {
		n := newNode(t)
		s := n.w.tell(&store.Question{Op: store.Open, Key: key, State: store.State{Leader: leader}}).State
		s.Version, s.Start = s.Version+1, 4
		n.w.tell(&store.Question{Op: store.Write, Key: key, State: s})
		n.logs[0].stream.Truncations = []core.Truncation{{Epoch: 4, Revision: 9}}
		n.produce(0, 2, 2, 2)
		return n
	}
	for leader, want := range map[core.Epoch]string{3: "a: 2-5x1", 4: "a: 4-5x1"} {
		n := prepare(leader)
		n.fetch("a")
		n.expect(0, want)
	}
	for _, obstruct := range []func(*node){
		func(n *node) { n.fault[store.Read] = store.Elsewhere },
		func(n *node) { n.findErr = &core.Error{Kind: core.Unavailable} },
	} {
		n := prepare(3)
		obstruct(n)
		n.fetch("a")
		n.expect(0, "")
		clear(n.fault)
		n.findErr = nil
		n.expect(20, "a: 2-5x1")
	}
}

func TestPartitionSurvivesOnlyTheNextEpochOfItsLeader(t *testing.T) {
	for name, c := range map[string]struct {
		stream core.Stream
		gone   bool
		want   string
	}{
		"the next epoch": {core.Stream{Epoch: 6, Leader: 1}, false, "b: 5-5x1"},
		"no leader":      {core.Stream{Epoch: 5}, false, "b: 5-5x1"},
		"a later epoch":  {core.Stream{Epoch: 7, Leader: 1}, false, "b: error 6"},
		"another leader": {core.Stream{Epoch: 6, Leader: 2}, false, "b: error 6"},
		"a truncation":   {core.Stream{Epoch: 6, Leader: 1, Truncations: []core.Truncation{{Epoch: 6}}}, false, "b: error 6"},
		"a deletion":     {core.Stream{Epoch: 5, Leader: 1}, true, "b: error 3"},
	} {
		for _, watching := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " watching=", watching), func(t *testing.T) {
				n := nodeWithRecords(t)
				if n.fetch("b"); watching {
					n.expect(0, "")
				}
				n.logs[0].stream = c.stream
				n.Led(&c.stream, c.gone)
				n.produce(0, 1)
				if n.w.run(n.w.now + pause); c.want != "b: 5-5x1" {
					n.calls = nil
					defer n.expectCalls("") // not even for the locks that expire
					defer n.expect(60_000, "")
				}
				n.expect(0, c.want)
			})
		}
	}
}
