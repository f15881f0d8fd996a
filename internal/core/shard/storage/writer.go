package storage

import (
	"cmp"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/step"
	"trine/internal/core/stream"
)

const (
	retryInterval   = 500 * core.Millisecond // for writes that found the disk full
	fullLogInterval = 60 * core.Second
)

// Config is the fixed part of a Disk.
type Config struct {
	TailBytes, TailsBytes int                      // see shard.Options
	StatesBytes           func() int               // likewise
	LargeState            int                      // likewise
	ConsumerState         func(stream string) bool // likewise; may be nil
	Supported             int                      // the newest cluster version of this release
}

// Disk is the state that all shards of a node share. Only control steps change it.
type Disk struct {
	Config
	StartedAt core.Time
	Congested bool // it is stalled, and as many writes are waiting as memory allows

	uploadsStalled                    bool
	keepUntil, retainFor, retainUntil core.Time
	lastSyncAt                        core.Time // see FlushEarlierWrites

	statesLow  bool                        // see ReviewStates
	rejectFrom map[core.StreamID]core.Time // see CheckState
}

// Start records the time of the first step.
func (d *Disk) Start(now core.Time) { d.StartedAt = now }

// SetCongested sets Congested.
func (d *Disk) SetCongested(congested bool) { d.Congested = congested }

// SetUploadsStalled records whether uploads to tiered storage are failing.
func (d *Disk) SetUploadsStalled(stalled bool) { d.uploadsStalled = stalled }

// Rebuild describes how a replica is being fetched from a peer.
type Rebuild interface {
	CatchingUp() bool  // it fetches the entries below a checkpoint
	Interrupted() bool // the disk has the entries of an unfinished catch-up
	Replacing() bool   // it fetches its whole log
}

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	Rebuild    Rebuild
	Checkpoint *core.Checkpoint // the last one that is on the disk, or nil
	writer     *Writer          // of its shard

	attempt  uint64 // see core.Write.Attempt
	inflight int
	rejected []Write
	resendAt core.Time // see AdmitAppend
	flush    requestedFlush
	deferred *deferredWrites // nil unless the replica has been volatile

	checkpointAt  core.Time        // when the last checkpoint was started
	tailSince     core.Time        // when the first entry after it was applied, or 0
	dropThrough   core.Index       // these entries leave memory with it, even if a follower lacks them
	appliedBytes  int              // since then
	tailBytes     int              // as counted in Writer.Tails
	storedBacklog int64            // backlogBytes at the last checkpoint
	storedState   int              // StateBytes at the last checkpoint
	stateBytes    int              // as counted in Writer.States
	pending       *core.Checkpoint // it is being encoded outside the loop
	reclaims      []reclaim
	encoder       *catalog.Encoder // of an unfinished checkpoint of the metadata
	Checkpointing bool

	Empty         bool // the disk has nothing of it, not even its rules
	HasObjects    bool // the disk has the rules for a stream with objects in tiered storage
	truncated     bool // see core.Recovered.Unflushed
	belowMinimum  bool // see FlushBelowMinimum
	rulesPending  bool
	unsynced      bool // the disk may have writes that were not flushed
	consumerState bool
}

// Write is a write of one replica.
type Write struct {
	core.Write
	Replica  *Replica
	Done     func()           // if set, it replaces the usual completion, and is called in a control step
	Snapshot *core.Checkpoint // the replica's checkpoint once the write is complete
	Replaces bool             // it replaces the replica's whole log
	Omitted  core.Offset      // if it completes a backfill: the replica's previous start
	logID    uint64

	wasDeferred bool
}

func (w Write) installs() bool { return w.Install != nil }

func (w Write) isCheckpoint() bool { return w.Checkpoint != nil }

// detached returns the write without its effects on the replica's checkpoint and rebuild.
func (w Write) detached() Write {
	return Write{Write: w.Write, Replica: w.Replica, Done: w.Done, logID: w.logID, wasDeferred: w.wasDeferred}
}

// Writer performs the writes of one shard.
type Writer struct {
	env.Env
	Tails    replica.Tails // the memory of this shard's tails
	States   *States       // and that of its applied states
	ClientAt core.Time     // when entries other than fetched ones were last written

	disk       *Disk
	otherTails replica.Tails
	writes     map[uint64]Write
	started    int // writes since the map was created
	fullLogAt  core.Time
}

// NewWriter returns the writer of a shard.
func NewWriter(e env.Env, d *Disk) Writer {
	return Writer{Env: e, disk: d, writes: map[uint64]Write{}, States: &States{limited: map[*Replica]struct{}{}}}
}

