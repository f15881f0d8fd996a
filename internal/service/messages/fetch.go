package messages

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	fetchWait    = time.Second // for new messages
	pollInterval = 50 * time.Millisecond
	readsAtOnce  = 8
)

// CheckAvailable returns an error if t is a queue or stream queue that is known to be unavailable.
func (br *Browser) CheckAvailable(t *bulk.Target) error {
	if t.Kind != bulk.Queue && t.Kind != bulk.Stream || br.checkReadable(t.Streams[0]) == nil {
		return nil
	}
	detail := "too many of its replicas are offline"
	if st := t.Streams[0]; len(st.Members) == 1 {
		detail = fmt.Sprintf("its only replica is on node %d, which is down", st.Members[0].Node)
	}
	return &core.Error{Op: "access queue", Name: t.Name, Kind: core.Unavailable, Detail: detail + "; see trine status"}
}

// GroupOffsets returns the offsets that a consumer group has committed in the partitions of t.
type GroupOffsets func(ctx context.Context, t *bulk.Target, group string) (map[core.StreamID]core.Offset, error)

// Seek returns the cursors at which a reader of t starts. It calls offsets if the request names a group.
func (br *Browser) Seek(ctx context.Context, t *bulk.Target, req *bulk.Seek, offsets GroupOffsets) ([]bulk.Cursor, error) {
	for _, p := range req.Partitions {
		if p < 0 || p >= t.Partitions {
			return nil, core.Fail("seek", core.Invalid, "partition %d does not exist (%q has partitions 0 to %d)",
				p, t.Name, t.Partitions-1)
		}
	}
	var committed map[core.StreamID]core.Offset
	if req.Group != "" {
		var err error
		if committed, err = offsets(ctx, t, req.Group); err != nil {
			return nil, err
		}
	}
	var partitions []*shelf
	for i, st := range t.Streams {
		if len(req.Partitions) == 0 || slices.Contains(req.Partitions, i) {
			partitions = append(partitions, &shelf{number: i, stream: st})
		}
	}
	all := make([]bulk.Cursor, t.Partitions)
	_ = together(partitions, partitionsAtOnce, func(p *shelf) (err error) { // each error is checked below
		from := req.From
		if offset, ok := committed[p.stream.ID]; ok {
			from = bulk.Position{Offset: &offset}
		}
		all[p.number], err = br.seekPartition(ctx, p, from, req)
		return err
	})
	var cursors []bulk.Cursor
	for _, p := range partitions {
		if p.err != nil && req.Partial && bulk.Temporary(p.err) {
			all[p.number] = bulk.Cursor{Partition: p.number, Stream: p.stream.ID, Error: httpjson.Message(p.err)}
		} else if p.err != nil {
			return nil, fmt.Errorf("partition %d: %w", p.number, p.err)
		}
		cursors = append(cursors, all[p.number])
	}
	return cursors, nil
}

func (br *Browser) seekPartition(ctx context.Context, p *shelf, from bulk.Position, req *bulk.Seek) (bulk.Cursor, error) {
	a, err := br.Bounds(ctx, p.stream)
	if err != nil {
		return bulk.Cursor{}, err
	}
	p.at, p.end = a.Start, a.Stable
	if req.Uncommitted {
		p.end = a.Committed
	}
	resolve := func(pos bulk.Position) (core.Offset, error) {
		switch {
		case pos.Offset != nil:
			return min(max(*pos.Offset, a.Start), a.Committed), nil
		case pos.FromEnd != nil:
			return max(p.end-max(*pos.FromEnd, 0), a.Start), nil
		case pos.Time != nil:
			return br.since(ctx, p, *pos.Time)
		}
		return a.Start, nil
	}
	c := bulk.Cursor{Partition: p.number, Stream: p.stream.ID, End: p.end, Stable: a.Stable, LogEnd: a.Committed}
	if c.Offset, err = resolve(from); err != nil {
		return c, err
	}
	if from.Offset != nil {
		c.Moved = c.Offset - *from.Offset
	}
	if req.Until != nil {
		c.End, err = resolve(*req.Until)
		c.End = min(c.End, p.end)
	}
	return c, err
}

// Fetcher reads the messages after some cursors without affecting any consumer. Call Read or ReadReserved, and
// then Encode.
type Fetcher struct {
	BytesMax int // to read; may be raised before the first call

	browser  *Browser
	target   *bulk.Target
	protocol bulk.Protocol
	request  *bulk.Fetch

	answers []core.ReadAnswer // for the first cursors
	queue   *QueueState       // nil unless the target is a queue
	coder   record.Coder
	batch   *bulk.Batch

	bucketSlow atomic.Bool // a partition has waited in vain for tiered storage
}

