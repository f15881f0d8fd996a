package dedup

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

// client is a connection with one publisher.
type client struct {
	mu                sync.Mutex
	p                 *Publisher
	confirmed, failed []uint64
	owed              int
}

func (c *client) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

type outcome func(error)

func (o outcome) Appended(_ uint64, _ core.Appended, err error) { o(err) }

type fixture struct {
	*fronttest.Broker
	t      *testing.T
	stream core.StreamID
}

func setup(t *testing.T) *fixture {
	b := fronttest.New()
	t.Cleanup(b.Close)
	s, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
		b.Streams().Define(core.Definition{Name: "s", Policy: core.Single(core.FlushEach)}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{b, t, s.ID}
}

func (f *fixture) connect(reference string) *client {
	c := &client{}
	c.p = NewPublisher(Config{Core: f.Broker, Stream: f.stream, Reference: reference,
		Locked: c.locked,
		Append: func(a core.Append, done func(error)) {
			a.To = outcome(func(err error) { c.locked(func() { done(err) }) })
			f.Log().Append([]core.Append{a})
		},
		Done: func(ids []uint64, size int, err error) {
			if c.owed -= size; err == nil {
				c.confirmed = append(c.confirmed, ids...)
			} else {
				c.failed = append(c.failed, ids...)
			}
		}})
	return c
}

// publish sends one record for each ID, and waits for the outcomes.
func (f *fixture) publish(c *client, ids ...uint64) {
	c.mu.Lock()
	for _, id := range ids {
		c.owed += 10
		c.p.Add(id, []core.Record{{Stamp: -1, Value: fmt.Append(nil, id)}}, 10)
	}
	c.p.Flush()
	c.mu.Unlock()
	f.Idle()
	if c.owed != 0 || c.p.Pending() != 0 {
		f.t.Fatalf("%d entries and %d bytes have no outcome", c.p.Pending(), c.owed)
	}
}

// batches returns the values of the stream's batches.
func (f *fixture) batches() (all [][]string) {
	answers, _ := front.Await(f.t.Context(), func(done func([]core.ReadAnswer, error)) {
		f.Log().Read(core.Read{BytesMax: 1 << 30, Parts: []core.ReadPart{{Stream: f.stream, BytesMax: 1 << 30}}},
			func(as []core.ReadAnswer) { done(as, nil) })
	})
	for _, b := range answers[0].Batches {
		var values []string
		err := record.Each(b, len(b), func(_ core.Offset, r *core.Record) bool {
			if values = append(values, string(r.Value)); len(r.Headers) > 0 {
				f.t.Errorf("readers see the headers %v", r.Headers)
			}
			return true
		})
		if all = append(all, values); err != nil {
			f.t.Fatal(err)
		}
	}
	return all
}

func (f *fixture) expect(what string, got any, want string) {
	f.t.Helper()
	if s := fmt.Sprint(got); s != want {
		f.t.Errorf("%s: got %s, want %s", what, s, want)
	}
}

func (f *fixture) query(reference string) core.HighestID {
	h, err := front.Await(f.t.Context(), func(done func(core.HighestID, error)) { Query(f.Broker, f.stream, reference, done) })
	if err != nil {
		f.t.Fatal(err)
	}
	return h
}

func TestDuplicatesAreConfirmedButNotStored(t *testing.T) {
	f := setup(t)
	f.expect("unknown reference", f.query("p"), "{0 false}")
	c := f.connect("p")
	f.publish(c, 0, 0, 5, 3, 5, 9)
	f.publish(c, 9, 2)
	f.publish(f.connect("p"), 0, 9, math.MaxUint64, 10)
	f.publish(f.connect("other"), 0)
	f.expect("confirmed", c.confirmed, "[0 0 5 3 5 9 9 2]")
	f.expect("stored", f.batches(), "[[0 5 9] [18446744073709551615] [0]]")
	f.expect("highest ID", f.query("p"), "{18446744073709551615 true}")
	f.expect("highest ID of the other", f.query("other"), "{0 true}")
}

func TestTwoConnectionsShareAReference(t *testing.T) {
	f := setup(t)
	a, b := f.connect("p"), f.connect("p")
	f.publish(a, 1)
	f.publish(b, 1, 2, 3)
	f.publish(a, 2, 3, 4)
	f.publish(b, 4, 5)
	f.expect("stored", f.batches(), "[[1] [2 3] [4] [5]]")
	f.expect("confirmed", [][]uint64{a.confirmed, b.confirmed}, "[[1 2 3 4] [1 2 3 4 5]]")
}

// If a later batch were stored, the retry of the failed one would be confirmed as a duplicate, and lost.
func TestNoBatchOvertakesAFailedOne(t *testing.T) {
	f := setup(t)
	ids := make([]uint64, (inFlightMax+2)*batchRecordsMax)
	for i := range ids {
		ids[i] = uint64(i)
	}
	appends := 0
	f.Fail(func(verb, _ string) error {
		if verb == "append" {
			if appends++; appends == 2 {
				return core.Fail("append", core.Full, "the disk is full")
			}
		}
		return nil
	})
	c := f.connect("p")
	f.publish(c, ids...)
	f.publish(c, 1<<40)
	f.expect("confirmed and failed", []int{len(c.confirmed), len(c.failed)}, fmt.Sprint([]int{batchRecordsMax, len(ids) - batchRecordsMax + 1}))
	f.expect("highest ID", f.query("p").ID, fmt.Sprint(batchRecordsMax-1))
	f.publish(f.connect("p"), ids...)
	if got := slices.Concat(f.batches()...); fmt.Sprint(got) != fmt.Sprint(ids) {
		t.Errorf("the stream has %d records, want each of %d once and in order", len(got), len(ids))
	}
}

func TestSubEntryBatchIsNeverSplit(t *testing.T) {
	f := setup(t)
	c := f.connect("p")
	records := slices.Repeat([]core.Record{{Stamp: -1, Value: []byte("x")}}, 3*batchRecordsMax)
	c.p.Add(1, records, 0)
	c.p.Add(1, records, 0)
	f.publish(c, 2)
	if all := f.batches(); len(all) != 2 || len(all[0]) != len(records) || len(all[1]) != 1 {
		t.Errorf("got %d batches with %d records, want %d records and then one", len(all), len(slices.Concat(all...)), len(records))
	}
}

func TestClosedPublisherReportsNoOutcomes(t *testing.T) {
	f := setup(t)
	c := f.connect("p")
	c.mu.Lock()
	c.p.Add(1, []core.Record{{Stamp: -1}}, 7)
	c.p.Flush()
	f.expect("size", c.p.Close(), "7")
	c.mu.Unlock()
	f.Idle()
	f.expect("outcomes", append(c.confirmed, c.failed...), "[]")
}
