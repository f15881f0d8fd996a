package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

// membersIn returns the ranges of true elements between two indexes.
func membersIn(members []bool, from, to core.Offset) []core.OffsetRange {
	var all []core.Offset
	for o := from; o <= min(to, core.Offset(len(members)-1)); o++ {
		if members[o] {
			all = append(all, o)
		}
	}
	return joined(all)
}

func TestRangesAgreeWithABitmap(t *testing.T) {
	for seed, size := range []int{12, 200, 3000, 40_000} {
		r, members := rand.New(rand.NewPCG(uint64(seed), 0)), make([]bool, size)
		var s ranges
		change := func(from, to int, add bool) {
			removed := int64(0)
			for o := from; o <= to; o++ {
				if members[o] {
					removed++
				}
				members[o] = add
			}
			if add {
				s.add(core.Offset(from), core.Offset(to))
			} else if got := s.remove(core.Offset(from), core.Offset(to)); got != removed {
				t.Fatalf("seed %d: removed %d offsets from %d to %d, want %d", seed, got, from, to, removed)
			}
			if !wellFormed(&s) {
				t.Fatalf("seed %d: malformed after a change from %d to %d: %v", seed, from, to, s)
			}
		}
		for o := 0; o < size; o += 4 + size/1000 { // fills whole chunks
			change(o, o, true)
		}
		var older ranges
		var olderMembers []bool
		for step := range 600 {
			if step%50 == 0 {
				equal(t, "earlier clone", older.all(), membersIn(olderMembers, 0, offsetMax))
				add := chance(r, 2)
				map[bool]func(*ranges){true: s.addAll, false: s.removeAll}[add](&older)
				older.eachOffset(0, offsetMax, func(o core.Offset) { members[o] = add })
				older, olderMembers = s.clone(), slices.Clone(members)
			}
			from := r.IntN(size)
			if len(s.chunks) > 1 && chance(r, 3) { // at the border between two chunks
				from = int(wordStart(oneOf(r, s.chunks[1:]...).list[0].first)) - r.IntN(wordSize)
			}
			change(from, min(from+oneOf(r, 0, 0, 0, 1, 5, 64, 200, step/500*size/3), size-1), chance(r, 2))
			low := core.Offset(max(from-r.IntN(4), 0))
			high := low + core.Offset(oneOf(r, -1, 0, 3, 20, 20, size))
			want := membersIn(members, low, high)
			if count := int64(0); low <= high {
				s.eachOffset(low, high, func(core.Offset) { count++ })
				equal(t, "count", s.count(low, high), count)
			}
			next, found := s.next(low)
			first := slices.Index(members[low:], true)
			if !slices.Equal(s.list(low, high), want) || s.has(low) != members[low] || found != (first >= 0) ||
				found && next != low+core.Offset(first) {
				t.Fatalf("seed %d, step %d: got %v from %d to %d and next %d, want %v", seed, step, s.list(low, high), low, high, next, want)
			}
		}
		clone, want := s.clone(), membersIn(members, 0, offsetMax)
		for !s.empty() {
			change(int(s.first()), int(s.first()), false)
		}
		equal(t, "clone", clone.all(), want)
	}
}

func TestRangesFillTheirChunks(t *testing.T) {
	var s ranges
	for o := range core.Offset(chunkMax - 1) {
		s.add(wordSize*(o+2), wordSize*(o+2))
	}
	for i, want := range []int{1, 2} {
		s.add(core.Offset(wordSize*i), core.Offset(wordSize*i))
		equal(t, "chunks", len(s.chunks), want)
	}
	chunks := s.chunks
	s.remove(0, wordStart(chunks[1].list[0].first)-1)
	equal(t, "ranges that the removed chunk keeps in memory", len(chunks[0].list), 0)
}

func TestDequeAgreesWithASlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var d deque[int]
	var want []int
	for step := 1; step <= 2000; step++ {
		switch n := len(want); {
		case n == 0 || n < 8 && r.IntN(5) < 3+step/500%2:
			d.push(step)
			want = append(want, step)
		case step < 500 && chance(r, 2):
			equal(t, "last element", d.popBack(), want[n-1])
			want = want[:n-1]
		default:
			equal(t, "first element", *d.front(), want[0])
			equal(t, "removed element", d.pop(), want[0])
			want = want[1:]
		}
		// Elements can be pointers, so the unused part of the array must be zero.
		kept := slices.DeleteFunc(slices.Clone(d.list[:cap(d.list)]), func(x int) bool { return x == 0 })
		if d.len() != len(want) || !slices.Equal(kept, want) || cap(d.list) > 32 || len(want) == 0 && d.head > 0 {
			t.Fatalf("step %d: got %v from index %d on, want %v", step, d.list[:cap(d.list)], d.head, want)
		}
	}
}

func TestHeapReturnsMessagesByTimeAndOffset(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for n := range 40 {
		var d due
		for _, i := range r.Perm(n) {
			d.list = append(d.list, timed{core.Stamp(i / 2), core.Offset(2 * (i % 2))})
		}
		d.init()
		for _, i := range r.Perm(n) {
			d.push(timed{core.Stamp(i / 2), core.Offset(2*(i%2) + 1)})
		}
		for last := (timed{at: -1}); len(d.list) > 0; {
			at, _ := d.first()
			x := d.pop()
			if at != x.at || x.at < last.at || x.at == last.at && x.offset <= last.offset {
				t.Fatalf("%d messages: got %v after %v, and first returned %d", 2*n, x, last, at)
			}
			last = x
		}
	}
}

func TestOffsetMapNeedsMemoryOnlyForItsElements(t *testing.T) {
	var m *offsetMap[int32]
	lengths := func() (all []int) {
		for _, chunk := range m.chunks {
			all = append(all, len(chunk.list))
		}
		return all
	}
	put(&m, 7, 0)
	equal(t, "the map is nil after a zero value", m == nil, true)
	for o := range core.Offset(4 * chunkMax) {
		put(&m, 2*o, 1)
	}
	equal(t, "chunks after ascending offsets", lengths(), "[256 256 256 256]")
	put(&m, 1, 1)
	equal(t, "chunks after an insertion", lengths(), "[129 128 256 256 256]")
	chunks := m.chunks
	erase(&m, 0, 2*chunkMax-1)
	equal(t, "elements that the removed chunks keep in memory", len(chunks[0].list)+len(chunks[1].list), 0)
	erase(&m, 2*chunkMax+1, 6*chunkMax-1)
	equal(t, "chunks after a removal", lengths(), "[1 256]")
	equal(t, "a single element keeps its whole chunk", cap(m.chunks[0].list) > 8, false)
}

func TestProgressMapStoresOneRunForEqualNeighbors(t *testing.T) {
	const page = progressPage
	var m progressMap
	for _, r := range offsets("10-19 30-39 20-29 9 40 1030-1040") {
		m.set(r.From, r.To, "a")
	}
	m.set(page-2, page+1, "b")
	equal(t, "runs in each page", []int{len(m), len(m[0]), len(m[1])}, "[2 2 2]")
	for o, want := range map[core.Offset][]any{0: {"", 8}, 9: {"a", 40}, 40: {"a", 40}, 41: {"", page - 3},
		page - 2: {"b", page - 1}, page: {"b", page + 1}, 1041: {"", 2*page - 1}} {
		progress, last := m.run(o)
		equal(t, "progress and end of the run", []any{progress, last}, want)
	}
	m.set(0, page+10, "")
	equal(t, "remaining pages", len(m), 1)
	m.set(page, 2*page, "")
	equal(t, "the empty map is nil", m == nil, true)
}

func TestDeliveriesJoinOnlyEqualAdjacentVerdicts(t *testing.T) {
	var d Deliveries
	for _, o := range expand("1-4 6") {
		d.Add(o)
	}
	clone, modify := d.Clone(), new(core.Modification)
	var vs []core.Verdict
	for _, v := range []core.Verdict{{To: 1}, {To: 2}, {To: 3, Modify: modify}, {To: 9, Modify: modify}} {
		vs = d.Release(vs, v)
	}
	equal(t, "verdicts", vs, []core.Verdict{{From: 1, To: 2}, {From: 3, To: 4, Modify: modify}, {From: 6, To: 6, Modify: modify}})
	equal(t, "clone", text(clone.Ranges()), "1-4 6")
}