// SetNodeTails records the memory of the tails of all shards.
func (w *Writer) SetNodeTails(all replica.Tails) { w.otherTails = all.Minus(w.Tails) }

// SpareTailBytes returns the limit for the tails of all shards, minus the memory that they use.
func (w *Writer) SpareTailBytes() int {
	return w.disk.TailsBytes - w.Tails.Bytes() - w.otherTails.Bytes()
}

// Open restores a replica of this shard from what the disk contains. rec is nil if that is nothing.
func (w *Writer) Open(base *local.Replica, rebuild Rebuild, rec *core.Recovered) (r Replica, err error) {
	r = Replica{Replica: base, Rebuild: rebuild, writer: w, Empty: rec == nil && base.Def != nil}
	r.classify()
	if rec != nil {
		r.SetStart(rec.Start)
		if rec.Checkpoint != nil {
			err = r.Restore(rec.Checkpoint)
		}
		r.SetCorrupt(rec.Damage != "")
		r.unsynced = rec.Road == core.FlushLazy
		r.truncated = rec.Unflushed
	}
	r.HasObjects = r.Memory.Manifest().HasObjects()
	return r, err
}

func (r *Replica) classify() {
	is := r.writer.disk.ConsumerState
	r.consumerState = r.Def != nil && is != nil && is(r.Def.Name)
}

// Salvage returns what to open a replica from whose checkpoint is lost. If there are other replicas, it deletes
// everything but the vote. The only replica keeps its records, but forgets its producers, and may deliver acknowledged
// messages again. def is nil for the metadata.
func (w *Writer) Salvage(def *core.Stream, rec *core.Recovered) *core.Recovered {
	if def == nil || len(def.Members) != 1 {
		left := &core.Recovered{Stream: rec.Stream, Road: rec.Road, Damage: rec.Damage,
			State: core.HardState{Epoch: rec.State.Epoch, Vote: rec.State.Vote}}
		w.Loop.Write(core.Write{Stream: rec.Stream, Road: rec.Road, Remove: true, State: &left.State})
		return left
	}
	left, cp := *rec, *rec.Checkpoint
	left.Checkpoint, cp.Memory = &cp, stream.NewMemory().Encode()
	if def.Policy.Raft() {
		cp.Members = replica.Alone(w.Self.Disk)
	}
	if def.Queue != nil {
		cp.Machine = queue.Found(max(rec.Start, cp.Start), cp.Next, rec.Wanted, rec.Bytes, w.Loop.Now.Wall).Snapshot().Encode()
	}
	w.Loop.Error("the only replica lost its checkpoint; messages may be redelivered", "stream", def.Name, "damage", rec.Damage)
	return &left
}

// Prepare returns the write for a request of the replica's log. If it installs a checkpoint, Install must follow.
func (r *Replica) Prepare(request *core.Write, remoteConsumers bool) Write {
	for i := 0; r.Def == nil && i < len(request.Entries); i++ {
		// The disk must record a new version before the entry that raises it, which an older release would skip.
		if v := catalog.Raises(&request.Entries[i]); v <= r.writer.disk.Supported {
			r.Loop.Out.Mark = max(v, r.Loop.Out.Mark)
		}
	}
	r.writeDeferred(nil) // the first write has the rules
	w := Write{Write: *request, logID: request.ID}
	w.Patient = r.MayDelay(request, remoteConsumers)
	if r.Empty {
		w.Keep, r.Empty = r.rules(r.Def), false
	}
	return w
}

// Install applies the checkpoint in a write. The disk keeps the replica's entries up to kept.
func (r *Replica) Install(w *Write, kept core.Index) {
	w.Above, w.Replaces = kept, kept == 0
	cp := w.Install
	w.Install = new(*cp) // Restore may remove the encoded state
	if err := r.Restore(cp); err != nil {
		r.Loop.Error("failed to read checkpoint", "stream", r.ID, "err", err)
		r.Loop.Out.Stop = err
	} else if r.Queue != nil && kept > 0 {
		r.reclaimAfterInstall()
	}
	if w.Replaces && (r.HasObjects || r.Memory.Manifest() != nil) {
		r.SetStart(w.Install.Start) // an unclean election can undo the release of uploaded records
	}
	if r.Memory.Manifest().HasObjects() {
		r.HasObjects = true
		w.Keep = r.rules(r.Def)
	}
}

