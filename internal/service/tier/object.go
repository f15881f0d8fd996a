package tier

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errCorrupt = errors.New("object is corrupt")
)

// isDamage reports whether an error concerns an object itself, so that a retry is unlikely to help.
func isDamage(err error) bool { return errors.Is(err, ErrMissing) || errors.Is(err, errCorrupt) }

// An object's name consists of its offsets, its creation time and its ID, so that a listing is ordered by offset.
const (
	nameFormat  = "%020d-%020d-%d-%016x.%s"
	dataSuffix  = "log"
	indexSuffix = "index"
)

// Key returns the key of an object in a manifest's directory.
func Key(directory string, o *core.TierObject) string {
	suffix := dataSuffix
	if o.Listed > 0 {
		suffix = indexSuffix
	}
	return directory + "/" + fmt.Sprintf(nameFormat, o.Base, o.Next, o.Created, o.ID, suffix)
}

// parseKey returns what a key says about its object. It reports false for a key that this package has not generated.
func parseKey(key string) (o core.TierObject, ok bool) {
	var suffix string
	_, err := fmt.Sscanf(path.Base(key), nameFormat, &o.Base, &o.Next, &o.Created, &o.ID, &suffix)
	if suffix == indexSuffix {
		o.Listed = 1
	}
	return o, err == nil && Key(path.Dir(key), &o) == key
}

// footerPosition returns where an object's footer begins.
func footerPosition(o *core.TierObject) int64 {
	if o.Listed > 0 {
		return 0
	}
	return o.Bytes
}

// block is a sequence of whole batches that is downloaded and verified as a unit.
type block struct {
	position, size int64
	next           core.Offset // follows its last batch
	maxStamp       core.Stamp
	checksum       uint32
}

func (b *block) fields(c *wire.Coder) {
	wire.Int(c, 1, &b.position)
	wire.Int(c, 2, &b.size)
	wire.Int(c, 3, &b.next)
	wire.Int(c, 4, &b.maxStamp)
	wire.Uint(c, 5, &b.checksum)
}

// abortedSpan is an aborted transaction that has records or its marker in an object.
type abortedSpan struct {
	core.Span
	marker core.Offset // math.MaxInt64 if it is in a later object
}

func (a *abortedSpan) fields(c *wire.Coder) {
	wire.Int(c, 1, &a.Producer)
	wire.Int(c, 2, &a.First)
	wire.Int(c, 3, &a.marker)
}

// footer describes the blocks of a data object, or the objects of an index.
type footer struct {
	blocks  []block
	aborted []abortedSpan
	objects []core.TierObject
}

func (f *footer) fields(c *wire.Coder) {
	wire.List(c, 1, &f.blocks, (*block).fields)
	wire.List(c, 2, &f.aborted, (*abortedSpan).fields)
	wire.List(c, 3, &f.objects, (*core.TierObject).Fields)
}

// The footer ends with a trailer, so that it can be found without the manifest: the length of its fields, the format
// version and a magic number.
const (
	trailerMagic = "TRTO"
	trailerBytes = 4 + 1 + len(trailerMagic)
	formatFirst  = 1
)

// seal encodes the footer, and records its size and checksum in o.
func (f *footer) seal(o *core.TierObject) []byte {
	b := wire.Append(nil, f.fields)
	b = append(append(binary.BigEndian.AppendUint32(b, uint32(len(b))), formatFirst), trailerMagic...)
	o.FooterBytes, o.FooterChecksum = int64(len(b)), crc32.Checksum(b, castagnoli)
	return b
}

func decodeFooter(b []byte) (f *footer, ok bool) {
	f = new(footer)
	return f, len(b) >= trailerBytes && wire.Decode(b[:len(b)-trailerBytes], f.fields) == nil
}

// DecodeIndex returns the objects that an index object lists, as far as it is readable.
func DecodeIndex(index []byte) []core.TierObject {
	f, _ := decodeFooter(index)
	return f.objects
}

// abortedIn returns the aborted transactions that a reader of the offsets from from up to to must know.
func (f *footer) abortedIn(from, to core.Offset) (spans []core.Span) {
	for _, a := range f.aborted {
		if a.marker >= from && a.First < to {
			spans = append(spans, a.Span)
		}
	}
	return spans
}

