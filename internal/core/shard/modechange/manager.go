package modechange

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/storage"
)

const (
	sealWait     = 40 * core.Millisecond // for all reachable replicas to have a committed seal
	halfWait     = core.Second           // the same if only half of the replicas have it
	forcedEpochs = 1 << 10               // a forced election skips these, because clients may know epochs that its replica does not
)

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	Forced    bool // it ignores its Raft group
	seal      *seal
	refusedAt core.Time
}

// seal is the last entry of a generation, as appended by the current leader.
type seal struct {
	index             core.Index
	committedAt       core.Time
	proposed          bool
	flushing, flushed bool
}

// StepDown forgets the seal. The next leader appends its own, which keeps any entries that follow this one.
func (r *Replica) StepDown() { r.seal = nil }

// Manager changes the modes of one node's replicas, in control steps.
type Manager struct {
	env.Env
	replicas local.Table[Replica]
	sync     func(done func(error))
	forcing  bool // a command of a forced election is in flight
}

// New returns a manager. sync waits for the latest metadata.
func New(e env.Env, replicas local.Table[Replica], sync func(func(error))) Manager {
	return Manager{Env: e, replicas: replicas, sync: sync}
}

// Advance continues a leader's change of its mode, if there is one.
func (m *Manager) Advance(r *Replica) {
	if !r.Leads || r.Def == nil || !r.Def.Changing || !r.HasInherited() || r.seal == nil && !r.appendSeal() {
		return
	}
	s, now := r.seal, r.Now()
	if s.proposed || r.Applied < s.index {
		return
	}
	if s.committedAt == 0 {
		s.committedAt = now
		r.Loop.After(sealWait, r.Mark)
		r.Loop.After(halfWait, r.Mark)
	}
	members, sealed, waiting := slices.Clone(r.Def.Members), 0, false
	for _, p := range r.Log.Progress(now) { // Raft can commit the seal before the leader itself has stored it
		if i := slices.IndexFunc(members, func(o core.Member) bool { return o.Disk == p.Disk }); i < 0 {
			continue
		} else if members[i].InSync = p.Match >= s.index; members[i].InSync {
			sealed++
		} else {
			waiting = waiting || m.Peers.Reachable(members[i].Node)
		}
	}
	next, _ := m.Meta.Catalog.Target(r.ID)
	if r.Def.Role == core.RoleOwn && sealed < min(r.Def.Policy.VotersToBegin(next), len(members)) {
		return
	}
	half, waited := 2*sealed == len(members), now-s.committedAt
	if 2*sealed < len(members) || waiting && (waited < sealWait || half && waited < halfWait) {
		return
	}
	if half && r.Flush == core.FlushLazy && !s.flushed {
		r.flushSeal()
		return
	}
	s.proposed = true
	change := catalog.KindChange{Stream: r.ID, Gen: r.Gen, Seal: s.index, Floor: r.Epoch, Members: members}
	m.Proposer.Propose(catalog.Changed(change), metadata.Outcome("change replication mode", func(err error) {
		if err != nil && r.seal == s {
			m.Loop.Warn("replication mode change failed; retrying", "stream", r.Name(), "err", err)
			s.proposed = false
		}
	}))
}

// flushSeal flushes the leader's log. It may become the only voter, so a power failure must not take entries from it that
// another replica has committed.
func (r *Replica) flushSeal() {
	s := r.seal
	if s.flushing || r.Log.Status().Persisted < s.index {
		return
	}
	s.flushing = true
	r.Submit(storage.Write{Write: core.Write{Sync: true}, Done: func() {
		s.flushed = true
		r.Mark()
	}})
}

func (r *Replica) appendSeal() bool {
	r.PrepareHandover(false)
	e := []core.Entry{{Kind: core.EntrySeal}}
	if r.refusedAt == r.Now() || r.Propose(e...) != nil {
		r.refusedAt = r.Now() // the next tick tries again
		return false
	}
	r.seal = &seal{index: e[0].Index}
	r.Loop.Info("sealed log for a replication mode change", "stream", r.Name(), "index", e[0].Index)
	return true
}

// Finish ends a replica's generation after the metadata has begun the next one. It calls apply for the entries that
// this has committed, and returns what the new log starts from, and its last index.
func (m *Manager) Finish(r *Replica, apply func(*core.Entry)) (rec *core.Recovered, last core.Index) {
	t, seal := r.Log.Tail(), m.Meta.Catalog.Seal(r.ID)
	counts, others := false, 0
	for _, o := range m.Meta.Catalog.First(r.ID) {
		if o.Disk == m.Self.Disk {
			counts = o.InSync
		} else if o.InSync {
			others++
		}
	}
	r.Forced, last = false, min(t.Last(), r.Applied)
	if e := t.Entry(seal); t.Last() >= seal && counts && (others == 0 || e != nil && e.Kind == core.EntrySeal && e.Gen == r.Gen) {
		for last = seal; r.Applied < seal; {
			apply(t.Entry(r.Applied + 1))
		}
	}
	from := t.First()
	if r.Checkpoint != nil {
		from = max(from, r.Checkpoint.Index+1)
	}
	return &core.Recovered{Stream: r.ID, Checkpoint: r.Checkpoint, Start: r.Start, State: core.HardState{Commit: r.Applied},
		Tail: append([]core.Entry(nil), t.Slice(from, last, 1<<62)...)}, last
}

