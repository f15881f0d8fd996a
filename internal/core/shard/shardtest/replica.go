package shardtest

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/storage"
	"trine/internal/core/wire"
)

// Log is a replica's log with a real tail. It reports the status that the test sets, and records the other calls.
type Log struct {
	replica.Copy
	State     replica.Status // Last and LogEnd follow the tail
	Followers []replica.Progress
	Disks     []core.DiskID // of the voters
	Refusal   error         // of Propose
	Yielding  bool
	calls     []string
}

// Calls returns the recorded calls since the last one, such as "Yield 20".
func (l *Log) Calls() (calls []string) {
	calls, l.calls = l.calls, nil
	return calls
}

func (l *Log) record(call ...any) {
	l.calls = append(l.calls, strings.TrimSpace(fmt.Sprintln(call...)))
}

// Status implements replica.Copy, as do the following methods.
func (l *Log) Status() replica.Status {
	l.State.Last, l.State.LogEnd = l.Tail().Last(), l.Tail().Next()
	return l.State
}

func (l *Log) Progress(core.Time) []replica.Progress  { return l.Followers }
func (l *Log) Voters() []core.DiskID                  { return l.Disks }
func (l *Log) Votes(d core.DiskID) bool               { return slices.Contains(l.Disks, d) }
func (l *Log) Yields() bool                           { return l.Yielding }
func (l *Log) Step(core.Time, *core.Replicate)        { l.record("Step") }
func (l *Log) Announce(core.Time)                     { l.record("Announce") }
func (l *Log) Campaign(core.Time)                     { l.record("Campaign") }
func (l *Log) Confirm(core.Time, uint64)              { l.record("Confirm") }
func (l *Log) Persisted(id uint64)                    { l.record("Persisted", id) }
func (l *Log) Hurt(_ core.Time, hurt bool)            { l.record("Hurt", hurt) }
func (l *Log) Yield(_ core.Time, d core.DiskID)       { l.record("Yield", d) }
func (l *Log) ForceYield()                            { l.record("ForceYield") }
func (l *Log) Reconnected(_ core.Time, d core.DiskID) { l.record("Reconnected", d) }
func (l *Log) Wished(c replica.InSyncChange, ok bool) { l.record("Wished", c.Disk, ok) }
func (l *Log) Forget(core.Time, core.DiskID)          { l.State.Leader = 0 }
func (l *Log) Assign(core.Time, replica.Assignment)   {}

func (l *Log) Propose(now core.Time, entries []core.Entry) error {
	if l.Refusal != nil {
		return l.Refusal
	}
	err := l.Copy.Propose(now, entries)
	for rd := new(replica.Ready); l.Ready(rd); {
		for _, w := range rd.Writes {
			l.Copy.Persisted(w.ID)
		}
	}
	return err
}

// Replica is a replica of a Node. It implements storage.Rebuild with its three flags.
type Replica struct {
	*storage.Replica
	Log                                      *Log
	IsCatchingUp, IsInterrupted, IsReplacing bool
	node                                     *Node
}

// CatchingUp, Interrupted and Replacing implement storage.Rebuild.
func (r *Replica) CatchingUp() bool  { return r.IsCatchingUp }
func (r *Replica) Interrupted() bool { return r.IsInterrupted }
func (r *Replica) Replacing() bool   { return r.IsReplacing }

func (n *Node) open(base *local.Replica) *Replica {
	self := []core.Member{{Node: 1, Disk: Disk(1), InSync: true}}
	tail := replica.NewFollowing(replica.Config{Stream: base.ID, Self: Disk(1), Gen: 1, Policy: core.Single(core.FlushEach), Members: self}, nil)
	tail.Assign(n.Loop.Now.Mono, replica.Assignment{Gen: 1, Epoch: 1, Leader: Disk(1), Members: self, Policy: core.Single(core.FlushEach)})
	r := &Replica{node: n, Log: &Log{Copy: tail, State: replica.Status{Epoch: 1, MinOK: true, Caught: true, Level: true}}}
	for _, m := range n.Meta.Members(base) {
		r.Log.Disks, r.Log.Followers = append(r.Log.Disks, m.Disk), append(r.Log.Followers, replica.Progress{Disk: m.Disk, InSync: true})
	}
	stored, _ := n.Writer.Open(base, r, &core.Recovered{})
	base.Log, r.Replica = r.Log, &stored
	return r
}

