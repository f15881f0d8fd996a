package record

import "trine/internal/core"

// Blank gives a batch without records that takes span offsets, as compaction leaves them.
func Blank(span int32, stamp core.Stamp) []byte {
	b := make([]byte, HeaderSize)
	putHeader(b, Header{Length: lengthMin, Epoch: -1, Magic: MagicNow, LastDelta: span - 1, First: stamp,
		Max: stamp, Producer: -1, ProducerEpoch: -1, Sequence: -1})
	sum(b)
	return b
}
