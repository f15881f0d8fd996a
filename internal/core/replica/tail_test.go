package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// sampleTail returns a tail with a checkpoint at index 2, and the entries 3 to 6 with the offsets 4 to 11.
func sampleTail() Tail { return recoverTail(storedLog(2, 1, 1, 2, 2, 3, 4)) }

func indexesOf(es []core.Entry) (indexes []core.Index) {
	for _, e := range es {
		indexes = append(indexes, e.Index)
	}
	return indexes
}

func TestTailLooksUpEntriesByIndexAndOffset(t *testing.T) {
	tail := sampleTail()
	for index, want := range map[core.Index]core.Epoch{1: 0, 2: 1, 3: 2, 6: 4, 7: 0} {
		if epoch, ok := tail.EpochAt(index); epoch != want || ok != (want != 0) {
			t.Errorf("EpochAt(%d) = %d, %v; want epoch %d", index, epoch, ok, want)
		}
	}
	for index, want := range map[core.Index]core.Offset{2: 4, 3: 6, 6: 12} {
		if got := tail.After(index); got != want {
			t.Errorf("After(%d) = %d, want %d", index, got, want)
		}
	}
	for offset, want := range map[core.Offset]core.Index{0: 3, 4: 3, 5: 3, 6: 4, 9: 5, 11: 6, 12: 7} {
		if got := tail.AtOffset(offset); got != want {
			t.Errorf("AtOffset(%d) = %d, want %d", offset, got, want)
		}
	}
}

func TestTailSliceIsLimitedByTheTailAndBySize(t *testing.T) {
	const size = core.EntryOverhead
	tail := sampleTail()
	for _, tt := range []struct {
		from, to core.Index
		bytes    int
		want     []core.Index
	}{
		{0, 9, 9 * size, []core.Index{3, 4, 5, 6}},
		{4, 4, 9 * size, []core.Index{4}},
		{5, 4, 9 * size, nil},
		{4, 6, 2 * size, []core.Index{4, 5}},
		{4, 6, 2*size - 1, []core.Index{4}},
		{4, 6, 1, []core.Index{4}},
	} {
		if got := indexesOf(tail.Slice(tt.from, tt.to, tt.bytes)); !slices.Equal(got, tt.want) {
			t.Errorf("Slice(%d, %d, %d) returned the entries %v, want %v", tt.from, tt.to, tt.bytes, got, tt.want)
		}
	}
}

func TestTailShrinksAtBothEnds(t *testing.T) {
	for _, tt := range []struct{ drop, cut, first, last core.Index }{
		{2, 7, 3, 6}, {2, 6, 3, 5}, {2, 3, 3, 2}, {3, 7, 4, 6}, {5, 7, 6, 6}, {5, 6, 6, 5}, {9, 7, 7, 6},
	} {
		tail, whole := sampleTail(), sampleTail()
		tail.drop(tt.drop)
		tail.cut(tt.cut)
		epoch, _ := whole.EpochAt(tt.last)
		if tail.First() != tt.first || tail.Last() != tt.last || tail.LastEpoch() != epoch ||
			tail.Next() != core.Offset(2*tt.last) || tail.Bytes() != int(tt.last-tt.first+1)*core.EntryOverhead {
			t.Errorf("%+v: got %+v", tt, tail)
		}
	}
}

func TestTruncatingACheckpointedEntryFailsAnAssertion(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "already checkpointed") {
			t.Errorf("got the panic %q", got)
		}
	}()
	tail := sampleTail()
	tail.cut(2)
}

// The old array keeps the data of dropped entries alive, but copying a long tail at each checkpoint is expensive.
func TestTailMovesToANewArrayOnlyToFreeMuchMemory(t *testing.T) {
	const limit = 3*dropCopies - core.EntryOverhead
	for _, tt := range []struct {
		drop      core.Index // of four entries
		firstData int
		moves     bool
	}{{2, 0, false}, {3, 0, true}, {1, limit, false}, {1, limit + 1, true}} {
		rec := storedLog(0, 1, 1, 1, 1)
		rec.Tail[0].Data = make([]byte, tt.firstData)
		tail := recoverTail(rec)
		before := tail.Entry(4)
		if tail.drop(tt.drop); (tail.Entry(4) != before) != tt.moves {
			t.Errorf("%+v: got the opposite", tt)
		}
	}
}

func TestTailFindsTheSealOfAGeneration(t *testing.T) {
	rec := storedLog(0, 1, 1, 2, 3, 3)
	for i, gen := range []core.Generation{1, 1, 2, 3, 3} {
		rec.Tail[i].Gen = gen
	}
	rec.Tail[0].Kind, rec.Tail[3].Kind = core.EntrySeal, core.EntrySeal
	tail := recoverTail(rec)
	for gen, want := range []bool{false, true, false, true, false} {
		if tail.Sealed(core.Generation(gen)) != want {
			t.Errorf("Sealed(%d) = %v, want %v", gen, !want, want)
		}
	}
}

func TestGenerationOfConsidersCheckpointAndTail(t *testing.T) {
	cp := &core.Checkpoint{Gen: 1}
	for want, rec := range []core.Recovered{{}, {Checkpoint: cp}, {Checkpoint: cp, Tail: []core.Entry{{Gen: 2}}}} {
		if got := GenerationOf(&rec); got != core.Generation(want) {
			t.Errorf("got generation %d, want %d", got, want)
		}
	}
}

func TestMemoryIsSharedAmongTailsThatHaveEntries(t *testing.T) {
	var tails Tails
	var counted [4]int
	expect := func(s Tails, bytes, share int) {
		t.Helper()
		if s.Bytes() != bytes || s.Share(600) != share {
			t.Fatalf("got %d bytes and a share of %d, want %d and %d", s.Bytes(), s.Share(600), bytes, share)
		}
	}
	expect(tails, 0, 600)
	for _, step := range []struct{ tail, size, bytes, share int }{
		{0, 10, 10, 600}, {1, 20, 30, 300}, {2, 5, 35, 200}, {3, 0, 35, 200}, {0, 15, 40, 200}, {1, 0, 20, 300},
	} {
		tails.Weigh(&counted[step.tail], step.size)
		expect(tails, step.bytes, step.share)
	}
	var other Tails
	other.Weigh(&counted[3], 7)
	sum := tails.Plus(other)
	expect(sum, 27, 200)
	expect(sum.Minus(other), 20, 300)
}
