package local

import (
	"encoding/binary"
	"iter"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/shard/step"
	"trine/internal/core/stream"
)

// Replica is one replica of a stream on this node.
type Replica struct {
	ID    core.StreamID
	Def   *core.Stream // nil for the cluster metadata
	Gen   core.Generation
	Log   replica.Copy
	Loop  *step.Loop // of the shard that owns it
	group *Group

	Applied      core.Index
	AppliedEpoch core.Epoch
	Next         core.Offset // after the applied entries
	Start        core.Offset // the first offset that the disk may have
	Memory       *stream.Memory
	Queue        *queue.Queue // nil unless the stream is a queue
	Forgotten    int          // increases whenever Memory may have forgotten aborted transactions
	CorruptAt    core.Time
	Leadership

	// The last entry that this process has acknowledged with core.AckLeader. It outlives the leadership.
	AckedAlone      core.Index
	AckedAloneEpoch core.Epoch

	Flush   core.Flush
	Raft    bool
	Witness bool // it stores only indexes and epochs
	Sealed  bool // the last entry of its generation is applied
	Corrupt bool // the disk may lack some of its data
	Dropped bool // it was removed from this node

	marked, awaitsLease, waitsForFlush bool
}

// Table lists the replicas on this node, as the type that a component uses for them.
type Table[R any] interface {
	// Get returns the replica of a stream other than the metadata, or nil.
	Get(core.StreamID) *R
	// All returns the replicas in the order of their IDs, beginning with that of the metadata. Prefer Walk, because
	// a node can have a hundred thousand.
	All() iter.Seq[*R]
	// Walk visits the metadata's replica at once, and the others in as many control steps as the budget requires. It then
	// calls done, which may be nil. If the task is in progress, it adopts the new functions and makes one more pass.
	Walk(task Task, visit func(*R), done func())
	// Notify is like Walk for an event that must keep its order. Each replica that exists now receives it exactly once,
	// at the latest before its next message, request or processing. That can be in a data step.
	Notify(notice func(*R))
}

// Task identifies a walk, so that repeated requests for it do not accumulate.
type Task struct {
	Name string
	Disk core.DiskID // that it concerns, or 0
}

// Group keeps the lists of those replicas of one shard that need attention.
type Group struct {
	loop                       *step.Loop
	control                    *Group // its list of marked replicas is used in control steps
	marked, spare, awaitsLease []*Replica
	wrapLog                    func(replica.Copy) replica.Copy
	leaseWaiters               int // includes those that LeaseRenewed has taken but not marked yet
}

// NewGroup returns the group of a shard. control is that of the control shard.
func NewGroup(l *step.Loop, control *Group) Group { return Group{loop: l, control: control} }

// WrapLogs sets shard.Config.WrapLog.
func (g *Group) WrapLogs(wrap func(replica.Copy) replica.Copy) { g.wrapLog = wrap }

// Open returns a replica without a log. def is nil for the metadata, and witness describes the node.
func (g *Group) Open(id core.StreamID, def *core.Stream, witness bool) Replica {
	r := Replica{ID: id, Def: def, Gen: 1, Raft: true, Flush: core.FlushEach, Loop: g.loop, group: g, Memory: stream.NewMemory()}
	if def != nil {
		r.Raft, r.Gen, r.Flush, r.Witness = def.Policy.Raft(), def.Gen, def.Policy.Flush, witness
		if def.Queue != nil && !witness {
			r.Queue = queue.New(*def.Queue)
		}
	}
	return r
}

// Marked reports whether Process has any work.
func (g *Group) Marked() bool { return len(g.marked) > 0 }

// Process calls work for the marked replicas. Those that are marked again meanwhile remain for the next call.
func (g *Group) Process(work func(*Replica)) {
	marked := g.marked
	g.marked = g.spare
	for _, r := range marked {
		r.marked = false
		work(r)
	}
	g.spare = core.Emptied(marked)
}

// LeaseRenewed marks the replicas that have called AwaitLease.
func (g *Group) LeaseRenewed() {
	if len(g.awaitsLease) == 0 {
		return
	}
	waiting := g.awaitsLease
	g.awaitsLease = nil
	g.loop.InSlices(func() bool {
		waiting[0].awaitsLease = false
		waiting[0].Mark()
		waiting = waiting[1:]
		g.leaseWaiters--
		g.loop.Spend(1)
		return len(waiting) == 0
	})
}

// Marked reports whether the replica waits to be processed in this step.
func (r *Replica) Marked() bool { return r.marked }

