package transaction

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/monitor"
	"trine/internal/util/ctxtime"
)

const (
	listedMax    = 1000 // open transactions of each broker, starting with the oldest
	messageIDMax = 64   // the length of the longest message ID that is kept to identify a transaction
	// abortPollInterval is how often Abort looks at its transaction while it waits for a check or for its own op message.
	abortPollInterval = 20 * time.Millisecond
)

// MayBlock returns false: a half message is stored outside its topic, so consumers never wait for it.
func (s *Service) MayBlock() bool { return false }

// Transactions reports the open transactions of the brokers whose checkers run on this node.
func (s *Service) Transactions(context.Context) (r monitor.TransactionReport, _ error) {
	open := map[*checker][]core.Offset{}
	s.mu.Lock()
	for _, c := range s.checkers {
		open[c] = slices.AppendSeq(make([]core.Offset, 0, len(c.open)), maps.Keys(c.open))
	}
	s.mu.Unlock()
	for c, halves := range open {
		slices.Sort(halves) // without s.mu, which the event loop takes
		r.Truncated = r.Truncated || len(halves) > listedMax
		s.mu.Lock()
		for _, half := range halves[:min(len(halves), listedMax)] {
			if t := c.open[half]; t != nil {
				r.Transactions = append(r.Transactions, monitor.Transaction{ID: c.idOf(half), State: monitor.TransactionOpen,
					Started: int64(t.began), Group: t.producerGroup, Checks: new(t.checks),
					Partitions: []monitor.TransactionPartition{{Topic: t.topic, Broker: c.broker, Partition: t.queueID}}})
			}
		}
		s.mu.Unlock()
	}
	return r, nil
}

// idOf returns the message ID of an open transaction, or its position if it has none. The caller holds Service.mu.
func (c *checker) idOf(half core.Offset) string {
	if id := c.open[half].messageID; id != "" {
		return id
	}
	return fmt.Sprintf("%s/%d", c.broker, half)
}

// Abort abandons an open transaction, as after its last check. RocketMQ cannot fence a producer, so a commit that arrives
// later still delivers the message.
func (s *Service) Abort(ctx context.Context, id string, started int64, _ bool) error {
	for abandoned := false; ; {
		switch c, half, claimed := s.claim(id, core.Stamp(started)); {
		case c == nil && abandoned:
			return nil
		case c == nil:
			return &core.Error{Op: "abort transaction", Name: id, Kind: core.Conflict,
				Detail: "it is no longer pending: it was committed or rolled back in the meantime"}
		case claimed:
			if err := front.AwaitDone(ctx, func(done func(error)) { s.abandon(c, half, "aborted by an operator", done) }); err != nil {
				return err
			}
			abandoned = true
		}
		if ctxtime.Sleep(ctx, abortPollInterval) != nil {
			return ctx.Err()
		}
	}
}

// claim finds an open transaction and marks it as busy. claimed reports whether it was not busy before, in which case the
// caller must abandon it.
func (s *Service) claim(id string, began core.Stamp) (_ *checker, _ core.Offset, claimed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.checkers {
		for half, t := range c.open {
			if t.began == began && c.idOf(half) == id {
				claimed, t.busy = !t.busy, true
				return c, half, claimed
			}
		}
	}
	return nil, 0, false
}
