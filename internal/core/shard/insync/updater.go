package insync

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
)

// reportInterval is the time between two reports of the same Raft group's voters.
const reportInterval = core.Second

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	reportAt core.Time
}

// Updater collects the changes of one node.
type Updater struct {
	env.Env
	replicas local.Table[local.Replica]
	batch    []catalog.InSyncChange
	awaited  map[catalog.InSyncChange]int // proposed additions, and how often a log has requested each
}

// New returns an updater.
func New(e env.Env, replicas local.Table[local.Replica]) Updater {
	return Updater{Env: e, replicas: replicas, awaited: map[catalog.InSyncChange]int{}}
}

// Request adds a change to the next batch. It may be called in a data step.
func (u *Updater) Request(r *local.Replica, c replica.InSyncChange) {
	change := catalog.InSyncChange{Stream: r.ID, Gen: r.Gen, Epoch: c.Epoch, Disk: c.Disk, Add: c.Add, Conflict: c.Conflict}
	switch p := u.Peers.Get(u.Peers.NodeOf(c.Disk)); {
	case c.Conflict:
		change.Process = u.Self.Incarnation
		r.Loop.Error("the leader lacks committed entries; keeping them", "stream", r.Name(), "leader", r.Def.Leader)
	case c.Add && !r.Raft && p != nil && p.Up:
		change.Process = p.ID.Incarnation // a later process may have lost what this one acknowledged
	case c.Add && !r.Raft:
		r.Log.Wished(c, false)
		return
	}
	r.Loop.Exclusively(func() { u.batch = append(u.batch, change) })
}

// DiskFull removes a follower that cannot write from the in-sync set, if the stream can commit without it.
func (u *Updater) DiskFull(r *local.Replica) {
	if !r.Raft && !r.Leads && r.Def.Policy.Commit == core.CommitInSync && r.Def.InSyncCount() > r.Def.CommitQuorum() {
		u.Request(r, replica.InSyncChange{Epoch: r.Log.Status().Epoch, Disk: u.Self.Disk})
	}
}

// ReportVoters requests the addition of members that a Raft leader has promoted. It reports whether the metadata lists
// any member as not in sync.
func (u *Updater) ReportVoters(r *Replica) (incomplete bool) {
	if !r.Raft || !r.Leads {
		return false
	}
	members := u.Meta.Voters(r.Replica)
	incomplete = slices.ContainsFunc(members, func(m core.Member) bool { return !m.InSync })
	if incomplete && r.Now() >= r.reportAt {
		r.reportAt = r.Now() + reportInterval
		for _, p := range r.Log.Progress(r.Now()) {
			if p.InSync && slices.ContainsFunc(members, func(m core.Member) bool { return m.Disk == p.Disk && !m.InSync }) {
				u.Request(r.Replica, replica.InSyncChange{Epoch: r.Epoch, Disk: p.Disk, Add: true})
			}
		}
	}
	return incomplete
}

// Reconsider makes the leaders on this node contact their out-of-sync followers on a disk that has become usable.
func (u *Updater) Reconsider(d core.DiskID) {
	removed := func(m core.Member) bool { return m.Disk == d && !m.InSync }
	u.replicas.Notify(func(r *local.Replica) {
		if !r.Raft && r.Leads && slices.ContainsFunc(r.Def.Members, removed) {
			r.Log.Reconnected(r.Now(), d)
			r.Mark()
		}
	})
}

// Flush proposes the batch. It refuses at once what the metadata would refuse.
func (u *Updater) Flush() {
	var changes []catalog.InSyncChange
	for _, c := range u.batch {
		if !c.Conflict && (!u.Meta.Member || c.Add && !u.Meta.DiskAlive(c.Disk)) {
			u.complete(c, false)
			continue
		}
		if u.awaited[c] == 0 {
			changes = append(changes, c)
		}
		if needsResult(c) {
			u.awaited[c]++
		}
	}
	if u.batch = u.batch[:0]; len(changes) > 0 {
		u.propose(changes)
	}
}

// needsResult reports whether c adds a follower outside Raft. Its leader's commits wait for that follower until the result
// is known, because a command can still be applied after it has timed out.
func needsResult(c catalog.InSyncChange) bool { return c.Add && c.Process != 0 }

func (u *Updater) propose(changes []catalog.InSyncChange) {
	propose := u.Proposer.Propose
	if slices.ContainsFunc(changes, needsResult) {
		propose = u.Proposer.ProposeUntilApplied
	}
	propose(catalog.UpdateInSync(changes), func(b []byte, err error) {
		result, invalid := catalog.DecodeResult(b)
		slices.Sort(result.IDs)
		for _, c := range changes {
			requests := max(u.awaited[c], 1)
			delete(u.awaited, c)
			if err != nil || invalid != nil {
				continue
			}
			_, refused := slices.BinarySearch(result.IDs, c.Stream)
			for range requests {
				u.complete(c, !refused)
			}
		}
	})
}

func (u *Updater) complete(c catalog.InSyncChange, accepted bool) {
	r := u.replicas.Get(c.Stream)
	if c.Stream == core.CatalogStream {
		r = u.Meta.Replica
	}
	if r != nil {
		r.Log.Wished(replica.InSyncChange{Epoch: c.Epoch, Disk: c.Disk, Add: c.Add}, accepted)
		r.Mark()
	}
}
