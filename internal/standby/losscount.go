package standby

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

const (
	countBatchMax = 256 // streams whose counts are stored together

	// countFailuresMax limits how long a stream that cannot be read delays a rejoin. It is counted later instead.
	countFailuresMax = 40

	// markerFetchesMax limits the search for the markers with which the primary ended the transactions that it had
	// copied. It writes them before it serves clients.
	markerFetchesMax = 16

	tendInterval = 2 * core.Second
)

var errStopped = errors.New("the link has stopped")

// tendLosses continues the work on receipts and losses that a takeover or rejoin could not finish.
func (w *Worker) tendLosses() {
	if w.stopped {
		return
	}
	again := func(error) { w.env.After(tendInterval, w.tendLosses) } // which also retries after an error
	if w.revision == 0 || w.state.Phase == Joining {
		again(nil)
		return
	}
	w.tendReceipts(func(error) {
		uncounted := w.uncountedLosses()
		if len(uncounted) == 0 {
			again(nil)
			return
		}
		w.countLosses(uncounted, nil, func(err error) {
			if again(err); w.state.Ready && !w.stopped {
				w.releaseSeeds()
			}
		})
	})
}

func (w *Worker) uncountedLosses() []Loss {
	return slices.DeleteFunc(parseAll[Loss](w.env.Documents(lossPrefix)), func(l Loss) bool { return l.Counted || l.State })
}

// countLosses reads some streams that were set aside, and stores how many messages they have lost. It continues after
// a stream that fails, and reports the first error. primary has the primary's streams if they are known.
func (w *Worker) countLosses(losses []Loss, primary map[identity]core.Progress, done func(error)) {
	var changes []core.Change
	var failure error
	var next func()
	next = func() {
		if len(losses) == 0 || len(changes) >= countBatchMax || w.stopped {
			w.putInBatches(changes, func(err error) { done(cmp.Or(failure, err)) })
			return
		}
		l := &losses[0]
		losses = losses[1:]
		stored, found := w.env.Get(l.key())
		w.count(l, primary[identity{l.Name, l.Origin}], func(err error) {
			if err != nil {
				failure = cmp.Or(failure, fmt.Errorf("failed to count the lost messages of %s: %w", l.Name, err))
			} else if found { // the condition fails if an operator has discarded it meanwhile
				changes = append(changes, core.Change{Key: l.key(), Value: marshal(l), Expect: stored.Revision})
			}
			next()
		})
	}
	w.tracker.refresh(next)
}

// count sets the fields of l that depend on the stream's records. remote is the primary's stream, if it has one.
func (w *Worker) count(l *Loss, remote core.Progress, done func(error)) {
	var local core.Progress
	if stored := w.env.Lookup(l.StoredAs); stored != nil {
		local = w.tracker.lookup(stored)
	}
	s := &lossScan{loss: l, inspection: w.rules.Inspect(l.Name, l.Ordered), queue: local.Queue}
	switch {
	case l.Queue && s.inspection.Destination == nil: // an earlier release has set it aside, and counted it correctly
		l.Counted = true
		w.env.After(0, func() { done(nil) })
		return
	case !local.Leads:
		w.env.After(0, func() { done(errors.New("it has no leader")) })
		return
	}
	var ledgers []Loss
	if in := &s.inspection; in.Ledger != "" && (in.Destination != nil || local.Stable < local.Committed) {
		ledgers = slices.DeleteFunc(parseAll[Loss](w.env.Documents(lossPrefix)), func(ledger Loss) bool {
			return !ledger.State || ledger.Term != l.Term || !strings.HasPrefix(ledger.Name, in.Ledger)
		})
	}
	w.readLedgers(ledgers, s.inspection.Note, func(err error) {
		if err != nil {
			done(err)
			return
		}
		s.run(w.env, w.canceled, func(err error) {
			if err != nil {
				done(err)
				return
			}
			w.findCompleted(l, remote, s.copiedProducers(), max(remote.TakenOverAt, 0), markerFetchesMax, func(err error) {
				s.storeCounts()
				done(err)
			})
		})
	})
}

