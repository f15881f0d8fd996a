package cloud

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestStoreReturnsWhatWasWritten(t *testing.T) {
	const blocks = 8
	random := rand.New(rand.NewPCG(1, 2))
	s, want := store{}, make([]byte, blocks*blockSize)
	for round := range 500 {
		first := random.IntN(blocks)
		data := make([]byte, (1+random.IntN(blocks-first))*blockSize)
		for range random.IntN(1 << random.IntN(12)) {
			data[random.IntN(len(data))] = byte(random.Uint32())
		}
		s.write(uint64(first*blockSize), data)
		copy(want[first*blockSize:], data)
		offset := random.IntN(blocks) * blockSize
		got := bytes.Repeat([]byte{0xff}, len(want)-offset)
		s.read(uint64(offset), got)
		if !bytes.Equal(got, want[offset:]) {
			t.Fatalf("round %d: the contents from offset %d differ from what was written", round, offset)
		}
	}
}

func TestZerosTakeNoSpace(t *testing.T) {
	s, data := store{}, make([]byte, 16*blockSize)
	s.write(0, bytes.Repeat([]byte{1}, len(data)))
	data[5*blockSize+100] = 1
	s.write(0, data)
	if len(s) != 1 || len(s[5]) != 8+lineSize {
		t.Errorf("one nonzero byte takes %d blocks, and %d bytes in its own; want 1 and %d", len(s), len(s[5]), 8+lineSize)
	}
}
