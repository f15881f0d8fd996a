package tier

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func checksum(parts ...[]byte) uint32 { return crc32.Checksum(slices.Concat(parts...), castagnoli) }

func TestOnlyGeneratedKeysAreRecognized(t *testing.T) {
	const name = "c/1/m/00000000000000000008-00000000000000000016-1700-00000000000000ff"
	for listed, key := range []string{name + ".log", name + ".index"} {
		want := core.TierObject{Base: 8, Next: 16, Created: 1700, ID: 255, Listed: listed}
		got, ok := parseKey(key)
		equal(t, "key", Key("c/1/m", &want), key)
		equal(t, key, []any{got, ok}, []any{want, true})
	}
	for _, key := range []string{name, name + ".", name + ".log.bak", name + ".log x", "c/1/m/8-16-1700-ff.log", "c/marker"} {
		_, ok := parseKey(key)
		equal(t, key, ok, false)
	}
}

func TestFooterDescribesBlocksAndAbortedTransactions(t *testing.T) {
	var l fakeLog
	marker := func(m record.Marker, producer int64) []byte { return record.NewMarker(m, producer, 0, 0, 10) }
	l.end = 10
	l.append(newBatch(30), newBatch(20), newBatch(50), marker(record.Abort, 1), marker(record.Commit, 2), marker(record.Abort, 1))
	span := func(producer int64, first core.Offset) core.Span { return core.Span{Producer: producer, First: first} }
	b, m := l.batches, int64(len(l.batches[3]))
	o := core.TierObject{Base: 10, Bytes: 1, MaxStamp: 99}
	parts := buildData(&o, b, []core.Span{span(1, 17), span(2, 12), span(1, 3), span(3, 19), span(2, 12)}, 200)
	encoded := parts[len(b)]
	equal(t, "batches", parts[:len(b)], b)
	equal(t, "object", o, core.TierObject{Base: 10, Next: 19, MaxStamp: 50, Bytes: 300 + 3*m, FooterBytes: int64(len(encoded)),
		FooterChecksum: checksum(encoded)})
	fields := len(encoded) - 9
	equal(t, "trailer", encoded[fields:], append(binary.BigEndian.AppendUint32(nil, uint32(fields)), "\x01TRTO"...))
	f, _ := decodeFooter(encoded)
	equal(t, "blocks", f.blocks, []block{{0, 200, 14, 30, checksum(b[:2]...)}, {200, 100 + m, 17, 50, checksum(b[2:4]...)},
		{300 + m, 2 * m, 19, 10, checksum(b[4:]...)}})
	equal(t, "aborted", f.aborted, []abortedSpan{{span(1, 3), 16}, {span(2, 12), math.MaxInt64}, {span(1, 17), 18}})
}

func TestIndexSummarizesItsObjects(t *testing.T) {
	objects := []core.TierObject{{Base: 5, Next: 8, Bytes: 30, MaxStamp: 9}, {Base: 8, Next: 12, Bytes: 40, MaxStamp: 7}}
	var o core.TierObject
	encoded := buildIndex(&o, objects)[0]
	equal(t, "index", o, core.TierObject{Base: 5, Next: 12, Bytes: 70, MaxStamp: 9, Listed: 2, FooterBytes: int64(len(encoded)),
		FooterChecksum: checksum(encoded)})
	equal(t, "objects", DecodeIndex(encoded), objects)
	for size := range trailerBytes + 2 {
		_, ok := decodeFooter(encoded[:size])
		equal(t, "a truncated footer is valid only if it looks empty", ok, size == trailerBytes)
	}
}

func TestEveryCorruptByteIsDetected(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1)
	load := func(at *location) error {
		f, err := w.service.loadFooter(t.Context(), at)
		for i := 0; err == nil && i < len(f.blocks); i++ {
			_, err = w.service.loadBlock(t.Context(), at, &f.blocks[i])
		}
		return err
	}
	expectCorrupt := func(what string, err error) { t.Helper(); equal(t, what, errors.Is(err, errCorrupt), true) }
	data := w.objects[l.key(0)]
	equal(t, "intact object", load(l.at(0)), nil)
	equal(t, "fetches", w.service.Status().Fetches, Totals{Requests: 3, Amount: int64(len(data))})
	for i := range data {
		data[i]++
		expectCorrupt("changed byte", load(l.at(0)))
		data[i]--
	}
	equal(t, "failed fetches", w.service.Status().Fetches.Errors, int64(len(data)))

	// These have the right checksums.
	_, err := w.service.loadBlock(t.Context(), l.at(0), &block{size: 99, checksum: checksum(data[:99])})
	expectCorrupt("block with a partial batch", err)
	at := l.at(0)
	at.object.FooterBytes, at.object.FooterChecksum = 3, checksum(data[400:403])
	expectCorrupt("short footer", load(at))
	l.index(1)
	at.object = l.manifest.Objects[0]
	at.object.Listed++
	expectCorrupt("index with too few objects", load(at))
}
