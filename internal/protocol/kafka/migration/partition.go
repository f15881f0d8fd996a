package migration

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/util/uptime"
)

const (
	appendTimeout = 10 * core.Second
	writesMax     = 2 // per partition; one with a stalled leader must not use up the link's memory
)

// partition is the state of one partition's copy. The runner's mutex protects the fields that change.
type partition struct {
	topicPartition
	stream       core.StreamID
	streamName   string
	roleRevision core.Revision

	leader, leaderEpoch int32 // on the source
	parked              bool  // it is not fetched until the next refresh of the metadata
	outOfRange          bool  // the source does not have the offset cursor.from
	positioned          bool  // cursor matches the local log
	cursor              cursor
	writes              int // that have no result yet

	copied      core.Offset // the committed end of the local log; -1 if unknown
	start       core.Offset // of the local log
	sourceStart core.Offset
	sourceEnd   core.Offset // -1 if unknown

	reachedEnd  bool      // the copy has caught up at least once
	behindSince time.Time // zero while nothing is missing
	directAt    time.Time // of the last batch from a producer that is connected to the source
	problem     string
}

// cursor is the position of a copy, including batches that are not yet committed.
type cursor struct {
	end       core.Offset // of the local log
	from      core.Offset // to fetch; above end if the source has deleted records
	lastEpoch int32       // the source's leader epoch at from-1, or -1
}

func (p *partition) fetchable() bool {
	return p.positioned && !p.parked && !p.outOfRange && p.writes < writesMax
}

// park stops fetching until the next refresh.
func (p *partition) park(problem string) {
	p.parked, p.problem = true, problem
	if p.behindSince.IsZero() {
		p.behindSince = uptime.Now()
	}
}

// storedEpoch converts a leader epoch of Kafka, which counts from 0, to core.Copied.SourceEpoch, where 0 is unknown.
func storedEpoch(epoch int32) core.Epoch { return core.Epoch(max(epoch, -1)) + 1 }

// write contains the appends for one partition from one fetch response.
type write struct {
	r         *runner
	p         *partition
	group     *writeGroup
	before    cursor
	after     cursor
	sourceEnd core.Offset
	direct    core.Stamp // the newest timestamp from a producer that is connected to the source
	appends   []core.Append

	nextProducer int64 // of this cluster, whose own producers reach the source through the link
}

// writeGroup tracks the writes of one fetch response.
type writeGroup struct {
	fetchedAt time.Time
	open      atomic.Int32
	release   func()
	done      chan struct{}
}

func newWriteGroup(release func()) *writeGroup {
	g := &writeGroup{fetchedAt: uptime.Now(), release: release, done: make(chan struct{})}
	g.open.Store(1)
	return g
}

func (g *writeGroup) finishOne() {
	if g.open.Add(-1) == 0 {
		g.release()
		close(g.done)
	}
}

var coders = sync.Pool{New: func() any { return new(record.Coder) }}

// addRecords adds the batches of a fetch response. A batch is copied out of the response if it is a small part of
// responseBytes, because the stream's cache would otherwise keep the whole response in memory.
func (w *write) addRecords(records []byte, responseBytes int, now core.Stamp) error {
	for entry, rest := recordbatch.NextStored(records); entry != nil; entry, rest = recordbatch.NextStored(rest) {
		if recordbatch.Old(entry) {
			if err := w.addLegacy(entry, now); err != nil {
				return err
			}
			continue
		}
		if len(entry) < responseBytes/8 {
			entry = bytes.Clone(entry)
		}
		if err := w.addBatch(entry); err != nil {
			return err
		}
	}
	if w.after.from > w.after.end && w.after.from == w.sourceEnd { // the source has deleted all of its records
		w.add(record.Pad(nil, w.after.end, w.after.from, now), -1)
		w.after.end = w.after.from
	}
	return nil
}

func (w *write) addLegacy(entry []byte, now core.Stamp) error {
	coder := coders.Get().(*record.Coder)
	defer coders.Put(coder)
	batches, err := recordbatch.UpStored(coder, entry, w.after.end, now)
	for i := 0; err == nil && i < len(batches); i++ {
		err = w.addBatch(batches[i])
	}
	return err
}

func (w *write) addBatch(batch []byte) error {
	h, err := record.Check(batch)
	if err != nil {
		return err
	}
	if h.Base < 0 || h.LastDelta < 0 || h.Base > maxOffset || h.Base-w.before.end > gapMax {
		return core.Fail("copy", core.Invalid, "invalid batch at offset %d", h.Base)
	}
	var buffer [2][]byte
	batches, err := record.Continue(buffer[:0], w.after.end, &h, batch)
	if err != nil || len(batches) == 0 {
		return err
	}
	if h.Producer < -1 { // these IDs identify the sessions of this cluster's nodes
		record.SetProducer(batch, -1, -1, -1, false)
	}
	if !h.Control() && (h.Transactional() || h.Producer >= 0 && !interop.IssuedRecently(h.Producer, w.nextProducer)) {
		w.direct = max(w.direct, h.Max)
	}
	last := len(batches) - 1
	w.add(batches[:last], -1)
	w.add(batches[last:], int32(h.Epoch))
	w.after = cursor{end: h.Next(), from: max(h.Next(), w.after.from), lastEpoch: int32(h.Epoch)}
	return nil
}

// Limits that keep a faulty source from making the link pad without end.
const (
	maxOffset = 1 << 62
	gapMax    = 1 << 43 // per response
)

func (w *write) add(batches [][]byte, epoch int32) {
	for _, batch := range batches {
		copied := &core.Copied{RoleRevision: w.p.roleRevision, SourceEpoch: storedEpoch(epoch)}
		w.appends = append(w.appends, core.Append{Stream: w.p.stream, Origin: core.OriginCopied, Ack: core.AckCommit, Batch: batch, Copied: copied,
			WaitMax: appendTimeout})
	}
}

// Appended receives the result of the last append, which fails if an earlier one has failed. It runs on the event loop.
func (w *write) Appended(_ uint64, _ core.Appended, err error) {
	defer w.group.finishOne()
	w.r.mu.Lock()
	defer w.r.mu.Unlock()
	p := w.p
	p.writes--
	if err != nil {
		if p.positioned { // otherwise, this is the consequence of an earlier failure
			p.positioned, p.problem = false, "failed to store records: "+err.Error()
		}
		w.r.retrySoon(p)
		return
	}
	p.copied = max(p.copied, w.after.end)
	p.reachedEnd = p.reachedEnd || p.copied >= w.sourceEnd
	switch {
	case p.copied >= p.sourceEnd && !p.parked:
		p.behindSince = time.Time{}
	case p.copied >= w.sourceEnd:
		p.behindSince = w.group.fetchedAt
	}
}
