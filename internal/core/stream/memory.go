package stream

import (
	"cmp"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// WindowBatches is how many batches of a producer are remembered: a repetition of
// an older one is known for one, but not where the first stands.
const WindowBatches = 5

// ProducersMax bounds the table of producers; beyond it those that were silent
// longest are forgotten, as if they had expired.
const ProducersMax = 1 << 16

// Verdict is what a producer's batch is to the stream.
type Verdict uint8

// The verdicts.
const (
	New           Verdict = iota // append it
	Repeated                     // it stands in the stream, at the offset given
	RepeatedLost                 // it was appended, too long ago to say where
	Gap                          // batches before it are missing
	Fenced                       // a newer epoch of its producer has been seen
	NotBegun                     // it would begin a transaction, behind the marker at the offset given
	InTransaction                // its producer has a transaction open that it is no part of
	Deposed                      // a marker of a coordinator that has a successor
	Crowded                      // too many transactions are open, or were rolled back
	Mismatch                     // its named producer has another highest ID than it expects
	GapAtTakeover                // a Gap that a takeover may have caused; its sender has to try again
)

var verdictTexts = [...]string{"new", "repeated", "repeated, offset unknown", "gap", "fenced", "not begun",
	"in a transaction", "stale coordinator epoch", "too many transactions", "unexpected highest ID", "gap at a takeover"}

func (v Verdict) String() string { return verdictTexts[v] }

// Memory is a stream's memory. One caller at a time.
type Memory struct {
	epochs    []core.EpochStart
	producers producerTable
	idle      idleSummary
	open      int       // producers with an open span
	opened    []opened  // all of them, in order, and some that have ended
	aborted   []aborted // in order of their markers
	roles     *Roles    // nil until the first core.EntryRole

	named, offsets table // see core.Tracking

	manifest *core.Manifest // immutable

	unlisted int32 // the aborted transactions of a fork
	revision uint16
	forked   bool
}

// NewMemory is the memory of a stream without entries.
func NewMemory() *Memory { return &Memory{} }

// Producers counts the producers and sessions that are remembered.
func (m *Memory) Producers() int { return m.producers.count }

// HasProducer reports whether a producer or session is remembered.
func (m *Memory) HasProducer(id int64) bool { return m.producers.get(id) != nil }

// Bytes returns the approximate memory of the producers, transactions, epochs and tracked names. It takes constant time.
func (m *Memory) Bytes() int {
	const openedBytes, abortedBytes, epochBytes, nameBytes = 16, 32, 24, 128
	return m.producers.count*producerBytes + m.producers.withOlder*olderBytes + len(m.opened)*openedBytes +
		cap(m.aborted)*abortedBytes + len(m.epochs)*epochBytes + (len(m.named)+len(m.offsets))*nameBytes
}

// Append takes in the next entry, as it is appended. No Memory remembers nothing.
func (m *Memory) Append(e *core.Entry) {
	if m == nil {
		return
	}
	if n := len(m.epochs); n == 0 || e.Epoch > m.epochs[n-1].Epoch {
		m.epochs = append(m.epochs, core.EpochStart{Epoch: e.Epoch, Index: e.Index, Base: e.Base})
	}
	if e.Kind == core.EntryRole && m.roles == nil {
		m.roles = new(Roles)
	}
	if m.roles != nil {
		m.roles.Append(e)
	}
	if e.Kind == core.EntryCleaned {
		m.cleaned(e.Data)
	}
	if e.Kind == core.EntryExpiry {
		m.expire(e.Data)
	}
	if e.Kind == core.EntryTracking {
		m.track(e)
	}
	if e.Kind == core.EntryTier || e.Kind == core.EntryTrim {
		m.updateManifest(e)
	}
	if e.Kind != core.EntryBatch {
		return
	}
	h, err := record.Parse(e.Data)
	if err != nil || h.Producer == -1 {
		return
	}
	if h.Named() {
		m.trackBatch(&h, e)
	}
	p := m.producer(h.Producer)
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.batches = h.ProducerEpoch, 0
	}
	p.index, p.stamp, p.idleSince = e.Index, max(p.stamp, h.Max), 0
	m.idle.pending = m.idle.pending || !isSession(p.id)
	if h.Control() {
		m.end(h.Producer, p, e)
		return
	}
	if h.Sequence >= 0 {
		m.producers.push(p, span{h.Sequence, lastSequence(&h), e.Base})
	}
	if h.Transactional() && p.open == closed && h.Count > 0 { // a copied batch may have been emptied by compaction
		m.begin(h.Producer, p, e.Base)
	}
}