// Mark schedules the replica for processing before the step ends.
func (r *Replica) Mark() {
	if g := r.group; !r.marked {
		core.Assert(r.Loop.Out != nil, "a data shard changed a replica that it does not own")
		if r.Loop.Exclusive {
			g = g.control
		}
		r.marked, g.marked = true, append(g.marked, r)
	}
}

// AwaitLease marks the replica when the node has its lease.
func (r *Replica) AwaitLease() {
	if !r.awaitsLease {
		r.awaitsLease, r.group.awaitsLease = true, append(r.group.awaitsLease, r)
		r.group.leaseWaiters++
	}
}

// Base returns r. It lets a type that embeds a Replica indirectly refer to it.
func (r *Replica) Base() *Replica { return r }

// Now returns the time of the current step.
func (r *Replica) Now() core.Time { return r.Loop.Now.Mono }

// Name returns the name of the stream.
func (r *Replica) Name() string {
	if r.Def == nil {
		return "catalog"
	}
	return r.Def.Name
}

// Fail returns an error about the stream.
func (r *Replica) Fail(op string, kind core.Kind, detail string) *core.Error {
	return &core.Error{Op: op, Name: r.Name(), Kind: kind, Detail: detail}
}

// OpenLog creates the state machine that replicates the log. rec is what the disk contains, or nil.
func (r *Replica) OpenLog(cfg replica.Config, rec *core.Recovered) error {
	if !r.Raft {
		r.setLog(replica.NewFollowing(cfg, rec))
		r.Log.Hurt(r.Now(), r.Corrupt)
		return nil
	}
	log, err := replica.NewRaft(cfg, rec)
	if err == nil {
		r.setLog(log)
	}
	return err
}

func (r *Replica) setLog(log replica.Copy) {
	if r.group.wrapLog != nil && r.Def != nil {
		log = r.group.wrapLog(log)
	}
	r.Log = log
}

// Redefine adopts a new version of the stream's metadata.
func (r *Replica) Redefine(def *core.Stream) {
	old := r.Def
	r.Def = def
	if old == nil || def.Policy != old.Policy || def.Epoch != old.Epoch || def.Leader != old.Leader || def.Changing {
		r.SetFlush(def.Policy.Flush)
	}
	if def.Gen > r.Gen {
		r.Raft, r.Gen, r.Sealed = def.Policy.Raft(), def.Gen, false
	}
}

// SetFlush selects the path of the following writes. Only a leader may depart from the policy, and Redefine undoes that
// when its epoch ends.
func (r *Replica) SetFlush(f core.Flush) {
	if f != r.Flush {
		r.Flush = f
	}
}

// Assign passes the stream's members and its leader to the log.
func (r *Replica) Assign(a replica.Assignment) {
	r.Log.Assign(r.Now(), a)
	if r.resolveRole(); r.Queue != nil && r.Def.Queue != nil {
		r.Queue.Set(*r.Def.Queue)
	}
	r.Mark()
}

// AckAlone records that an entry is acknowledged with core.AckLeader.
func (r *Replica) AckAlone(index core.Index) {
	if r.AckedAloneEpoch != r.Epoch || index > r.AckedAlone {
		r.AckedAlone, r.AckedAloneEpoch = index, r.Epoch
	}
}

// Drop records that the replica was removed from this node.
func (r *Replica) Drop() { r.Dropped = true }

// SetCorrupt records that damage was found, or repaired.
func (r *Replica) SetCorrupt(corrupt bool) {
	if r.Corrupt, r.CorruptAt = corrupt, r.Now(); r.Log != nil {
		r.Log.Hurt(r.Now(), corrupt)
	}
}

// SkipsDamage reports whether reads skip corrupt data, because no other replica can replace it.
func (r *Replica) SkipsDamage() bool { return r.Corrupt && len(r.Def.Members) == 1 }

// Restore replaces the applied state with that of a checkpoint. The caller restores the cluster metadata.
func (r *Replica) Restore(cp *core.Checkpoint) (err error) {
	memory := stream.NewMemory()
	if !r.Witness && (cp.Index > 0 || len(cp.Memory) > 0) {
		if memory, err = stream.DecodeMemory(cp.Memory); err != nil {
			return err
		}
	}
	if r.Memory, r.Applied, r.AppliedEpoch, r.Next = memory, cp.Index, cp.Epoch, cp.Next; r.Witness {
		return nil
	}
	r.Forgotten, r.Start = r.Forgotten+1, max(r.Start, cp.Start)
	switch {
	case r.Def == nil || r.Def.Queue == nil:
	case len(cp.Machine) > 0:
		r.Queue, err = queue.Decode(cp.Machine, *r.Def.Queue)
	case cp.Index == 0:
		r.Queue = queue.New(*r.Def.Queue)
	}
	return err
}

