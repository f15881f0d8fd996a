package route

import (
	"cmp"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

type testBinding struct{ age, target, weight int }

func compareAges(a, b testBinding) int { return cmp.Compare(a.age, b.age) }

// bucketsOf lists the owner of each bucket. Existing queues depend on this assignment, so it must never change.
func bucketsOf(kind Kind, all []testBinding) (buckets []testBinding) {
	seen := map[int]bool{}
	for _, d := range slices.SortedFunc(slices.Values(all), compareAges) {
		if kind == ModulusHash {
			buckets = append(buckets, d)
		} else if !seen[d.target] {
			buckets = append(buckets, slices.Repeat([]testBinding{d}, d.weight)...)
		}
		seen[d.target] = true
	}
	return buckets
}

func TestBucketsFollowTheOrderOfBindings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := Bindings[testBinding]{Kind: rapid.SampledFrom([]Kind{ConsistentHash, ModulusHash}).Draw(t, "kind"),
			Order: compareAges, Target: func(d testBinding) string { return strconv.Itoa(d.target) }}
		var all []testBinding
		for range 60 {
			d := testBinding{age: rapid.IntRange(0, 30).Draw(t, "age")}
			if i := slices.IndexFunc(all, func(o testBinding) bool { return o.age == d.age }); i >= 0 {
				b.Remove(strconv.Itoa(all[i].weight), nil, all[i])
				all = slices.Delete(all, i, i+1)
			} else {
				d.target, d.weight = rapid.IntRange(0, 8).Draw(t, "target"), rapid.IntRange(0, 4).Draw(t, "weight")
				b.Add(strconv.Itoa(d.weight), nil, d)
				all = append(all, d)
			}
			var got []testBinding
			for n := range b.ring.buckets() {
				got = append(got, b.ring.bucket(n))
			}
			if want := bucketsOf(b.Kind, all); !slices.Equal(got, want) {
				t.Fatalf("got buckets %v, want %v", got, want)
			}
		}
	})
}

func TestChangingAHashBindingTakesFewSteps(t *testing.T) {
	const bindings, stepsMax = 4000, 100
	for _, kind := range []Kind{ConsistentHash, ModulusHash} {
		for _, targets := range []int{1, bindings} {
			for _, stride := range []int{1, bindings - 1, 1237} { // ascending, descending and scattered
				steps := 0
				b := Bindings[int]{Kind: kind, Order: func(a, b int) int { steps++; return a - b },
					Target: func(d int) string { steps++; return strconv.Itoa(d % targets) }}
				for i := range bindings {
					b.Add("1", nil, i*stride%bindings)
				}
				for i := range bindings {
					b.Remove("1", nil, i)
				}
				if each := steps / (2 * bindings); each > stepsMax || b.ring.buckets() != 0 || len(b.ring.byTarget) != 0 {
					t.Errorf("kind %d, %d targets, stride %d: %d steps for each change, and %d buckets are left",
						kind, targets, stride, each, b.ring.buckets())
				}
			}
		}
	}
}
