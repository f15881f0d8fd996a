package pull

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

const (
	emptyReadsMax = 64 // reads of one pull that find no matching message
	retryInterval = 50 * core.Millisecond
	// rereadBytesMax is the size up to which the core never delays a read. Any number of pulls can have such a result, so
	// they wait for memory without it. A larger read could wait for the pull's own reservation.
	rereadBytesMax = 320 << 10
)

// pull is a request in progress. Unless noted otherwise, its methods require the connection's lock.
type pull struct {
	remoting.Ask
	*Service
	session *Session
	conn    *conn.Conn
	reader  *offsets.Reader

	group        string
	queue        *topology.Queue
	from         core.Offset
	maxMessages  int
	maxBytes     int
	filter       *filter.Filter
	began        core.Now
	suspendUntil core.Time // the end of the wait for messages
	retryUntil   core.Time // the end of the wait for a leader

	epoch          core.Epoch // the first of the history in which from was verified
	historyAssumed bool       // nothing is known about the history of from

	stream     core.StreamID // of the last read
	fromSlave  bool
	emptyReads int
	result     core.ReadAnswer
	unsent     [][]byte           // the batches of result that have messages beyond the response
	reserved   memory.Reservation // for result and the response
	finished   bool
}

// read gets the next messages from the read-ahead or from the core, and leads to respond.
func (p *pull) read(now core.Now) {
	if p.finished {
		return
	}
	if p.began.Mono == 0 {
		p.began = now
	}
	stream := p.queue.Stream.Load()
	if stream == nil {
		p.retry(now, "this node has not yet received the queue's metadata; retry the request")
		return
	}
	if !p.checkHistory(stream) {
		return
	}
	p.stream, p.fromSlave = stream.ID, p.Available.SlavesOnly(stream)
	if socket.Backlogged(p.conn.W) {
		p.conn.At(now.Mono+retryInterval, p.read)
		return
	}
	p.maxBytes = min(p.maxBytes, socket.ResponseAllowance(p.conn.W))
	cached, ok := p.session.readAhead.take(now.Mono, stream.ID, p.from)
	if ok = ok && !p.mayReachEnd(&cached); ok {
		p.reserved, ok = p.Node.Account.TryReserve(memory.Responses, convert.Cost(p.maxBytes, cached))
	}
	if ok {
		p.result = cached
		p.respond(now)
		return
	}
	r := p.newRead(p.maxBytes)
	if now.Mono < p.suspendUntil {
		r.BytesMin, r.Wait = 1, p.suspendUntil-now.Mono
	}
	p.Node.Core.Log().Read(r, p.reserveMemory)
}

func (p *pull) newRead(size int) core.Read {
	return core.Read{Parts: []core.ReadPart{{Stream: p.stream, From: p.from, BytesMax: size}}, BytesMax: size, Stable: true, Copy: p.fromSlave}
}

// mayReachEnd reports whether the pull could get as far as the end of the queue that an earlier read has seen. Its
// response would then hide the messages that were stored since, and a client that pulls until the end would stop early.
func (p *pull) mayReachEnd(earlier *core.ReadAnswer) bool {
	end := min(earlier.Committed, earlier.Stable)
	if p.filter == nil {
		return end-p.from <= core.Offset(p.maxMessages)
	}
	last, err := record.Parse(earlier.Batches[len(earlier.Batches)-1])
	return err != nil || last.Next() >= end
}

// reserveMemory passes the result of a read to received once there is memory for the response. It runs on the event loop,
// without the lock.
func (p *pull) reserveMemory(results []core.ReadAnswer) {
	account, size, cost := p.Node.Account, convert.Size(results...), convert.Cost(p.maxBytes, results...)
	switch reserved, ok := account.TryReserve(memory.Responses, cost); {
	case ok:
		p.received(&results[0], reserved)
	case size > rereadBytesMax:
		convert.Reserve(account, memory.Responses, p.maxBytes, results, func(reserved memory.Reservation) { p.received(&results[0], reserved) })
	default:
		account.Wait(memory.Responses, cost, cost, func(reserved memory.Reservation) {
			p.Node.Core.Log().Read(p.newRead(size), func(results []core.ReadAnswer) { p.received(&results[0], reserved) })
		})
	}
}

