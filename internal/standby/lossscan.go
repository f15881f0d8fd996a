package standby

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Inspection is what a protocol knows about the records of one stream that was set aside. The zero value describes an
// ordinary queue or partition. Its fields are those of interop.Inspection, which documents them.
type Inspection struct {
	Ledger      string
	Note        func(r *core.Record)
	Committed   func(producer int64, epoch int16) bool
	Destination func(offset core.Offset, r *core.Record) (topic string, missing bool)
	Undecided   bool
}

// Span is a set of messages in one stream.
type Span struct {
	Ranges []core.OffsetRange // in ascending order
	Count  int64
}

// add adds count messages between two offsets, inclusive.
func (s *Span) add(from, to core.Offset, count int64) {
	if n := len(s.Ranges); n > 0 && s.Ranges[n-1].To+1 == from {
		s.Ranges[n-1].To = to
	} else {
		s.Ranges = append(s.Ranges, core.OffsetRange{From: from, To: to})
	}
	s.Count += count
}

func (s *Span) merge(other Span) {
	s.Ranges, s.Count = append(s.Ranges, other.Ranges...), s.Count+other.Count
}

func (s *Span) sort() {
	slices.SortFunc(s.Ranges, func(a, b core.OffsetRange) int { return cmp.Compare(a.From, b.From) })
}

// Missing is the lost messages for one queue or topic.
type Missing struct {
	Confirmed Span
	Open      Span // of transactions that had no outcome
}

// Ranges returns the offsets of the confirmed messages, and optionally of the open ones, in ascending order.
func (m *Missing) Ranges(open bool) []core.OffsetRange {
	all := Span{Ranges: slices.Clone(m.Confirmed.Ranges)}
	if open {
		all.merge(m.Open)
	}
	all.sort()
	return all.Ranges
}

// scannedTransaction is one producer's transaction in a stream that was set aside.
type scannedTransaction struct {
	producer     int64
	epoch        int16
	copied, lost Span // its messages before and from Loss.From
	open         bool
}

// lossScan finds the lost messages of a stream.
type lossScan struct {
	loss       *Loss
	inspection Inspection
	queue      *core.QueueState // if set, settled messages are skipped

	missing map[string]*Missing // by destination; "" is the stream's own queue or topic
	omitted Span                // the records that Inspection.Destination does not consider missing
	open    map[int64]*scannedTransaction
	// unresolved has the transactions whose fate depends on more than this log: those that are open, and those that
	// were committed after the primary had copied a part of them.
	unresolved []*scannedTransaction
}

// ScanLoss reads a stream that was set aside, and finds its lost messages by destination; see Loss.Destinations. In a
// queue, the result can include settled messages. The scan ends early with an error when canceled returns one.
func ScanLoss(env Env, rules Rules, l *Loss, canceled func() error, done func(map[string]*Missing, error)) {
	s := &lossScan{loss: l}
	if l.Counted {
		s.inspection = rules.Inspect(l.Name, false)
	}
	s.run(env, canceled, func(err error) {
		s.resolve()
		done(s.missing, err)
	})
}

func (s *lossScan) run(env Env, canceled func() error, done func(error)) {
	s.missing, s.open = map[string]*Missing{"": {}}, map[int64]*scannedTransaction{}
	visit := func(h *record.Header, batch []byte, from core.Offset) error {
		return cmp.Or(canceled(), s.visit(h, batch, from))
	}
	readBatches(env, s.loss.Stream, s.loss.First(), s.loss.End, visit, func(err error) {
		for _, producer := range sortedKeys(s.open) {
			s.unresolved = append(s.unresolved, s.open[producer])
		}
		done(err)
	})
}

