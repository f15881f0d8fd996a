package stream

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func TestSequencesAreJudgedAroundTheNewestBatch(t *testing.T) {
	l := &log{m: NewMemory()}
	l.append(1, batch(1, 2, 10, 3, false, 0))
	l.append(1, batch(1, 2, 13, 2, false, 0))
	l.append(1, record.NewMarker(record.Commit, 2, 2, 0, 0))
	l.append(1, batch(3, -1, 5, 1, false, 0))
	l.append(1, batch(4, 0, 0, 1, false, 0))
	const half = 1 << 30
	for _, c := range []struct {
		producer        int64
		epoch           int16
		sequence, count int32
		strict          bool
		want            Verdict
	}{
		{1, 2, 15, 1, true, New}, {1, 2, 16, 1, false, Gap}, {1, 2, 13, 2, false, Repeated}, {1, 2, 13, 1, false, RepeatedLost},
		{1, 2, 14, 1, false, RepeatedLost}, {1, 2, 14, 2, false, Gap}, {1, 2, 13 + half, 3, false, Gap},
		{1, 2, 14 + half, 1, false, Gap}, {1, 2, 14 + half, 2, false, RepeatedLost},
		{1, 1, 0, 1, false, Fenced}, {1, 1, -1, 1, false, New}, {1, 3, 0, 1, false, New}, {1, 3, 15, 1, false, Gap},
		{2, 2, 0, 1, false, New}, {2, 2, 1, 1, false, Gap}, {3, -1, 9, 1, false, New}, {4, 0, 2, 1, false, Gap},
		{9, 0, 1, 1, false, New}, {9, 0, 1, 1, true, Gap}, {9, 0, 0, 1, true, New}, {-1, 0, 1, 1, true, New},
	} {
		h := record.Header{Producer: c.producer, ProducerEpoch: c.epoch, Sequence: c.sequence, LastDelta: c.count - 1}
		if got, at := l.m.Check(&h, nil, &core.TxnAppend{Strict: c.strict}); got != c.want || (at == 3) != (got == Repeated) {
			t.Errorf("%+v: got %v at offset %d", c, got, at)
		}
	}
	// A session's batch may follow a hole that refused batches have left.
	for _, c := range []struct {
		producer               int64
		sequence, count, after int32
		want                   Verdict
	}{
		{1, 15, 1, 14, New}, {1, 20, 1, 14, New}, {1, 20, 1, 12, New}, {1, 20, 1, -1, New}, {1, 20, 1, 15, Gap},
		{1, 13, 2, 12, Repeated}, {1, 13, 1, 12, RepeatedLost}, {1, 14, 1, 12, RepeatedLost},
		{1, 13 + half, 1, -1, New}, {1, 14 + half, 1, -1, RepeatedLost},
		{9, 5, 1, -1, New}, {9, 5, 1, 0, Gap}, {2, 5, 1, -1, New}, {2, 5, 1, 0, Gap}, {5, 2, 1, 0, Gap}, {6, 2, 1, -1, New},
	} {
		if c.producer == 5 || c.producer == 6 {
			l.append(1, batch(c.producer, 0, math.MaxInt32-1, 1, false, 0))
		}
		h := record.Header{Producer: c.producer, Sequence: c.sequence, LastDelta: c.count - 1}
		if got, at := l.m.CheckEntered(&h, c.after); got != c.want || (at == 3) != (got == Repeated) {
			t.Errorf("%+v: got %v at offset %d", c, got, at)
		}
	}
	for producer, want := range map[int64]int32{1: 14, 2: 0, 9: 0} {
		if got, ok := l.m.LastSequence(producer); got != want || ok != (want > 0) {
			t.Errorf("producer %d: got the last sequence %d and %v", producer, got, ok)
		}
	}
}

