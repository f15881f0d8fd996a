package mqtt

import (
	"context"
	"sync"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/util/memory"
)

// A request to a state machine can contain messages, and is copied several times before they are stored. The sender and
// the leader each reserve memory for their copies. The sender's reservation cannot cover the leader's, because an attempt
// that has timed out may still be waiting there.
const (
	senderCopies = 2 // the packed message and the request
	leaderCopies = 3 // the request, the record and the batch

	pieceBytesMax = core.QuestionMax - 64
	pieceTimeout  = 10 * core.Second // how long the leader waits for the next piece
)

// piece is a part of a request to a state machine. A request with a message can be larger than core.QuestionMax.
type piece struct {
	request uint64 // identifies a request that has several pieces
	offset  int
	more    bool
	data    []byte
	total   int // the size of such a request
}

func (p *piece) fields(c *codec.Coder) {
	codec.Name(c, 1, &p.request)
	codec.Int(c, 2, &p.offset)
	c.Flag(3, &p.more)
	c.Bytes(4, &p.data)
	codec.Int(c, 5, &p.total)
}

// stagedRequestBytes returns the size of the staged messages that must be sent to a state machine.
func (in *inbound) stagedRequestBytes() (size int) {
	if in == nil {
		return 0
	}
	for _, p := range in.staged {
		if a := in.ack(p.tag); p.message.Retain || a.outboxID != 0 {
			size += int(a.size)
		}
	}
	return size
}

// reserveStaged waits for the memory to send the staged messages. After an error, the worker must stop.
func (c *conn) reserveStaged(ctx context.Context) (memory.Reservation, error) {
	size := func() int {
		c.wire.Lock()
		defer c.wire.Unlock() // a panic must not leave the connection locked
		return c.inbound.stagedRequestBytes()
	}()
	if size <= sharedPayloadMin {
		return memory.Reservation{}, nil
	}
	reserved, err := c.Broker().Budget().Account().Reserve(ctx, memory.Forwarding, senderCopies*size, senderCopies*size)
	if err != nil {
		c.locked(func() { c.state.failed = true })
	}
	return reserved, err
}

// pieces holds the requests that have not arrived completely.
type pieces struct {
	mu       sync.Mutex
	requests map[uint64]receivedRequest
}

// receivedRequest is what has arrived of a request.
type receivedRequest struct {
	data     []byte
	reserved memory.Reservation
}

type answerFunc = func(s *core.Stream, body []byte, done func([]byte, error))

// assemble returns a handler for Core.OnAsk that passes whole requests to answer. If there is no memory for a large one,
// its sender must retry.
func (s *Server) assemble(answer answerFunc) answerFunc {
	return func(stream *core.Stream, body []byte, done func([]byte, error)) {
		var p piece
		if err := codec.Decode(body, p.fields); err != nil {
			done(nil, err)
			return
		}
		if p.request == 0 && len(p.data) <= sharedPayloadMin {
			answer(stream, p.data, done)
			return
		}
		r, err := s.addPiece(&p)
		if err != nil || p.more {
			done(nil, err)
			return
		}
		answer(stream, r.data, func(reply []byte, err error) {
			r.reserved.Release()
			done(reply, err)
		})
	}
}

// addPiece returns the request if p completes it. The caller must then release its memory.
func (s *Server) addPiece(p *piece) (receivedRequest, error) {
	all, id := &s.pieces, p.request
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.requests[id]
	delete(all.requests, id)
	end := p.offset + len(p.data)
	size := max(p.total, end)
	ok := len(r.data) == p.offset // otherwise, another node has led the stream
	if ok && p.offset == 0 {
		r.reserved, ok = s.broker.Budget().Account().TryReserve(memory.Replication, leaderCopies*size)
	}
	if !ok {
		r.reserved.Release()
		return receivedRequest{}, errUnavailable
	}
	if id == 0 {
		r.data = p.data
		return r, nil
	}
	if r.data == nil {
		r.data = make([]byte, 0, size)
	}
	r.data = append(r.data, p.data...)
	if !p.more {
		return r, nil
	}
	if all.requests == nil {
		all.requests = map[uint64]receivedRequest{}
	}
	all.requests[id] = r
	s.later(s.clock().Mono+pieceTimeout, func() { all.expire(id, end) })
	return receivedRequest{}, nil
}

// expire drops a request if it still has only so many bytes.
func (all *pieces) expire(id uint64, received int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if r := all.requests[id]; len(r.data) == received {
		r.reserved.Release()
		delete(all.requests, id)
	}
}
