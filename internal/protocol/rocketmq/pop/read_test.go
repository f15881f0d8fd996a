package pop

import "testing"

func TestReadWithDiscardedBatchesIsRepeatedUpToALimit(t *testing.T) {
	p := &pop{parts: []*part{{}, {}}}
	if p.repeatsForDropped() {
		t.Error("a read that discarded nothing is repeated")
	}
	p.parts[1].dropped = true
	for try := range repeatsMax + 1 {
		if got, want := p.repeatsForDropped(), try < repeatsMax; got != want {
			t.Errorf("after %d repeats: got %v, want %v", try, got, want)
		}
	}
}