// Follower returns an empty replica of a new stream on some nodes.
func (n *Node) Follower(d core.Definition, at ...core.NodeID) *Replica {
	def := n.Define(d, at...)
	r := n.open(new(n.Group.Open(def.ID, def, false)))
	r.Log.State.Leader = Disk(at[0])
	n.Take()
	return r
}

// Leader is like Follower, but the replica is a ready leader.
func (n *Node) Leader(d core.Definition, at ...core.NodeID) *Replica {
	r := n.Follower(d, at...)
	r.Elect()
	return r
}

// Elect makes the replica a ready leader that needs no confirmation during the current lease.
func (r *Replica) Elect() {
	r.Log.State.Leads, r.Log.State.Leader, r.Log.State.Confirmed = true, Disk(1), r.node.Lease.Number()
	r.Lead(new(r.Log.Status()), r.node.Lease.Number())
	r.BecomeReady()
}

// Commit flushes, commits and applies the whole log.
func (r *Replica) Commit() {
	r.Log.State.Persisted, r.Log.State.Committed = r.Log.Tail().Last(), r.Log.Tail().Last()
	r.ApplyAll()
}

// ApplyAll applies the whole log, whether it is committed or not.
func (r *Replica) ApplyAll() {
	for t := r.Log.Tail(); r.Applied < t.Last(); r.Log.Applied(r.Applied) {
		r.node.Writer.Apply(r.Replica, t.Entry(r.Applied+1))
	}
}

// Batch returns a batch of a node's session with one record for each value.
func Batch(session core.Session, sequence int32, stamp core.Stamp, values ...string) []byte {
	var b record.Builder
	b.Reset(session, sequence, stamp)
	for _, v := range values {
		b.Add(&core.Record{Stamp: -1, Value: []byte(v)})
	}
	return b.Finish()
}

// Add appends and commits one batch, and returns its entry.
func (r *Replica) Add(values ...string) core.Entry {
	batch := Batch(core.SessionOf(99), int32(r.Log.Tail().Next()), r.Loop.Now.Wall, values...)
	e := []core.Entry{{Kind: core.EntryBatch, Count: int32(len(values)), Data: batch}}
	if err := r.Propose(e...); err != nil {
		r.node.T.Fatal(err)
	}
	r.Commit()
	return e[0]
}

// DropTail completes a checkpoint, which removes the applied entries from memory.
func (r *Replica) DropTail() {
	r.Checkpoint = r.BeginCheckpoint()
	r.CancelCheckpoint()
	r.Log.Compact(r.Checkpoint, r.Checkpoint.Index)
}

// FillDisk makes the disk reject a write of the replica.
func (r *Replica) FillDisk() {
	r.Submit(storage.Write{})
	r.node.Writer.Failed(r.node.Take().Writes[0].ID, &core.Error{Kind: core.Full})
	r.node.Take()
}

// Upload lists the records below an offset in the manifest, and releases those below another.
func (r *Replica) Upload(end, released core.Offset) {
	for _, u := range []core.ManifestUpdate{
		{Op: core.ManifestOpen, Directory: "d"},
		{Op: core.ManifestAdd, Directory: "d", Object: &core.TierObject{ID: 1, Next: end, Bytes: 100, MaxStamp: r.Loop.Now.Wall}},
		{Op: core.ManifestRelease, Directory: "d", Local: released},
	} {
		_ = r.Propose(core.Entry{Kind: core.EntryTier, Data: wire.Append(nil, u.Fields)})
	}
	r.Commit()
}

// Table implements local.Table for replicas that are added in the order of their IDs.
type Table[R any] struct {
	ids  []core.StreamID
	list []*R
}

// Add adds a replica, and returns it.
func (t *Table[R]) Add(id core.StreamID, r *R) *R {
	t.ids, t.list = append(t.ids, id), append(t.list, r)
	return r
}

// Get implements local.Table.
func (t *Table[R]) Get(id core.StreamID) *R {
	if i := slices.Index(t.ids, id); i >= 0 && id != core.CatalogStream {
		return t.list[i]
	}
	return nil
}

// All implements local.Table.
func (t *Table[R]) All() iter.Seq[*R] { return slices.Values(t.list) }

// Walk implements local.Table, without a budget.
func (t *Table[R]) Walk(_ local.Task, visit func(*R), done func()) {
	t.Notify(visit)
	if done != nil {
		done()
	}
}

// Notify implements local.Table, without a budget.
func (t *Table[R]) Notify(notice func(*R)) {
	for _, r := range t.list {
		notice(r)
	}
}
