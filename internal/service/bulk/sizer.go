package bulk

import "time"

// LargeBatchBytes is the largest size that a Sizer chooses.
const LargeBatchBytes = 8 << 20

// A batch doubles if its transfer takes between growAfter and growUntil. A faster one has no long round trip to make
// up for, and a slower one is limited by bandwidth or by its receiver.
const (
	growAfter   = 30 * time.Millisecond
	growUntil   = time.Second
	shrinkAfter = 2 * time.Second
)

// Sizer chooses the batch size for a transfer that has one batch in flight, and therefore waits for a round trip after
// each. The zero value starts at BatchBytes.
type Sizer struct{ bytes int }

// Bytes returns the size of the next batch.
func (s *Sizer) Bytes() int { return max(s.bytes, BatchBytes) }

// Observe records that the transfer of a batch with the given size has succeeded.
func (s *Sizer) Observe(size int, took time.Duration) {
	switch {
	case took >= shrinkAfter:
		s.bytes = s.Bytes() / 2
	case took >= growAfter && size >= s.Bytes()/2 && s.timeWhenFull(size, took) < growUntil:
		s.bytes = min(2*s.Bytes(), LargeBatchBytes)
	}
}

// timeWhenFull estimates how long a transfer would have taken if its batch had been full. Without this correction, a
// partly filled batch would make a slow link look up to twice as fast as it is.
func (s *Sizer) timeWhenFull(size int, took time.Duration) time.Duration {
	return took * time.Duration(max(s.Bytes(), size)) / time.Duration(size)
}

// Reset returns to BatchBytes. Call it after a failure, or when memory is low.
func (s *Sizer) Reset() { s.bytes = 0 }
