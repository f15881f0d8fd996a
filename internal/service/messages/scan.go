package messages

import (
	"bytes"
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/util/ctxtime"
)

// Sizes of one step through a partition.
const (
	stepBytes        = 4 << 20 // of records, after decompression
	stepMatchBytes   = 1 << 20
	windowOffsetsMax = 1 << 20
	recordOverhead   = 32 // counted for each record, so that empty ones are not free
)

// scanner reads partitions and applies a query to their records. It is not safe for concurrent use.
type scanner struct {
	browser *Browser
	matcher
	coder   record.Coder
	scanned int // bytes
}

// window is one pass over a range of offsets, in ascending order.
type window struct {
	number        int // of the partition
	stream        *core.Stream
	next, end     core.Offset
	bytesMax      int // the pass stops after the batch that reaches this
	size          func(*Message) int
	matchBytesMax int     // limits the sum of the matches' sizes
	keepLast      bool    // when there are too many matches, drop the earliest instead of stopping
	body          *[]byte // if set, receives the whole body of each match

	stopped     bool
	dropped     bool
	bytes       int
	first, last *core.Stamp // of the records that were seen
	matches     []Message
	matchBytes  int
	states      *QueueState // nil for a topic
}

// forward searches the beginning of a partition's range.
func (s *scanner) forward(ctx context.Context, p *searchPartition) error {
	w := &window{number: p.number, stream: p.stream, next: p.From, end: p.To, bytesMax: stepBytes,
		matchBytesMax: stepMatchBytes, size: (*Message).size}
	if err := s.scan(ctx, w); err != nil {
		return err
	}
	p.From, p.matches = min(w.next, p.To), w.matches
	if w.last != nil {
		p.Time = w.last
	}
	return nil
}

// backward searches the end of a partition's range. Logs can only be read forward, so it scans a window of offsets,
// and adapts the next window to the size of the records.
func (s *scanner) backward(ctx context.Context, p *searchPartition) error {
	if p.Width == 0 {
		p.Width = core.Offset(s.Max)
	}
	from := max(p.From, p.To-p.Width)
	w := &window{number: p.number, stream: p.stream, next: from, end: p.To, bytesMax: 4 * stepBytes,
		matchBytesMax: stepMatchBytes, size: (*Message).size, keepLast: true}
	if err := s.scan(ctx, w); err != nil {
		return err
	}
	if w.next < w.end { // the records are larger than expected; retry with a smaller window
		p.Width = max(1, (w.next-from)/4)
		return nil
	}
	p.To, p.matches = from, w.matches
	if w.first != nil {
		p.Time = w.first
	}
	if w.dropped {
		p.To, p.Time = w.matches[0].Offset, new(core.Stamp(w.matches[0].At))
	}
	if len(w.matches) < s.Max && !w.dropped {
		fitting := int64(p.Width) * stepBytes / int64(max(w.bytes, 1))
		p.Width = max(1, min(core.Offset(fitting), 8*p.Width, windowOffsetsMax))
	}
	slices.Reverse(p.matches)
	return nil
}

// scan reads a window until it ends or reaches a limit.
func (s *scanner) scan(ctx context.Context, w *window) error {
	defer func() { s.scanned += w.bytes }()
	for !w.done() {
		if w.stream.Queue != nil && (w.states == nil || w.next >= w.states.Known) {
			if err := s.fetchStates(ctx, w); err != nil {
				return err
			}
			continue
		}
		a, err := s.browser.read(ctx, w.stream, w.next)
		switch {
		case err != nil:
			return err
		case a.Start > w.next: // removed by retention meanwhile
			w.next = a.Start
		case len(a.Batches) == 0:
			w.next = w.end
		default:
			if err := s.scanBatches(ctx, w, &a); err != nil {
				return err
			}
			if !s.Settled {
				w.states = nil // fetchStates skips the acknowledged messages that follow
			}
		}
	}
	return nil
}

// fetchStates asks a queue's leader for the states of the next messages, and skips those that are acknowledged.
func (s *scanner) fetchStates(ctx context.Context, w *window) (err error) {
	if w.states, err = s.browser.queueState(ctx, w.stream, w.next); err != nil {
		return err
	}
	if w.states.Known <= w.next { // a new leader has not applied these messages yet
		_ = ctxtime.Sleep(ctx, 20*time.Millisecond)
	} else if !s.Settled {
		w.next = max(w.next, w.states.First())
	} else {
		w.next = max(w.next, min(w.states.First(), w.settledFrom()))
	}
	return ctx.Err()
}

