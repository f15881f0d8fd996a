package coordinator

import (
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

const (
	// writePause is the time between two writes to one stream, unless someone waits for the second.
	writePause = 10 * core.Millisecond

	// writeAttempts covers about 15 s without a leader. An offset that is stored much later than that is more likely to
	// replace a newer one than to be of use.
	writeAttempts = 3

	drainWait    = time.Second
	warnInterval = 10 * time.Second
)

// offsetWriter combines the updates for one stream. It has one write in flight, which keeps them in order, and exists
// only while there are updates.
type offsetWriter struct {
	stream  core.StreamID
	unsent  map[string]uint64
	bytes   int           // of unsent, as counted by core.StoredOffsetBytes
	waiting []func(error) // for all updates so far
	writing bool
	pausing bool
}

// StoreOffset stores the offset of a reference in the background. The last value wins, even if it is lower. It fails
// if the reference is invalid, or if too many others are waiting to be stored.
func (c *Coordinator) StoreOffset(stream core.StreamID, reference string, offset uint64) error {
	const op = "store offset"
	if err := core.CheckTrackedName(op, reference); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.writers[stream]
	if w == nil {
		w = &offsetWriter{stream: stream, unsent: map[string]uint64{}}
		c.writers[stream] = w
	}
	if _, replaces := w.unsent[reference]; !replaces {
		if w.bytes+core.StoredOffsetBytes(reference) > core.StoredOffsetsBytesMax {
			return core.Fail(op, core.Full, "%d offsets are already waiting to be stored", len(w.unsent))
		}
		w.bytes += core.StoredOffsetBytes(reference)
	}
	if w.unsent[reference] = offset; !w.writing && !w.pausing {
		c.write(w)
	}
	return nil
}

// QueryOffset calls done with the stored offset of a reference. The result reflects all earlier calls of StoreOffset on
// this node. done is called on the node's event loop.
func (c *Coordinator) QueryOffset(stream core.StreamID, reference string, done func(offset uint64, found bool, err error)) {
	query := func(err error) {
		if err != nil && core.KindOf(err) != core.TooLarge { // a full stream still updates the names that it has
			done(0, false, err)
			return
		}
		c.core.Streams().Track(core.TrackRequest{Stream: stream, Name: reference}, func(t core.Tracking, err error) {
			if len(t.Offsets) == 0 {
				done(0, false, err)
				return
			}
			done(t.Offsets[0].Value, true, err)
		})
	}
	c.mu.Lock()
	waits := c.awaitOffsets(stream, query)
	c.mu.Unlock()
	if !waits {
		query(nil)
	}
}

// awaitOffsets reports whether the stream has updates without an outcome. If so, it calls done once they have one.
// The caller holds the lock; done is called without it.
func (c *Coordinator) awaitOffsets(stream core.StreamID, done func(error)) bool {
	w := c.writers[stream]
	if w == nil || !w.writing && len(w.unsent) == 0 {
		return false
	}
	if w.waiting = append(w.waiting, done); !w.writing {
		c.write(w)
	}
	return true
}

// write sends the unsent updates. The caller holds the lock.
func (c *Coordinator) write(w *offsetWriter) {
	r := core.TrackRequest{Stream: w.stream}
	for name, offset := range w.unsent {
		r.Update.Offsets = append(r.Update.Offsets, core.Tracked{Name: name, Value: offset})
	}
	clear(w.unsent)
	w.bytes = 0
	waiting := w.waiting
	w.writing, w.waiting = true, nil
	var try func(attempt int)
	try = func(attempt int) {
		c.core.Streams().Track(r, func(_ core.Tracking, err error) {
			if attempt < writeAttempts && core.LeaderUnavailable(err) {
				try(attempt + 1)
				return
			}
			for _, done := range append(waiting, c.written(w, err)...) {
				done(err)
			}
		})
	}
	try(1)
}

// written continues after a write. It returns the callbacks that arrived during the write and need no further one.
func (c *Coordinator) written(w *offsetWriter, err error) (finished []func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil && core.KindOf(err) != core.NotExist && uptime.Since(c.warnedAt) > warnInterval {
		c.warnedAt = uptime.Now()
		c.log.Warn("failed to store consumer offsets", "stream", w.stream, "err", err)
	}
	if w.writing = false; len(w.unsent) == 0 {
		finished, w.waiting = w.waiting, nil
	}
	if len(w.waiting) > 0 {
		c.write(w)
	} else if !w.pausing {
		w.pausing = true
		c.after(writePause, func() { c.resume(w) })
	}
	return finished
}

// resume ends a writer's pause.
func (c *Coordinator) resume(w *offsetWriter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch w.pausing = false; {
	case w.writing:
	case len(w.unsent) > 0:
		c.write(w)
	default:
		delete(c.writers, w.stream)
	}
}

// drainOffsets waits for the outcome of all updates, but not longer than drainWait.
func (c *Coordinator) drainOffsets() {
	c.mu.Lock()
	finished, n := make(chan error, len(c.writers)), 0
	for stream := range c.writers {
		if c.awaitOffsets(stream, func(err error) { finished <- err }) {
			n++
		}
	}
	c.mu.Unlock()
	for timeout := time.After(drainWait); n > 0; n-- {
		select {
		case <-finished:
		case <-timeout:
			return
		}
	}
}