// Submit passes a write to the disk, or queues it behind the rejected ones.
func (r *Replica) Submit(w Write) {
	r.writeDeferred(nil)
	if w.Cut != 0 || w.Install != nil || w.Remove { // other entries will have the same indexes
		r.flush.target, r.flush.completed = 0, 0
	}
	w.Replica, w.Stream = r, r.ID
	w.ID, w.Reserve = r.Loop.NextID(), r.reserve(&w.Write)
	if r.Blocked() {
		r.rejected = append(r.rejected, w)
		return
	}
	r.start(w, w.ID, w.Reserve)
}

// start begins an attempt at a write. The write keeps its first ID, which orders it among the rejected ones.
func (r *Replica) start(w Write, id uint64, reserve core.Reserve) {
	r.attempt, r.inflight = cmp.Or(r.attempt, id), r.inflight+1
	w.Attempt, w.Road = r.attempt, r.Flush
	if w.Sync {
		w.Road = core.FlushEach
	}
	r.unsynced = r.unsynced || r.Flush == core.FlushLazy
	r.writer.track(id, &w)
	w.ID, w.Reserve = id, reserve
	r.Loop.Out.Writes = append(r.Loop.Out.Writes, w.Write)
}

func (w *Writer) track(id uint64, write *Write) { w.writes[id], w.started = *write, w.started+1 }

// startAtOnce begins a write that need not wait behind rejected ones.
func (w *Writer) startAtOnce(r *Replica, write Write) {
	write.Replica, write.ID, write.Stream, write.Road = r, w.Loop.NextID(), r.ID, r.Flush
	w.track(write.ID, &write)
	w.Loop.Out.Writes = append(w.Loop.Out.Writes, write.Write)
}

func (w *Writer) end(id uint64) (write Write, ok bool) {
	write, ok = w.writes[id]
	if ok && write.Attempt != 0 {
		write.Replica.inflight--
	}
	delete(w.writes, id)
	if len(w.writes) == 0 && w.started > core.KeptMost {
		w.writes, w.started = map[uint64]Write{}, 0 // a map never shrinks
	}
	return write, ok
}

// Flushed completes a write. It returns the write, and whether its replica needs the caller's attention.
func (w *Writer) Flushed(id uint64) (Write, bool) {
	write, ok := w.end(id)
	if write.Done != nil {
		w.Loop.Exclusively(write.Done)
	}
	r := write.Replica
	if !ok || write.Done != nil || r.Dropped {
		return write, false
	}
	if write.Aside && write.Sync {
		r.flush = requestedFlush{completed: r.flush.target}
	}
	if write.wasDeferred {
		r.deferredWritten()
	}
	if write.logID != 0 {
		r.Log.Persisted(write.logID)
	}
	if len(write.Entries) > 0 {
		w.ClientAt = w.Loop.Now.Mono
	}
	if write.Snapshot != nil {
		r.Checkpointing, r.Checkpoint = false, withoutMachine(write.Snapshot)
		r.Log.Compact(r.Checkpoint, r.dropThrough)
	}
	return write, true
}

// Failed handles a failed write in a control step. If the disk is full, it returns the replica that is now blocked, and
// whether it was not before. Any other error stops the node.
func (w *Writer) Failed(id uint64, err error) (blocked *Replica, first bool) {
	write, ok := w.end(id)
	r, kind := write.Replica, core.KindOf(err)
	switch {
	case !ok:
		return nil, false
	case kind != core.Full && (kind != core.Invalid || !r.Blocked()):
		w.Loop.Error("disk failed; stopping this node so that other nodes can take over", "err", err)
		w.Loop.Out.Stop = err
		return nil, false
	case r.Dropped && write.Remove:
		return r, false
	case r.Dropped:
		return nil, false
	}
	first = !r.Blocked()
	if first {
		if now := w.Loop.Now.Mono; now >= w.fullLogAt {
			w.fullLogAt = now + fullLogInterval
			w.Loop.Error("disk is full; retrying rejected writes", "stream", r.Name(), "err", err)
		}
		w.Loop.After(retryInterval, r.retry)
	}
	r.rejected = slices.Insert(r.rejected, sort.Search(len(r.rejected), func(i int) bool { return r.rejected[i].ID > write.ID }), write)
	return r, first
}

// Blocked reports whether writes of the replica are waiting for disk space.
func (r *Replica) Blocked() bool { return len(r.rejected) > 0 }

