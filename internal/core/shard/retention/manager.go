package retention

import (
	"encoding/binary"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/storage"
	"trine/internal/core/wire"
)

const (
	tierOp = "update manifest"

	// uploadAgeMaxMs is how long after the start of an upload its object can be added to the manifest. Older objects
	// that are not listed can therefore be deleted.
	uploadAgeMaxMs = 3_600_000
	// abortedMin is how many aborted transactions are worth an entry that forgets them.
	abortedMin = 8
)

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	surveying bool // it is asking how far the replicas are compacted
	expiring  bool // a trim for retention by age is in flight
}

// Manager serves the replicas of one shard.
type Manager struct {
	env.Env
	Replicas local.Table[Replica]
	Survey   func(*core.SurveyAsk, func(core.Survey, error)) // of a replica on this node
}

// Trim moves the first offset of a stream, wherever it is led, and returns the new one.
func (m *Manager) Trim(t *core.Trim, done func(core.Offset, error)) {
	m.RPC.CallLeader(&rpc.LeaderCall{Op: "trim", Stream: t.Stream, Body: t, Here: t.Here,
		Done: rpc.Decode(func(t core.Trimmed, err error) { done(t.Start, err) }, core.Trimmed{Start: -1}),
		Local: func() bool {
			switch r := m.Replicas.Get(t.Stream); {
			case r == nil || !r.Leads || r.Sealing:
				return false
			case m.Meta.Paused(r.Base()):
				done(r.FirstOffset(), metadata.ErrPaused("trim", r.Base()))
			case t.Copied == (r.Role == core.RoleOwn):
				done(r.FirstOffset(), r.NotWritable("trim"))
			default:
				return r.trim(t.Before, done)
			}
			return true
		}})
}

func offsetEntry(kind core.EntryKind, o core.Offset) core.Entry {
	return core.Entry{Kind: kind, Data: binary.BigEndian.AppendUint64(nil, uint64(o))}
}

// trim appends a trim, and reports false if that must be retried.
func (r *Replica) trim(before core.Offset, done func(core.Offset, error)) bool {
	if before == -1 {
		before = r.Next
	}
	switch {
	case before < 0 || before > r.Next:
		done(r.FirstOffset(), r.Fail("trim", core.OutOfRange, ""))
	case before <= r.FirstOffset():
		done(r.FirstOffset(), nil)
	case r.Propose(offsetEntry(core.EntryTrim, before)) != nil:
		return false
	default:
		r.WhenCommitted(local.CommitWait{Op: "trim", Index: r.Log.Tail().Last(), Done: func(err *core.Error) {
			if err != nil {
				done(-1, err)
			} else {
				done(r.FirstOffset(), nil)
			}
		}})
	}
	return true
}

// Aged handles the disk's report that the records below an offset are older than the retention. Only the leader acts on
// it, so all replicas delete the same records. The disk repeats the report until then.
func (m *Manager) Aged(id core.StreamID, start core.Offset) {
	r := m.Replicas.Get(id)
	if r == nil || !r.Leads || r.Sealing || r.expiring || start <= r.Start {
		return
	}
	r.expiring = true
	accepted := r.trim(start, func(core.Offset, error) { r.expiring = false })
	r.expiring = r.expiring && accepted
}

// Expired records that this disk has deleted the records below an offset. A leader makes that the stream's start.
func (m *Manager) Expired(id core.StreamID, start core.Offset) {
	if r := m.Replicas.Get(id); r != nil && start > r.Start && start <= r.Next {
		if r.Leads && !r.Sealing {
			r.trim(start, func(core.Offset, error) {})
		}
		r.SetStart(start)
		r.Mark()
	}
}

// ForgetAborted must be called after a checkpoint. In a compacted stream, whose start never moves, it removes the
// aborted transactions from the state once no replica has their records.
func (m *Manager) ForgetAborted(r *Replica) {
	if !r.Leads || r.Def == nil || !r.Def.Keep.Compact || r.surveying || r.Memory.AbortedBelow(r.Next) < abortedMin {
		return
	}
	members, epoch, left := slices.Clone(r.Def.Members), r.Epoch, 1
	r.surveying = true
	m.Compacted(r, func(lowest core.Offset) {
		answered := func(v core.Survey, _ error) {
			lowest, left = min(lowest, v.Cleaned), left-1
			if r.surveying = left > 0; !r.surveying && r.Leads && r.Epoch == epoch && slices.Equal(members, r.Def.Members) &&
				!r.Sealing && r.Role != core.RoleFenced && r.Memory.AbortedBelow(lowest) >= abortedMin {
				_ = r.Propose(offsetEntry(core.EntryCleaned, lowest)) // otherwise, the next checkpoint tries again
			}
		}
		for _, o := range members {
			if o.Disk != m.Self.Disk && r.Memory.AbortedBelow(lowest) >= abortedMin {
				left++
				m.RPC.Survey(o.Node, &core.SurveyAsk{Stream: r.ID, Cleaned: true}, rpc.Timeout, answered)
			}
		}
		answered(core.Survey{Cleaned: lowest}, nil)
	})
}

// Compacted returns the offset below which this disk has no records of aborted transactions, or 0 if the log may be
// about to be replaced.
func (m *Manager) Compacted(r *Replica, done func(core.Offset)) {
	checkpoint := r.Checkpoint
	unstable := func() bool {
		return r.Installing() || r.Blocked() || r.Rebuild.CatchingUp() || r.Corrupt || r.Dropped || r.Checkpoint != checkpoint
	}
	if unstable() {
		done(0)
		return
	}
	m.Loop.Load(core.Load{Stream: r.ID, Cleaned: true}, func(found []core.Entry, err error) {
		if err != nil || len(found) != 1 || unstable() {
			done(0)
		} else {
			done(found[0].Base)
		}
	})
}