// NewFetcher validates a request. The Fetcher advances the request's cursors.
func (br *Browser) NewFetcher(t *bulk.Target, p bulk.Protocol, req *bulk.Fetch) (*Fetcher, error) {
	if n := len(req.Cursors); n == 0 || n > t.Partitions {
		return nil, core.Fail("fetch", core.Invalid, "expected 1 to %d cursors, got %d", t.Partitions, n)
	}
	if req.Max < 1 {
		return nil, core.Fail("fetch", core.Invalid, "max must be at least 1, got %d", req.Max)
	}
	if err := CheckCursors(t, req.Cursors); err != nil {
		return nil, err
	}
	return &Fetcher{BytesMax: readBytes, browser: br, target: t, protocol: p, request: req}, nil
}

// CheckCursors verifies that the cursors belong to t, which is what the caller is authorized for. It updates their
// partition numbers, because those of a RocketMQ topic shift when a broker gains queues.
func CheckCursors(t *bulk.Target, cursors []bulk.Cursor) error {
	numbers := make(map[core.StreamID]int, len(t.Streams))
	for i, st := range t.Streams {
		numbers[st.ID] = i
	}
	for i := range cursors {
		c := &cursors[i]
		number, ok := numbers[c.Stream]
		if !ok {
			return core.Fail("check cursor", core.NotExist, "partition %d of %q was deleted or replaced", c.Partition, t.Name)
		}
		if c.Offset < 0 {
			return core.Fail("check cursor", core.Invalid, "offset %d is negative", c.Offset)
		}
		c.Partition, c.Moved, c.Error = number, 0, ""
	}
	return nil
}

// Read reads the records that are available.
func (f *Fetcher) Read(ctx context.Context) error {
	_, err := f.read(ctx)
	return err
}

// ReadReserved calls reserve before each attempt to read, and waits for records if the request asks for that. No memory
// is reserved while it waits. Unless it fails, the caller must call release when it has sent the result.
func (f *Fetcher) ReadReserved(ctx context.Context, reserve func() (func(), error)) (release func(), err error) {
	for deadline := uptime.Now().Add(fetchWait); ; {
		if release, err = reserve(); err != nil {
			return nil, err
		}
		found, err := f.read(ctx)
		if err != nil {
			release()
			return nil, err
		}
		failed := len(f.request.Cursors) == 1 && (len(f.answers) == 0 || f.answers[0].Err != nil)
		if found || failed || !f.request.Wait || !uptime.Now().Before(deadline) {
			return release, nil
		}
		release()
		if err := f.awaitRecords(ctx, deadline); err != nil {
			return nil, err
		}
	}
}

// read reports whether it found any records.
func (f *Fetcher) read(ctx context.Context) (found bool, err error) {
	if f.target.Kind == bulk.Queue { // skip the acknowledged messages that are still stored
		c := &f.request.Cursors[0]
		if f.queue, err = f.browser.queueState(ctx, f.target.Streams[0], c.Offset); err != nil {
			return false, err
		}
		c.Offset = max(c.Offset, f.queue.First())
	}
	return f.readPartitions(ctx), nil
}

// awaitRecords returns when another read is worthwhile. Only a read of a single partition is forwarded to its leader
// and can wait there. Several partitions are polled.
func (f *Fetcher) awaitRecords(ctx context.Context, deadline time.Time) error {
	cursors := f.request.Cursors
	pause := min(pollInterval+time.Duration(len(cursors))*time.Millisecond, fetchWait)
	if len(cursors) == 1 {
		if a := f.readPartition(ctx, &cursors[0], 1, uptime.Until(deadline)); len(a.Batches) > 0 {
			return nil
		}
		pause = min(pause, uptime.Until(deadline))
	}
	return ctxtime.Sleep(ctx, pause)
}

// readPartitions reads the partitions in order until it has enough for a batch. It reports whether it found any records.
// It reads more partitions at once for as long as they have few records.
func (f *Fetcher) readPartitions(ctx context.Context) bool {
	cursors, bytes := f.request.Cursors, 0
	f.answers = make([]core.ReadAnswer, 0, len(cursors))
	for width := 1; len(f.answers) < len(cursors) && bytes < f.BytesMax/2 && ctx.Err() == nil; width = min(2*width, readsAtOnce) {
		first := len(f.answers)
		f.answers = f.answers[:min(first+width, len(cursors))]
		var wait sync.WaitGroup
		for i := first; i < len(f.answers); i++ {
			wait.Go(func() { f.answers[i] = f.readPartition(ctx, &cursors[i], f.BytesMax/width, 0) }) // waited for below
		}
		wait.Wait()
		for _, a := range f.answers[first:] {
			for _, stored := range a.Batches {
				bytes += len(stored)
			}
		}
	}
	return bytes > 0
}

