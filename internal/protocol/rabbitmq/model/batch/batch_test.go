package batch

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth/authtest"
)

func queue(id int) *topology.Queue {
	return &topology.Queue{Stream: &core.Stream{ID: core.StreamID(id), Definition: core.Definition{Queue: &core.QueueSettings{}}}}
}

func record(body string) *core.Record { return &core.Record{Value: []byte(body)} }

// submit adds an append of n records and takes it.
func submit(b *Batch, n int) (g *Group) {
	for range n {
		g = b.Add(onlyQueue, onlyRecord, Urgent)
	}
	b.TakeAppends(1, nil, false)
	return g
}

var onlyQueue, onlyRecord = queue(1), record("body")

// client is a Publisher and a Consumer.
type client struct{ answers []answer }

type answer struct {
	sequence uint64
	err      error
	last     bool
}

func (c *client) Answer(sequence uint64, _ *topology.Queue, err error, last bool) {
	c.answers = append(c.answers, answer{sequence, err, last})
}

func (c *client) TakeVerdicts() (core.StreamID, core.ConsumerID, []core.Verdict) { return 1, 1, nil }

// A wrong index would store a message in another queue, or before an earlier message.
func TestRecordsForOneStreamShareAnAppendInOrder(t *testing.T) {
	for _, streams := range []int{2, appendsScannedMax, appendsScannedMax + 1, 3 * appendsScannedMax} {
		var b Batch
		random, want := rand.New(rand.NewPCG(1, 2)), map[core.StreamID][]string{}
		for i := range 10 * streams {
			q := queue(random.IntN(streams))
			b.Add(q, record(strconv.Itoa(i)), Urgent)
			want[q.Stream.ID] = append(want[q.Stream.ID], strconv.Itoa(i))
			if indexed := b.latest != nil; indexed != (len(want) > appendsScannedMax) {
				t.Fatalf("with %d appends, the batch has an index: %v", len(want), indexed)
			}
		}
		appends := b.TakeAppends(1, nil, false)
		authtest.Equal(t, "appends", len(appends), len(want))
		for _, a := range appends {
			var got []string
			for _, r := range a.Records {
				got = append(got, string(r.Value))
			}
			authtest.Equal(t, "records", got, want[a.Stream])
		}
	}
}

func TestFullAppendIsContinuedInAnother(t *testing.T) {
	var b Batch
	submit(&b, AppendRecordsMax)
	authtest.Equal(t, "groups at the limit", b.Len(), 1)
	submit(&b, AppendRecordsMax+1)
	authtest.Equal(t, "groups beyond the limit", b.Len(), 3)
}

func TestLastAnswerOfEachRunOfWaitersIsMarked(t *testing.T) {
	var b Batch
	first, second, g := new(client), new(client), submit(&b, 4)
	for i, p := range []*client{first, first, second, first} {
		g.AddWaiter(p, uint64(i))
	}
	g.Answer(nil)
	authtest.Equal(t, "first publisher", first.answers, []answer{{0, nil, false}, {1, nil, true}, {3, nil, true}})
	authtest.Equal(t, "second publisher", second.answers, []answer{{2, nil, true}})
}

func TestEarlyFailureIsTheOnlyResult(t *testing.T) {
	var b Batch
	var results []error
	p, g := new(client), b.Add(onlyQueue, onlyRecord, Urgent)
	g.AddWaiter(p, 1)
	g.FailWaiters(io.EOF)
	g.Answer(nil)
	authtest.Equal(t, "answers", p.answers, []answer{{1, io.EOF, true}})

	b.AddAppend(onlyQueue, core.Append{}, 1, 1, func(_ core.Appended, err error) { results = append(results, err) })
	g = b.Open()[1]
	g.Complete(core.Appended{}, io.EOF)
	g.Complete(core.Appended{}, nil)
	authtest.Equal(t, "results", results, []error{io.EOF})
}

func TestBarrierWaitsOnlyForEarlierSelectedGroups(t *testing.T) {
	var b Batch
	b.AddConsumer(new(client))
	settlement, earlier := b.Lookup(b.TakeSettlements(nil)[0].Token), submit(&b, 1)
	passed, isAppend := false, func(g *Group) bool { return g.Queue != nil }
	b.AddBarrier(isAppend).Then(func() { passed = true })
	b.Finish(submit(&b, 1))
	b.Finish(settlement)
	authtest.Equal(t, "passed after other groups", passed, false)
	authtest.Equal(t, "passed after its group", b.Finish(earlier) && passed, true)
	authtest.Equal(t, "barrier without groups", b.AddBarrier(isAppend), nil)
}

func TestFinishedGroupsLeaveNoReferences(t *testing.T) {
	var b Batch
	c, g := new(client), submit(&b, 2)
	g.AddWaiter(c, 1)
	b.AddConsumer(c)
	b.TakeSettlements(nil)
	b.AddBarrier(func(*Group) bool { return true }).Then(func() {})
	for g := range b.All {
		b.Finish(g)
	}
	authtest.Equal(t, "consumer", b.settling[:1][0], nil)
	authtest.Equal(t, "barrier", b.barriers[:1][0], nil)
	authtest.Equal(t, "publisher", g.Waiters[:1][0].Publisher, nil)
	authtest.Equal(t, "body", b.spare[0][:1][0].Value, nil)
}

func TestRecordsAreReusedWithinALimit(t *testing.T) {
	var b Batch
	b.Finish(submit(&b, 1))
	authtest.Equal(t, "spare records after a single one", b.spareRecords, 0)
	allocations := testing.AllocsPerRun(10, func() { b.Finish(submit(&b, 50)) })
	authtest.Equal(t, "allocations besides the list of appends", allocations-1, 0)
	if first, second := submit(&b, 50), submit(&b, 50); &first.Records[0] == &second.Records[0] {
		t.Error("two appends in flight share their records")
	}
	for range spareRecordsMax / 20 {
		submit(&b, 50)
	}
	for g := range b.All {
		b.Finish(g)
	}
	kept := 0
	for _, records := range b.spare {
		kept += cap(records)
	}
	if kept == 0 || kept > spareRecordsMax {
		t.Errorf("%d spare records, want 1 to %d", kept, spareRecordsMax)
	}
}

func TestSpareRecordsCanReachTheirLimit(t *testing.T) {
	for capacity, want := range map[int]int{spareRecordsMax: spareRecordsMax, spareRecordsMax + 1: 0} {
		var b Batch
		g := submit(&b, 1)
		g.Records = make([]core.Record, 1, capacity)
		b.Finish(g)
		authtest.Equal(t, fmt.Sprint("spare records of a slice with capacity ", capacity), b.spareRecords, want)
	}
}

func TestTokensAreReused(t *testing.T) {
	var b Batch
	first, second := submit(&b, 1), submit(&b, 1)
	b.Finish(first)
	authtest.Equal(t, "tokens", []uint64{second.Token, submit(&b, 1).Token}, []uint64{1, 0})
}
