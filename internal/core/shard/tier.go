package shard

import (
	"encoding/binary"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/stream"
	"trine/internal/core/wire"
)

// This file maintains the manifests of tiered streams. Package service/tier reads and writes the objects.
//
// copyOf.start is the first offset that a replica's disk may have. While the manifest has objects, the stream begins
// at the manifest's Start instead, and the disk applies no retention. It deletes uploaded records only when a
// checkpoint moves its start, so the manifest that covers them cannot be rolled back without replacing the replica.

const (
	tierOp = "update manifest"

	// uploadAgeMaxMs is how long after the start of an upload its object can be added to the manifest. Older objects
	// that are not listed can therefore be deleted.
	uploadAgeMaxMs = 3_600_000
)

// firstOffset returns the first offset that clients can read.
func (c *copyOf) firstOffset() core.Offset {
	if m := c.mem.Manifest(); m.HasObjects() {
		return m.Start
	}
	return c.start
}

// localStart returns the first offset that is read from this replica.
func (c *copyOf) localStart() core.Offset {
	if m := c.mem.Manifest(); m != nil {
		return max(c.start, m.Local)
	}
	return c.start
}

// isRemote reports whether an offset is read from the bucket.
func (c *copyOf) isRemote(o core.Offset) bool {
	m := c.mem.Manifest()
	return m.HasObjects() && o >= m.Start && o < min(c.localStart(), m.End)
}

// lags reports whether a replica's disk lacks an offset that its manifest may list only after further entries.
func (c *copyOf) lags(o core.Offset) bool {
	if o >= c.start || o < 0 || c.ready || c.isRemote(o) {
		return false
	}
	m := c.mem.Manifest()
	return (m.HasObjects() || c.def.Keep.Tier.Upload) && (m == nil || o >= m.Start)
}

// referToBucket answers a read of a remote offset with its object, and with the next one for reading ahead.
func (c *copyOf) referToBucket(from core.Offset, a *core.ReadAnswer) {
	m := c.mem.Manifest()
	objects := core.ObjectsFrom(m.Objects, from)
	if objects = objects[:min(len(objects), 2)]; !c.isRemote(objects[len(objects)-1].Base) {
		objects = objects[:1]
	}
	a.Remote = &core.Remote{Directory: m.Directory, Start: m.Start, Objects: objects}
	a.Err = &core.Error{Op: "read", Name: c.def.Name, Kind: core.Unavailable, Detail: "the records are in tiered storage"}
}

// remoteCandidates returns the objects that may have a better result for a search by timestamp than the local one, or
// nil.
func (c *copyOf) remoteCandidates(f *core.Find, local core.Found) *core.Remote {
	m := c.mem.Manifest()
	if !m.HasObjects() {
		return nil
	}
	least := f.Stamp
	if f.Kind == core.FindLastest {
		least = max(local.Stamp, 0)
	}
	var objects []core.TierObject
	for _, o := range m.Objects {
		if o.MaxStamp >= least && c.isRemote(max(o.Base, m.Start)) {
			objects = append(objects, o)
		}
	}
	if objects == nil {
		return nil
	}
	return &core.Remote{Directory: m.Directory, Start: m.Start, Objects: objects}
}

// tierFigures returns the figures of a stream that this node leads, without those that only the disk knows.
func (c *copyOf) tierFigures() *core.TierFigures {
	return &core.TierFigures{Stream: c.def, Manifest: c.mem.Manifest(), LocalStart: c.localStart(), Stable: c.stable(),
		Committed: c.readable()}
}

// usesTier reports whether a stream uploads its records, or has done so.
func (c *copyOf) usesTier() bool { return c.def.Keep.Tier.Upload || c.mem.Manifest() != nil }

// listTiered returns the figures of the tiered streams that this node leads. It wakes none of them.
func (s *Shard) listTiered(poll *core.TierPoll) (all []*core.TierFigures) {
	s.uploadsStalled = poll.Stalled
	for _, c := range s.list {
		if c.leads && c.def != nil && c.q == nil && (c.usesTier() || poll.Also != nil && poll.Also(c.def)) {
			all = append(all, c.tierFigures())
		}
	}
	return all
}

// requestTier carries out a core.TierRequest. It waits for this node to lead, because the request may wake a Raft
// group, which then holds an election.
func (s *Shard) requestTier(r *core.TierRequest, until core.Time, done func(*core.TierFigures, error)) {
	c := s.copies[r.Stream]
	err := s.proposeTier(c, r)
	switch {
	case err == nil:
		s.whenCommitted(c, commitWait{op: tierOp, index: c.rep.Tail().Last(), done: func(err *core.Error) {
			if err != nil {
				done(nil, err)
				return
			}
			done(c.tierFigures(), nil)
		}})
	case c != nil && core.LeaderUnavailable(err) && s.now.Mono < until:
		s.timers.Add(s.now.Mono+20*core.Millisecond, func() { s.requestTier(r, until, done) })
	default:
		done(nil, err)
	}
}

