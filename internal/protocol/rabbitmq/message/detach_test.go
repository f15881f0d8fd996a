package message

import (
	"bytes"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

func TestDetachedRecordSharesOnlyALargeBody(t *testing.T) {
	for size, wantShared := range map[int]bool{slabBytes / 4: false, slabBytes/4 + 1: true} {
		var s Slab
		original := s.Record(0, []byte("exchange"), []byte("key"), nil, &wire.Fields{}, s.Take(size))
		detached := Detach(original)
		if shared := &detached.Value[0] == &original.Value[0]; shared != wantShared {
			t.Errorf("a body of %d bytes is shared: %v, want %v", size, shared, wantShared)
		}
		got, want := detached.Headers[0].Value, original.Headers[0].Value
		if !bytes.Equal(got, want) || &got[0] == &want[0] {
			t.Errorf("the header is %q at %p, want a copy of %q at %p", got, got, want, want)
		}
	}
}
