package txn

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// behind is a partition's leader who asks for the first time.
func behind(epoch int16, partitions ...int32) *Add {
	q := add(269, epoch, 2, partitions...)
	q.Behind = true
	return q
}

// committedOnce returns a coordinator whose producer 269 has committed to partitions 1 and 2, and has epoch 1 now.
func committedOnce(t *testing.T) *bench {
	b := newBench(Config{})
	b.play(t, []step{{begin(), "269/0"}, {behind(0, 1, 2), "0"}, {end(269, 0, 2, true), "269/1"}})
	b.calm()
	return b
}

func (b *bench) states(t *testing.T) (all []State) {
	for _, r := range b.log {
		var s status
		if err := s.read(r.Value); err != nil {
			t.Fatal(err)
		}
		all = append(all, s.state)
	}
	return all
}

func TestABusyProducerWaitsForOneWritePerTransaction(t *testing.T) {
	b := committedOnce(t)
	want := []State{Empty, Ongoing, PrepareCommit}
	for epoch := int16(1); epoch < 5; epoch++ {
		for _, p := range []int32{2, 1} {
			if a, _ := b.answers[b.ask("x", behind(epoch, p))].(Answer); len(a.Behind) != 1 || len(b.writes) > 0 {
				t.Fatalf("epoch %d: %+v, and %d writes", epoch, a, len(b.writes))
			}
		}
		if d := b.c.describe("x"); d.State != Ongoing || len(d.Partitions) != 2 {
			t.Errorf("tools see %+v", d)
		}
		b.ask("x", end(269, epoch, 2, true))
		b.wrote(true)
		if b.markers(errcode.None); len(b.writes) > 0 {
			t.Fatalf("epoch %d needs a second write", epoch)
		}
		want = append(want, CompleteCommit, Ongoing, PrepareCommit)
	}
	b.pass(postponeMax + core.Millisecond)
	b.calm()
	if got := b.states(t); !slices.Equal(got, append(want, CompleteCommit)) {
		t.Errorf("the log has %v", got)
	}
}

func TestOtherPermissionsWaitForTheirRecord(t *testing.T) {
	for name, q := range map[string]*Add{
		"a partition without a marker": behind(1, 1, 3),
		"an asker who asks again":      add(269, 1, 2, 1),
		"a client of version 1":        add(269, 1, 0, 2),
	} {
		b := committedOnce(t)
		b.ask("x", behind(1, 1))
		id := b.ask("x", q)
		if a, answered := b.answers[id]; answered {
			t.Fatalf("%s: %+v before any write", name, a)
		}
		b.wrote(true)
		b.load(Config{})
		d := b.c.describe("x")
		if a := b.answers[id].(Answer); a.Code != 0 || a.Behind != nil || d.State != Ongoing ||
			!slices.Equal(d.Partitions, sorted(append(q.Partitions, Partition{"t", 1}))) {
			t.Errorf("%s: %+v, and the records say %+v", name, a, d)
		}
	}
}

func TestTheNextCoordinatorFindsATransactionWithoutARecord(t *testing.T) {
	b := committedOnce(t)
	b.ask("x", behind(1, 1, 2))
	b.load(Config{})
	if got := text(b.answers[b.ask("x", end(269, 1, 2, true))]); got != "51" {
		t.Errorf("before the partitions have answered: %s", got)
	}
	b.answer([]Marked{{errcode.None, 9}, {errcode.InvalidProducerEpoch, -1}})
	b.calm()
	b.load(Config{})
	if d := b.c.describe("x"); d.State != Ongoing || d.Epoch != 1 || !slices.Equal(d.Partitions, []Partition{{"t", 2}}) {
		t.Errorf("it found %+v", d)
	}
	b.play(t, []step{{end(269, 1, 2, true), "269/2"}})
}

func TestATransactionWithoutARecordTimesOut(t *testing.T) {
	b := newBench(Config{})
	b.play(t, []step{{&Init{TimeoutMs: 20, Producer: -1}, "269/0"}, {behind(0, 1), "0"}, {end(269, 0, 2, true), "269/1"},
		{behind(1, 1), "0"}, {21 * core.Millisecond, ""}, {all, ""}})
	b.calm()
	b.play(t, []step{{2 * core.Millisecond, ""}, {end(269, 1, 2, true), "48"}})
}

func TestATransactionWithoutARecordEndsWhileAPartitionIsDown(t *testing.T) {
	b := committedOnce(t)
	b.ask("x", behind(1, 1, 2))
	b.load(Config{})
	b.answer([]Marked{{errcode.InvalidProducerEpoch, -1}, {6, -1}})
	for range 90 {
		b.pass(core.Second)
		if b.write(); len(b.asks) == 0 {
			continue
		}
		if q := b.asks[0].What.(Markers); !q.Commit {
			if q.Epoch != 2 || len(q.Partitions) != 2 {
				t.Errorf("it is aborted by %+v", q)
			}
			return
		}
		b.markers(6)
	}
	t.Errorf("it is not aborted after its timeout: %+v", b.c.describe("x"))
}