func TestProducersAreListedUntilTheyExpire(t *testing.T) {
	l := &log{m: NewMemory()}
	unknownControl := record.NewMarker(record.Commit, 3, 0, 9, 30)
	unknownControl = bytes.Replace(unknownControl, []byte{8, 0, 0, 0, 1}, []byte{8, 0, 0, 0, 7}, 1) // the key
	record.SetMax(unknownControl, 30)
	emptied := record.Blank(2, 40)
	record.SetProducer(emptied, 4, 0, -1, true)
	for _, b := range [][]byte{record.NewMarker(record.Abort, 2, 1, 7, 20), batch(1, 5, 8, 2, false, 10), batch(1, 5, 10, 1, false, 9),
		batch(3, 0, 0, 1, true, 5), unknownControl, emptied, batch(-1, 0, 0, 1, false, 0), batch(-2, 0, 0, 1, false, 50)} {
		l.append(1, b)
	}
	l.m.Append(&core.Entry{Kind: core.EntryBatch, Data: batch(8, 0, 0, 1, false, 0)[:record.HeaderSize]})
	want := []core.ProducerState{
		{Producer: 1, Epoch: 5, Sequence: 10, Stamp: 10, Open: -1, Coordinator: -1, Marker: -1},
		{Producer: 2, Epoch: 1, Sequence: -1, Stamp: 20, Open: -1, Coordinator: 7, Marker: 0},
		{Producer: 3, Epoch: 0, Sequence: 0, Stamp: 30, Open: 4, Coordinator: -1, Marker: -1},
		{Producer: 4, Epoch: 0, Sequence: -1, Stamp: 40, Open: -1, Coordinator: -1, Marker: -1},
	}
	m := restored(t, l.m)
	if m.EndSessions(50, func(core.Session) bool { return false }); m.Producers() != 5 || m.Clients(false) != nil {
		t.Errorf("got %d producers and sessions, of which %d are listed unasked", m.Producers(), len(m.Clients(false)))
	}
	l.m = m
	for i, want := range [][]core.ProducerState{want, want[2:3]} {
		l.expire(core.Now{Wall: core.Stamp(1 + i*idleMs)})
		if got := m.Clients(true); !slices.Equal(got, want) {
			t.Errorf("after check %d: got %+v, want %+v", i, got, want)
		}
	}
}

func TestEpochEndsAreThoseOfTheLeaderAndOfTheLastTakeover(t *testing.T) {
	end := func(e core.Epoch, i core.Index, o core.Offset) core.EpochStart {
		return core.EpochStart{Epoch: e, Index: i, Base: o}
	}
	m, none := NewMemory(), end(-1, -1, -1)
	check := func(want map[core.Epoch]core.EpochStart) {
		t.Helper()
		for epoch, want := range want {
			if got := m.EndUnderLeader(epoch, 9, 7, 70); got != want {
				t.Errorf("epoch %d: got %+v, want %+v", epoch, got, want)
			}
		}
	}
	check(map[core.Epoch]core.EpochStart{-1: none, 0: end(0, 8, 70), 8: end(8, 8, 70), 10: none})
	m.Append(&core.Entry{Epoch: 2, Index: 2, Base: 20})
	m.Append(&core.Entry{Epoch: 5, Index: 5, Base: 50})
	check(map[core.Epoch]core.EpochStart{-1: none, 0: end(0, 2, 20), 4: end(2, 5, 50), 5: end(5, 8, 70), 8: end(5, 8, 70), 9: end(9, 8, 70), 10: none})
	if got := [...]core.Epoch{m.EpochAt(1), m.EpochAt(2), m.EpochAt(4)}; got != [...]core.Epoch{0, 2, 2} {
		t.Errorf("the indexes 1, 2 and 4 have the epochs %v", got)
	}
	takeover := RoleEntry{Revision: 3, Takeover: true, EpochMin: 5}.Entry()
	takeover.Epoch, takeover.Index, takeover.Base = 5, 6, 60
	m.Append(&takeover)
	check(map[core.Epoch]core.EpochStart{-1: none, 0: end(0, 6, 60), 4: end(4, 6, 60), 5: end(5, 8, 70)})
	for i, start := range []core.Offset{49, 50} {
		if m.Trim(start); len(m.Epochs()) != 2-i {
			t.Errorf("after a trim at %d: got %v", start, m.Epochs())
		}
	}
}
