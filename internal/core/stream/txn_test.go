package stream

import (
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

// Releases before transactions refuse a checkpoint with anything behind the aborted spans.
func TestCheckpointsOfStreamsWithoutTransactionsAreAsBefore(t *testing.T) {
	l := &log{m: NewMemory()}
	for i := range int64(40) {
		l.append(1, batch(i-20, 0, 0, 3, false, 9))
	}
	before := l.m.Encode()
	d := decoder{wire.NewReader(before[1:])}
	for range d.count() {
		d.get(0, 9)
		d.get(0, 9)
		d.get(0, 9)
	}
	const any = 1 << 40
	for range d.count() {
		for range 5 {
			d.get(-any, any)
		}
		for range d.get(0, WindowBatches) {
			d.get(0, any)
			d.get(0, any)
			d.get(0, any)
		}
	}
	if n := d.count(); n != 0 || d.Failed() || d.Len() != 0 {
		t.Fatalf("%d aborted spans, and %d bytes behind them", n, d.Len())
	}
	l.append(1, record.NewMarker(record.Commit, 2, 0, 7, 0))
	if m, err := DecodeMemory(l.m.Encode()); err != nil || m.producers.get(2).coordinator != 7 {
		t.Fatal(err)
	}
}

func TestTransactionsThatAStreamKnowsAreBounded(t *testing.T) {
	l := &log{m: NewMemory()}
	begin := &core.TxnAppend{Begin: true, Marker: -1}
	for i := range int64(OpenMax) {
		l.append(1, batch(i, 0, 0, 1, true, 0))
	}
	if got := l.send(1, batch(OpenMax, 0, 0, 1, true, 0), begin); got != Crowded.String() {
		t.Fatal(got)
	}
	l.append(1, record.NewMarker(record.Commit, 9, 0, 0, 0))
	if got := l.send(1, batch(OpenMax, 0, 0, 1, true, 0), begin); got != "at 32769" {
		t.Fatal(got)
	}
	l = &log{m: NewMemory()}
	l.m.aborted = make([]aborted, AbortedMax)
	if got := l.send(1, batch(1, 0, 0, 1, true, 0), begin); got != Crowded.String() {
		t.Fatal(got)
	}
	l.m.Trim(1)
	if got := l.send(1, batch(1, 0, 0, 1, true, 0), begin); got != "at 0" {
		t.Fatal(got)
	}
}

// naive knows the transactions of a log by looking at all of them.
type naive struct {
	all []naiveTxn
}

type naiveTxn struct {
	producer    int64
	first, last core.Offset // last -1: it is open
	abort       bool
}

func (n *naive) stable(next core.Offset) core.Offset {
	for _, t := range n.all {
		if t.last < 0 {
			next = min(next, t.first)
		}
	}
	return next
}

func (n *naive) aborted(from, to core.Offset) (out []core.Span) {
	var in []naiveTxn
	for _, t := range n.all {
		if t.abort && t.last >= from && t.first < to {
			in = append(in, t)
		}
	}
	slices.SortFunc(in, func(a, b naiveTxn) int { return int(a.last - b.last) })
	for _, t := range in {
		out = append(out, core.Span{Producer: t.producer, First: t.first})
	}
	return out
}

func TestReadersAreToldWhatIsOpenAndWhatWasAborted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, n := &log{m: NewMemory()}, &naive{}
		start := core.Offset(0)
		for range rapid.IntRange(20, 80).Draw(t, "steps") {
			id := rapid.Int64Range(0, 2).Draw(t, "producer")
			i := slices.IndexFunc(n.all, func(x naiveTxn) bool { return x.producer == id && x.last < 0 })
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0, 1, 2, 3, 4:
				at := l.append(1, batch(id, 0, -1, rapid.IntRange(1, 3).Draw(t, "n"), true, 0))
				if i < 0 {
					n.all = append(n.all, naiveTxn{producer: id, first: at, last: -1})
				}
			case 5, 6, 7:
				abort := rapid.Bool().Draw(t, "abort")
				m := record.Commit
				if abort {
					m = record.Abort
				}
				if at := l.append(1, record.NewMarker(m, id, 0, 0, 0)); i >= 0 {
					n.all[i].last, n.all[i].abort = at, abort
				}
			case 8:
				l.m = restored(t, l.m)
			case 9:
				start = core.Offset(rapid.IntRange(int(start), int(l.next)).Draw(t, "start"))
				if id == 0 {
					l.m.Trim(start)
				} else {
					l.m.Append(&core.Entry{Kind: core.EntryCleaned, Data: binary.BigEndian.AppendUint64(nil, uint64(start))})
				}
			}
			if got, want := l.m.AbortedBelow(l.next), len(n.aborted(start, l.next)); got != want {
				t.Fatalf("%d aborted transactions are remembered, want %d", got, want)
			}
			if got, want := l.m.Stable(l.next), n.stable(l.next); got != want {
				t.Fatalf("stable up to %d, not %d", got, want)
			}
		}
		ends, err := EndsOf(&core.Checkpoint{Memory: l.m.Encode(), Next: l.next})
		if err != nil || ends.Stable != n.stable(l.next) {
			t.Fatal(ends, err)
		}
		for _, m := range []*Memory{l.m, restored(t, l.m)} {
			for from := start; from <= l.next; from++ {
				for to := from; to <= min(from+12, l.next); to++ {
					if got, want := m.Aborted(from, to), n.aborted(from, to); !slices.Equal(got, want) {
						t.Fatalf("aborted from %d to %d: %v, not %v", from, to, got, want)
					}
				}
				if want := slices.ContainsFunc(n.aborted(from, from+1), func(s core.Span) bool { return s.Producer == 1 }); ends.Aborted(1, from) != want {
					t.Fatalf("producer 1 at offset %d: aborted is %v", from, !want)
				}
			}
		}
	})
}