// Truncate removes the recovered entries that follow the seal of an earlier generation. It returns the first of their
// indexes, or 0.
func (m *Manager) Truncate(def *core.Stream, rec *core.Recovered) (cut core.Index) {
	seal := m.Meta.Catalog.Seal(def.ID)
	if i := slices.IndexFunc(rec.Tail, func(e core.Entry) bool { return e.Gen < def.Gen && e.Index > seal }); i >= 0 {
		cut, rec.Tail = rec.Tail[i].Index, rec.Tail[:i:i]
	}
	return cut
}

// Remains reports what this node's replica of a Raft group has, and which of the other voters are alive.
func (m *Manager) Remains(name string, done func(core.Remains, error)) {
	m.sync(func(err error) {
		if err != nil {
			done(core.Remains{}, err)
		} else {
			done(m.remains(name))
		}
	})
}

func (m *Manager) remains(name string) (result core.Remains, err error) {
	def := m.Meta.Catalog.ByName(name)
	if def == nil {
		return result, &core.Error{Op: "elect", Name: name, Kind: core.NotExist}
	}
	r := m.replicas.Get(def.ID)
	switch {
	case !def.Policy.Raft():
		return result, &core.Error{Op: "elect", Name: name, Kind: core.Invalid,
			Detail: "cannot start an election because the replication mode does not use Raft"}
	case r == nil || r.Witness:
		return result, &core.Error{Op: "elect", Name: name, Kind: core.NotExist, Detail: "no replica on this node"}
	}
	st := r.Log.Status()
	result = core.Remains{Index: st.Last, Held: r.Readable(), End: st.LogEnd, Partly: r.Rebuild.CatchingUp() || r.Rebuild.Interrupted()}
	result.Epoch, _ = r.Log.Tail().EpochAt(st.Last)
	for _, d := range r.Log.Voters() {
		switch n := m.Meta.NodeWithDisk(d); {
		case n.Node == 0 || n.Removed || d == m.Self.Disk:
		case n.Alive:
			result.Living = append(result.Living, n.Node)
		default:
			result.Away = append(result.Away, n.Node)
		}
		result.Votes++
	}
	if st.Leader != 0 && m.Peers.DiskReachable(st.Leader) && result.Elects(1+len(result.Living)) {
		result.Leader = m.Peers.NodeOf(st.Leader) // a quiesced leader does not notice that its majority is gone
	}
	slices.Sort(result.Living)
	slices.Sort(result.Away)
	return result, nil
}

// NeedsForce reports whether an election, which may be nil, concerns a Raft group.
func (m *Manager) NeedsForce(e *core.Elect) bool {
	return e != nil && m.Meta.Catalog.ByName(e.Stream) != nil && m.Meta.Catalog.ByName(e.Stream).Policy.Raft()
}

// Force makes this node's replica of a Raft group continue without the others.
func (m *Manager) Force(e *core.Elect, done func(error)) {
	m.sync(func(err error) {
		r, missing := m.remains(e.Stream)
		if err == nil && e.Node != m.Self.Node {
			err = core.Fail("elect", core.Invalid, "send this request directly to node %d", e.Node)
		}
		if why := r.Refuses(e.Force); err == nil && missing == nil && why != "" {
			err = &core.Error{Op: "elect", Name: e.Stream, Kind: core.Conflict, Detail: why}
		}
		if err = cmp.Or(err, missing); err != nil {
			done(err)
			return
		}
		def := m.Meta.Catalog.ByName(e.Stream)
		m.Loop.Warn("forcing this replica to become leader without the rest of its Raft group", "stream", def.Name,
			"complete_to", r.Held, "end", r.End)
		m.put(catalog.GoesAlone(def, m.Self.Disk), done)
	})
}

func (m *Manager) put(changes []core.Change, done func(error)) {
	for i := range changes {
		changes[i].Copied = true // elections also work while the metadata is read-only
	}
	m.Proposer.Propose(catalog.Put(m.Self, changes), metadata.Outcome("elect", done))
}

// Tick continues the forced elections, one command at a time. It must be called for each heartbeat.
func (m *Manager) Tick() {
	if !m.Meta.Member || m.forcing {
		return
	}
	done := func(error) { m.forcing = false }
	for _, a := range m.Meta.Catalog.Alones() {
		switch def, r := m.Meta.Catalog.Stream(a.Stream), m.replicas.Get(a.Stream); {
		case m.forcing:
		case def == nil || def.Policy.Raft() && !def.Changing:
			if m.forcing = m.Meta.Replica.Leads; m.forcing {
				m.put(a.Ended(nil), done)
			}
		case def.Changing && def.Gen == a.Gen && a.Disk == m.Self.Disk && r != nil:
			m.leaveGroup(r)
		case !def.Changing && r != nil && r.Leads:
			m.forcing = true
			m.put(a.Ended(def), done)
		}
	}
}

// leaveGroup ends a generation where the replica's log ends, once all of that is on the disk.
func (m *Manager) leaveGroup(r *Replica) {
	remains, err := m.remains(r.Name())
	st := r.Log.Status()
	if r.Forced = err == nil && remains.Leader == 0; !r.Forced || st.Persisted < st.Last || r.Blocked() {
		return
	}
	m.forcing = true
	change := catalog.KindChange{Stream: r.ID, Gen: r.Gen, Seal: st.Last, Floor: max(st.Epoch, r.Def.Epoch) + forcedEpochs,
		Members: []core.Member{{Node: m.Self.Node, Disk: m.Self.Disk, InSync: true}}}
	m.Proposer.Propose(catalog.Changed(change), metadata.Outcome("elect", func(err error) {
		if m.forcing = false; err != nil {
			m.Loop.Warn("forced election failed; retrying", "stream", r.Name(), "err", err)
		}
	}))
}
