package driver

import (
	"sync"

	"trine/internal/core"
)

// openMax bounds what is remembered of producers.
const openMax = 100_000

// open is who is known to write in a transaction to streams that this node leads: their batches need not wait for
// each other.
type open struct {
	mu   sync.Mutex
	by   map[writer]int16       // epochs
	last map[writer]core.Offset // where the last markers are that this node's coordinators had written, anywhere
}

type writer struct {
	stream   core.StreamID
	producer int64
}

// Writes reports whether a producer's transaction is known to have begun in a stream.
func (d *Desk) Writes(s core.StreamID, producer int64, epoch int16) bool {
	d.open.mu.Lock()
	defer d.open.mu.Unlock()
	e, known := d.open.by[writer{s, producer}]
	return known && e == epoch
}

// Began notes that it has.
func (d *Desk) Began(s core.StreamID, producer int64, epoch int16) {
	d.open.mu.Lock()
	defer d.open.mu.Unlock()
	if d.open.by == nil || len(d.open.by) >= openMax {
		d.open.by = map[writer]int16{}
	}
	d.open.by[writer{s, producer}] = epoch
}

// ended notes that its transaction ends there.
func (d *Desk) ended(s core.StreamID, producer int64) {
	d.open.mu.Lock()
	defer d.open.mu.Unlock()
	delete(d.open.by, writer{s, producer})
}
