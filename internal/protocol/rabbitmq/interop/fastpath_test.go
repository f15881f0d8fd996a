package interop

import (
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

const simpleFlags = 0xfffc &^ (wire.HasExpiration | wire.HasUserID | wire.HasClusterID)

// testLetter encodes a message with the properties in flags.
func testLetter(exchange, key string, flags uint16, headers wire.Table) []byte {
	f := wire.Fields{Flags: flags, Headers: headers, DeliveryMode: 2, Priority: 17, Timestamp: 1_700_000_000}
	for _, p := range wire.TextProperties {
		*p.Field(&f) = []byte("the " + p.Name)
	}
	b := append([]byte{Published, byte(len(exchange))}, exchange...)
	return f.Append(append(append(b, byte(len(key))), key...))
}

// comparePaths reports whether plainSimple accepts a header, and fails unless it agrees with plainGeneral.
func comparePaths(t *testing.T, header []byte, original core.Record) bool {
	t.Helper()
	got, want := original, original
	said, ok := plainSimple(&got, header, nil)
	wantSaid, wantOK := 0, false
	if ok {
		wantSaid, wantOK = plainGeneral(&want, header, nil)
	}
	if ok != wantOK || said != wantSaid || !reflect.DeepEqual(got, want) {
		t.Fatalf("header %q: got %+v with %d properties, want %+v with %d", header, got, said, want, wantSaid)
	}
	return ok
}

func TestFastPathConvertsEveryCombinationOfProperties(t *testing.T) {
	headers := wire.Table(nil).PutString("trace", "4bf92f35").PutString("", "")
	for flags := 0; flags < 1<<16; flags += 4 {
		if ok := comparePaths(t, testLetter("x", "k", uint16(flags), headers), core.Record{}); ok != (flags&^simpleFlags == 0) {
			t.Fatalf("flags %#x: accepted is %v", flags, ok)
		}
	}
}

func FuzzFastPathAgreesWithTheGeneralOne(f *testing.F) {
	var none wire.Table
	for _, headers := range []wire.Table{none, none.PutInt("n", 1), none.PutString(interop.KeyHeader, "own"),
		none.PutString(interop.TombstoneHeader, "true"), none.PutInt(interop.StampHeader, 5),
		none.Put("table", wire.Value{Type: wire.TypeTable, Raw: none.PutString("a", "b")})} {
		for _, route := range [][2]string{{"", "queue"}, {"x", ""}, {"x", "k"}} {
			f.Add(testLetter(route[0], route[1], wire.HasHeaders, headers))
		}
	}
	f.Add(testLetter("x", "k", simpleFlags, none.PutString("a", "b").PutString("c", "d")))
	f.Fuzz(func(t *testing.T, header []byte) {
		comparePaths(t, header, core.Record{Key: []byte("key"), Value: []byte("body"), Stamp: 7})
		comparePaths(t, header, core.Record{})
		for i := range min(len(header), 300) {
			comparePaths(t, header[:i:i], core.Record{})
			for _, bits := range []byte{1, 2, 0x80} {
				damaged := slices.Clip(slices.Clone(header))
				damaged[i] ^= bits
				comparePaths(t, damaged, core.Record{})
			}
		}
	})
}