func TestEndedTransactionsDoNotAccumulateBehindAnOpenOne(t *testing.T) {
	l := &log{m: NewMemory()}
	l.append(1, batch(1, 0, 0, 1, true, 0))
	for i := range int32(100) {
		l.append(1, batch(2, 0, i, 1, true, 0))
		l.append(1, record.NewMarker(record.Commit, 2, 0, 0, 0))
	}
	if l.m.Stable(l.next) != 0 || l.m.open != 1 || len(l.m.opened) > 30 || restored(t, l.m).open != 1 {
		t.Errorf("%d transactions are open, and %d are listed", l.m.open, len(l.m.opened))
	}
}

func TestOpenTransactionIsForgottenWithItsLastRecord(t *testing.T) {
	l := &log{m: NewMemory()}
	l.append(1, batch(3, 0, 0, 1, true, 0))
	l.append(1, batch(1, 0, 7, 1, true, 0))
	l.append(1, record.NewMarker(record.Commit, 3, 0, 0, 0))
	l.append(1, batch(1, 0, 8, 3, true, 0)) // the offsets 3 to 5
	l.append(1, batch(2, 0, -1, 1, true, 0))
	for _, c := range []struct {
		start, stable core.Offset
		open          int
	}{{5, 1, 2}, {6, 6, 1}, {99, 6, 1}} { // the end of a batch without a sequence is unknown
		if l.m.ForgetOpenBelow(c.start); l.m.open != c.open || l.m.Stable(l.next) != c.stable {
			t.Errorf("%+v: %d are open, and the stable offset is %d", c, l.m.open, l.m.Stable(l.next))
		}
	}
}

func TestReleasedRecordsTakeTheirAbortedTransactionsAlong(t *testing.T) {
	l := &log{m: NewMemory()}
	l.append(1, batch(1, 0, 0, 1, true, 0))
	l.append(1, record.NewMarker(record.Abort, 1, 0, 0, 0))
	for _, u := range []core.ManifestUpdate{{Op: core.ManifestOpen}, {Op: core.ManifestAdd, Object: &core.TierObject{Next: 2}}, {Op: core.ManifestRelease, Local: 2}} {
		u.Directory = "d"
		l.m.Append(&core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, u.Fields)})
		if got := l.m.Aborted(0, 2); (len(got) == 0) != (u.Op == core.ManifestRelease) {
			t.Errorf("after operation %d: got %v", u.Op, got)
		}
	}
}

// Each answer to a reader needs the stable offset, however many transactions are open.
func BenchmarkStableOffsetWithManyOpen(b *testing.B) {
	l := &log{m: NewMemory()}
	for i := range int64(OpenMax) {
		l.append(1, batch(i, 0, 0, 1, true, 0))
	}
	for b.Loop() {
		if l.m.Stable(l.next) != 0 {
			b.Fatal("the first one is open")
		}
	}
}
