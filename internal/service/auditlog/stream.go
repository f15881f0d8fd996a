package auditlog

import (
	"cmp"
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/audit"
)

// MinStreamBytes is the smallest Options.StreamBytes.
const MinStreamBytes = 64 << 20

const (
	writeTimeout = 40 * time.Second
	readTimeout  = 30 * time.Second
	scanRecords  = 2048 // read at once
	scanBytes    = 1 << 20
)

// streamSink appends to a stream that all nodes share.
type streamSink struct {
	core       front.Core
	definition core.Definition
	configured bool // this node has applied its limits to the stream
}

func newStreamSink(o Options, c class) *streamSink {
	bytes, ms := c.share(o.StreamBytes), o.Retention.Milliseconds()
	keep := core.Keep{MsMax: ms, BytesMax: bytes, SegmentBytes: min(bytes/8, 64<<20), SegmentMs: ms / 8}
	return &streamSink{core: o.Core, definition: core.Definition{Name: audit.StreamPrefix + c.String(), Policy: core.Majority(3), Keep: keep}}
}

func (s *streamSink) close() {}

// prepare returns the stream. It creates it if necessary, and applies this node's limits once.
func (s *streamSink) prepare(ctx context.Context) (*core.Stream, error) {
	d := s.definition
	err := front.AwaitUpdate(ctx, s.core.Cluster(), func(tx *front.Tx) error {
		if stream := s.core.Streams().Lookup(d.Name); stream == nil {
			tx.Apply(core.Change{Define: &d})
		} else if !s.configured && stream.Keep != d.Keep {
			tx.Alter(stream, core.Alteration{Keep: &d.Keep})
		}
		return nil
	})
	stream := s.core.Streams().Lookup(d.Name)
	if err != nil || stream == nil {
		return nil, cmp.Or(err, error(&core.Error{Op: "find stream", Name: d.Name, Kind: core.NotExist}))
	}
	s.configured = true
	return stream, nil
}

// appender adapts a callback to core.Appender.
type appender func(core.Appended, error)

func (done appender) Appended(_ uint64, a core.Appended, err error) { done(a, err) }

func (s *streamSink) write(ctx context.Context, entries []entry) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	stream, err := s.prepare(ctx)
	if err != nil {
		return err
	}
	records := make([]core.Record, len(entries))
	for i, e := range entries {
		records[i] = core.Record{Stamp: core.Stamp(e.time.UnixMilli()), Value: e.json}
	}
	_, err = front.Await(ctx, func(done func(core.Appended, error)) {
		s.core.Log().Append([]core.Append{{Stream: stream.ID, Origin: core.OriginClient, Records: records, To: appender(done)}})
	})
	return err
}

func (s *streamSink) scan(ctx context.Context, q *search) error {
	starting, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	stream := s.core.Streams().Lookup(s.definition.Name)
	if stream == nil {
		if err := front.Agreed(starting, s.core.Cluster()); err != nil {
			return err
		}
		if stream = s.core.Streams().Lookup(s.definition.Name); stream == nil {
			return nil
		}
	}
	find := func(f core.Find) (core.Offset, error) {
		f.Stream = stream.ID
		found, err := front.Await(starting, func(done func(core.Found, error)) { s.core.Log().Find(f, done) })
		return found.Offset, err
	}
	first := core.Find{Kind: core.FindStart}
	if q.Since.UnixMilli() > 0 {
		first = core.Find{Kind: core.FindStamp, Stamp: core.Stamp(q.Since.UnixMilli())}
	}
	start, errStart := find(first)
	end, errEnd := find(core.Find{Kind: core.FindEnd})
	if err := cmp.Or(errStart, errEnd); err != nil || start < 0 {
		return err
	}
	// The records of different nodes are not exactly in the order of time, so a range is always searched completely.
	for ; end > start && !q.full(); end -= scanRecords {
		if err := s.scanRange(ctx, stream.ID, max(start, end-scanRecords), end, q); err != nil {
			return err
		}
	}
	return nil
}

// scanRange passes the records from an offset up to, but excluding, another to a search.
func (s *streamSink) scanRange(ctx context.Context, id core.StreamID, from, to core.Offset, q *search) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	var values [][]byte
	for from < to {
		read := core.Read{Parts: []core.ReadPart{{Stream: id, From: from, BytesMax: scanBytes}}, BytesMax: scanBytes}
		answer, err := front.Await(ctx, func(done func(core.ReadAnswer, error)) {
			s.core.Log().Read(read, func(answers []core.ReadAnswer) { done(answers[0], answers[0].Err) })
		})
		if core.KindOf(err) == core.OutOfRange && answer.Start > from { // retention has just removed the first records
			from = answer.Start
			continue
		}
		if err != nil {
			return err
		}
		next := from
		for _, batch := range answer.Batches {
			err := record.Each(batch, 16*scanBytes, func(offset core.Offset, r *core.Record) bool {
				if offset >= from && offset < to && (q.Until.IsZero() || int64(r.Stamp) <= q.Until.UnixMilli()) {
					values = append(values, slices.Clone(r.Value))
				}
				next = max(next, offset+1)
				return true
			})
			if err != nil {
				return err
			}
		}
		if next == from {
			return core.Fail("read "+s.definition.Name, core.Unavailable, "offset %d is not readable yet; retry", from)
		}
		from = next
	}
	for _, value := range slices.Backward(values) {
		q.consider(value)
	}
	return nil
}
