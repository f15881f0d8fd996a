package model

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/interop/convert"
	"trine/internal/service/tier"
)

// cursor is a consumer's position in a stream. The connection's lock guards it, except while it is busy: its
// position must then stay unchanged, so that decode can run without the lock.
type cursor struct {
	ReadOptions
	stream       core.StreamID
	busy         bool // seeking or reading
	position     position
	minimum      core.Offset // records before this offset are skipped
	entries      []Entry     // read but not delivered
	bytes        int         // the size of a read; 0: readBytes
	backlogBytes int         // see readResult
	end          core.Offset // see readResult
	epoch        core.Epoch  // the first of the log's history that position belongs to
	endAtSeek    core.Offset // the result of a lookup by time that finds no message
}

type position struct {
	next   core.Offset // the offset to read next
	rewind bool        // start at the last batch that has messages at or before next
	byTime bool        // the start time has yet to be looked up in tiered storage; next is a lower bound
}

const (
	readBytes      = 256 << 10
	readWait       = 10 * core.Second
	decodeBytesMax = 4 << 20 // limits the result of one read, because compressed batches can expand
	// remoteReadBytesMax limits a read of a backlog from another node. It leaves room in decodeBytesMax for variation.
	remoteReadBytesMax = decodeBytesMax * 7 / 8
)

// seek resolves the start position, and calls done on the event loop.
func (cur *cursor) seek(log front.Log, done func(error)) {
	start := cur.Start
	find := core.Find{Stream: cur.stream, Kind: core.FindEnd}
	switch start.Kind {
	case StartFirst:
		find.Kind = core.FindStart
	case StartLast:
		find.Kind = core.FindStable
	case StartOffset:
		cur.minimum = start.Offset
	}
	log.Find(find, func(found core.Found, err error) {
		switch start.Kind {
		case StartLast:
			cur.position = position{next: max(found.Offset-1, 0), rewind: found.Offset > 0}
		case StartOffset, StartOffsetOrNext:
			cur.position.next = min(max(start.Offset, 0), found.Offset)
		default:
			cur.position.next = found.Offset
		}
		if start.Kind == StartTime && err == nil {
			cur.seekTime(log, done)
			return
		}
		done(err)
	})
}

// seekTime moves the cursor from the end to the first message that is recent enough, if there is one. The end is
// looked up first, so that a message that arrives between the two lookups is not skipped. A lookup in tiered storage is
// left to the first read, so that an outage of the bucket neither fails the subscription nor blocks its channel.
func (cur *cursor) seekTime(log front.Log, done func(error)) {
	cur.endAtSeek = cur.position.next
	cur.findTime(tier.Local(log), func(r readResult) {
		cur.position = r.position
		done(r.err)
	})
}

// findTime looks up the position of the start time.
func (cur *cursor) findTime(log front.Log, done func(readResult)) {
	cur.busy = true
	log.Find(core.Find{Stream: cur.stream, Kind: core.FindStamp, Stamp: cur.Start.Time}, func(found core.Found, err error) {
		r := readResult{position: position{next: found.Offset}, err: err}
		switch {
		case err != nil:
			r.position = cur.position
		case found.Remote != nil:
			r.position = position{next: found.Remote.Start, byTime: true}
		case found.Offset < 0:
			r.next = cur.endAtSeek
		}
		done(r)
	})
}

// behind reports whether the last read has returned records, and the next one is known to have more.
func (cur *cursor) behind() bool { return cur.end > cur.position.next }

// read fetches about size bytes of batches, from this node's replica if local is set. Pass
// the answer to decode and apply.
func (cur *cursor) read(log front.Log, local bool, size int, done func(core.ReadAnswer)) {
	cur.busy = true
	r := core.Read{Parts: []core.ReadPart{{Stream: cur.stream, From: cur.position.next, BytesMax: size}},
		BytesMin: 1, BytesMax: size, Wait: readWait, Copy: local, Stable: true, Borrow: cur.OnBatch != nil}
	if cur.behind() { // other consumers may be waiting for their turn, so this read must not wait long for the bucket
		r.Wait, r.Polling = 0, true
	}
	log.Read(r, func(answers []core.ReadAnswer) { done(answers[0]) })
}

func (cur *cursor) usualBytes() int { return cmp.Or(cur.bytes, readBytes) }