func (r *Replica) retry() {
	if r.inflight > 0 { // those may be rejected too, and precede the writes that are waiting
		r.Loop.After(r.writer.Heartbeat, r.retry)
		return
	}
	writes := r.rejected
	r.rejected, r.attempt = nil, 0
	if r.Dropped {
		return
	}
	r.FreeUploaded(r.Loop, r.Memory)
	if b := r.Rebuild; !b.CatchingUp() && !b.Interrupted() && !b.Replacing() && !slices.ContainsFunc(writes, Write.installs) {
		// The entries of an abandoned transfer must not block the write that frees its space.
		writes = slices.DeleteFunc(writes, func(w Write) bool { return w.Fill && len(w.Entries) > 0 })
	}
	uploaded := r.uploadedThrough(writes)
	for _, w := range writes {
		reserve := r.reserve(&w.Write)
		if len(w.Entries) > 0 && !w.Fill && w.Entries[0].Index <= uploaded {
			reserve = core.ReserveThreeQuarters
		}
		r.start(w, r.Loop.NextID(), reserve)
	}
}

// uploadedThrough returns the index of a rejected checkpoint if all its records are in tiered storage, and otherwise 0.
// The entries up to it may use more of the reserve, because a disk can delete its last segment only if that ends at a
// checkpoint.
func (r *Replica) uploadedThrough(rejected []Write) core.Index {
	i := slices.IndexFunc(rejected, func(w Write) bool { return w.Snapshot != nil })
	if m := r.Memory.Manifest(); i < 0 || !m.HasObjects() || m.Local < rejected[i].Snapshot.Next {
		return 0
	}
	if es := rejected[0].Entries; len(es) > 0 && r.Checkpoint != nil && es[0].Base <= r.Checkpoint.Next {
		return 0 // it already does
	}
	return rejected[i].Snapshot.Index
}

// FreeUploaded lets a full disk delete the records that a committed state has released, although the disk cannot store
// that state. It is the replica's own state, or that of its leader's checkpoint.
func (r *Replica) FreeUploaded(l *step.Loop, state *stream.Memory) {
	if m := state.Manifest(); m.HasObjects() && r.Checkpoint != nil && state.EpochAt(r.Applied) == r.AppliedEpoch {
		r.SetStart(max(r.Start, min(m.Local, r.Checkpoint.Next)))
		l.Write(core.Write{Stream: r.ID, Road: r.Flush, Trim: r.Start})
	}
}

// Installing reports whether a write that replaces the replica's log has not ended yet.
func (r *Replica) Installing() bool {
	for _, w := range r.writer.writes {
		if w.Replica == r && w.installs() {
			return true
		}
	}
	return slices.ContainsFunc(r.rejected, Write.installs)
}

// Remove deletes the data of a dropped replica.
func (w *Writer) Remove(r *Replica) {
	r.writer.States.weigh(r, 0)
	r.writer.Tails.Weigh(&r.tailBytes, 0)
	if !r.Empty {
		w.startAtOnce(r, Write{Write: core.Write{Remove: true}})
	}
}

// RetryRemove repeats Remove after the disk was too full for it, unless the stream has a new replica by then.
func (w *Writer) RetryRemove(r *Replica, replaced func() bool) {
	w.Loop.After(retryInterval, func() {
		if !replaced() {
			w.Remove(r)
		}
	})
}

// ChangeMode adopts a replica's next generation, and starts it on the disk. It deletes the entries after last.
//
// The new log continues the earlier writes, so they keep their order and are retried if the disk is full. It receives their
// completions: see replica.Copy.InheritWrites. An unfinished checkpoint is abandoned.
func (w *Writer) ChangeMode(r *Replica, def *core.Stream, state *core.HardState, last core.Index) {
	for id, write := range r.writer.writes {
		switch {
		case write.Replica != r:
		case write.isCheckpoint():
			r.writer.end(id)
		default:
			r.writer.writes[id] = write.detached()
		}
	}
	for i := range r.rejected {
		r.rejected[i] = r.rejected[i].detached()
	}
	r.CancelCheckpoint()
	r.Redefine(def)
	r.Empty = false
	write := core.Write{State: state, Keep: r.rules(def)}
	if r.Log.Tail().Last() > last {
		write.Cut = last + 1
	}
	r.Submit(Write{Write: write})
	r.rejected = slices.DeleteFunc(r.rejected, Write.isCheckpoint) // after Submit, because a retry is already scheduled
}

// SaveCommit stores the commit index of a leader-follower replica at shutdown, which otherwise only checkpoints record.
// The next process can then serve all committed records at once, even if no other node is left.
func (w *Writer) SaveCommit(r *Replica) {
	st := r.Log.Status()
	state := core.HardState{Epoch: st.Epoch, Commit: min(st.Committed, st.Persisted)}
	if r.Leads {
		state.Vote = w.Self.Disk
	}
	if !r.Raft && !r.Empty && !r.volatile() && !r.Blocked() && state.Commit > r.Checkpointed() {
		w.Loop.Write(core.Write{Stream: r.ID, Road: r.Flush, State: &state})
	}
}