// producer returns a producer that the caller may change, and adds it if necessary.
func (m *Memory) producer(id int64) *producer {
	if p := m.producers.edit(id); p != nil {
		return p
	}
	if m.producers.count >= ProducersMax {
		m.evict()
	}
	if (m.producers.count+1)%revisionProducers == 0 {
		m.revision++
	}
	return m.producers.add(id)
}

// isSession says whether a producer is a node's session. What it sent last is known for
// as long as its run lasts: it is not evicted, and EndSessions ends it.
func isSession(producer int64) bool { return producer < -1 }

// Clients gives the producers that are no node's session, in order of their ids, if they
// are wanted.
func (m *Memory) Clients(wanted bool) (out []core.ProducerState) {
	if !wanted {
		return nil
	}
	for p := range m.producers.all() {
		if isSession(p.id) {
			continue
		}
		s := core.ProducerState{Producer: p.id, Epoch: int32(p.epoch), Sequence: -1, Stamp: p.stamp, Open: p.open,
			Coordinator: p.coordinator, Marker: p.marker}
		if p.batches > 0 {
			s.Sequence = p.newest.last
		}
		out = append(out, s)
	}
	return out
}

// lastSequence gives the sequence of a batch's last record; sequences go on at 0
// after the greatest int32.
func lastSequence(h *record.Header) int32 {
	return int32((int64(h.Sequence) + int64(h.LastDelta)) & math.MaxInt32)
}

// Check judges a batch that is about to be appended; t is what its sender knows of its transaction, or
// nil. With Repeated comes the offset of the batch that it repeats, which may not be committed yet.
func (m *Memory) Check(h *record.Header, batch []byte, t *core.TxnAppend) (Verdict, core.Offset) {
	if h.Producer == -1 {
		return New, -1
	}
	if t == nil {
		t = &untold
	}
	p := m.producers.get(h.Producer)
	if h.Control() {
		_, coordinator := record.Ending(batch)
		return p.checkMarker(h.ProducerEpoch, coordinator, t)
	}
	if v, at := p.checkSequence(h, t.Strict); v != New {
		return v, at
	}
	return m.checkTransaction(p, h, t)
}

// checkSequence looks for the place of a batch among those of its producer. What has no sequence comes
// from a coordinator, who keeps order himself.
func (p *producer) checkSequence(h *record.Header, strict bool) (Verdict, core.Offset) {
	switch {
	case p == nil || p.epoch < 0:
		if strict && h.Sequence > 0 {
			return Gap, -1
		}
		return New, -1
	case h.Sequence < 0 && !h.Transactional():
		return New, -1
	case h.ProducerEpoch < p.epoch:
		return Fenced, -1
	case h.Sequence < 0:
		return New, -1
	case h.ProducerEpoch > p.epoch:
		if h.Sequence != 0 {
			return Gap, -1
		}
		return New, -1
	case p.batches == 0: // only markers were seen of this epoch
		if h.Sequence != 0 {
			return Gap, -1
		}
		return New, -1
	}
	last := lastSequence(h)
	if base, found := p.findBatch(h.Sequence, last); found {
		return Repeated, base
	}
	newest := p.newest.last
	switch ahead := (h.Sequence - newest) & math.MaxInt32; {
	case ahead == 1:
		return New, -1
	case ahead != 0 && ahead < 1<<30:
		return Gap, -1
	case (newest-last)&math.MaxInt32 >= 1<<30: // it begins before the newest and ends behind it
		return Gap, -1
	}
	return RepeatedLost, -1
}

