package backup

import (
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// transactionWait is how long a backup waits for open transactions, in total. A commit is acknowledged before its
// markers are written, so a transaction that looks open may already be committed.
const transactionWait = 10 * time.Second

// transactionStates is the prefix of the streams of Kafka's transaction coordinators.
const transactionStates = "kafka/__transaction_state/"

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

// awaitTransaction pauses briefly. It returns false once the backup has waited for transactionWait.
func (b *writing) awaitTransaction(ctx context.Context) bool {
	b.firstTransaction.Do(func() { b.transactionDeadline = uptime.Now().Add(transactionWait) })
	return uptime.Now().Before(b.transactionDeadline) && ctxtime.Sleep(ctx, retryEvery) == nil
}

// passOpenTransactions prepares the reader to continue behind the first open transaction, up to end. Reads list
// aborted transactions only below that point, so the outcomes behind it are taken from the markers.
func (r *reader) passOpenTransactions(ctx context.Context, t *taken, end core.Offset) error {
	r.uncommitted = true
	open := map[int64]core.Offset{} // by producer: the first batch of its transaction
	t.omitted.starts = map[core.Offset]bool{}
	for scan := *t; scan.at < end; {
		a, _, err := r.some(ctx, &scan)
		if err != nil {
			return err
		}
		if scan.at < a.Start {
			scan.at = a.Start
			continue
		}
		batches := below(a.Batches, end)
		if len(batches) == 0 {
			break
		}
		for _, b := range batches {
			h, err := record.Parse(b)
			if err != nil {
				return err
			}
			scan.at = h.Next()
			switch first, known := open[h.Producer]; {
			case h.Control() && known:
				delete(open, h.Producer)
				if record.MarkerOf(b) != record.Abort {
					delete(t.omitted.starts, first)
				}
			case h.Transactional() && !h.Control() && !known:
				open[h.Producer], t.omitted.starts[h.Base] = h.Base, true
			}
		}
	}
	if len(open) > 0 && slices.ContainsFunc(r.s.c.Streams().List(transactionStates), r.s.leaderless) {
		t.Lacks = "a transaction without a commit marker was omitted because a transaction coordinator was unavailable; " +
			"it may have been committed"
	}
	return nil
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