// settledFrom returns the first offset at which a queue's settled messages may be shown. Earlier ones may have been purged.
// A copy in a standby cluster does not know where its source was purged.
func (w *window) settledFrom() core.Offset {
	if w.stream.Role != core.RoleOwn {
		return w.states.Known
	}
	return w.states.PurgedBelow
}

func (w *window) done() bool { return w.next >= w.end || w.stopped || w.bytes >= w.bytesMax }

func (s *scanner) scanBatches(ctx context.Context, w *window, a *core.ReadAnswer) error {
	aborted := convert.Aborted(a.Aborted)
	for _, batch := range a.Batches {
		h, err := record.Parse(batch)
		if err != nil {
			return err
		}
		if h.Base >= w.end {
			w.next = w.end
			return nil
		}
		before := w.bytes
		if !aborted.Pass(&h, batch) {
			if complete, err := s.scanBatch(w, &h, batch); err != nil || !complete {
				return err
			}
		}
		w.next, w.bytes = max(w.next, h.Next()), max(w.bytes, before+len(batch))
		if err := ctx.Err(); err != nil || w.done() {
			return err
		}
	}
	return nil
}

// scanBatch applies the query to a batch. It returns false if it stopped at w.next, before the end of the batch.
func (s *scanner) scanBatch(w *window, h *record.Header, batch []byte) (complete bool, err error) {
	gathered, decode := convert.Gathered(h), s.filtersContent()
	complete = true
	err = s.coder.EachFrom(w.next, batch, record.UnpackedMax, func(offset core.Offset, r *core.Record) bool {
		if offset < w.next {
			return true
		}
		if offset >= w.end || w.stopped || w.states != nil && offset >= w.states.Known {
			w.next, complete = offset, false
			return false
		}
		if w.first == nil {
			w.first, w.last = new(r.Stamp), new(r.Stamp)
		}
		*w.last = r.Stamp
		plain, properties := *r, 0
		if gathered && (decode || w.body != nil) {
			plain, properties = convert.Shown(r)
		}
		w.bytes += recordOverhead + len(plain.Key) + len(plain.Value)
		for i := range plain.Headers {
			w.bytes += len(plain.Headers[i].Key) + len(plain.Headers[i].Value)
		}
		if r.Stamp < s.since || r.Stamp > s.until || !s.matchesContent(&plain, properties) {
			return true
		}
		if state := w.states.state(offset); state != settled || s.Settled && offset >= w.settledFrom() {
			m := shown(r, gathered)
			m.Partition, m.Offset, m.State = w.number, offset, state
			w.add(m, s.Max)
			if w.body != nil {
				*w.body = bytes.Clone(plain.Value)
			}
		}
		return true
	})
	return complete, err
}

// add records a match, and enforces the limits on their number and size.
func (w *window) add(m Message, limit int) {
	w.matches, w.matchBytes = append(w.matches, m), w.matchBytes+w.size(&m)
	if !w.keepLast {
		w.stopped = len(w.matches) >= limit || w.matchBytes >= w.matchBytesMax
		return
	}
	for len(w.matches) > limit || len(w.matches) > 1 && w.matchBytes > w.matchBytesMax {
		w.matchBytes -= w.size(&w.matches[0])
		w.matches[0] = Message{}
		w.matches, w.dropped = w.matches[1:], true
	}
}

func (m *Message) bodySize() int { return min(m.Bytes, bodyShownMax) }

// size estimates the bytes that a message adds to a response.
func (m *Message) size() int {
	n := recordOverhead + m.bodySize() + len(m.KeyBase64) + valueSize(m.Headers) + valueSize(m.Properties)
	if m.Key != nil {
		n += len(*m.Key)
	}
	return n
}

// valueSize returns the length of the text in a value of Message.Headers, or in the whole map.
func valueSize(v any) (n int) {
	switch v := v.(type) {
	case string:
		return len(v)
	case map[string]string:
		return len(v["base64"])
	case []any:
		for _, item := range v {
			n += 1 + valueSize(item)
		}
	case map[string]any:
		for name, item := range v {
			n += len(name) + valueSize(item)
		}
	}
	return n
}
