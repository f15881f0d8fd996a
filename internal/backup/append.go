package backup

import (
	"bytes"
	"context"
	"math"
	"sync"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// batches appends batches to a stream, each at its old offset.
func (r *restoring) batches(ctx context.Context, st *staged, data []byte) error {
	all, err := record.Split(data)
	if err != nil {
		return err
	}
	if st.merged {
		return r.gather(st.Name, all)
	}
	var next run
	for _, b := range all {
		h, err := record.Parse(b)
		if err != nil {
			return err
		}
		if b, err = r.renewOffsets(st, b); err != nil {
			return err
		}
		producer := convert.RestoredPlain + r.producer
		if convert.Gathered(&h) {
			producer = convert.RestoredGathered + r.producer
		}
		if producer != next.producer {
			if err := r.queue.add(ctx, st, next); err != nil {
				return err
			}
			next = run{producer: producer}
		}
		next.offsets += h.Next() - st.next
		next.appends = st.skip(next.appends, producer, h.Base, h.Max)
		next.appends = append(next.appends, st.numbered(b, producer, h.Span()))
	}
	return r.queue.add(ctx, st, next)
}

// padStreams makes each stream end at the offset at which it ended in the backup.
func (r *restoring) padStreams(ctx context.Context, c *archive.Contents) error {
	for _, h := range c.Streams {
		st := r.streams[h.Number]
		if h.Gone || st == nil || st.merged {
			continue
		}
		padding := run{producer: convert.RestoredPlain + r.producer, offsets: h.Next - st.next}
		padding.appends = st.skip(nil, padding.producer, h.Next, r.s.stamp())
		if err := r.queue.add(ctx, st, padding); err != nil {
			return err
		}
	}
	return nil
}

// skip adds empty batches up to an offset, as compaction leaves them.
func (st *staged) skip(out []core.Append, producer int64, to core.Offset, at core.Stamp) []core.Append {
	for st.next < to {
		span := int32(min(to-st.next, spanMost))
		out = append(out, st.numbered(record.Blank(span, at), producer, span))
	}
	return out
}

// numbered makes a batch the producer's next one.
func (st *staged) numbered(b []byte, producer int64, span int32) core.Append {
	if st.seqs == nil {
		st.seqs = map[int64]int32{}
	}
	record.SetProducer(b, producer, 0, st.seqs[producer], false)
	st.seqs[producer] = int32((int64(st.seqs[producer]) + int64(span)) & math.MaxInt32)
	st.next += core.Offset(span)
	return core.Append{Stream: st.id, Origin: core.OriginCopied, Ack: core.AckCommit, Batch: b, WaitMax: appendWait}
}

// append appends batches of one stream, in order. They bear a producer's sequence, so that what is
// sent again after an outcome that nobody knows stands there once.
func (r *restoring) append(ctx context.Context, name string, as []core.Append) error {
	until := uptime.Now().Add(appendFor)
	for len(as) > 0 {
		o := &outcomes{left: len(as), errs: make([]error, len(as)), done: make(chan struct{})}
		for i := range as {
			as[i].To, as[i].Token = o, uint64(i)
			as[i].Batch = bytes.Clone(as[i].Batch) // the core writes into it, also where it fails
		}
		r.s.c.Log().Append(as)
		select {
		case <-o.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		n := 0
		for n < len(as) && holds(o.errs[n]) {
			n++
		}
		if as = as[n:]; len(as) == 0 {
			break
		}
		err := o.errs[n]
		switch core.KindOf(err) {
		case core.Invalid, core.NotExist, core.TooLarge, core.Fenced:
			return err
		}
		if uptime.Now().After(until) {
			return core.Fail("restore", core.Unavailable, "failed to write messages to %s within %v: %v", name, appendFor, err)
		}
		if ctxtime.Sleep(ctx, retryEvery) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func holds(err error) bool { return err == nil || core.KindOf(err) == core.Duplicate }

// outcomes waits for those of several appends.
type outcomes struct {
	mu   sync.Mutex
	left int
	errs []error
	done chan struct{}
}

// Appended takes one.
func (o *outcomes) Appended(token uint64, _ core.Appended, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.errs[token] = err
	if o.left--; o.left == 0 {
		close(o.done)
	}
}
