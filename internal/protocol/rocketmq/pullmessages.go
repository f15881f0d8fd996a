package rocketmq

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// collector encodes the messages of one pull response.
type collector struct {
	*pull
	b     *bodies
	next  core.Offset // where the client continues
	found int
	full  bool
}

// collect encodes what matches into b.out. next is where the client continues.
func (p *pull) collect(b *bodies) (next core.Offset, found int) {
	c := collector{pull: p, b: b, next: p.from}
	b.out, p.rest = b.out[:0], nil
	aborted := convert.Aborted(p.answer.Aborted)
	for i, batch := range p.answer.Batches {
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
		if s := p.queue.Stream.Load(); err != nil && s != nil {
			p.c.f.core.Streams().ReportUndecodable(s.ID, h.Last(), err)
		}
		if c.full {
			p.rest = p.answer.Batches[i:]
			break
		}
		c.next = max(c.next, h.Next())
	}
	p.answer.Aborted = aborted // for what is left
	return c.next, c.found
}

// addMatching adds the messages of a batch that match the filter. Of the others, it decodes only the properties.
func (c *collector) addMatching(h *record.Header, batch []byte) error {
	var s record.Scanner
	if err := c.b.coder.Scan(&s, batch, record.UnpackedMax); err != nil {
		return err
	}
	for s.Next() {
		if s.Offset < c.from {
			continue
		}
		if !c.fits(s.Value) {
			break
		}
		props, native := interop.SentProps(s.Header(interop.SentHeader))
		if native && !c.filter.Matches(props) {
			c.next = s.Offset + 1
		} else if r := s.Record(); r != nil {
			c.add(h, s.Offset, r, native)
		}
	}
	return s.Err()
}

// fits reports whether a message with this body fits into the response, and otherwise marks the response as full.
func (c *collector) fits(body []byte) bool {
	c.full = c.found >= c.max || c.found > 0 && len(c.b.out)+len(body) > c.bytes
	return !c.full
}

// add encodes a record if it matches the filter. If matched is set, the caller has already checked that.
func (c *collector) add(h *record.Header, offset core.Offset, r *core.Record, matched bool) {
	var m content
	c.b.props = m.read(h, r, c.b.props[:0])
	c.next = offset + 1
	if matched || c.filter.Matches(m.props) {
		s := c.c.f.stored(&m, c.queue, offset, r.Stamp, c.c.Local)
		c.b.out = wire.AppendMessage(c.b.out, &s)
		if c.found++; c.found == 1 {
			c.stored = r.Stamp
		}
	}
}
