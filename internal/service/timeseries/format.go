package timeseries

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"trine/internal/core/wire"
)

// fileHeader is the magic number, followed by the format version.
const fileHeader = "TRINEHST\x00\x00\x00\x01"

const (
	blockHeaderSize = 8
	pointSize       = 4 + 4*len(Values{})
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errMalformed = errors.New("malformed block")
)

// appendBlock appends either all points, or those that changed since the last call. If nothing changed, it appends
// nothing.
func (s *Store) appendBlock(b []byte, everything bool) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.unsaved
	if everything {
		from = time.Unix(0, 0)
	} else if from.IsZero() {
		return b
	}
	s.unsaved = time.Time{}
	start := len(b)
	b = append(b, make([]byte, blockHeaderSize)...)
	b = binary.BigEndian.AppendUint64(b, uint64(from.Unix()))
	for key, one := range s.series {
		if (everything || one.dirty) && len(key.Name) <= math.MaxUint16 {
			b = one.appendSince(b, key, from)
		}
		one.dirty = false
	}
	payload := b[start+blockHeaderSize:]
	binary.BigEndian.PutUint32(b[start:], uint32(len(payload)))
	binary.BigEndian.PutUint32(b[start+4:], crc32.Checksum(payload, castagnoli))
	return b
}

func (s *series) appendSince(b []byte, key Key, from time.Time) []byte {
	b = binary.BigEndian.AppendUint64(append(b, key.Kind), key.ID)
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(key.Name))), key.Name...)
	for i := range s.tracks {
		t := &s.tracks[i]
		points := t.points[t.search(Resolutions[i].Interval(from)):]
		b = binary.BigEndian.AppendUint32(b, t.since)
		b = binary.BigEndian.AppendUint16(b, uint16(len(points)))
		for _, p := range points {
			b = binary.BigEndian.AppendUint32(b, p.interval)
			for _, v := range p.values {
				b = binary.BigEndian.AppendUint32(b, math.Float32bits(v))
			}
		}
	}
	return b
}

// decodeFile returns the series in a file. With an error, it returns those in the blocks before the damage.
func decodeFile(file []byte) (map[Key]*series, error) {
	all := map[Key]*series{}
	rest, ok := bytes.CutPrefix(file, []byte(fileHeader))
	if !ok {
		return all, errors.New("unknown file header or format version")
	}
	for len(rest) > 0 {
		position, r := len(file)-len(rest), wire.NewReader(rest)
		size, checksum := r.BigEndian(4), r.BigEndian(4)
		payload := r.Take(size)
		if r.Failed() || size == 0 { // zeros, as after a power failure, would pass the checksum
			return all, fmt.Errorf("truncated block at byte %d", position)
		}
		if uint64(crc32.Checksum(payload, castagnoli)) != checksum {
			return all, fmt.Errorf("checksum mismatch in block at byte %d", position)
		}
		if err := applyBlock(all, payload); err != nil {
			return map[Key]*series{}, fmt.Errorf("%w at byte %d", err, position)
		}
		rest = r.Rest()
	}
	return all, nil
}

// applyBlock replaces the points of the block's series from the block's start time on.
func applyBlock(all map[Key]*series, payload []byte) error {
	r := wire.NewReader(payload)
	from := time.Unix(int64(r.BigEndian(8)), 0)
	for r.Len() > 0 {
		key := Key{Kind: r.Byte(), ID: r.BigEndian(8), Name: string(r.Take(r.BigEndian(2)))}
		if all[key] == nil {
			all[key] = &series{}
		}
		for i, resolution := range Resolutions {
			t := &all[key].tracks[i]
			t.points, t.since = t.points[:t.search(resolution.Interval(from))], uint32(r.BigEndian(4))
			points := wire.NewReader(r.Take(r.BigEndian(2) * uint64(pointSize)))
			for points.Len() > 0 {
				p, finite := readPoint(&points)
				if !finite || t.search(p.interval) < len(t.points) {
					return errMalformed
				}
				t.points = append(t.points, p)
			}
		}
	}
	if r.Failed() {
		return errMalformed
	}
	return nil
}

func readPoint(r *wire.Reader) (p point, finite bool) {
	p.interval, finite = uint32(r.BigEndian(4)), true
	for i := range p.values {
		p.values[i] = math.Float32frombits(uint32(r.BigEndian(4)))
		finite = finite && math.Abs(float64(p.values[i])) <= math.MaxFloat32
	}
	return p, finite
}
