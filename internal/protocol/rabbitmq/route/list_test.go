package route

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestListKeepsRepeatedItems(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var l List[int]
		var want []int
		for step := range 200 {
			item := rapid.IntRange(0, 20).Draw(t, "item")
			if step < 2*searchMax || step%4 == 0 {
				l.Add(item)
				want = append(want, item)
				continue
			}
			l.Remove(item)
			if i := slices.Index(want, item); i >= 0 {
				want = slices.Delete(want, i, i+1)
			}
			if slices.Sort(want); !slices.Equal(slices.Sorted(slices.Values(l.Items)), want) {
				t.Fatalf("got %v, want %v", l.Items, want)
			}
		}
	})
}

func TestLongListIsNeitherSearchedNorShifted(t *testing.T) {
	const n = 4 * searchMax
	var l List[int]
	for i := range n {
		l.Add(i)
	}
	for i := range n / 2 {
		before := slices.Clone(l.Items)
		l.Remove(i)
		l.Add(n + i)
		moved := 0
		for position, item := range l.Items {
			if indexed, ok := l.index[item]; !ok || indexed != position {
				t.Fatalf("item %d is not indexed, so removing it would search the list", item)
			}
			if item != before[position] {
				moved++
			}
		}
		if moved > 2 {
			t.Fatalf("replacing item %d changed %d positions, want 2", i, moved)
		}
	}
}
