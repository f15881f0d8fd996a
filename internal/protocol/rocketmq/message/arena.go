package message

import "trine/internal/core"

// arenaKeepMax is the size of the largest chunk that an Arena reuses.
const arenaKeepMax = 16 << 10

// Arena provides the memory for the records of one connection. The messages that arrive together share one allocation,
// and a producer that waits for each response causes none. The zero value is ready for use.
type Arena struct {
	chunk     []byte
	free      []byte        // the unused end of chunk
	first     *recordMemory // for the first message after Reset
	firstFree bool
	retained  bool
}

// recordMemory lets a record and its header share an allocation.
type recordMemory struct {
	record [1]core.Record
	header [1]core.Header
}

// Reset prepares for messages of n bytes in total. It reuses the memory, unless inUse is set or Retain was called.
func (a *Arena) Reset(n int, inUse bool) {
	if inUse || a.retained {
		*a = Arena{}
	}
	if len(a.chunk) < n || len(a.chunk) > arenaKeepMax {
		a.chunk = make([]byte, n)
	}
	a.free, a.firstFree = a.chunk, true
}

// Retain prevents the next Reset from reusing the memory.
func (a *Arena) Retain() { a.retained = true }

// Take returns an empty slice with capacity n.
func (a *Arena) Take(n int) []byte {
	if n > len(a.free) {
		a.free = make([]byte, n)
	}
	b := a.free[:0:n]
	a.free = a.free[n:]
	return b
}

func (a *Arena) record() *recordMemory {
	if !a.firstFree {
		return &recordMemory{}
	}
	a.firstFree = false
	if a.first == nil {
		a.first = &recordMemory{}
	}
	*a.first = recordMemory{}
	return a.first
}
