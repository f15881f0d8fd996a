package pull

import (
	"fmt"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// respond responds with the messages in p.result. If there are none, it may read again instead.
func (p *pull) respond(now core.Now) {
	if p.finished || !p.checkResult(now) {
		return
	}
	b := bufferPool.Get().(*buffers)
	c := p.collect(b)
	size := len(b.out)
	if c.count > 0 {
		p.replyMessages(c.next, b)
	}
	b.release()
	if c.count == 0 {
		p.skipTo(now, c.next)
		return
	}
	p.Node.CountDelivered(p.group, p.queue, c.count, size)
	if c.firstStored < p.began.Wall { // otherwise, the time was spent waiting for a message
		p.Node.Figures.Broker(p.queue.Group).Read(now.Mono - p.began.Mono)
	}
	p.Node.Figures.Reached(p.group, p.queue, c.next)
	if stream, s := p.queue.Stream.Load(), p.session; stream != nil {
		if expires := s.readAhead.put(now.Mono, stream.ID, c.next, p.result, p.unsent); expires != 0 {
			p.conn.At(expires, s.expireReadAhead)
		}
	}
	p.discardResult()
}

// checkResult reports whether the consumer may have the messages in p.result. Otherwise, it responds or retries.
func (p *pull) checkResult(now core.Now) bool {
	a, stream := &p.result, p.queue.Stream.Load()
	refusal := p.Groups.ReadRefusal(p.group, p.queue.Topic) // it can change while the pull waits
	kind := core.KindOf(a.Err)
	beyondEnd := kind == core.OutOfRange && p.from > a.Committed
	switch {
	case refusal != "":
		p.fail(wire.NoPermission, refusal)
	case stream != nil && (stream.TruncatedSince(p.epoch) || position.Outdated(stream, a)):
		p.retry(now, "the queue has a new leader; retry the request")
	case p.session.member.LostLock(p.group, p.queue, now.Wall):
		p.retry(now, "another consumer of the group holds its lock")
	case beyondEnd && p.historyAssumed && stream.TruncatedSince(0):
		p.rewind(stream, stream.History().Epoch-1, func(core.Now) { p.replyOutOfRange() })
	case beyondEnd && p.queue.ReadOnly(): // moving the consumer back would repeat messages
		p.retry(now, "the link has not copied this offset yet; retry the request")
	case kind == core.OutOfRange, kind == core.OK && p.from < a.Start:
		p.replyOutOfRange()
	case kind == core.NotExist:
		p.fail(wire.TopicNotExist, a.Err.Error())
	case kind != core.OK:
		p.retry(now, a.Err.Error())
	default:
		return true
	}
	return false
}

// skipTo continues or ends a pull that has found no matching message before next.
func (p *pull) skipTo(now core.Now, next core.Offset) {
	end := min(p.result.Committed, p.result.Stable) // a new leader's may be below p.from for a moment
	moreStored := next > p.from && next < end
	p.from = next
	p.emptyReads++
	p.discardResult()
	switch {
	case p.emptyReads < emptyReadsMax && (moreStored || now.Mono < p.suspendUntil):
		p.read(now)
	case moreStored:
		p.replyEmpty(wire.PullRetryNow, next, "no message matched the filter")
	default:
		p.replyEmpty(wire.PullNotFound, next, "no new message")
	}
}

// finish removes the pull from its session.
func (p *pull) finish() {
	p.finished = true
	p.reserved.Release()
	if i := slices.Index(p.session.pending, p); i >= 0 {
		p.session.pending = slices.Delete(p.session.pending, i, i+1)
	}
}

func (p *pull) fail(code int, reason string) {
	p.discardResult()
	p.finish()
	p.conn.FailTo(p.Ask, code, reason)
}

// beginReply finishes the pull, and writes the header of its response.
func (p *pull) beginReply(code int, next core.Offset, remark string) {
	p.finish()
	w := p.conn.AnswerTo(p.Ask, code, remark)
	brokerID := int64(0)
	if p.fromSlave {
		brokerID = 1
	}
	w.Int("suggestWhichBrokerId", brokerID)
	w.Int("nextBeginOffset", int64(next))
	w.Int("minOffset", int64(p.result.Start))
	w.Int("maxOffset", int64(p.result.Committed))
	w.Int("topicSysFlag", 0)
	w.Int("groupSysFlag", 0)
}

// replyMessages responds with b.out, whose memory stays reserved until it is sent.
func (p *pull) replyMessages(next core.Offset, b *buffers) {
	reserved := p.reserved
	p.reserved = memory.Reservation{}
	p.beginReply(wire.Success, next, "")
	if len(b.out) <= BufferKeepMax {
		p.conn.EndReserved(b.out, &reserved)
		return
	}
	p.conn.EndShared(b.out, &reserved)
	b.out = nil
}

func (p *pull) replyEmpty(code int, next core.Offset, remark string) {
	p.Node.Figures.Broker(p.queue.Group).Missed()
	p.beginReply(code, next, remark)
	p.conn.End()
}

// end responds that there are no new messages, without waiting for a read.
func (p *pull) end(reason string) {
	p.result = core.ReadAnswer{Committed: p.from}
	p.replyEmpty(wire.PullNotFound, p.from, reason)
}

// replyOutOfRange responds to a pull from an offset that the queue no longer has, or does not have yet.
func (p *pull) replyOutOfRange() {
	switch start, end := p.result.Start, p.result.Committed; {
	case p.from < start:
		p.replyEmpty(wire.PullOffsetMoved, start, fmt.Sprintf("offset %d is below the minimum offset %d", p.from, start))
	case p.from > end:
		p.replyEmpty(wire.PullOffsetMoved, max(end, start), fmt.Sprintf("offset %d is above the maximum offset %d", p.from, end))
	default:
		p.replyEmpty(wire.PullNotFound, p.from, "no new message")
	}
}

// BufferKeepMax is the size of the largest response buffer that is reused. A larger one is sent without a copy.
const BufferKeepMax = 1 << 20

// buffers is the memory for encoding one response. All connections share a pool.
type buffers struct {
	coder record.Coder
	out   []byte
	props []byte
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

func (b *buffers) release() {
	if cap(b.out) > BufferKeepMax {
		b.out = nil
	}
	b.coder.Shrink()
	bufferPool.Put(b)
}

// collector encodes the messages of one response.
type collector struct {
	pull        *pull
	buffers     *buffers
	next        core.Offset // where the consumer continues
	count       int
	firstStored core.Stamp
	full        bool
}

// collect encodes the matching messages of p.result into b.out, until the response is full.
func (p *pull) collect(b *buffers) collector {
	c := collector{pull: p, buffers: b, next: p.from}
	b.out, p.unsent = b.out[:0], nil
	aborted := convert.Aborted(p.result.Aborted)
	for i, batch := range p.result.Batches {
		h, err := record.Parse(batch)
		if err != nil {
			break
		}
		switch {
		case aborted.Pass(&h, batch):
		case p.filter != nil && convert.Gathered(&h):
			err = c.addMatching(&h, batch)
		default:
			err = b.coder.EachFrom(p.from, batch, record.UnpackedMax, func(offset core.Offset, r *core.Record) bool {
				if c.fits(r.Value) {
					c.add(&h, offset, r, false)
				}
				return !c.full
			})
		}
		if stream := p.queue.Stream.Load(); err != nil && stream != nil {
			p.Node.Core.Streams().ReportUndecodable(stream.ID, h.Last(), err)
		}
		if c.full {
			p.unsent = p.result.Batches[i:]
			break
		}
		c.next = max(c.next, h.Next())
	}
	p.result.Aborted = aborted // for the read-ahead
	return c
}

// addMatching adds the messages of a batch that match the filter. Of the others, it decodes only the properties.
func (c *collector) addMatching(h *record.Header, batch []byte) error {
	var s record.Scanner
	if err := c.buffers.coder.Scan(&s, batch, record.UnpackedMax); err != nil {
		return err
	}
	for s.Next() {
		if s.Offset < c.pull.from {
			continue
		}
		if !c.fits(s.Value) {
			break
		}
		props, native := interop.SentProps(s.Header(interop.SentHeader))
		if native && !c.pull.filter.Matches(props) {
			c.next = s.Offset + 1
		} else if r := s.Record(); r != nil {
			c.add(h, s.Offset, r, native)
		}
	}
	return s.Err()
}

// fits reports whether a message with this body fits into the response, and otherwise marks the response as full.
func (c *collector) fits(body []byte) bool {
	c.full = c.count >= c.pull.maxMessages || c.count > 0 && len(c.buffers.out)+len(body) > c.pull.maxBytes
	return !c.full
}

// add encodes a record if it matches the filter. If matched is set, the caller has already checked that.
func (c *collector) add(h *record.Header, offset core.Offset, r *core.Record, matched bool) {
	p, b := c.pull, c.buffers
	var m message.Message
	b.props = m.Decode(h, r, b.props[:0])
	c.next = offset + 1
	if !matched && !p.filter.Matches(m.Props) {
		return
	}
	encoded := p.Encoder.Encode(&m, p.queue, offset, r.Stamp, p.conn.Local)
	b.out = wire.AppendMessage(b.out, &encoded)
	if c.count == 0 {
		c.firstStored = r.Stamp
	}
	c.count++
}
