package record

import (
	"bytes"
	"encoding/binary"
	"testing"
)

func TestVarintsMatchTheStandardLibrary(t *testing.T) {
	for bit := range 64 {
		for _, v := range []int64{1<<bit - 1, 1 << bit, -1 << bit, -1<<bit - 1} {
			want, got := binary.AppendVarint(nil, v), make([]byte, binary.MaxVarintLen64)
			if got = got[:putVarint(got, 0, v)]; !bytes.Equal(got, want) || varintSize(v) != len(want) {
				t.Errorf("%d is encoded as %x with size %d, want %x", v, got, varintSize(v), want)
			}
			if z, next := varintAt(want, 0); z.signed() != v || next != len(want) {
				t.Errorf("%x is decoded as %d with size %d, want %d", want, z.signed(), next, v)
			}
			if _, next := varintAt(want[:len(want)-1], 0); next != len(want) {
				t.Errorf("%x is accepted without its last byte", want)
			}
		}
	}
	for _, last := range []byte{2, 0x80} {
		overflow := append(bytes.Repeat([]byte{0x80}, 9), last, 0)
		if _, next := varintAt(overflow, 0); next <= len(overflow) {
			t.Errorf("%x is accepted", overflow)
		}
	}
}

func TestBytesAtRejectsInvalidLengths(t *testing.T) {
	b := []byte("abcd")
	for _, c := range []struct {
		length   zigzag
		at, next int
		want     []byte
	}{
		{length: 3 << 1, at: 1, next: 4, want: b[1:]}, {length: 0, at: 4, next: 4, want: []byte{}},
		{length: null, at: 2, next: 2}, {length: null, at: 5, next: 5}, {length: 0, at: 5, next: 5},
		{length: 4 << 1, at: 1, next: 5}, {length: 3, next: 5}, {length: 1<<64 - 2, at: 2, next: 5},
	} {
		got, next := bytesAt(b, c.length, c.at)
		if !bytes.Equal(got, c.want) || (got == nil) != (c.want == nil) || next != c.next {
			t.Errorf("length %d at %d: got %q and %d, want %q and %d", c.length.signed(), c.at, got, next, c.want, c.next)
		}
	}
}
