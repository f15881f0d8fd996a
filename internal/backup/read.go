package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/service/messages"
	"trine/internal/service/tier"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	readBytes  = 1 << 20
	rangesMost = 1 << 14 // of messages that are not settled, asked for at a time
	retryEvery = 200 * time.Millisecond
	waitedMost = 30 * time.Second // for streams without a leader, in the whole backup
	bucketWait = 30 * time.Second // for one read from tiered storage
)

// reader reads one stream after another.
type reader struct {
	*writing
	all         bool // what is settled too
	uncommitted bool // reads continue behind open transactions
	coder       record.Coder

	remote bool // another node leads the stream, and there is memory to read ahead
	ahead  *readAhead
}

// read continues reading a stream up to the end that it has at first. What cannot be read is noted in t.Lacks.
// An error comes from the archive, or from the end of ctx.
func (r *reader) read(ctx context.Context, t *taken) error {
	t.Lacks, r.uncommitted = "", false
	defer func() { t.Next, r.ahead = t.at, nil }()
	if r.remote = t.Leader != r.s.c.Self().Node && r.remoteBytes > 0; r.remote {
		r.remoteReaders.Add(1)
		defer r.remoteReaders.Add(-1)
	}
	for end := core.Offset(-1); end < 0 || t.at < end; {
		a, queue, err := r.some(ctx, t)
		if err != nil {
			return t.failed(ctx, err)
		}
		if end < 0 {
			end = a.Committed
		}
		if !r.cut.fixed {
			t.endBeforeCut = a.Committed
		}
		if !r.uncommitted && hasTransactions(&a) {
			if t.transactional = true; r.cut.fixed {
				if err := r.applyCut(ctx, t, end); err != nil {
					return t.failed(ctx, err)
				}
				continue
			}
		}
		if r.uncommitted {
			a.Batches = below(a.Batches, end)
		} else if t.Keep.Compact { // a later record of a key may have taken the place of one below
			end = max(end, a.Stable)
		}
		switch t.Start, t.Omitted = max(a.Start, t.localStart), max(t.localStart-a.Start, 0); {
		case t.at < a.Start:
			t.at = a.Start
		case len(a.Batches) > 0:
			from := t.at
			if err := r.take(t, &a, queue); err != nil || t.at == from { // the batch has an invalid header
				return err
			}
		case r.uncommitted:
			t.at = max(t.at, min(end, a.Committed))
			return nil
		default:
			t.at = max(t.at, a.Stable) // nothing is left up to there
			return nil
		}
	}
	return nil
}

// failed notes why a stream cannot be read. It returns an error if the backup has ended, or must end.
func (t *taken) failed(ctx context.Context, err error) error {
	if tier.IsUnavailable(err) {
		return core.Fail("back up", core.Unavailable, "failed to read %s from offset %d for %v (%v); check the bucket with "+
			"trine status, or omit the remote history with --local-only", owner(t.Stream.Name), t.at, bucketWait, err)
	}
	if ctx.Err() == nil && core.KindOf(err) != core.NotExist { // look finds that it was deleted
		t.Lacks = err.Error()
	}
	return context.Cause(ctx)
}

// alive reports whether the cluster considers a node alive.
func (s *Server) alive(id core.NodeID) bool {
	return slices.ContainsFunc(s.c.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Node == id && n.Alive })
}

func (s *Server) leaderless(st *core.Stream) bool { return !s.alive(st.Leader) }

// some reads some batches of a stream. It also returns the state of a queue whose settled messages are omitted.
//
// The leader is asked first. A replica is read once a stream has stayed without a leader for one attempt, or when
// the backup has no time left to wait.
func (r *reader) some(ctx context.Context, t *taken) (a core.ReadAnswer, queue *messages.QueueState, err error) {
	for retry := false; ; retry = true {
		began, st := uptime.Now(), r.s.c.Streams().Lookup(t.Stream.Name) // it may have another leader by now
		if st == nil || st.ID != t.Stream.ID {
			return a, nil, core.Fail("read", core.NotExist, "deleted during the backup")
		}
		patient := r.waited.Load() <= int64(waitedMost)
		replica := retry && !patient || r.s.leaderless(st) && (retry || t.fromReplica || !patient)
		a, queue, err = r.attempt(ctx, t, st, replica)
		for tier.IsUnavailable(err) && uptime.Since(began) < bucketWait && ctxtime.Sleep(ctx, retryEvery) == nil {
			a, queue, err = r.attempt(ctx, t, st, replica)
		}
		switch {
		case ctx.Err() != nil:
			return a, queue, context.Cause(ctx)
		case err == nil && replica && a.Leader != 0 && patient: // a leader was elected meanwhile
		case err == nil:
			if t.fromReplica = replica; replica {
				t.Lacks = "the leader was unavailable; the backup was taken from a follower and may be missing the latest messages"
			}
			return a, queue, nil
		case core.KindOf(err) == core.NotExist || tier.IsUnavailable(err) || replica && !patient:
			return a, queue, err
		}
		if ctxtime.Sleep(ctx, retryEvery) != nil {
			return a, queue, context.Cause(ctx)
		}
		r.waited.Add(int64(uptime.Since(began)))
	}
}

