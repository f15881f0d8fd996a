package journal

import (
	"bytes"
	"hash/crc32"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

func TestRecordsAreLoadedAloneUntilTheyMove(t *testing.T) {
	fs := &readCountingFS{FS: vfs.NewMemFS()}
	j, _ := open(t, fs, tiny())
	const stream, batches, length = 3, 24, 100
	for i := range batches {
		e := batchEntry(core.Index(i+1), core.Offset(2*i), 1, 2, 2000)
		refused, err := j.WriteEach([]core.Write{{Stream: stream, Entries: []core.Entry{e}}})
		must(t, refused, err)
	}

	// locate treats two adjacent slices of each batch as its records.
	contents := map[core.Offset][]byte{}
	locate := func() (records []core.StoredRecord) {
		var positions []int64
		es, err := j.Load(core.Load{Stream: stream, BytesMax: 1 << 20, Positions: &positions})
		if err != nil || len(es) != batches || len(positions) != batches {
			t.Fatalf("%d entries, %d positions, error %v", len(es), len(positions), err)
		}
		for i, e := range es {
			for k := range 2 {
				o, start := e.Base+core.Offset(k), format.BatchHeaderBytes+k*length
				contents[o] = e.Data[start : start+length]
				records = append(records, core.StoredRecord{Offset: o, Position: positions[i] + int64(start), Length: length,
					Checksum: crc32.Checksum(contents[o], format.Castagnoli)})
			}
		}
		return records
	}
	load := func(records []core.StoredRecord) int {
		es, err := j.Load(core.Load{Stream: stream, Records: records})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range es {
			if !bytes.Equal(e.Data, contents[e.Base]) {
				t.Fatalf("wrong bytes for offset %d", e.Base)
			}
		}
		return len(es)
	}

	records := locate()
	fs.bytes = 0
	if n := load(records); n != len(records) || fs.bytes != n*length {
		t.Errorf("found %d of %d records in the log, and read %d bytes", n, len(records), fs.bytes)
	}
	if err := j.Clean(1, 0); err != nil {
		t.Fatal(err)
	}
	if n := load(records); n == len(records) {
		t.Error("all records were found, although Clean has moved some")
	}
	records = locate()
	records[5].Checksum++
	records[8].Position = 1 << 40
	if n := load(append(records, core.StoredRecord{Offset: 1000, Length: 1})); n != len(records)-2 {
		t.Errorf("found %d of %d valid records", n, len(records)-2)
	}
}
