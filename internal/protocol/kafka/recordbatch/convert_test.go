package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/record"
)

// wrap gives a message that holds a set compressed.
func wrap(t testing.TB, set []byte, magic byte, codec record.Codec) []byte {
	var c record.Coder
	packed, err := c.Pack(codec, set)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 12+4, 64+len(packed))
	b = append(b, magic, byte(codec))
	if magic > 0 {
		b = binary.BigEndian.AppendUint64(b, 1)
	}
	b = appendField(appendField(b, nil), packed)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
	return b
}

func anyRecord(t *rapid.T) core.Record {
	some := rapid.OneOf(rapid.Just([]byte(nil)), rapid.SliceOfN(rapid.Byte(), 0, 50))
	return core.Record{Stamp: core.Stamp(rapid.Int64Range(0, 1<<40).Draw(t, "stamp")),
		Key: some.Draw(t, "key"), Value: some.Draw(t, "value")}
}

// TestMessagesComeBackAsTheyWere takes records down to each version, compressed or
// not, up again, and finds them unchanged.
func TestMessagesComeBackAsTheyWere(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rs := rapid.SliceOfN(rapid.Custom(anyRecord), 1, 20).Draw(rt, "records")
		magic := byte(rapid.IntRange(0, 1).Draw(rt, "magic"))
		codec := record.Codec(rapid.IntRange(0, int(record.LZ4)).Draw(rt, "codec"))
		var b record.Builder
		b.Reset(0, 0, 0)
		for i := range rs {
			b.Add(&rs[i])
		}
		batch := b.Finish()
		record.SetBase(batch, 100, 1)
		from := rapid.IntRange(0, len(rs)-1).Draw(rt, "from")
		var c record.Coder
		set, err := Down(nil, &c, batch, magic, core.Offset(100+from))
		if err != nil {
			rt.Fatal(err)
		}
		if first := binary.BigEndian.Uint64(set); first != uint64(100+from) || !Old(set) {
			rt.Fatal("the first message is at", first)
		}
		if codec != record.None {
			set = wrap(t, set, magic, codec)
			if codec == record.LZ4 && magic == 0 { // such clients sum the magic number too
				value := bytes.Index(set, []byte{0x04, 0x22, 0x4d, 0x18})
				set[value+6] = byte(xxh32(set[value:value+6]) >> 8)
				binary.BigEndian.PutUint32(set[12:], crc32.ChecksumIEEE(set[16:]))
			}
		}
		up, err := Up(&c, set, 77, record.UnpackedMax)
		if err != nil {
			rt.Fatal(codec, err)
		}
		h, err := record.Check(up)
		if err != nil || h.Codec() != codec || int(h.Count) != len(rs)-from {
			rt.Fatal(h, err)
		}
		i := from
		err = record.Each(up, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
			want := rs[i]
			if magic == 0 {
				want.Stamp = 77
			}
			if r.Stamp != want.Stamp || !same(r.Key, want.Key) || !same(r.Value, want.Value) {
				rt.Fatalf("record %d: %v, not %v", i, *r, want)
			}
			i++
			return true
		})
		if err != nil || i != len(rs) {
			rt.Fatal(err, i)
		}
	})
}

func same(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func TestBadMessagesAreNamed(t *testing.T) {
	var c record.Coder
	var b record.Builder
	b.Reset(0, 0, 5)
	b.Add(&core.Record{Stamp: 5, Key: []byte("key"), Value: bytes.Repeat([]byte("v"), 100)})
	good, err := Down(nil, &c, b.Finish(), 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	edit := func(f func(b []byte)) []byte {
		b := slices.Clone(good)
		f(b)
		binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
		return b
	}
	for name, bad := range map[string]struct {
		set  []byte
		want error
	}{
		"none":               {nil, record.ErrForm},
		"cut":                {good[:len(good)-1], record.ErrShort},
		"flipped":            {append(slices.Clone(good[:len(good)-1]), 'w'), record.ErrCRC},
		"a longer key":       {edit(func(b []byte) { b[29] = 200 }), record.ErrForm},
		"an unknown codec":   {edit(func(b []byte) { b[17] = 5 }), record.ErrCodec},
		"not what it says":   {edit(func(b []byte) { b[17] = 1 }), record.ErrForm},
		"one within another": {wrap(t, wrap(t, good, 1, record.Gzip), 1, record.Gzip), record.ErrForm},
		"more than allowed":  {wrap(t, bytes.Repeat(good, 1000), 1, record.Gzip), record.ErrLarge},
	} {
		if _, err := Up(&c, bad.set, 0, 10_000); !errors.Is(err, bad.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzUp takes whatever for a message set: what it accepts is a batch that passes
// every check, and what goes down comes up again.
func FuzzUp(f *testing.F) {
	var c record.Coder
	var b record.Builder
	b.Reset(0, 0, 5)
	for range 3 {
		b.Add(&core.Record{Stamp: 5, Key: []byte("key"), Value: []byte("value")})
	}
	batch := b.Finish()
	for magic := range byte(2) {
		set, err := Down(nil, &c, batch, magic, 0)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(set)
		for codec := record.Gzip; codec <= record.LZ4; codec++ {
			f.Add(wrap(f, set, magic, codec))
		}
	}
	f.Fuzz(func(t *testing.T, set []byte) {
		up, err := Up(&c, set, 5, 1<<20)
		if err != nil {
			return
		}
		h, err := record.Check(up)
		if err != nil {
			t.Fatal(err)
		}
		if err := record.CheckRecords(up, 2<<20); err != nil {
			t.Fatal(err)
		}
		again, err := Down(nil, &c, up, 1, 0)
		if err != nil {
			t.Fatal(err)
		}
		up, err = Up(&c, again, 5, 4<<20)
		if err != nil {
			t.Fatal(err)
		}
		if g, err := record.Check(up); err != nil || g.Count != h.Count || g.Max != h.Max {
			t.Fatal(g, h, err)
		}
	})
}
