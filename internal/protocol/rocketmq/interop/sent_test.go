package interop

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

func TestSentIsReadBackOnlyIfComplete(t *testing.T) {
	for _, want := range []Sent{
		{},
		{Flag: -1, SysFlag: 8, BornMs: 1 << 40, Reconsumed: 3, Prepared: 77, Born: wire.Host{IP: [16]byte{10, 0, 0, 9}, Port: 50000}},
		{Flag: math.MinInt32, SysFlag: -1, BornMs: math.MinInt64, Reconsumed: math.MaxInt32, Prepared: math.MaxInt64,
			Born: wire.Host{IP: [16]byte{0xfe, 15: 1}, V6: true, Port: -1}},
	} {
		fixed := want.Append(nil)
		for n := range fixed {
			if _, ok := ReadSent(fixed[:n]); ok {
				t.Errorf("%+v was accepted with %d of %d bytes", want, n, len(fixed))
			}
			if _, ok := SentProps(fixed[:n]); ok {
				t.Errorf("%+v has properties in %d of %d bytes", want, n, len(fixed))
			}
		}
		want.Props = []byte("props")
		if got, ok := ReadSent(want.Append(nil)); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v (%t), want %+v", got, ok, want)
		}
		if got, ok := SentProps(want.Append(nil)); !ok || string(got) != "props" {
			t.Errorf("%+v has the properties %q (%t)", want, got, ok)
		}
	}
}

func TestMalformedSentIsRejected(t *testing.T) {
	for name, b := range map[string][]byte{
		"version":         {sentVersion + 1, 0, 0, 0, 0, 0, 0, 0},
		"address length":  {sentVersion, 0, 0, 0, 0, 0, 1, 0, 0},
		"varint overflow": slices.Concat([]byte{sentVersion}, bytes.Repeat([]byte{0x80}, 9), []byte{2, 0, 0, 0, 0, 0, 0}),
	} {
		if _, ok := ReadSent(b); ok {
			t.Errorf("%s: accepted", name)
		}
	}
}
