package records

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/readmem"
)

// batchReader is an open batch.
type batchReader struct {
	record.Reader
	bytes int
}

// knownSize is the size of a message that could not be delivered at once.
type knownSize struct {
	offset core.Offset
	bytes  int
	large  bool // its batch exceeds readmem.SmallBytes
}

// KnownSize returns the memory that the caller should reserve before it takes a message, or 0 if that is not known. A
// large batch is loaded only after its size has been available here.
func (s *Source) KnownSize(o core.Offset) int {
	if s.known.offset != o {
		return 0
	}
	return s.known.bytes
}

// Postpone records that the caller has no memory for a record that it has taken, and will take it again.
func (s *Source) Postpone(o core.Offset, size int) {
	s.known = knownSize{offset: o, bytes: size, large: size > readmem.SmallBytes}
	if s.isLoaded(o) {
		s.unread++
	}
}

// Trim frees the batches in memory, unless they are useful and fit into the node's limit. Call it after each series of
// calls to Take.
func (s *Source) Trim() {
	open, large := 0, false
	for _, r := range s.readers {
		open, large = open+r.bytes, large || r.bytes > readmem.SmallBytes
	}
	size := max(open, s.loadedBytes)
	if size <= readmem.ShortBytes {
		s.memory.Release()
		return
	}
	s.memory.Shrink(size)
	s.short = large && s.unread <= 1 || !s.memory.Grow(size)
	if s.short {
		s.Shrink()
	}
}

// loadLimits returns BytesMax and FirstMax for the load of the missing record.
func (s *Source) loadLimits() (bytesMax, firstMax int) {
	bytesMax, firstMax = loadBytes, readmem.SmallBytes
	if s.short {
		bytesMax = readmem.ShortBytes
	}
	s.short = false
	if s.known.offset == s.missing && s.known.large {
		return 1, 0
	}
	return bytesMax, firstMax
}