// visit processes the records of a batch from an offset on.
func (s *lossScan) visit(h *record.Header, batch []byte, from core.Offset) error {
	l := s.loss
	count := func(from core.Offset) int64 { return min(int64(h.Count), int64(h.Next()-from)) }
	switch t := s.open[h.Producer]; {
	case h.Count == 0:
	case h.Control():
		delete(s.open, h.Producer)
		if t == nil || h.Base < l.From || record.MarkerOf(batch) != record.Commit {
			break
		}
		if t.open = false; t.copied.Count > 0 {
			s.unresolved = append(s.unresolved, t)
		} else {
			s.missing[""].Confirmed.merge(t.lost)
		}
	case h.Transactional():
		if t == nil {
			t = &scannedTransaction{producer: h.Producer, epoch: h.ProducerEpoch, open: true}
			s.open[h.Producer] = t
		}
		if h.Next() <= l.From {
			t.copied.add(from, h.Last(), count(from))
		} else {
			t.lost.add(from, h.Last(), count(from))
		}
	case h.Next() <= l.From:
	case s.inspection.Destination == nil:
		from = max(from, l.From)
		s.missing[""].Confirmed.add(from, h.Last(), count(from))
	default:
		return record.Each(batch, record.UnpackedMax, func(offset core.Offset, r *core.Record) bool {
			if offset >= max(from, l.From) {
				s.route(offset, r)
			}
			return true
		})
	}
	return nil
}

// route adds a record of a stream in which messages wait for other topics.
func (s *lossScan) route(offset core.Offset, r *core.Record) {
	if q := s.queue; q != nil && offset < q.Known && !core.InRanges(q.Unsettled, offset) || core.InRanges(s.loss.Omitted, offset) {
		return
	}
	topic, missing := s.inspection.Destination(offset, r)
	if !missing && !s.loss.Counted && len(s.omitted.Ranges) < omittedRangesMax {
		s.omitted.add(offset, offset, 1)
		return
	}
	if s.missing[topic] == nil {
		known := slices.ContainsFunc(s.loss.Destinations, func(d Destination) bool { return d.Topic == topic })
		if s.loss.Counted && !known || !s.loss.Counted && len(s.missing) == DestinationsMax {
			topic = ""
		} else {
			s.missing[topic] = &Missing{}
		}
	}
	if m := s.missing[topic]; s.inspection.Undecided {
		m.Open.add(offset, offset, 1)
	} else {
		m.Confirmed.add(offset, offset, 1)
	}
}

// resolve adds the unresolved transactions to the result, according to Loss.Committed and Loss.Completed.
func (s *lossScan) resolve() {
	m := s.missing[""]
	for _, t := range s.unresolved {
		span := &m.Confirmed
		if t.open && !slices.Contains(s.loss.Committed, t.producer) {
			span = &m.Open
		}
		if span.merge(t.lost); !slices.Contains(s.loss.Completed, t.producer) {
			span.merge(t.copied)
		}
	}
	m.Confirmed.sort()
	m.Open.sort()
}

// readBatches passes the batches of a local stream between two offsets to visit, with the first offset in each that is
// wanted and still stored.
func readBatches(env Env, id core.StreamID, from, end core.Offset, visit func(*record.Header, []byte, core.Offset) error,
	done func(error)) {
	if from >= end {
		env.After(0, func() { done(nil) })
		return
	}
	read := core.Read{BytesMax: FetchBytes, FailFast: true, Parts: []core.ReadPart{{Stream: id, From: from, BytesMax: FetchBytes}}}
	env.Read(read, func(answers []core.ReadAnswer) {
		a := &answers[0]
		if core.KindOf(a.Err) == core.OutOfRange && from < a.Start {
			readBatches(env, id, a.Start, end, visit, done)
			return
		}
		if a.Err == nil && a.Committed < end {
			a.Err = core.Fail("read lost messages", core.Unavailable, "the stream ends at offset %d instead of %d", a.Committed, end)
		}
		if a.Err != nil || len(a.Batches) == 0 {
			done(a.Err)
			return
		}
		for _, batch := range a.Batches {
			h, err := record.Parse(batch)
			if err == nil && h.Base < end {
				err = visit(&h, batch, max(from, h.Base))
			}
			if err != nil {
				done(err)
				return
			}
			from = max(from, h.Next())
		}
		readBatches(env, id, from, end, visit, done)
	})
}
