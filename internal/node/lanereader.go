package node

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/link"
)

// The sizes of the buffers that lanes read into. Decoded messages alias them, so
// a buffer is left to the garbage collector, never reused.
const (
	slabControl = 16 << 10
	slabBulk    = 256 << 10
	slabRest    = 2 << 10 // with less room than this a new one is begun
)

// errTakenOver ends the goroutine of a laneReader that another goroutine has taken over.
var errTakenOver = errors.New("connection reader was replaced")

// laneReader reads a lane's frames and gives their messages to the loop, those of one read together.
// Its state is not on a stack, so that a new goroutine can continue if the disk keeps the current one.
type laneReader struct {
	*lane
	helper    helper
	assembler wire.Assembler
	events    []shard.Event
	slabBytes int
	slab      []byte
	from, to  int // what was read and not yet cut
	need      int // bytes of the incomplete frame at from
}

func newLaneReader(l *lane) *laneReader {
	r := &laneReader{lane: l, assembler: wire.Assembler{Version: l.link.version}, slabBytes: slabControl}
	if l.id == core.LaneBulk { // the control lane carries heartbeats, which must never wait for the disk
		r.slabBytes, r.helper = slabBulk, helper{writes: true, takeOver: r.run}
	}
	return r
}

// run reads until the link ends.
func (r *laneReader) run() {
	if err := r.readAll(); err != errTakenOver {
		r.link.end(err)
		r.link.of.wait.Done()
	}
}

func (r *laneReader) readAll() error {
	unowed := 0 // bytes read since messages were delivered last
	for r.awaitWindow() {
		if r.from+r.need > len(r.slab) || len(r.slab)-r.to < slabRest {
			next := make([]byte, max(r.slabBytes, r.need))
			r.to = copy(next, r.slab[r.from:r.to])
			r.slab, r.from = next, 0
		}
		n, err := r.conn.Read(r.slab[r.to:])
		if n == 0 && err != nil {
			return err
		}
		r.link.heard.Store(int64(r.link.n.mono()))
		r.to += n
		unowed += n
		if err := r.decode(); err != nil {
			return err
		}
		if len(r.events) == 0 {
			continue
		}
		// Messages enter the inbox only while the link is the peer's, so that none follows its LinkDown.
		r.owed.Add(int64(unowed))
		if !r.link.of.deliver(r.lane, r.events, unowed) {
			return errEnded
		}
		unowed = 0
		if r.link.n.help(r.helper) {
			return errTakenOver
		}
	}
	return errEnded
}

// decode replaces r.events with the messages that the buffered frames complete.
func (r *laneReader) decode() error {
	r.events = r.events[:0]
	for {
		f, cut, more, err := wire.Cut(r.slab[r.from:r.to], r.link.version, r.id)
		if err != nil || cut == 0 {
			r.need = more
			return err
		}
		r.from += cut
		m, err := r.assembler.Add(f)
		if err != nil {
			return err
		}
		if m != nil {
			r.events = append(r.events, shard.Event{Kind: shard.Message, Peer: r.link.peer, Msg: m})
		}
	}
}

// awaitWindow waits while too much of the lane waits for the loop, and returns false if the link ends
// meanwhile. The control lane never waits: it must not be held up by batches.
func (r *laneReader) awaitWindow() bool {
	for r.id != core.LaneControl && r.owed.Load() > windowBytes {
		select {
		case <-r.paid:
		case <-r.link.done:
			return false
		}
	}
	return true
}