func (f *Fetcher) readPartition(ctx context.Context, c *bulk.Cursor, bytesMax int, wait time.Duration) core.ReadAnswer {
	if err := f.browser.checkReadable(f.target.Streams[c.Partition]); err != nil {
		return core.ReadAnswer{Err: err}
	}
	read := core.Read{Parts: []core.ReadPart{{Stream: c.Stream, From: c.Offset, BytesMax: bytesMax}}, BytesMax: bytesMax,
		Stable: !f.request.Uncommitted, FailFast: true}
	if wait > 0 {
		read.BytesMin, read.Wait = 1, core.Time(wait)
	}
	patience := bucketWait
	if f.bucketSlow.Load() {
		patience = pollInterval // enough for records that are in the cache
	}
	a, err := f.browser.readOne(ctx, read, patience)
	if err == errBucketSlow {
		f.bucketSlow.Store(true)
		a.Err = err
	} else if err != nil && a.Err == nil {
		a.Err = core.Fail("read", core.Unavailable, "no response from the partition's leader")
	}
	return a
}

// Encode adds the messages to b, and returns the new cursors of the partitions that were read.
func (f *Fetcher) Encode(b *bulk.Batch) (*bulk.Fetched, error) {
	defer f.coder.Close()
	f.batch = b
	for i := range f.answers {
		a, c := &f.answers[i], &f.request.Cursors[i]
		outOfRange := core.KindOf(a.Err) == core.OutOfRange
		if a.Err != nil && !outOfRange {
			if c.Error = httpjson.Message(a.Err); core.KindOf(a.Err) == core.NotExist {
				c.Error = "it has been deleted, or is still being created"
			}
			continue
		}
		c.Stable, c.LogEnd = a.Stable, a.Committed
		if outOfRange {
			c.Moved = min(max(c.Offset, a.Start), a.Committed) - c.Offset
			c.Offset += c.Moved
			continue
		}
		if err := f.encodePartition(c, a); err != nil {
			return nil, err
		}
	}
	return &bulk.Fetched{Cursors: f.request.Cursors[:len(f.answers)], Partitions: f.target.Partitions}, nil
}

func (f *Fetcher) full() bool { return f.batch.Count >= f.request.Max || f.batch.Full() }

func (f *Fetcher) encodePartition(c *bulk.Cursor, a *core.ReadAnswer) error {
	end, aborted := c.End, convert.Aborted(a.Aborted)
	if f.request.Uncommitted {
		aborted = nil
	}
	if f.queue != nil {
		end = min(end, f.queue.Known)
	}
	for _, stored := range a.Batches {
		if c.Offset >= end || f.full() {
			return nil
		}
		h, err := record.Parse(stored)
		if err != nil {
			return err
		}
		next := min(h.Next(), end)
		if !aborted.Pass(&h, stored) {
			if next, err = f.encodeRecords(c, &h, stored, next); err != nil {
				return err
			}
		}
		c.Offset = max(c.Offset, next)
	}
	return nil
}

// encodeRecords adds the records of a stored batch from the cursor up to end. It returns the offset at which it stopped.
func (f *Fetcher) encodeRecords(c *bulk.Cursor, h *record.Header, stored []byte, end core.Offset) (core.Offset, error) {
	var m bulk.Message
	var encodeErr error
	err := f.coder.EachFrom(c.Offset, stored, record.UnpackedMax, func(offset core.Offset, r *core.Record) bool {
		if offset < c.Offset || f.queue.Settled(offset) {
			return true
		}
		if offset >= end || f.full() {
			end = min(end, offset)
			return false
		}
		m = bulk.Message{Partition: c.Partition, Offset: offset}
		if !f.request.Attributes {
			f.protocol.Present(f.target, h, r, &m, nil)
		} else {
			var a bulk.Attributes
			f.protocol.Present(f.target, h, r, &m, &a)
			m.Attributes, encodeErr = a.Encode()
		}
		f.batch.Add(&m)
		return encodeErr == nil
	})
	if encodeErr != nil {
		err = core.Fail("fetch", core.Invalid, "failed to encode the headers at offset %d: %v", m.Offset, encodeErr)
	}
	return end, err
}
