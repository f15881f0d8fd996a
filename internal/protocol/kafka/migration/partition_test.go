package migration

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

// batchAt returns a batch of records whose values are their offsets.
func batchAt(base core.Offset, count int) []byte {
	var b record.Builder
	b.Reset(0, 0, 1)
	for i := range count {
		b.Add(&core.Record{Stamp: 1, Value: fmt.Append(nil, int(base)+i)})
	}
	batch := b.Finish()
	record.SetBase(batch, base, 4)
	return batch
}

// legacyMessage returns a message in format 0 or 1.
func legacyMessage(magic byte, codec record.Codec, offset int, value []byte) []byte {
	body := []byte{magic, byte(codec)}
	if magic == 1 {
		body = binary.BigEndian.AppendUint64(body, 1)
	}
	body = append(binary.BigEndian.AppendUint32(append(body, 0xff, 0xff, 0xff, 0xff), uint32(len(value))), value...)
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

// legacySet returns a compressed message with records at the offsets. Format 1 stores them relative to the first.
func legacySet(t *testing.T, magic byte, offsets ...int) []byte {
	var inner []byte
	for _, offset := range offsets {
		inner = append(inner, legacyMessage(magic, record.None, offset-int(magic)*offsets[0], fmt.Append(nil, offset))...)
	}
	packed, err := new(record.Coder).Pack(record.Gzip, inner)
	if err != nil {
		t.Fatal(err)
	}
	return legacyMessage(magic, record.Gzip, offsets[len(offsets)-1], packed)
}

func TestFetchedRecordsKeepTheirOffsets(t *testing.T) {
	corrupt := batchAt(2, 1)
	corrupt[len(corrupt)-2]++
	for name, c := range map[string]struct {
		at      cursor
		records []byte
		want    []core.Offset
		end     core.Offset
		fails   bool
	}{
		"gaps":                 {records: slices.Concat(batchAt(3, 2), batchAt(9, 1)), want: []core.Offset{3, 4, 9}, end: 10},
		"partial last batch":   {records: slices.Concat(batchAt(0, 1), batchAt(1, 1)[:40]), want: []core.Offset{0}, end: 1},
		"repeated batch":       {at: cursor{end: 2, from: 2}, records: slices.Concat(batchAt(0, 2), batchAt(2, 1)), want: []core.Offset{2}, end: 3},
		"start within a batch": {at: cursor{from: 6}, records: batchAt(5, 2), want: []core.Offset{5, 6}, end: 7},
		"all records deleted":  {at: cursor{from: 100}, end: 100},
		"response is full":     {at: cursor{from: 50}},
		"different boundaries": {at: cursor{end: 1, from: 1}, records: batchAt(0, 2), end: 1, fails: true},
		"wrong checksum":       {records: slices.Concat(batchAt(0, 2), corrupt), want: []core.Offset{0, 1}, end: 2, fails: true},
		"absurd offset":        {records: batchAt(1<<61, 1), fails: true},
		"legacy formats": {at: cursor{end: 2, from: 2}, want: []core.Offset{2, 5, 6, 10, 11, 14, 15}, end: 16,
			records: slices.Concat(legacySet(t, 0, 1, 2, 5), legacyMessage(1, record.None, 6, []byte("6")),
				legacySet(t, 1, 10, 11, 14), batchAt(15, 1))},
	} {
		t.Run(name, func(t *testing.T) {
			w := &write{p: &partition{}, before: c.at, after: c.at, sourceEnd: 100}
			if err := w.addRecords(c.records, 1<<20, 1); (err != nil) != c.fails {
				t.Errorf("got error %v, want one: %t", err, c.fails)
			}
			var got []core.Offset
			end := c.at.end
			for _, a := range w.appends {
				h, err := record.Check(a.Batch)
				if err != nil || h.Base != end {
					t.Fatalf("got a batch at offset %d (%v), want %d", h.Base, err, end)
				}
				end = h.Next()
				_ = record.Each(a.Batch, 1<<20, func(offset core.Offset, r *core.Record) bool {
					if got = append(got, offset); string(r.Value) != fmt.Sprint(offset) {
						t.Errorf("offset %d has the record %q", offset, r.Value)
					}
					return true
				})
			}
			if !slices.Equal(got, c.want) || end != c.end || w.after.end != c.end {
				t.Errorf("got records %v, the end %d and the cursor %+v; want %v and %d", got, end, w.after, c.want, c.end)
			}
		})
	}
}
