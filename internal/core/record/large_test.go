package record

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"trine/internal/core"
)

var sizesAroundPieces = []int{0, 1, 1000, pieceBytes - 1, pieceBytes, pieceBytes + 1, 3*pieceBytes + 77}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b) // never fails
	return b
}

func TestPiecewiseFunctionsMatchTheStandardOnes(t *testing.T) {
	for _, n := range sizesAroundPieces {
		src := randomBytes(n)
		if got, want := Checksum(src), crc32.Checksum(src, castagnoli); got != want {
			t.Errorf("checksum of %d bytes is %08x, want %08x", n, got, want)
		}
		for _, m := range sizesAroundPieces {
			dst := randomBytes(m)
			if !bytes.Equal(AppendBytes(dst, src), append(dst, src...)) {
				t.Errorf("appending %d bytes to %d gives other bytes than append", n, m)
			}
		}
	}
}

func TestSetSequenceGivesTheBatchOfABuilderWithASession(t *testing.T) {
	for _, n := range sizesAroundPieces {
		build := func(session core.Session, sequence int32) []byte {
			var b Builder
			b.Reset(session, sequence, 1000)
			b.Add(&core.Record{Stamp: -1, Value: randomBytes(n)})
			return b.Finish()
		}
		got := build(0, 0)
		if SetSequence(got, -12345, 678); !bytes.Equal(got, build(-12345, 678)) {
			t.Errorf("with a value of %d bytes, the header is %x, want %x", n, got[:HeaderSize], build(-12345, 678)[:HeaderSize])
		}
	}
}

func TestShiftDoesNotReadLargeValues(t *testing.T) {
	const now, by = 1_700_000_000_000, 5000
	batchAt := func(stamp core.Stamp) []byte {
		var b Builder
		b.Reset(0, 0, stamp)
		b.Add(&core.Record{Stamp: -1, Key: []byte("key"), Value: randomBytes(3 * patchBytes), Expires: stamp + 10})
		b.Add(&core.Record{Stamp: -1, Value: randomBytes(patchBytes)})
		b.Add(&core.Record{Stamp: -1, NotBefore: stamp + 20, Headers: []core.Header{{Key: "name"}}})
		return b.Finish()
	}
	got := batchAt(now)
	got[patchBytes]++ // a new checksum would cover this
	err := new(Coder).Shift(got, by)
	if got[patchBytes]--; err != nil || !bytes.Equal(got, batchAt(now+by)) {
		t.Errorf("the header is %x, want %x; error: %v", got[:HeaderSize], batchAt(now + by)[:HeaderSize], err)
	}
}

func TestEncodeMatchesBuilderAndKeepsLittleSpareMemory(t *testing.T) {
	for _, named := range []*core.NamedBatch{nil, {Producer: "orders", Last: 1 << 60}} {
		for _, size := range sizesAroundPieces {
			records := []core.Record{{Stamp: -1, Value: randomBytes(size), Priority: 3}, {Stamp: 9, Key: randomBytes(size)}}
			var b Builder
			b.Reset(0, 0, 7)
			b.AddAll(records, named)
			want, got := b.Finish(), Encode(records, named, 7)
			if !bytes.Equal(got, want) {
				t.Errorf("batch with records of %d bytes differs from the Builder's", size)
			}
			if cap(got) > len(got)+len(got)/8 {
				t.Errorf("batch of %d bytes has a capacity of %d", len(got), cap(got))
			}
		}
	}
}
