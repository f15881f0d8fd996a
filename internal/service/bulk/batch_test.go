package bulk

import (
	"bytes"
	"reflect"
	"testing"
)

func TestFrameDistinguishesNullFromEmpty(t *testing.T) {
	want := []Message{
		{Partition: -1, Offset: -1, Time: -1},
		{Partition: 3, Offset: 1 << 40, Time: 5, Key: []byte{}, Body: []byte{}, Attributes: []byte("{}")},
	}
	var b Batch
	for i := range want {
		b.Add(&want[i])
	}
	var frame bytes.Buffer
	if err := WriteFrame(&frame, Delivered{Ready: 7}, b.Data); err != nil {
		t.Fatal(err)
	}
	var header Delivered
	if got, err := ReadFrame(&frame, &header); err != nil || header.Ready != 7 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %+v, %v", got, header, err)
	}
}

func TestDecodeRefusesTruncatedAndOversizedBatches(t *testing.T) {
	var b Batch
	b.Add(&Message{Key: []byte("key"), Body: []byte("body")})
	for n := 1; n < len(b.Data); n++ {
		if _, err := Decode(nil, b.Data[:n]); err == nil {
			t.Errorf("accepted %d of %d bytes", n, len(b.Data))
		}
	}
	if _, err := Decode(nil, bytes.Repeat(b.Data, BatchMessages+1)); err == nil {
		t.Error("accepted too many messages")
	}
}