// readResult is a decoded core.ReadAnswer.
type readResult struct {
	position
	entries []Entry
	headers []core.Header // memory for the entries' headers
	size    int
	err     error
	corrupt bool // the batch with the offset before next cannot be decoded

	// backlogBytes is how much the next read can fetch without exceeding decodeBytesMax, or 0 at the end of the stream.
	backlogBytes int
	// end is the stream's stable offset, or 0 if the read has returned nothing.
	end core.Offset
}

// decode extracts the committed records of an answer, up to decodeBytesMax.
func (cur *cursor) decode(a core.ReadAnswer) (r readResult) {
	defer a.Lent.Free()
	r.position = cur.position
	if core.KindOf(a.Err) == core.OutOfRange && r.next < a.Start {
		r.position = position{next: a.Start} // retention has removed the earlier records
		return r
	}
	if len(a.Batches) > 0 {
		r.end = a.Stable
	}
	aborted := convert.Aborted(a.Aborted)
	headers := make([]record.Header, len(a.Batches))
	for i, data := range a.Batches {
		h := &headers[i]
		if *h, r.err = record.Parse(data); r.err != nil {
			r.corrupt = true
			return r
		}
		if aborted.Pass(h, data) || h.Count == 0 {
			if r.rewind && h.Base > a.Start && h.Base <= r.next {
				r.next = h.Base - 1 // the last messages are in an earlier batch
				return r
			}
			r.position = position{next: max(r.next, h.Next())}
			continue
		}
		if r.rewind {
			r.position = position{next: max(h.Base, a.Start)}
		}
		if r.err = cur.decodeBatch(&r, h, data, a.Stable); r.err != nil {
			r.next, r.corrupt = max(r.next, h.Next()), true
			return r
		}
		if r.size >= decodeBytesMax {
			return r // the rest is read again
		}
		r.next = max(r.next, h.Next())
	}
	if r.err = a.Err; r.next < a.Stable {
		stored := 0
		for _, data := range a.Batches {
			stored += len(data)
		}
		r.backlogBytes = remoteReadBytesMax * stored / max(r.size, stored, 1)
	}
	return r
}

func (cur *cursor) decodeBatch(r *readResult, h *record.Header, data []byte, end core.Offset) error {
	from := max(r.next, cur.minimum)
	if from >= h.Next() {
		return nil
	}
	if cur.OnBatch != nil {
		next, size, err := cur.OnBatch(Batch{Header: h, Data: data, From: from, End: end})
		if r.next, r.size = max(next, from), r.size+size; next < h.Next() {
			r.size = decodeBytesMax
		}
		return err
	}
	return cur.decodeEntries(r, h, data, from)
}

// decodeEntries adds the records of a batch to r.entries, starting at an offset.
func (cur *cursor) decodeEntries(r *readResult, h *record.Header, data []byte, from core.Offset) error {
	sizeBefore, batchSize := r.size, 0
	err := record.Each(data, record.UnpackedMax, func(offset core.Offset, rec *core.Record) bool {
		size := len(rec.Key) + len(rec.Value)
		for _, header := range rec.Headers {
			size += len(header.Key) + len(header.Value)
		}
		batchSize += size
		if offset < from {
			return true
		}
		if r.size >= decodeBytesMax {
			batchSize = record.UnpackedSize(data)
			return false
		}
		r.next, r.entries = offset+1, append(r.entries, Entry{offset, h, *rec})
		e := &r.entries[len(r.entries)-1]
		if cur.Filter != nil && !cur.Filter(e) {
			*e = Entry{}
			r.entries = r.entries[:len(r.entries)-1]
			return true
		}
		r.headers = append(r.headers, rec.Headers...) // Each reuses the slice
		e.Record.Headers = r.headers[len(r.headers)-len(rec.Headers) : len(r.headers) : len(r.headers)]
		r.size += size + core.EntryOverhead + len(rec.Headers)*headerOverhead
		return true
	})
	if h.Codec() != record.None && r.size > sizeBefore { // one entry keeps the whole decompressed batch in memory
		r.size = max(r.size, sizeBefore+batchSize)
	}
	return err
}

// headerOverhead is the size of a core.Header in memory.
const headerOverhead = 48

func (cur *cursor) apply(r readResult) {
	cur.busy, cur.entries, cur.position, cur.backlogBytes, cur.end = false, r.entries, r.position, r.backlogBytes, r.end
}