// received takes the lock and responds, or schedules the response if it is expensive to encode.
func (p *pull) received(result *core.ReadAnswer, reserved memory.Reservation) {
	c := p.conn
	c.W.Lock()
	defer c.W.Unlock()
	if c.Gone || p.finished {
		reserved.Release()
		return
	}
	p.result, p.reserved = *result, reserved
	now := c.W.Now()
	switch weight := convert.Weight(p.result.Batches); {
	case weight <= convert.InlineMax:
		p.respond(now)
		c.W.Wake()
	case weight > readAheadBytesMax || convert.Compressed(p.result.Batches) || !p.deferResponse():
		p.session.ready = append(p.session.ready, p)
		c.W.TickAt(now.Mono)
	}
}

// deferResponse has the goroutine that runs the event loop respond after it has released the loop, and reports whether it
// will. That goroutine has usually just read the batches, so they are in its CPU's cache. It has other duties too, so a node
// defers only one response at a time.
func (p *pull) deferResponse() bool {
	if !p.responseDeferred.CompareAndSwap(false, true) {
		return false
	}
	scheduled := socket.Later(p.conn.W, func() {
		defer socket.CloseOnPanic(p.conn.W)
		defer p.responseDeferred.Store(false)
		p.conn.Locked(p.respond)
	})
	if !scheduled {
		p.responseDeferred.Store(false)
	}
	return scheduled
}

// retry repeats the read while the queue is unavailable, and finally responds that there are no new messages.
func (p *pull) retry(now core.Now, reason string) {
	p.discardResult()
	if now.Mono+retryInterval < p.retryUntil {
		p.conn.At(now.Mono+retryInterval, p.read)
		return
	}
	if a := &p.result; tier.IsUnavailable(a.Err) { // the leader has responded, so the client can see its backlog
		p.result = core.ReadAnswer{Start: a.Start, Committed: max(a.Committed, p.from)}
	} else {
		p.result = core.ReadAnswer{Committed: p.from}
	}
	p.replyEmpty(wire.PullNotFound, p.from, fmt.Sprintf("queue %q is unavailable: %s", p.queue.Name, reason))
}

// discardResult frees what was read. Timers can refer to a pull long after its response.
func (p *pull) discardResult() {
	p.result.Batches, p.unsent = nil, nil
	p.reserved.Release()
}

// checkHistory reports whether the pull's offset is known to belong to the current history of its stream (see package
// offsets). Otherwise, it starts verifyHistory.
func (p *pull) checkHistory(stream *core.Stream) bool {
	current := stream.History().Epoch
	if epoch, verified := p.reader.History(); current != 0 && (!verified || epoch != current) {
		p.session.readAhead.clear()
		if !p.session.commits.InCurrentHistory([]byte(p.group), p.queue) {
			// Without a majority, Sync fails, and this node's replica of the offsets is the best available.
			p.Offsets.Sync(func(error) { p.conn.Locked(p.verifyHistory) })
			return false
		}
	}
	p.reader.SetHistory(current)
	p.epoch = current
	return true
}

// verifyHistory compares the pull's offset with the history of its group, or else with that of the connection's last pull.
// It then reads again, or moves the consumer back.
func (p *pull) verifyHistory(now core.Now) {
	stream := p.queue.Stream.Load()
	generation := p.Offsets.Generation(p.group, p.queue)
	committed, epoch, known := p.Offsets.CommittedIn(p.group, p.queue, stream)
	switch last, verified := p.reader.History(); {
	case known:
	case verified: // a broadcast consumer stores its offsets itself
		epoch = last
	default:
		epoch, p.historyAssumed = stream.History().Epoch, true
	}
	proceed := func(now core.Now) {
		if known && stream.TruncatedSince(epoch) {
			p.session.commits.EnterHistory(p.group, p.queue, stream, min(committed, p.from), generation)
		}
		p.reader.SetHistory(stream.History().Epoch)
		p.read(now)
	}
	if stream.TruncatedSince(epoch) {
		p.rewind(stream, epoch, proceed)
	} else {
		proceed(now)
	}
}

// rewind moves the consumer back if the stream was truncated below the pull's offset after an epoch, and otherwise calls
// unaffected. It requires stream.TruncatedSince(epoch).
func (p *pull) rewind(stream *core.Stream, epoch core.Epoch, unaffected func(core.Now)) {
	position.Resolve(p.Node.Core.Log(), stream, p.from, epoch, func(to core.Offset, err error) {
		p.conn.Locked(func(now core.Now) {
			switch {
			case p.finished:
			case err != nil:
				p.retry(now, err.Error())
			case to < p.from:
				p.result.Committed = max(p.result.Committed, to)
				p.replyEmpty(wire.PullOffsetMoved, to, fmt.Sprintf("the queue has lost its messages from offset %d on", to))
			default:
				unaffected(now)
			}
		})
	})
}
