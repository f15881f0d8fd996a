package backup

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// A backup ends each stream at a different time, but must contain a transaction either whole or not at all. All commit
// markers of a transaction carry the time of its decision, and a producer's transactions follow each other. Before the last
// passes, the backup therefore fixes a cut: the latest commit that it has seen of each producer, in any stream. The last
// passes take exactly the transactions up to that commit, whose records were all written before it.
//
// An application may commit its consumer's offset separately, after the transaction with its results. The cut is therefore
// fixed after the offsets have been read, and later offsets count only as part of a transaction.

const (
	// transactionWait is how long a backup waits for open transactions before its cut, in total. A commit is acknowledged
	// before its markers are written, so a transaction that looks open may already be committed.
	transactionWait = 10 * time.Second
	// markerWait is the least time that the markers of the transactions in the cut get to reach all their streams.
	markerWait = 3 * time.Second
)

// transactionStates is the prefix of the streams of Kafka's transaction coordinators.
const transactionStates = "kafka/__transaction_state/"

// transactionCut selects the transactions of a backup.
type transactionCut struct {
	fixed    bool      // changes only between passes
	deadline time.Time // for open transactions; likewise

	mu     sync.Mutex
	latest map[int64]core.Stamp // by producer
}

// admit reports whether the transaction with a commit marker belongs to the backup. Until the cut is fixed, all do.
func (c *transactionCut) admit(marker *record.Header) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	latest, seen := c.latest[marker.Producer]
	if c.fixed {
		return seen && marker.Max <= latest
	}
	if c.latest == nil {
		c.latest = map[int64]core.Stamp{}
	}
	c.latest[marker.Producer] = max(latest, marker.Max)
	return true
}

// mayAdmit reports whether a producer's open transaction can still turn out to belong to the backup.
func (c *transactionCut) mayAdmit(producer int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, seen := c.latest[producer]
	return seen || !c.fixed
}

// hasGroupOffsets reports whether a stream stores the offsets of Kafka's consumer groups.
func hasGroupOffsets(t *taken) bool { return strings.HasPrefix(t.Name, consumerOffsets) }

// isLateOffset reports whether a batch was committed outside a transaction, after the offsets were read for the cut.
func (t *taken) isLateOffset(h *record.Header) bool {
	return hasGroupOffsets(t) && !t.missedCut && !h.Transactional() && h.Base >= t.endBeforeCut
}

// fixCut adds the commits that the previous passes have not reached to the cut, and fixes it. It then reads the offsets that
// belong to those transactions.
func (b *writing) fixCut(ctx context.Context) error {
	if b.cut.fixed {
		return nil
	}
	if _, err := b.look(ctx); err != nil {
		return err
	}
	// The first transaction of a stream may have been committed while the offsets were read.
	mayHaveBegun := func(t *taken) bool {
		return hasMessages(t) && t.Stream.Queue == nil && !t.transactional && t.Lacks == ""
	}
	if err := b.pass(ctx, mayHaveBegun, reader{}); err != nil {
		return err
	}
	b.cut.deadline = uptime.Now().Add(transactionWait)
	r := reader{writing: b, uncommitted: true}
	for _, t := range b.order {
		if t.missedCut = t.Lacks != ""; t.Gone || t.missedCut || !t.transactional {
			continue
		}
		if _, err := r.scanTransactions(ctx, t, -1); err != nil {
			t.missedCut = true
			if err := t.failed(ctx, err); err != nil {
				return err
			}
		}
	}
	if least := uptime.Now().Add(markerWait); b.cut.deadline.Before(least) {
		b.cut.deadline = least
	}
	b.cut.fixed = true
	return b.pass(ctx, hasGroupOffsets, reader{})
}

// transactionScan follows the transactions that begin in a range of a stream to their markers.
type transactionScan struct {
	taken                       // a copy, which reads ahead of the backup
	end   core.Offset           // of the range; negative until the first read, which sets it to the stream's end
	open  map[int64]core.Offset // by producer: the first batch of its transaction
	omit  map[core.Offset]bool  // the first batches of the transactions that do not belong to the backup
}