func (w *Worker) canceled() error {
	if w.stopped {
		return errStopped
	}
	return nil
}

// readLedgers passes the lost records of some state streams to note.
func (w *Worker) readLedgers(ledgers []Loss, note func(*core.Record), done func(error)) {
	if len(ledgers) == 0 {
		done(nil)
		return
	}
	visit := func(h *record.Header, batch []byte, _ core.Offset) error {
		if h.Control() || w.stopped {
			return w.canceled()
		}
		return record.Each(batch, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
			note(r)
			return true
		})
	}
	readBatches(w.env, ledgers[0].Stream, ledgers[0].From, ledgers[0].End, visit, func(err error) {
		if err != nil {
			done(err)
			return
		}
		w.readLedgers(ledgers[1:], note, done)
	})
}

// copiedProducers returns the producers of the transactions that were open on the primary when it took over.
func (s *lossScan) copiedProducers() map[int64]bool {
	producers := map[int64]bool{}
	for _, t := range s.unresolved {
		if t.copied.Count > 0 {
			producers[t.producer] = true
		}
	}
	return producers
}

// findCompleted adds to l.Completed the producers whose next marker in the primary's stream is a commit. If the primary
// no longer has a marker, the transaction counts as lost.
func (w *Worker) findCompleted(l *Loss, remote core.Progress, producers map[int64]bool, from core.Offset, fetches int,
	done func(error)) {
	if len(producers) == 0 || !remote.Leads || remote.TakenOverAt < 0 || from < remote.Start || from >= remote.Committed || fetches == 0 {
		done(nil)
		return
	}
	request := fetchRequest{BytesMax: FetchBytes, Parts: []fetchPart{{Name: l.Name, Stream: remote.Stream, From: from}}}
	w.peer.Fetch(wire.Append(nil, request.fields), func(b []byte, release func(), err error) {
		defer release()
		var r fetchResponse
		if err == nil {
			err = wire.Decode(b, r.fields)
		}
		if err == nil && (len(r.Parts) != 1 || r.Parts[0].Status != fetchOK) {
			err = errors.New("failed to read its transaction markers on the primary")
		}
		if err != nil || r.Parts[0].Start > from {
			done(err)
			return
		}
		for _, batch := range r.Parts[0].Batches {
			h, err := record.Check(batch)
			if err != nil {
				done(err)
				return
			}
			if from = max(from, h.Next()); h.Control() && producers[h.Producer] {
				if delete(producers, h.Producer); record.MarkerOf(batch) == record.Commit {
					l.Completed = append(l.Completed, h.Producer)
				}
			}
		}
		w.findCompleted(l, remote, producers, from, fetches-1, done)
	})
}

// storeCounts copies the result of a scan into its Loss.
func (s *lossScan) storeCounts() {
	l := s.loss
	for _, t := range s.unresolved {
		if committed := s.inspection.Committed; t.open && committed != nil && committed(t.producer, t.epoch) {
			l.Committed = append(l.Committed, t.producer)
		}
	}
	s.resolve()
	l.Counted, l.Messages, l.Omitted = true, l.Expired, s.omitted.Ranges
	first := l.From
	for _, topic := range sortedKeys(s.missing) {
		m := s.missing[topic]
		d := Destination{Topic: topic, From: l.From, End: l.End, Messages: m.Confirmed.Count + m.Open.Count, Open: m.Open.Count}
		if ranges := m.Ranges(true); len(ranges) > 0 {
			d.From, d.End = ranges[0].From, ranges[len(ranges)-1].To+1
		}
		l.Messages, l.Open, first = l.Messages+d.Messages, l.Open+d.Open, min(first, d.From)
		if topic == "" {
			d.Messages += l.Expired
		}
		if s.inspection.Destination != nil && d.Messages > 0 {
			l.Destinations = append(l.Destinations, d)
		}
	}
	l.Lookback = l.From - first
}
