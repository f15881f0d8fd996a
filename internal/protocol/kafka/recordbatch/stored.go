package recordbatch

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/record"
)

// NextStored returns the first batch or legacy message of the records in a fetch response, and the rest. The entry is
// nil if the records are empty or end within it, which is how brokers enforce a size limit.
func NextStored(records []byte) (entry, rest []byte) {
	if len(records) < headSize {
		return nil, nil
	}
	size := headSize + int64(binary.BigEndian.Uint32(records[8:]))
	if size > int64(len(records)) {
		return nil, nil
	}
	return records[:size:size], records[size:]
}

// UpStored converts a legacy message from a broker's log, and keeps its offsets. It leaves out records below from.
// A compressed message yields several batches if compaction has left gaps in it. Records without a timestamp get now.
func UpStored(c *record.Coder, entry []byte, from core.Offset, now core.Stamp) (batches [][]byte, err error) {
	wrapper, _, err := cut(entry)
	if err != nil {
		return nil, err
	}
	records, offsets, err := unwrap(c, &wrapper, storedOffset(entry))
	if err != nil {
		return nil, err
	}
	var b record.Builder
	for i := 0; i < len(records); {
		base := offsets[i]
		if base < from {
			i++
			continue
		}
		b.Reset(0, 0, now)
		for from = base; i < len(records) && offsets[i] == from; i, from = i+1, from+1 {
			b.Add(&records[i])
		}
		batch := b.Finish()
		if wrapper.magic == 1 && wrapper.attrs&appended != 0 {
			record.SetStamp(batch, wrapper.r.Stamp)
		}
		record.SetBase(batch, base, -1)
		batches = append(batches, batch)
	}
	return batches, nil
}

func storedOffset(entry []byte) core.Offset { return core.Offset(binary.BigEndian.Uint64(entry)) }

// unwrap returns the records of a message whose last record has the offset last. They are valid until c is used again.
func unwrap(c *record.Coder, m *message, last core.Offset) (records []core.Record, offsets []core.Offset, err error) {
	codec, value := record.Codec(m.attrs&codecMask), m.r.Value
	if codec == record.None {
		return []core.Record{m.r}, []core.Offset{last}, nil
	}
	if codec == record.LZ4 && m.magic == 0 {
		value = mendLZ4(value)
	}
	set, err := c.Unpack(codec, value, record.UnpackedMax)
	if err != nil {
		return nil, nil, fault(err, "failed to decompress %d bytes of %s data", len(value), codec)
	}
	for len(set) > 0 {
		inner, rest, err := cut(set)
		if err != nil {
			return nil, nil, err
		}
		records, offsets, set = append(records, inner.r), append(offsets, storedOffset(set)), rest
	}
	if m.magic == 1 && len(offsets) > 0 { // version 1 stores relative offsets
		shift := last - offsets[len(offsets)-1]
		for i := range offsets {
			offsets[i] += shift
		}
	}
	return records, offsets, nil
}