// Tiered reports whether a stream uploads its records, or has done so.
func (r *Replica) Tiered() bool { return r.Def.Keep.Tier.Upload || r.Memory.Manifest() != nil }

// TierFigures returns the state of a tiered stream, without what only the disk knows.
func (r *Replica) TierFigures() *core.TierFigures {
	return &core.TierFigures{Stream: r.Def, Manifest: r.Memory.Manifest(), LocalStart: r.LocalStart(), Stable: r.Stable(), Committed: r.Readable()}
}

// Polled reports whether the result of a poll includes this replica.
func (r *Replica) Polled(poll *core.TierPoll) bool {
	return r.Leads && r.Def != nil && r.Queue == nil && (r.Tiered() || poll.Also != nil && poll.Also(r.Def))
}

// UpdateManifest executes a request for a stream that this node leads. It discards the objects only if all replicas have
// the same records on their disks, because a rebuilt replica needs the objects until its backfill is complete.
func (m *Manager) UpdateManifest(req *core.TierRequest, done func(*core.TierFigures, error)) {
	r := m.Replicas.Get(req.Stream)
	if req.Update == nil || req.Update.Op != core.ManifestDiscard || r == nil || !r.Memory.Manifest().HasObjects() {
		m.update(req, m.Loop.Now.Mono+rpc.Timeout, done)
		return
	}
	failure := r.Fail("delete remote history", core.Unavailable, "")
	left, lowest, rebuilt := len(r.Def.Members), r.LocalStart(), core.NodeID(0)
	for _, o := range r.Def.Members {
		answered := func(v core.Survey, err error) {
			if err != nil {
				failure.Detail = fmt.Sprintf("waiting for the replica on node %d", o.Node)
			} else if lowest = min(lowest, v.LocalStart); v.LocalStart > req.Trim {
				req.Trim, rebuilt = v.LocalStart, o.Node
			}
			switch left--; {
			case left > 0:
			case failure.Detail != "":
				done(nil, failure)
			case req.Trim > max(lowest, r.FirstOffset()):
				failure.Detail = fmt.Sprintf("waiting for the replica on node %d to copy the records below offset %d from another replica", rebuilt, req.Trim)
				done(nil, failure)
			default:
				m.update(req, m.Loop.Now.Mono+rpc.Timeout, done)
			}
		}
		if ask := (&core.SurveyAsk{Stream: r.ID, Here: true}); o.Node == m.Self.Node {
			m.Survey(ask, answered)
		} else {
			m.RPC.Survey(o.Node, ask, rpc.Timeout, answered)
		}
	}
}

// update waits for this node to lead, because the request may wake a Raft group, which then holds an election.
func (m *Manager) update(req *core.TierRequest, until core.Time, done func(*core.TierFigures, error)) {
	r := m.Replicas.Get(req.Stream)
	switch err := m.propose(r, req); {
	case err == nil:
		r.WhenCommitted(local.CommitWait{Op: tierOp, Index: r.Log.Tail().Last(), Timeout: rpc.Timeout, Done: func(err *core.Error) {
			if err != nil {
				done(nil, err)
			} else {
				done(r.TierFigures(), nil)
			}
		}})
	case r != nil && core.LeaderUnavailable(err) && m.Loop.Now.Mono < until:
		m.Loop.After(rpc.RetryDelay, func() { m.update(req, until, done) })
	default:
		done(nil, err)
	}
}

func (m *Manager) propose(r *Replica, req *core.TierRequest) *core.Error {
	u, trim := req.Update, req.Trim
	switch {
	case r == nil || !r.Leads:
		return m.Meta.NotLeader(tierOp, req.Stream)
	case !r.Steady() || r.Sealing || !m.Lease.Authoritative(r.Base()):
		return r.Fail(tierOp, core.Unavailable, "the leader is not ready")
	case u == nil && trim == 0:
		return nil
	case m.Meta.Paused(r.Base()):
		return metadata.ErrPaused(tierOp, r.Base())
	case r.Role == core.RoleFenced:
		return r.NotWritable(tierOp)
	case trim > r.Next || u != nil && !r.accepts(u):
		return r.Fail(tierOp, core.Conflict, "the log or the manifest has changed")
	case u != nil && u.Op == core.ManifestDiscard:
		trim = max(trim, r.Appended().Manifest().Local)
	}
	var entries []core.Entry
	if trim > r.FirstOffset() {
		entries = append(entries, offsetEntry(core.EntryTrim, trim))
	}
	if u != nil && r.Appended().Manifest().ReopenedBy(u) {
		end := core.ManifestUpdate{Op: core.ManifestClose, Directory: u.Directory}
		entries = append(entries, core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, end.Fields)})
	}
	if u != nil {
		entries = append(entries, core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, u.Fields)})
	}
	return core.AsError(tierOp, r.ProposeUrgent(entries))
}

// accepts reports whether an update fits the whole log of a leader.
func (r *Replica) accepts(u *core.ManifestUpdate) bool {
	manifest, tier := r.Appended().Manifest(), r.Def.Keep.Tier
	switch _, fits := manifest.Updated(u); {
	case !fits && !manifest.ReopenedBy(u), r.Queue != nil, u.Object != nil && r.Loop.Now.Wall-u.Object.Created > uploadAgeMaxMs:
		return false
	case u.Op == core.ManifestAdd: // an unclean election may have replaced the entries that were uploaded
		return !r.Def.Keep.Compact && u.LastIndex <= r.Applied && r.Appended().EpochAt(u.LastIndex) == u.LastEpoch &&
			(manifest.HasObjects() || u.Object.Base >= r.Start)
	}
	return u.Op != core.ManifestDiscard || !manifest.HasObjects() || tier.Discard && !tier.Upload
}
