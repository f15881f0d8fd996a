package socket

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// gatheredWire records the last call of Gathered.
type gatheredWire struct {
	Wire
	kept int
}

func (w *gatheredWire) Gathered(n, _ int) { w.kept = n }

func TestInputGrowsWithItsRequestAndIsCounted(t *testing.T) {
	const read = 50_001
	for size, allocationsMax := range map[int]int{gatherFree: 0, 200_000: 1, 1<<20 + 100: 1, 5 << 20: 3} {
		request := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(request)
		var w gatheredWire
		var in []byte
		allocations := 0
		for len(in) < size {
			grown, spare := GrowInput(&w, in, size)
			if cap(grown) != cap(in) {
				allocations++
			}
			if direct := len(spare) > 0; direct != (len(in) > gatherFree) {
				t.Fatalf("size %d: offered %d bytes after %d have arrived", size, len(spare), len(in))
			}
			if want := len(in) + len(spare); w.kept != want || want > min(size, max(inputStep, 4*len(in))) {
				t.Fatalf("size %d: counted %d of %d bytes after %d have arrived", size, w.kept, want, len(in))
			}
			next := request[len(in):min(len(in)+read, size)]
			if spare != nil {
				next = spare[:copy(spare, next)]
			}
			in = AppendInput(grown, next)
			w.Gathered(InputMemory(in, size), size)
		}
		if intact := bytes.Equal(in, request); !intact || allocations > allocationsMax {
			t.Errorf("size %d: intact is %t after %d allocations, want true after at most %d", size, intact, allocations, allocationsMax)
		}
	}
}

func TestTrimmedInputKeepsLittleSpareMemory(t *testing.T) {
	arrived := bytes.Repeat([]byte{1, 2, 3}, gatherFree/2)
	grown, _ := GrowInput(&gatheredWire{}, arrived, 1<<20)
	trimmed := TrimInput(grown)
	if !bytes.Equal(trimmed, arrived) || cap(trimmed) > 2*len(arrived) {
		t.Errorf("kept %d bytes in a buffer of %d, want the %d that have arrived", len(trimmed), cap(trimmed), len(arrived))
	}
	if again := TrimInput(trimmed); &again[0] != &trimmed[0] {
		t.Error("trimmed input was copied again")
	}
}
