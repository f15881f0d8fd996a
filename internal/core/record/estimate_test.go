package record

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestEstimateBoundsTheMemoryOfDecompression(t *testing.T) {
	var streamed bytes.Buffer // has no content size, like the frames of Java clients
	for _, size := range []int{1000, 24 << 20} {
		plain := bytes.Repeat([]byte("abcdefgh"), size/8)
		check := func(codec Codec, packed []byte) {
			if got := EstimateSize(codec, packed); got < size || got > size+zstdBlockMax {
				t.Errorf("%s: estimated %d bytes for %d", codec, got, size)
			}
			for n := range min(len(packed), 64) {
				EstimateSize(codec, packed[:n]) // must not panic
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got, err := new(Coder).Unpack(codec, packed, UnpackedMax)
			runtime.ReadMemStats(&after)
			if err != nil || !bytes.Equal(got, plain) {
				t.Fatalf("%s: got %d of %d bytes: %v", codec, len(got), size, err)
			}
			if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > size+12<<20 {
				t.Errorf("%s: allocated %d bytes for %d", codec, allocated, size)
			}
		}
		for codec := Gzip; codec <= Zstd; codec++ {
			packed, err := new(Coder).Pack(codec, plain)
			if err != nil {
				t.Fatal(err)
			}
			check(codec, packed)
		}
		streamed.Reset()
		w, _ := zstd.NewWriter(&streamed, zstd.WithEncoderConcurrency(1))
		w.Write(plain)
		w.Close()
		check(Zstd, streamed.Bytes())
	}
}
