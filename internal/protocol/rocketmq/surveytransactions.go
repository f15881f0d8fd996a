package rocketmq

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/monitor"
	"trine/internal/util/ctxtime"
)

var _ monitor.Transactor = surveyed{}

const (
	// halvesListed is how many pending half messages of each broker are reported, starting with the oldest.
	halvesListed = 1000
	// halfIDMax is the length of the longest message ID that is kept to identify a pending half message.
	halfIDMax = 64
	// abortPoll is how often an abort looks at its half message while it waits for a check or for its own result.
	abortPoll = 20 * time.Millisecond
)

// MayBlock returns false: a half message is stored outside its topic, so consumers never wait for it.
func (s surveyed) MayBlock() bool { return false }

// Transactions reports the pending half messages of the brokers whose producers connect to this node.
func (s surveyed) Transactions(context.Context) (r monitor.TransactionReport, _ error) {
	t := &s.f.trans
	for h, offsets := range t.pendingOffsets() {
		slices.Sort(offsets) // without t.mu, which the node's event loop takes
		if len(offsets) > halvesListed {
			offsets, r.Truncated = offsets[:halvesListed], true
		}
		r.Transactions = append(r.Transactions, t.describe(h, offsets)...)
	}
	return r, nil
}

// pendingOffsets returns the offsets of each broker's pending half messages, in no order.
func (t *transactions) pendingOffsets() map[*halves][]core.Offset {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[*halves][]core.Offset{}
	for _, h := range t.at {
		all[h] = slices.AppendSeq(make([]core.Offset, 0, len(h.open)), maps.Keys(h.open))
	}
	return all
}

// describe returns the half messages at the offsets that are still pending.
func (t *transactions) describe(h *halves, offsets []core.Offset) (all []monitor.Transaction) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range offsets {
		if o := h.open[at]; o != nil {
			group, topic, _ := strings.Cut(o.producers, "\x00")
			all = append(all, monitor.Transaction{ID: h.idOf(at), State: monitor.TransactionOpen,
				Started: int64(o.stamp), Group: group, Checks: new(o.checks),
				Partitions: []monitor.TransactionPartition{{Topic: topic, Broker: h.half.Group, Partition: o.queue}}})
		}
	}
	return all
}

// idOf returns the message ID of a pending half message, or its position if it has none. The caller holds t.mu.
func (h *halves) idOf(at core.Offset) string {
	if id := h.open[at].id; id != "" {
		return id
	}
	return fmt.Sprintf("%s/%d", h.half.Group, at)
}

// Abort abandons a pending half message, as after its last check: it is kept in the topic for abandoned transactions.
// RocketMQ cannot fence a producer, so a commit that arrives later still delivers the message.
func (s surveyed) Abort(ctx context.Context, id string, started int64, _ bool) error {
	t := &s.f.trans
	for abandoned := false; ; {
		h, at, idle := t.reserve(id, core.Stamp(started))
		switch {
		case h == nil && abandoned:
			return nil
		case h == nil:
			return &core.Error{Op: "abort transaction", Name: id, Kind: core.Conflict,
				Detail: "it is no longer pending: it was committed or rolled back in the meantime"}
		case idle:
			err := front.AwaitDone(ctx, func(done func(error)) { t.abandon(h, at, "aborted by an operator", done) })
			if err != nil {
				return err
			}
			abandoned = true
		}
		if ctxtime.Sleep(ctx, abortPoll) != nil {
			return ctx.Err()
		}
	}
}

// reserve finds a pending half message and marks it as busy. idle reports whether it was not busy before, in which
// case the caller must abandon it.
func (t *transactions) reserve(id string, stored core.Stamp) (_ *halves, _ core.Offset, idle bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.at {
		for at, o := range h.open {
			if o.stamp == stored && h.idOf(at) == id {
				idle, o.busy = !o.busy, true
				return h, at, idle
			}
		}
	}
	return nil, 0, false
}