// RestoreQueue completes Restore for a checkpoint whose queue is already decoded.
func (r *Replica) RestoreQueue(s *queue.Snapshot) { r.Queue = s.Restore(*r.Def.Queue) }

// StateBytes returns the memory of the stream's producers and of its queue.
func (r *Replica) StateBytes() int {
	bytes := r.Memory.Bytes()
	if r.Queue != nil {
		bytes += r.Queue.Bytes()
	}
	return bytes
}

// Reset discards the applied state.
func (r *Replica) Reset() {
	if r.Memory, r.Applied, r.AppliedEpoch, r.Next = stream.NewMemory(), 0, 0, 0; r.Queue != nil {
		r.Queue = queue.New(*r.Def.Queue)
	}
}

// Apply applies the next entry, and reports whether that has advanced Start. The caller applies metadata commands.
func (r *Replica) Apply(e *core.Entry) (trimmed bool) {
	if e.Index != r.Applied+1 {
		core.Assert(false, "entry %d applied out of order after %d", e.Index, r.Applied)
	}
	if r.Applied, r.AppliedEpoch, r.Next = e.Index, e.Epoch, e.Next(); r.Witness {
		return false
	}
	revision := r.Memory.Revision()
	r.Memory.Append(e)
	switch {
	case e.Kind == core.EntryTrim:
		trimmed = len(e.Data) == 8 && r.trim(core.Offset(binary.BigEndian.Uint64(e.Data)))
	case e.Kind == core.EntryCleaned:
		r.Forgotten++
	case e.Kind == core.EntrySeal:
		r.Sealed = e.Gen == r.Gen
	case e.Kind != core.EntryTier && r.Queue != nil:
		if err := r.Queue.Apply(e); err != nil {
			r.Loop.Error("failed to apply queue entry", "stream", r.Name(), "index", e.Index, "err", err)
		}
	}
	if r.Memory.Revision() != revision {
		r.appended = nil
	}
	return trimmed
}

func (r *Replica) trim(start core.Offset) (advanced bool) {
	roles := r.Memory.Roles()
	if start <= r.Next {
		r.Memory.Trim(start)
		advanced, r.Start, r.Forgotten = start > r.Start, max(r.Start, start), r.Forgotten+1
	}
	if role, _ := roles.Current(r.Def); role == core.RoleFollowing {
		r.Memory.ForgetOpenBelow(start)
		r.appended = nil
	}
	return advanced
}

// SetStart records that the disk has deleted or fetched records.
func (r *Replica) SetStart(start core.Offset) { r.Start = start }

// AppliesEarly reports whether entries are applied before they are flushed. A queue with one replica does so, to let
// the consumers on its own node receive messages without waiting for the disk.
func (r *Replica) AppliesEarly() bool {
	return r.Queue != nil && r.Leads && !r.Raft && !r.waitsForFlush && !r.Sealing && !r.Def.Changing &&
		len(r.Def.Members) == 1 && r.Def.Policy.Commit == core.CommitLeader
}

// WaitForFlush suspends or resumes applying entries early.
func (r *Replica) WaitForFlush(wait bool) { r.waitsForFlush = wait }

// Committed returns the last applied index that a crash of this node cannot undo.
func (r *Replica) Committed() core.Index { return min(r.Applied, r.Log.Status().Committed) }

// Readable returns the offset below which readers may see records.
func (r *Replica) Readable() core.Offset {
	if committed := r.Committed(); committed < r.Applied {
		return r.Log.Tail().After(committed)
	}
	return r.Next
}

// Stable returns the offset below which no transaction is open. It is never below Start.
func (r *Replica) Stable() core.Offset { return max(r.Start, r.Memory.Stable(r.Readable())) }

// FirstOffset returns the first offset that clients can read, from the disk or from tiered storage.
func (r *Replica) FirstOffset() core.Offset {
	if m := r.Memory.Manifest(); m.HasObjects() {
		return m.Start
	}
	return r.Start
}

// LocalStart returns the first offset that is read from this replica instead of tiered storage.
func (r *Replica) LocalStart() core.Offset {
	if m := r.Memory.Manifest(); m != nil {
		return max(r.Start, m.Local)
	}
	return r.Start
}

// TailStart returns the first offset that is in memory.
func (r *Replica) TailStart() core.Offset {
	t := r.Log.Tail()
	if e := t.Entry(t.First()); e != nil {
		return e.Base
	}
	return t.Next()
}

// InSync reports whether the metadata lists a disk as an in-sync replica.
func (r *Replica) InSync(d core.DiskID) bool {
	return slices.ContainsFunc(r.Def.Members, func(m core.Member) bool { return m.Disk == d && m.InSync })
}