// prepareDiscard lets a request discard the objects only if all replicas have the same records on their disks, and
// makes it delete the others. A rebuilt replica needs the objects until its backfill is complete.
func (s *Shard) prepareDiscard(r *core.TierRequest, done func(error)) {
	c := s.copies[r.Stream]
	if r.Update == nil || r.Update.Op != core.ManifestDiscard || c == nil || !c.mem.Manifest().HasObjects() {
		done(nil)
		return
	}
	failure := &core.Error{Op: "delete remote history", Name: c.def.Name, Kind: core.Unavailable}
	left, lowest, rebuilt := len(c.def.Members), c.localStart(), core.NodeID(0)
	for _, m := range c.def.Members {
		answered := func(v core.Survey, err error) {
			if err != nil {
				failure.Detail = fmt.Sprintf("waiting for the replica on node %d", m.Node)
			} else if lowest = min(lowest, v.LocalStart); v.LocalStart > r.Trim {
				r.Trim, rebuilt = v.LocalStart, m.Node
			}
			switch left--; {
			case left > 0:
			case failure.Detail != "":
				done(failure)
			case r.Trim > max(lowest, c.firstOffset()):
				failure.Detail = fmt.Sprintf("waiting for the replica on node %d to copy the records below offset %d from "+
					"another replica", rebuilt, r.Trim)
				done(failure)
			default:
				done(nil)
			}
		}
		if ask := (&core.SurveyAsk{Stream: c.id, Here: true}); m.Node == s.cfg.Self.Node {
			s.survey(ask, answered)
		} else {
			id := s.request(m.Node, ask, told(answered, core.Survey{}))
			s.timers.Add(s.now.Mono+errandWait, func() { s.unanswered(id) })
		}
	}
}

// surveyedStart returns core.Survey.LocalStart. It includes the records that a running catch-up omits.
func (c *copyOf) surveyedStart() core.Offset {
	switch {
	case c.filling != nil && c.filling.transfer.Start > 0:
		return max(c.localStart(), c.filling.transfer.Start)
	case c.mem.Manifest().HasObjects():
		return c.localStart()
	}
	return 0
}

// proposeTier checks that c can answer r, and appends r's entries.
func (s *Shard) proposeTier(c *copyOf, r *core.TierRequest) *core.Error {
	switch {
	case s.version < core.TierVersion:
		return core.NeedsVersion(tierOp, core.TierVersion)
	case c == nil || !c.leads || c.def == nil:
		return s.notLeader(tierOp, r.Stream)
	case !c.steady() || c.sealing != nil || !s.certain(c):
		return &core.Error{Op: tierOp, Name: c.def.Name, Kind: core.Unavailable, Detail: "the leader is not ready"}
	case r.Update == nil && r.Trim == 0:
		return nil
	case s.paused(c):
		return errPaused(tierOp, c)
	case c.role == core.RoleFenced:
		return c.notWritable(tierOp)
	case r.Trim > c.next || r.Update != nil && !s.acceptsUpdate(c, r.Update):
		return &core.Error{Op: tierOp, Name: c.def.Name, Kind: core.Conflict, Detail: "the log or the manifest has changed"}
	}
	trim := r.Trim
	if r.Update != nil && r.Update.Op == core.ManifestDiscard {
		trim = max(trim, s.memory(c).Manifest().Local)
	}
	var entries []core.Entry
	if trim > c.firstOffset() {
		entries = append(entries, core.Entry{Kind: core.EntryTrim, Data: binary.BigEndian.AppendUint64(nil, uint64(trim))})
	}
	if r.Update != nil && s.memory(c).Manifest().ReopenedBy(r.Update) {
		end := core.ManifestUpdate{Op: core.ManifestClose, Directory: r.Update.Directory}
		entries = append(entries, core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, end.Fields)})
	}
	if r.Update != nil {
		entries = append(entries, core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, r.Update.Fields)})
	}
	return core.AsError(tierOp, s.proposeAll(c, entries))
}

// acceptsUpdate reports whether an update fits the whole log of a leader.
func (s *Shard) acceptsUpdate(c *copyOf, u *core.ManifestUpdate) bool {
	mem := s.memory(c)
	m := mem.Manifest()
	if _, fits := m.Updated(u); !fits && !m.ReopenedBy(u) || c.q != nil {
		return false
	}
	if u.Object != nil && s.now.Wall-u.Object.Created > uploadAgeMaxMs {
		return false
	}
	switch tier := c.def.Keep.Tier; u.Op {
	case core.ManifestAdd: // an unclean election may have replaced the entries that were uploaded
		return !c.def.Keep.Compact && u.LastIndex <= c.done && mem.EpochAt(u.LastIndex) == u.LastEpoch &&
			(m.HasObjects() || u.Object.Base >= c.start)
	case core.ManifestDiscard:
		return !m.HasObjects() || tier.Discard && !tier.Upload
	}
	return true
}

// followManifest updates the disk's rules when a stream gets its first object, or loses its last one.
func (s *Shard) followManifest(c *copyOf) {
	if has := c.mem.Manifest().HasObjects(); has != c.hasObjects {
		c.hasObjects = has
		s.writeRules(c, 0)
	}
}

// withStart returns a message whose checkpoint starts at the given offset.
func withStart(m *core.Replicate, start core.Offset) *core.Replicate {
	if start = min(start, m.Checkpoint.Next); start == m.Checkpoint.Start {
		return m
	}
	message, cp := *m, *m.Checkpoint
	message.Checkpoint, cp.Start = &cp, start
	return &message
}

// releaseForSpace lets a full disk delete the records that a committed state has released, although the disk has no
// room to store that state. It is the replica's own state in memory, or that of its leader's checkpoint.
func (s *Shard) releaseForSpace(c *copyOf, state *stream.Memory) {
	if m := state.Manifest(); m.HasObjects() && c.lastCheckpoint != nil && state.EpochAt(c.done) == c.doneEpoch {
		c.start = max(c.start, min(m.Local, c.lastCheckpoint.Next))
		s.out.Writes = append(s.out.Writes, core.Write{ID: s.id(), Stream: c.id, Road: c.road, Trim: c.start})
	}
}
