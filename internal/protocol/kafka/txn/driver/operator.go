package driver

import (
	"context"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// The methods in this file serve operators, and block.

// Incomplete returns the transactions of this node's coordinators that are open or being completed, and the partitions
// of the coordinators that answered before ctx ended.
func (d *Desk) Incomplete(ctx context.Context) (all []txn.Description, answered []int32) {
	type answer struct {
		partition int32
		what      any
	}
	coordinators := d.hosts.All()
	answers := make(chan answer, len(coordinators))
	list := &txn.List{States: []txn.State{txn.Ongoing, txn.PrepareCommit, txn.PrepareAbort}, OverMs: -1}
	for _, c := range coordinators {
		c.Ask(txn.About("", list), func(what any) { answers <- answer{c.Partition(), what} })
	}
	for range coordinators {
		select {
		case a := <-answers:
			if found, ok := a.what.([]txn.Description); ok {
				all, answered = append(all, found...), append(answered, a.partition)
			}
		case <-ctx.Done():
			return all, answered
		}
	}
	return all, answered
}

// OpenProducers returns the producers that have uncommitted records in the given streams, which this node leads.
// Streams whose leadership has moved are omitted.
func (d *Desk) OpenProducers(ctx context.Context, led []core.StreamID) (map[core.StreamID][]core.ProducerState, error) {
	open := map[core.StreamID][]core.ProducerState{}
	for batch := range slices.Chunk(led, lookParts) {
		read := core.Read{Here: true}
		for _, id := range batch {
			read.Parts = append(read.Parts, core.ReadPart{Stream: id, From: math.MaxInt64}) // returns only the offsets
		}
		answers, err := front.Await(ctx, func(done func([]core.ReadAnswer, error)) {
			d.cfg.Core.Log().Read(read, func(as []core.ReadAnswer) { done(slices.Clone(as), nil) })
		})
		if err != nil {
			return nil, err
		}
		for i, a := range answers {
			if core.KindOf(a.Err) == core.OutOfRange && a.Stable < a.Committed {
				open[batch[i]], _ = d.openIn(ctx, batch[i])
			}
		}
	}
	return open, ctx.Err()
}

func (d *Desk) openIn(ctx context.Context, id core.StreamID) ([]core.ProducerState, error) {
	about, err := front.Await(ctx, func(done func(core.Survey, error)) {
		d.cfg.Core.Log().Survey(core.SurveyAsk{Stream: id, Producers: true, Here: true}, done)
	})
	return slices.DeleteFunc(about.Producers, func(p core.ProducerState) bool { return p.Open < 0 }), err
}

const abortOp = "abort transaction"

// Abort aborts a transaction that this node coordinates. It returns when the decision is committed.
func (d *Desk) Abort(ctx context.Context, id string, started core.Stamp) error {
	code, err := front.Await(ctx, func(done func(int16, error)) {
		if !d.Ask(id, &txn.Abort{Started: started}, func(a any) { done(a.(txn.Answer).Code, nil) }) {
			done(errcode.NotCoordinator, nil)
		}
	})
	switch {
	case err != nil:
		return err
	case code == errcode.InvalidTxnState:
		return &core.Error{Op: abortOp, Name: id, Kind: core.Conflict, Detail: "it is no longer open: it was committed or aborted in the meantime"}
	case code != errcode.None:
		return &core.Error{Op: abortOp, Name: id, Kind: core.Unavailable, Detail: "its coordinator is not available; check its state and retry"}
	}
	d.cfg.Logger.Warn("transaction aborted by an operator", "id", id)
	return nil
}

// AbortHanging writes an abort marker for a producer's records in a stream that this node leads, after all coordinators
// have confirmed that they will not end the transaction. written is the timestamp of the producer's last batch.
func (d *Desk) AbortHanging(ctx context.Context, s *core.Stream, producer int64, written core.Stamp) error {
	open, err := d.openIn(ctx, s.ID)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(open, func(p core.ProducerState) bool { return p.Producer == producer && p.Stamp == written })
	if i < 0 {
		return core.Fail(abortOp, core.Conflict, "the transaction has ended, or its producer has written to it in the meantime")
	}
	return front.AwaitDone(ctx, func(done func(error)) {
		d.whose(s, &open[i], func(unknown bool) {
			if !unknown {
				done(core.Fail(abortOp, core.Conflict, "a coordinator knows the transaction or did not respond; list the transactions again"))
				return
			}
			d.rollBack(s, &open[i], func(code int16) {
				var err error
				if code != errcode.None {
					err = core.Fail(abortOp, core.Unavailable, "failed to write the abort marker (Kafka error code %d)", code)
				}
				done(err)
			})
		})
	})
}
