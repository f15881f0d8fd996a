package backup

import (
	"context"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// writeTracking records the stored offsets and the IDs of named producers. The messages that they refer to are copied
// afterward, so neither is ahead of the data. The IDs are needed for producers whose last batch has been deleted.
func (b *writing) writeTracking(ctx context.Context) error {
	for _, t := range b.order {
		if t.Gone || t.Stream.Queue != nil || owner(t.Stream.Name).internal() { // stream clients can use shared topics too
			continue
		}
		tracking, err := b.readTracking(ctx, t)
		switch t.untracked = ""; {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case core.KindOf(err) == core.NotExist: // look finds that it was deleted
		case err != nil:
			t.untracked = "failed to read the stored offsets and publishing IDs: " + err.Error()
		case !tracking.Empty():
			block := archive.Tracking{Stream: t.Number, Tracking: tracking}
			if err := b.put(archive.KindTracking, block.Fields); err != nil {
				return err
			}
		}
	}
	return nil
}

// readTracking asks a stream's leader. It waits for one only while the backup has time left for that.
func (b *writing) readTracking(ctx context.Context, t *taken) (core.Tracking, error) {
	for {
		patient := b.waited.Load() <= int64(waitedMost)
		if st := b.s.c.Streams().Lookup(t.Stream.Name); st != nil && b.s.leaderless(st) && (t.Lacks != "" || !patient) {
			return core.Tracking{}, core.Fail("read", core.NoLeader, "the stream's leader is down")
		}
		began := uptime.Now()
		tracking, err := b.s.track(ctx, core.TrackRequest{Stream: t.ID, All: true})
		if !core.LeaderUnavailable(err) || !patient || ctxtime.Sleep(ctx, retryEvery) != nil {
			return tracking, err
		}
		b.waited.Add(int64(uptime.Since(began)))
	}
}

// restoreTracking writes the stored offsets and the IDs of named producers to a staged stream. If the backup of the
// stream is not complete, the stream gets only the IDs in its restored batches. A higher ID would make it discard the
// missing messages as duplicates when they are sent again.
func (r *restoring) restoreTracking(ctx context.Context, st *staged, complete bool) error {
	if !complete {
		st.tracking.Producers = nil
	}
	if st.tracking.Empty() {
		return nil
	}
	_, err := r.s.track(ctx, core.TrackRequest{Stream: st.id, Update: st.tracking})
	return err
}

func (s *Server) track(ctx context.Context, r core.TrackRequest) (core.Tracking, error) {
	return await(ctx, func(done func(core.Tracking, error)) { s.c.Streams().Track(r, done) })
}