// scanTransactions reads ahead in a stream until the transactions that begin below end are complete, or the time for
// that is over. A negative end is the stream's current one.
func (r *reader) scanTransactions(ctx context.Context, t *taken, end core.Offset) (*transactionScan, error) {
	s := &transactionScan{taken: *t, end: end, open: map[int64]core.Offset{}, omit: map[core.Offset]bool{}}
	awaited := func(producer int64) bool { return t.missedCut || r.cut.mayAdmit(producer) }
	for {
		if err := r.scanToEnd(ctx, s); err != nil {
			return s, err
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(s.open)), awaited) || !uptime.Now().Before(r.cut.deadline) {
			return s, nil
		}
		if err := ctxtime.Sleep(ctx, retryEvery); err != nil {
			return s, context.Cause(ctx)
		}
	}
}

// scanToEnd continues a scan up to the end that the stream has now.
func (r *reader) scanToEnd(ctx context.Context, s *transactionScan) error {
	for until := core.Offset(-1); until < 0 || s.at < until; {
		a, _, err := r.some(ctx, &s.taken)
		if err != nil {
			return err
		}
		if until < 0 {
			until = a.Committed
		}
		if s.end < 0 {
			s.end = until
		}
		if s.at < a.Start {
			s.at = a.Start
			continue
		}
		if len(a.Batches) == 0 {
			break
		}
		for _, b := range a.Batches {
			h, err := record.Parse(b)
			if err != nil {
				return err
			}
			s.at = h.Next()
			switch first, known := s.open[h.Producer]; {
			case h.Control():
				// The cut has no commit of a stream that could not be read, so all from before the backup count there.
				committed := record.MarkerOf(b) == record.Commit && (r.cut.admit(&h) || s.missedCut && h.Max <= r.contents.At)
				if delete(s.open, h.Producer); known && committed {
					delete(s.omit, first)
				}
			case h.Transactional() && !known && h.Base < s.end:
				s.open[h.Producer], s.omit[h.Base] = h.Base, true
			}
		}
	}
	return nil
}

// applyCut prepares the reader to continue up to end, also behind open transactions. Reads list aborted transactions
// only before the first open one, so all outcomes are taken from the markers.
func (r *reader) applyCut(ctx context.Context, t *taken, end core.Offset) error {
	r.uncommitted = true
	scan, err := r.scanTransactions(ctx, t, end)
	t.omitted.starts = scan.omit
	if len(scan.open) > 0 && slices.ContainsFunc(r.s.c.Streams().List(transactionStates), r.s.leaderless) {
		t.Lacks = "a transaction without a commit marker was omitted because a transaction coordinator was unavailable; " +
			"it may have been committed"
	}
	return err
}

// hasTransactions reports whether a read has met a transaction.
func hasTransactions(a *core.ReadAnswer) bool {
	return a.Stable < a.Committed || slices.ContainsFunc(a.Batches, func(b []byte) bool {
		h, err := record.Parse(b)
		return err == nil && h.Transactional()
	})
}

// omissions tracks the transactions of one stream that a backup leaves out although no read reports them as aborted.
type omissions struct {
	starts    map[core.Offset]bool // the first batch of each
	producers map[int64]bool       // those that have started and have no marker yet
}

// omits reports whether a batch belongs to an omitted transaction. It must be called for every batch, in order.
func (o *omissions) omits(h *record.Header) bool {
	if !h.Transactional() {
		return false
	}
	if o.starts[h.Base] {
		if o.producers == nil {
			o.producers = map[int64]bool{}
		}
		o.producers[h.Producer] = true
	}
	omitted := o.producers[h.Producer]
	if h.Control() {
		delete(o.producers, h.Producer)
	}
	return omitted
}

// below returns the batches that begin before end.
func below(batches [][]byte, end core.Offset) [][]byte {
	for i, b := range batches {
		if h, err := record.Parse(b); err == nil && h.Base >= end {
			return batches[:i]
		}
	}
	return batches
}
