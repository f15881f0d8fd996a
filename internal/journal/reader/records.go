package reader

import (
	"hash/crc32"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// Records that are at most RecordGapMax apart are read together, up to RecordRunMax bytes, because copying the gap costs
// less than another system call.
const (
	RecordGapMax = 1 << 10
	RecordRunMax = 64 << 10
)

// loadRecords returns the records of a Load that are still where they were. A record that has moved cannot be told from a
// corrupt one, so neither is an error here: the caller loads its batch next, which reports any corruption.
func (rd *Reader) loadRecords(id core.StreamID, wanted []core.StoredRecord) []core.Entry {
	size := 0
	for _, r := range wanted {
		size += int(r.Length)
	}
	found, data := make([]core.Entry, 0, len(wanted)), make([]byte, 0, size)
	var scratch []byte
	for len(wanted) > 0 {
		h, n := rd.pinRecords(id, wanted)
		inPart := wanted[:n]
		wanted = wanted[n:]
		if h == nil {
			continue
		}
		f, err := rd.files.Open(h)
		for err == nil && len(inPart) > 0 {
			run := inPart[:adjacentRecords(inPart)]
			inPart = inPart[len(run):]
			start, length := run[0].Position, int(run[len(run)-1].End()-run[0].Position)
			scratch = slices.Grow(scratch[:0], length)[:length]
			_, err = readSome(f, scratch, start)
			if err != nil {
				break
			}
			for _, r := range run {
				if b := scratch[r.Position-start : r.End()-start]; crc32.Checksum(b, format.Castagnoli) == r.Checksum {
					data = append(data, b...)
					found = append(found, core.Entry{Base: r.Offset, Count: 1, Data: slices.Clip(data[len(data)-len(b):])})
				}
			}
		}
		rd.files.Release(h)
	}
	return found
}

// pinRecords pins the file that contains the first record, and returns how many of the leading records lie in the same
// part of that file. It returns nil and 1 if the first record is not at its position.
func (rd *Reader) pinRecords(id core.StreamID, wanted []core.StoredRecord) (*filecache.Handle, int) {
	h, p := rd.pinPart(id, wanted[0].Offset)
	ranges := []format.Part{p}
	if p.IsSpan() {
		rd.files.Release(h)
		h, ranges = rd.extentsAround(id, &p, wanted[0].Offset)
	}
	if h == nil {
		return nil, 1
	}
	n := 0
	for ; n < len(wanted) && wanted[n].Offset < p.Next; n++ {
		i := sort.Search(len(ranges), func(i int) bool { return ranges[i].Next > wanted[n].Offset })
		if i == len(ranges) || !ranges[i].ContainsRecord(wanted[n]) {
			break
		}
	}
	if n == 0 {
		rd.files.Release(h)
		return nil, 1
	}
	return h, n
}

// pinPart returns the first part of a stream that ends after an offset, and pins its file. It returns nil if there is none.
func (rd *Reader) pinPart(id core.StreamID, o core.Offset) (*filecache.Handle, format.Part) {
	rd.index.Lock()
	defer rd.index.Unlock()
	s := rd.index.GetLocked(id)
	if s == nil || s.Removed {
		return nil, format.Part{}
	}
	i := sort.Search(len(s.Parts), func(i int) bool { return s.Parts[i].Next > o })
	if i == len(s.Parts) {
		return nil, format.Part{}
	}
	return rd.files.Pin(s.Parts[i].Kind, s.Parts[i].File), s.Parts[i]
}

// adjacentRecords returns how many of the leading records are read together. It is at least 1.
func adjacentRecords(records []core.StoredRecord) int {
	n := 1
	for ; n < len(records); n++ {
		gap := records[n].Position - records[n-1].End()
		if gap < 0 || gap > RecordGapMax || records[n].End()-records[0].Position > RecordRunMax {
			break
		}
	}
	return n
}
