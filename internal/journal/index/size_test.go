package index

import (
	"testing"
	"unsafe"

	"trine/internal/journal/format"
)

func TestAnIdleStreamIsSmall(t *testing.T) {
	if n := unsafe.Sizeof(Stream{}) + 2*unsafe.Sizeof(format.Part{}) + 64; n > 1024 {
		t.Errorf("a stream with two parts takes %d bytes", n)
	}
}
