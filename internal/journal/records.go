package journal

import (
	"hash/crc32"
	"slices"
	"sort"

	"trine/internal/core"
)

// Records that are at most recordGapMax apart are read together, up to recordRunMax bytes, because copying the gap
// costs less than another system call.
const (
	recordGapMax = 1 << 10
	recordRunMax = 64 << 10
)

// loadRecords returns the records of a Load that are still where they were. A record that has moved cannot be told
// from a corrupt one, so neither is an error here: the caller loads its batch next, which reports any damage.
func (j *Journal) loadRecords(id core.StreamID, wanted []core.StoredRecord) []core.Entry {
	size := 0
	for _, r := range wanted {
		size += int(r.Length)
	}
	found, data := make([]core.Entry, 0, len(wanted)), make([]byte, 0, size)
	var scratch []byte
	for len(wanted) > 0 {
		h, n := j.pinRecords(id, wanted)
		inPart := wanted[:n]
		if wanted = wanted[n:]; h == nil {
			continue
		}
		f, err := j.file(h)
		for err == nil && len(inPart) > 0 {
			run := inPart[:adjacentRecords(inPart)]
			inPart = inPart[len(run):]
			start, length := run[0].Position, int(run[len(run)-1].End()-run[0].Position)
			scratch = slices.Grow(scratch[:0], length)[:length]
			if _, err = readSome(f, scratch, start); err != nil {
				break
			}
			for _, r := range run {
				if b := scratch[r.Position-start : r.End()-start]; crc32.Checksum(b, Castagnoli) == r.Checksum {
					data = append(data, b...)
					found = append(found, core.Entry{Base: r.Offset, Count: 1, Data: slices.Clip(data[len(data)-len(b):])})
				}
			}
		}
		j.release([]*handle{h})
	}
	return found
}

// pinRecords pins the file of the part that contains the first record, and returns how many of the leading records lie
// in that part. It returns nil and 1 if the first record's position is outside its part.
func (j *Journal) pinRecords(id core.StreamID, wanted []core.StoredRecord) (*handle, int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.streams[id]
	if s == nil || s.removed {
		return nil, 1
	}
	i := sort.Search(len(s.parts), func(i int) bool { return s.parts[i].next > wanted[0].Offset })
	if i == len(s.parts) {
		return nil, 1
	}
	p, n := &s.parts[i], 0
	for n < len(wanted) && p.containsRecord(wanted[n]) {
		n++
	}
	if n == 0 {
		return nil, 1
	}
	return j.pin(p.kind, p.file), n
}

func (p *part) containsRecord(r core.StoredRecord) bool {
	return p.base <= r.Offset && r.Offset < p.next && p.pos <= r.Position && r.End() <= p.end
}

// adjacentRecords returns how many of the leading records are read together. It is at least 1.
func adjacentRecords(records []core.StoredRecord) int {
	n := 1
	for ; n < len(records); n++ {
		gap := records[n].Position - records[n-1].End()
		if gap < 0 || gap > recordGapMax || records[n].End()-records[0].Position > recordRunMax {
			break
		}
	}
	return n
}
