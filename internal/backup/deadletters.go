package backup

import (
	"context"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// writeDeadLetters records which messages of each queue wait to be dead-lettered, and which targets have them
// already. Those targets are copied afterward, so the archive has the messages that they are said to have.
func (b *writing) writeDeadLetters(ctx context.Context) error {
	for _, t := range b.order {
		if t.Gone || t.Stream.Queue == nil || t.Stream.Queue.ForwardTo == nil || t.Lacks != "" {
			continue
		}
		for from := core.Offset(0); from < t.at; {
			v, err := b.s.unsettled(ctx, t.Stream, from)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err != nil { // no message is lost by this, and the last pass reports a queue that stays unavailable
				b.s.o.Log.Warn("failed to back up the state of dead letters; they will be restored as ready messages",
					"stream", t.Stream.Name, "err", err)
			}
			if err != nil || v.Known <= from {
				break
			}
			if from = v.Known; len(v.Forwards.GivenUp) == 0 {
				continue
			}
			block := archive.DeadLetters{Stream: t.Number, Forwards: v.Forwards}
			if err := b.put(archive.KindDeadLetters, block.Fields); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreDeadLetters marks the messages of a staged queue that were waiting to be dead-lettered.
func (r *restoring) restoreDeadLetters(ctx context.Context, st *staged) error {
	if st.next == 0 {
		return nil
	}
	for _, f := range st.deadLetters {
		a := core.Adoption{Stream: st.id, Restore: true,
			State: core.QueueState{Known: st.next, Unsettled: []core.OffsetRange{{To: st.next - 1}}}}
		for _, g := range f.GivenUp {
			if g.To = min(g.To, st.next-1); g.From <= g.To {
				a.State.GivenUp = append(a.State.GivenUp, g)
			}
		}
		for _, p := range f.Progress {
			if p.To = min(p.To, st.next-1); p.From <= p.To {
				a.State.Progress = append(a.State.Progress, p)
			}
		}
		if err := r.adoptState(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// adoptState applies a state, and retries while the queue's leader is unavailable or has not applied all messages.
func (r *restoring) adoptState(ctx context.Context, a core.Adoption) error {
	for until := uptime.Now().Add(appendFor); ; {
		err := awaitDone(ctx, func(done func(error)) { r.s.c.Queue().Adopt(a, done) })
		retry := core.LeaderUnavailable(err) || core.KindOf(err) == core.OutOfRange
		if !retry || uptime.Now().After(until) || ctxtime.Sleep(ctx, retryEvery) != nil {
			return err
		}
	}
}