// CheckEntered judges a batch that a node entered by its session. after is the last
// sequence before it that the session does not know to be refused, -1 for none: what was
// refused leaves a hole that is no gap. A sequence never names two batches.
func (m *Memory) CheckEntered(h *record.Header, after int32) (Verdict, core.Offset) {
	p := m.producers.get(h.Producer)
	if p == nil || p.batches == 0 {
		if after >= 0 {
			return Gap, -1
		}
		return New, -1
	}
	last := lastSequence(h)
	if base, found := p.findBatch(h.Sequence, last); found {
		return Repeated, base
	}
	ahead := func(seq, of int32) bool {
		d := (seq - of) & math.MaxInt32
		return d != 0 && d < 1<<30
	}
	switch newest := p.newest.last; {
	case !ahead(h.Sequence, newest):
		return RepeatedLost, -1
	case after >= 0 && ahead(after, newest):
		return Gap, -1
	}
	return New, -1
}

// LastSequence gives the last sequence that was appended of a producer or session.
func (m *Memory) LastSequence(producer int64) (int32, bool) {
	p := m.producers.get(producer)
	if p == nil || p.batches == 0 {
		return 0, false
	}
	return p.newest.last, true
}

// Epochs gives where each epoch began, in order. It is not to be changed.
func (m *Memory) Epochs() []core.EpochStart { return m.epochs }

// EpochAt gives the epoch of the entry at index; 0 where it is not known.
func (m *Memory) EpochAt(index core.Index) core.Epoch {
	i, found := slices.BinarySearchFunc(m.epochs, index, func(s core.EpochStart, x core.Index) int {
		return cmp.Compare(s.Index, x)
	})
	if found {
		return m.epochs[i].Epoch
	}
	if i == 0 {
		return 0
	}
	return m.epochs[i-1].Epoch
}

// EndOf gives the greatest known epoch that is not above epoch, and where it ends:
// the index and offset at which the following one began, or those after the last
// entry. Epoch -1 where epoch is above all that are known, or none is.
//
// Every epoch below the EpochMin of a takeover ends at that takeover, since it may be one of the other cluster.
func (m *Memory) EndOf(epoch core.Epoch, last core.Index, next core.Offset) core.EpochStart {
	if r := m.roles; r != nil && epoch >= 0 && epoch < r.Takeover.EpochMin {
		return core.EpochStart{Epoch: epoch, Index: r.Takeover.Index, Base: r.Takeover.At}
	}
	n := len(m.epochs)
	if n == 0 || epoch < 0 || epoch > m.epochs[n-1].Epoch {
		return core.EpochStart{Epoch: -1, Index: -1, Base: -1}
	}
	i, _ := slices.BinarySearchFunc(m.epochs, epoch+1, func(s core.EpochStart, x core.Epoch) int {
		return cmp.Compare(s.Epoch, x)
	})
	end := core.EpochStart{Epoch: epoch, Index: last + 1, Base: next}
	if i > 0 {
		end.Epoch = m.epochs[i-1].Epoch
	}
	if i < n {
		end.Index, end.Base = m.epochs[i].Index, m.epochs[i].Base
	}
	return end
}

// EndUnderLeader is like EndOf, for a log whose leader is in the epoch current. Clients learn an epoch as soon as it
// begins, even if it never gets an entry. Such an epoch ends where the log ends.
func (m *Memory) EndUnderLeader(epoch, current core.Epoch, last core.Index, next core.Offset) core.EpochStart {
	end := m.EndOf(epoch, last, next)
	if end.Epoch >= 0 || epoch < 0 || epoch > current {
		return end
	}
	if n := len(m.epochs); n > 0 && epoch < current {
		epoch = m.epochs[n-1].Epoch
	}
	return core.EpochStart{Epoch: epoch, Index: last + 1, Base: next}
}

// Trim forgets what lies below the stream's first offset: ended spans, and epochs
// that nothing is left of, except the last such, which start may stand in.
func (m *Memory) Trim(start core.Offset) {
	m.forget(start)
	i := 0
	for i+1 < len(m.epochs) && m.epochs[i+1].Base <= start {
		i++
	}
	m.epochs = slices.Delete(m.epochs, 0, i)
}