// buildData returns the parts of a data object with the given batches, and completes o. The result depends only on the
// batches and the set of aborted transactions, so a lost object can be built again.
func buildData(o *core.TierObject, batches [][]byte, aborted []core.Span, blockBytes int64) [][]byte {
	var f footer
	markers := map[int64][]core.Offset{}
	o.Bytes, o.MaxStamp = 0, -1
	for _, batch := range batches {
		h, _ := record.Parse(batch) // the upload has parsed it before
		if n := len(f.blocks); n == 0 || f.blocks[n-1].size+int64(len(batch)) > blockBytes {
			f.blocks = append(f.blocks, block{position: o.Bytes, maxStamp: -1})
		}
		b := &f.blocks[len(f.blocks)-1]
		b.size, b.next, b.checksum = b.size+int64(len(batch)), h.Next(), crc32.Update(b.checksum, castagnoli, batch)
		b.maxStamp = max(b.maxStamp, h.Max)
		o.Bytes, o.Next, o.MaxStamp = o.Bytes+int64(len(batch)), h.Next(), max(o.MaxStamp, h.Max)
		if h.Control() && record.MarkerOf(batch) == record.Abort {
			markers[h.Producer] = append(markers[h.Producer], h.Base)
		}
	}
	slices.SortFunc(aborted, func(a, b core.Span) int { return cmp.Compare(a.First, b.First) })
	for _, span := range slices.Compact(aborted) {
		a := abortedSpan{Span: span, marker: math.MaxInt64}
		if i, _ := slices.BinarySearch(markers[span.Producer], span.First); i < len(markers[span.Producer]) {
			a.marker = markers[span.Producer][i]
		}
		if a.First < o.Next {
			f.aborted = append(f.aborted, a)
		}
	}
	return append(slices.Clip(batches), f.seal(o))
}

// buildIndex returns the only part of an index of the given objects, and completes o.
func buildIndex(o *core.TierObject, objects []core.TierObject) [][]byte {
	o.Base, o.Next, o.Listed, o.MaxStamp = objects[0].Base, objects[len(objects)-1].Next, len(objects), -1
	for i := range objects {
		o.Bytes, o.MaxStamp = o.Bytes+objects[i].Bytes, max(o.MaxStamp, objects[i].MaxStamp)
	}
	return [][]byte{(&footer{objects: objects}).seal(o)}
}

// location identifies an object.
type location struct {
	stream    core.StreamID
	directory string
	object    core.TierObject
}

func (l *location) key() string { return Key(l.directory, &l.object) }

// download returns a range of an object, after verifying its checksum.
func (s *Service) download(ctx context.Context, at *location, position, size int64, checksum uint32) ([]byte, error) {
	if s.opt.Store == nil {
		return nil, errNoStore
	}
	b, err := s.opt.Store.Get(ctx, at.key(), position, size)
	if got := crc32.Checksum(b, castagnoli); err == nil && got != checksum {
		err = fmt.Errorf("%w: the %d bytes at position %d have checksum %08x, expected %08x", errCorrupt, size, position,
			got, checksum)
	}
	s.counters.fetch.add(int64(len(b)), err)
	return b, err
}

// loadFooter downloads an object's footer.
func (s *Service) loadFooter(ctx context.Context, at *location) (*footer, error) {
	o := &at.object
	b, err := s.download(ctx, at, footerPosition(o), o.FooterBytes, o.FooterChecksum)
	if err != nil {
		return nil, err
	}
	if f, ok := decodeFooter(b); ok && len(f.objects) == o.Listed {
		return f, nil
	}
	return nil, fmt.Errorf("%w: invalid footer", errCorrupt)
}

// loadBlock downloads the batches of a block.
func (s *Service) loadBlock(ctx context.Context, at *location, b *block) ([][]byte, error) {
	data, err := s.download(ctx, at, b.position, b.size, b.checksum)
	if err != nil {
		return nil, err
	}
	batches, err := record.Split(data)
	if err != nil {
		return nil, fmt.Errorf("%w: invalid batch in the block at position %d: %w", errCorrupt, b.position, err)
	}
	return batches, nil
}