// attempt is one try of some. st is the stream as the catalog has it now.
func (r *reader) attempt(ctx context.Context, t *taken, st *core.Stream, replica bool) (a core.ReadAnswer,
	queue *messages.QueueState, err error) {
	if !slices.ContainsFunc(st.Members, func(m core.Member) bool { return r.s.alive(m.Node) }) {
		return a, nil, core.Fail("read", core.NoLeader, "every node with a replica is down")
	}
	if st.Queue != nil && !r.all {
		if queue, err = r.s.unsettled(ctx, st, t.at); err != nil {
			return a, nil, err
		}
		t.TTLRules, t.at = queue.TTLRules, max(t.at, queue.First())
	}
	if r.choice.LocalOnly && t.at == 0 && st.Queue == nil && !replica {
		if err := r.skipRemote(ctx, t); err != nil {
			return a, nil, err
		}
	}
	needed := func(o core.Offset) bool { return !queue.Settled(o) }
	a, err = r.readBatches(ctx, t, core.Read{Copy: replica, Stable: !r.uncommitted}, needed)
	return a, queue, err
}

// skipRemote begins a stream at the first offset on its leader's disk. Reads list an aborted transaction as long as any
// of its batches is on disk, so one that begins earlier is still recognized.
func (r *reader) skipRemote(ctx context.Context, t *taken) error {
	local, err := await(ctx, func(done func(core.Found, error)) {
		r.s.c.Log().Find(core.Find{Stream: t.ID, Kind: core.FindLocalStart}, done)
	})
	if err == nil {
		t.at, t.localStart = local.Offset, local.Offset
	}
	return err
}

// take writes batches down, of a queue only what is not settled. What was rolled back stays out, and so do
// the marks of transactions: restored messages belong to none.
func (r *reader) take(t *taken, a *core.ReadAnswer, queue *messages.QueueState) error {
	aborted := convert.Aborted(a.Aborted)
	var some []byte
	write := func() error {
		if len(some) == 0 {
			return nil
		}
		b := archive.Batches{Stream: t.Number, Data: some}
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.out.Write(archive.KindBatches, b.Head(), some)
	}
	for i, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			t.Lacks = err.Error()
			break
		}
		if queue != nil && h.Next() > queue.Known && i > 0 {
			break // it is looked at again, with what is known by then
		}
		from := t.at
		t.at = h.Next()
		if h.Control() && record.MarkerOf(b) == record.Commit {
			r.cut.admit(&h)
		}
		if omitted := t.omitted.omits(&h); aborted.Pass(&h, b) || omitted || r.cut.fixed && t.isLateOffset(&h) {
			continue
		}
		if selects := positions(t.Stream.Name) && !r.choice.All(); selects || queue != nil {
			if b, err = r.coder.Filter(b, record.UnpackedMax, func(o core.Offset, rec *core.Record) bool {
				if selects {
					return r.choice.takesPosition(t.Stream.Name, rec.Key)
				}
				return o >= from && !queue.Settled(o)
			}); err != nil {
				if t.undecodable == "" {
					t.undecodable = fmt.Sprintf("omitted the messages at offsets %d to %d: %v", h.Base, h.Last(), err)
				} else {
					t.moreBatches++
				}
				continue
			}
			if h, err = record.Parse(b); err != nil || h.Count == 0 {
				continue
			}
		}
		t.Records += int64(h.Count)
		t.Bytes += int64(len(b))
		if len(a.Batches) == 1 {
			some = b // large ones are not copied
			break
		}
		if len(some)+len(b) > readBytes { // a restore needs memory for a whole block
			if err := write(); err != nil {
				return err
			}
			some = some[:0]
		}
		some = append(some, b...)
	}
	return write()
}
