package cloud

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

const (
	blockSize = 4096
	lineSize  = blockSize / 64 // a block's lines fit into the bits of a uint64
)

var zeroBlock [blockSize]byte

// store keeps a volume's contents by block number. It omits blocks of zeros. Any other block consists of a bitmap of
// its nonzero lines, followed by those lines, so a message with a payload of zeros takes little more than its header.
type store map[uint64][]byte

// write stores data at an offset. Both the offset and the length must be multiples of blockSize.
func (s store) write(offset uint64, data []byte) {
	for number := offset / blockSize; len(data) > 0; number, data = number+1, data[blockSize:] {
		if block := data[:blockSize]; bytes.Equal(block, zeroBlock[:]) {
			delete(s, number)
		} else {
			s[number] = pack(block)
		}
	}
}

func pack(block []byte) []byte {
	var bitmap uint64
	for line := range blockSize / lineSize {
		if !bytes.Equal(block[line*lineSize:][:lineSize], zeroBlock[:lineSize]) {
			bitmap |= 1 << line
		}
	}
	packed := binary.NativeEndian.AppendUint64(make([]byte, 0, 8+lineSize*bits.OnesCount64(bitmap)), bitmap)
	for ; bitmap != 0; bitmap &= bitmap - 1 {
		packed = append(packed, block[bits.TrailingZeros64(bitmap)*lineSize:][:lineSize]...)
	}
	return packed
}

// read fills data from an offset. Both the offset and the length must be multiples of blockSize.
func (s store) read(offset uint64, data []byte) {
	clear(data)
	for number := offset / blockSize; len(data) > 0; number, data = number+1, data[blockSize:] {
		packed, found := s[number]
		if !found {
			continue
		}
		lines := packed[8:]
		for bitmap := binary.NativeEndian.Uint64(packed); bitmap != 0; bitmap &= bitmap - 1 {
			copy(data[bits.TrailingZeros64(bitmap)*lineSize:], lines[:lineSize])
			lines = lines[lineSize:]
		}
	}
}
