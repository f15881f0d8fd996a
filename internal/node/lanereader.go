package node

import (
	"context"
	"errors"
	"runtime/trace"
	"sync"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

// A lane reads into one buffer again and again, so that the buffer stays in the CPU cache. It starts small, and is
// replaced by a large one once a frame or a read fills it.
const (
	smallBuffer = wire.ControlMax
	largeBuffer = wire.BulkMax
	readMin     = 2 << 10 // the least room that is worth a read
)

// largeBuffers has read buffers that no lane uses.
var largeBuffers = sync.Pool{New: func() any { return new([largeBuffer]byte) }}

// errTakenOver ends the goroutine of a laneReader that another goroutine has taken over.
var errTakenOver = errors.New("connection reader was replaced")

// laneReader reads a lane's frames and gives their messages to the loop, those of one read together.
// Its state is not on a stack, so that a new goroutine can continue if the disk keeps the current one.
type laneReader struct {
	*lane
	helper    helper
	assembler wire.Assembler
	events    []shard.Event
	buffer    []byte
	retained  []*[largeBuffer]byte // earlier buffers with frames of the incomplete message
	filled    bool                 // the last read found more than the buffer had room for
	from, to  int                  // what was read and not yet cut
	need      int                  // bytes of the incomplete frame at from
	unowed    int                  // bytes that were read, and do not count toward the window yet
}

func newLaneReader(l *lane) *laneReader {
	r := &laneReader{lane: l, buffer: make([]byte, smallBuffer), assembler: wire.Assembler{
		Limit: l.link.limit, Interleaved: wire.Interleaves(l.kind)}}
	if l.kind == core.LaneBulk { // the control lane carries heartbeats, which must never wait for the disk
		r.helper = helper{writes: true, takeOver: r.run}
	} else {
		r.helper.control = true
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
	for r.awaitWindow() && r.awaitDisk() {
		n, err := r.read()
		if err != nil {
			return err
		}
		r.unowed += n
		if len(r.events) == 0 {
			continue
		}
		// The messages that pass a large one must not repay its bytes, because its own loop may be behind.
		bytes := max(r.unowed-r.assembler.Unfinished(), 0)
		r.unowed -= bytes
		r.owed.Add(int64(bytes))
		// Messages enter the inbox only while the link is the peer's, so that none follows its LinkDown.
		if !r.link.of.deliver(r.lane, r.events, bytes) {
			return errEnded
		}
		if r.link.n.help(r.helper) {
			return errTakenOver
		}
	}
	return errEnded
}

// read waits for more bytes, decodes them into r.events, and returns their number.
func (r *laneReader) read() (int, error) {
	defer trace.StartRegion(context.Background(), r.readerRegion).End()
	r.events = core.Emptied(r.events)
	r.makeRoom()
	r.reading.Store(true)
	n, err := r.conn.Read(r.buffer[r.to:])
	r.reading.Store(false)
	r.bytesRead.Add(uint64(n))
	if n == 0 && err != nil {
		return 0, err
	}
	r.link.heard.Store(int64(r.link.n.mono()))
	r.to += n
	r.filled = n >= smallBuffer/2 && r.to == len(r.buffer)
	return n, r.decode()
}

// makeRoom ensures that the next read and the rest of the current frame fit into the buffer. It does not overwrite
// frames that the assembler still refers to.
func (r *laneReader) makeRoom() {
	inUse := r.assembler.Incomplete()
	if !inUse && r.from == r.to {
		r.from, r.to = 0, 0
	}
	grow := len(r.buffer) < largeBuffer && (r.need > len(r.buffer) || r.filled && r.kind == core.LaneBulk)
	if !grow && r.from+max(r.need, readMin) <= len(r.buffer) {
		return
	}
	unread := r.buffer[r.from:r.to]
	switch {
	case r.kind == core.LaneControl && inUse:
		r.buffer = make([]byte, smallBuffer)
	case grow || inUse:
		if len(r.buffer) == largeBuffer {
			r.retained = append(r.retained, (*[largeBuffer]byte)(r.buffer))
		}
		r.buffer = largeBuffers.Get().(*[largeBuffer]byte)[:]
	}
	r.from, r.to = 0, copy(r.buffer, unread)
}

// decode adds the messages that the buffered frames complete to r.events.
func (r *laneReader) decode() error {
	for {
		f, cut, more, err := wire.Cut(r.buffer[r.from:r.to], r.link.version, r.kind)
		if err != nil || cut == 0 {
			r.need = more
			return err
		}
		r.from += cut
		m, err := r.assembler.Add(f)
		if err != nil {
			return err
		}
		if m == nil {
			continue
		}
		if n := r.link.n; !n.shouldDrop(m, n.memory.queued.Load()) {
			r.events = append(r.events, shard.Event{Kind: shard.Message, Peer: r.link.peer, Msg: m})
		}
		for _, b := range r.retained {
			largeBuffers.Put(b)
		}
		r.retained = core.Emptied(r.retained)
	}
}

// awaitWindow waits while too much of the lane waits for the loop, and returns false if the link ends
// meanwhile. The control lane never waits: it must not be held up by batches.
func (r *laneReader) awaitWindow() bool {
	for r.kind != core.LaneControl && r.owed.Load() > r.link.window {
		select {
		case <-r.paid:
		case <-r.link.done:
			return false
		}
	}
	return true
}
