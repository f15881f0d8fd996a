package rebuild

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/catchup"
	"trine/internal/core/pace"
	"trine/internal/core/replica"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
	"trine/internal/core/stream"
)

const (
	// After a client's write, the links count as busy for this duration.
	linkBusyFor = core.Second

	silenceMax = 10 * core.Second // of a leader, before its next checkpoint causes a new request

	pacedLag = core.Second // from which an in-sync follower or a voter counts as catching up
)

// Host is the rest of the node.
type Host interface {
	// Process handles a replica's pending writes and messages at once.
	Process(*local.Replica)
	// Wake makes every heartbeat call Tick for a replica, and a corrupt leader look for a successor.
	Wake(r *local.Replica, corrupt bool)
	// ClientsWrote reports whether this node has recently stored entries other than fetched ones.
	ClientsWrote(within core.Time) bool
}

// Replica is a replica with the state of this package. It implements storage.Rebuild.
type Replica struct {
	*storage.Replica
	catchUp      *catchUp
	interrupted  *catchup.Transfer // its entries are on the disk
	oldest       core.Time         // see catchup.Log.Since
	replacement  *replacement
	attempts     catchup.Repair
	backfill     *backfill
	completeFrom core.Offset   // a start below which no peer has records
	pacedTo      []core.NodeID // followers whose messages pass through the sender
	marking      bool          // a change of its mark as partial is in flight

	unsent map[core.DiskID]*core.Replicate // see sendLargeCheckpoint
}

type catchUp struct {
	transfer   *catchup.Transfer
	message    *core.Replicate // with the checkpoint
	manifest   *core.Manifest  // in the checkpoint
	awaitsMark bool            // the transfer has finished, but the replica must first be marked as partial
	decoded    bool            // see decodeLargeCheckpoint
}

// CatchingUp, Interrupted and Replacing implement storage.Rebuild.
func (r *Replica) CatchingUp() bool  { return r.catchUp != nil }
func (r *Replica) Interrupted() bool { return r.interrupted != nil }
func (r *Replica) Replacing() bool   { return r.replacement != nil }

// Manager runs the transfers of one node. It passes any work on them from a data step to the next control step.
type Manager struct {
	env.Env
	host      Host
	replicas  local.Table[Replica]
	usage     func(core.StreamID) core.DiskUsage
	receiver  *catchup.Receiver
	sender    *catchup.Sender
	pollAt    core.Time
	fetchedAt core.Time // when fetched entries were last written

	backfills  []*Replica // they survey or fetch; can include some that no longer do
	marks      catalog.PartialChanges
	headroom   int64 // cached, because it depends on all streams
	headroomAt core.Time
}

// New returns a manager that uses up to budget bytes in each direction. usage is shard.Config.Usage.
func New(e env.Env, host Host, replicas local.Table[Replica], budget int, usage func(core.StreamID) core.DiskUsage) Manager {
	return Manager{Env: e, host: host, replicas: replicas, usage: usage, receiver: catchup.NewReceiver(budget), sender: catchup.NewSender(budget)}
}

// Start records the time of the first step.
func (m *Manager) Start() { m.fetchedAt = m.Loop.Now.Mono }

// Fetching reports whether fetched entries were written recently.
func (m *Manager) Fetching() bool { return m.Loop.Now.Mono-m.fetchedAt < 2*core.Second }

// Bytes returns the memory that the transfers use.
func (m *Manager) Bytes() int { return m.receiver.Bytes() + m.sender.Bytes() }

// SetLimits sets the rate limits. Poll must follow if transfers are running.
func (m *Manager) SetLimits(c core.Copying) {
	m.receiver.Limit.BytesPerSecond, m.sender.Limit.BytesPerSecond = c.TakeBytesMax, c.GiveBytesMax
}

// Receive handles a peer's core.Fill, core.Filled or core.FillAck.
func (m *Manager) Receive(from core.NodeID, message core.Message) {
	switch message := message.(type) {
	case *core.Fill:
		m.sender.Request(m.Loop.Now.Mono, from, message)
	case *core.Filled:
		m.receiver.Receive(m.Loop.Now.Mono, from, message)
	case *core.FillAck:
		m.sender.Acked(m.Loop.Now.Mono, from, message, m.host.ClientsWrote(linkBusyFor))
	}
	m.Poll()
}

// Disconnected ends the transfers from and to a peer.
func (m *Manager) Disconnected(n core.NodeID) {
	m.receiver.Disconnected(n)
	m.sender.Disconnected(n)
	m.Poll()
}

// Poll performs the actions of the sender and the receiver, until they have no more.
func (m *Manager) Poll() {
	m.Loop.AssertExclusive()
	for m.perform(m.sender.Poll(m.Loop.Now.Mono)) || m.perform(m.receiver.Poll(m.Loop.Now.Mono)) {
	}
}

// pollSoon is for use while a replica is being processed, because a poll can process others.
func (m *Manager) pollSoon() {
	m.Loop.AssertExclusive()
	m.Loop.Timers.Soonest(&m.pollAt, m.Loop.Now.Mono, m.Poll)
}

// perform reports whether the actions may have caused further ones.
func (m *Manager) perform(a catchup.Actions) bool {
	for _, s := range a.Sends {
		m.RPC.Send(s.To, s.Message)
	}
	for _, read := range a.Reads {
		m.read(read)
	}
	for _, w := range a.Writes {
		m.replicas.Get(w.Transfer.Stream).writeFetched(w, func() {
			m.fetchedAt = m.Loop.Now.Mono
			m.receiver.Written(w.Transfer)
			m.Poll()
		})
	}
	for i, t := range slices.Concat(a.Failed, a.Finished) {
		m.transferEnded(t, i >= len(a.Failed))
	}
	if a.WakeAt != 0 {
		m.Loop.Timers.Soonest(&m.pollAt, a.WakeAt, m.Poll)
	}
	return len(a.Reads)+len(a.Failed)+len(a.Finished) > 0
}

// writeFetched stores entries that take effect with the next checkpoint. It calls done in a control step.
func (r *Replica) writeFetched(w catchup.Write, done func()) {
	if w.First {
		r.interrupted = nil
	}
	if r.Empty {
		r.WriteRules(0)
	}
	// The last write is flushed, because the install would otherwise do that while clients wait for its writer.
	r.Submit(storage.Write{Done: done,
		Write: core.Write{Fill: true, Anew: w.First, Aside: w.Large, Sync: w.Large && w.Last, Entries: w.Entries}})
}

// current returns the running or interrupted transfer of a catch-up, or nil.
func (r *Replica) current() *catchup.Transfer {
	if r.catchUp != nil {
		return r.catchUp.transfer
	}
	return r.interrupted
}

// CatchUp handles a leader's checkpoint, and fetches the entries below it that the replica lacks. l is the caller's loop.
func (m *Manager) CatchUp(l *step.Loop, r *Replica, from core.NodeID, msg *core.Replicate) {
	cp, epoch, now := msg.Checkpoint, r.Log.Status().Epoch, r.Now()
	if msg.Epoch == epoch && r.conflictsWith(msg) {
		refused := r.Log.RefuseTruncation()
		if refused {
			r.Mark()
			return
		}
	}
	if cp.Index == 0 || cp.Index <= r.Applied && !msg.Reject || msg.Epoch < epoch {
		r.Log.Step(now, msg) // the replica has all entries, or the sender is no longer the leader
		r.Mark()
		return
	}
	if !r.Raft && msg.Epoch > epoch {
		return // the replica would install it later, when another transfer may have discarded the fetched entries
	}
	memory, err := stream.DecodeMemory(cp.Memory)
	if err != nil {
		l.Error("failed to read checkpoint", "stream", r.Name(), "err", err)
		return
	}
	if m.Peers.LowOnSpace {
		r.FreeUploaded(l, memory)
	}
	previous := r.current()
	t := catchup.Plan(now, r.ID, previous,
		catchup.Log{Last: r.Applied, Epoch: r.AppliedEpoch, Next: r.Next, Since: r.oldest, Corrupt: r.Corrupt},
		catchup.Target{Index: cp.Index, Start: cp.Start, EpochAt: memory.EpochAt, Keep: &r.Def.Keep, Manifest: memory.Manifest(),
			MayOmit: !r.Def.Keep.Tier.Discard})
	if t != previous {
		l.Info("replica is catching up from a checkpoint", "stream", r.Name(), "from", from, "above", t.Kept, "through", cp.Index)
	}
	// Plan has not checked the entries that are in flight, and the log of another epoch may not have them.
	if c := r.catchUp; c != nil && (t != previous || c.message.Epoch != msg.Epoch || m.receiver.Silence(now, t) > silenceMax) {
		m.receiver.Stop(previous)
	}
	m.cancelReplacement(r)
	r.catchUp, r.interrupted = &catchUp{transfer: t, message: msg, manifest: memory.Manifest()}, nil
	m.mayInstall(r) // requests the mark early
	m.receiver.Start(t, from, cp.Index)
	m.Poll()
}

// conflictsWith reports whether a leader-follower replica has applied an entry that the sender of a checkpoint lacks.
func (r *Replica) conflictsWith(msg *core.Replicate) bool {
	if r.Raft {
		return false
	}
	if msg.Checkpoint.Index < r.Applied {
		return msg.Reject
	}
	memory, err := stream.DecodeMemory(msg.Checkpoint.Memory)
	return err == nil && memory.EpochAt(r.Applied) != 0 && memory.EpochAt(r.Applied) != r.AppliedEpoch
}

func (m *Manager) transferEnded(t *catchup.Transfer, finished bool) {
	switch r := m.replicas.Get(t.Stream); {
	case r == nil:
	case r.catchUp != nil && r.catchUp.transfer == t:
		if r.catchUp.awaitsMark = finished && !m.mayInstall(r); r.catchUp.awaitsMark {
			m.host.Wake(r.Base(), false)
			return
		}
		if finished && !r.catchUp.decoded && r.NeedsDecoding(r.catchUp.message.Checkpoint) {
			m.decodeLargeCheckpoint(r)
			return
		}
		msg, cp := *r.catchUp.message, *r.catchUp.message.Checkpoint
		msg.Checkpoint, cp.Start = &cp, min(r.startAfterCatchUp(), cp.Next)
		// If the transfer has failed or the replica rejects the checkpoint, the next checkpoint resumes it.
		if r.catchUp, r.interrupted = nil, t; finished {
			r.Log.Step(r.Now(), &msg)
			m.host.Process(r.Base()) // installs the checkpoint before another event can replace the transfer
		}
		r.Mark()
	case r.replacement == nil || r.replacement.transfer != t:
	case finished:
		m.fetchBelowTail(r)
	case r.replacement.backfill:
		m.pauseBackfill(r)
	default:
		m.cancelReplacement(r)
		r.attempts.Failed()
	}
}

// startAfterCatchUp returns the first offset that the disk will have when the catch-up is complete.
func (r *Replica) startAfterCatchUp() core.Offset {
	t, manifest := r.catchUp.transfer, r.catchUp.manifest
	start := max(t.Start, r.catchUp.message.Checkpoint.Start)
	switch {
	case t.Kept > 0 && manifest.HasObjects() && start <= r.Next: // it keeps its older records, even if the leader lacks them
		return max(r.Start, manifest.Local)
	case t.Kept > 0 && (r.HasObjects || t.Start > 0):
		return max(start, r.Start)
	}
	return start
}

// mayInstall reports whether a catch-up may be completed, and requests the mark as partial if that must come first.
func (m *Manager) mayInstall(r *Replica) bool {
	manifest := r.catchUp.manifest
	return !manifest.HasObjects() || r.startAfterCatchUp() <= manifest.Local || m.markPartial(r, true)
}

// Installing ends a replica's transfers because it installs a checkpoint. It returns the index up to which the replica
// keeps its own entries.
func (m *Manager) Installing(r *Replica, cp *core.Checkpoint) (kept core.Index) {
	if t := r.current(); t != nil && t.Reaches(cp.Index) {
		kept, r.oldest = t.Kept, t.Since
	}
	m.Cancel(r)
	return kept
}

// Cancel abandons a replica's catch-up, repair or backfill.
func (m *Manager) Cancel(r *Replica) {
	if r.catchUp != nil {
		m.stop(r, r.catchUp.transfer)
	}
	r.catchUp, r.interrupted = nil, nil
	m.cancelReplacement(r)
}

func (m *Manager) stop(r *Replica, t *catchup.Transfer) {
	r.Loop.Exclusively(func() {
		m.receiver.Stop(t)
		m.pollSoon()
	})
}

// read passes committed entries for another node to the sender, from the tail or from the disk.
func (m *Manager) read(read catchup.Read) {
	r := m.replicas.Get(read.Stream)
	respond := func(result *core.Filled) {
		if r != nil && r.HasObjects {
			result.Start = r.Start
		}
		m.sender.Loaded(read.ID, result)
	}
	if r == nil || !r.Leads && r.CatchingUp() {
		respond(&core.Filled{Kind: core.NotLeader})
		return
	}
	if r.Corrupt && (!r.Leads || r.Now()-r.CorruptAt < serveCorruptAfter) {
		respond(&core.Filled{Kind: core.Unavailable})
		return
	}
	applied, tail := r.Applied, r.Log.Tail()
	first := tail.First()
	if read.From >= first || read.From > applied {
		respond(upTo(applied, tail.Slice(read.From, applied, read.BytesMax)))
		return
	}
	load := core.Load{Stream: r.ID, ByIndex: true, Index: read.From, BytesMax: read.BytesMax, FirstMax: read.FirstMax}
	m.Loop.Load(load, func(entries []core.Entry, err error) {
		switch {
		case core.KindOf(err) == core.TooLarge:
			respond(&core.Filled{Kind: core.TooLarge})
		case err != nil:
			m.ReadFailed(r.Base(), err)
			respond(&core.Filled{Kind: core.Unavailable})
		case len(entries) > 0:
			respond(upTo(applied, entries))
		case first != tail.First(): // entries have moved from the tail to the disk in the meantime
			m.read(read)
		default: // all entries below the tail have been deleted
			respond(upTo(applied, tail.Slice(first, applied, read.BytesMax)))
		}
		m.Poll()
	})
}

// upTo returns the result of a read, without the entries that follow the applied index.
func upTo(applied core.Index, entries []core.Entry) *core.Filled {
	next := applied + 1
	if entries = entries[:sort.Search(len(entries), func(i int) bool { return entries[i].Index > applied })]; len(entries) > 0 {
		next = entries[len(entries)-1].Index + 1
	}
	return &core.Filled{Entries: entries, Next: next, Done: next > applied}
}

// Send sends a replica's message. Appends for a follower that is catching up from the tail go through the sender's
// congestion window. Otherwise, each stream would put megabytes in front of the live traffic at once.
func (m *Manager) Send(r *Replica, msg *core.Replicate) {
	if msg.Checkpoint != nil && msg.Checkpoint.State != nil {
		m.sendLargeCheckpoint(r, msg)
		return
	}
	to := m.Peers.NodeOf(msg.To)
	backlog := len(msg.Entries) > 0 && msg.Entries[0].Index <= msg.Commit && m.lags(r, msg.To)
	if !backlog && (!slices.Contains(r.pacedTo, to) || pace.LaneOf(msg) != core.LaneBulk) {
		m.Peers.Send(r.Loop, to, msg)
		return
	}
	r.setPaced(to, true) // later messages must not overtake this one
	divisible := r.Log.Status().Repairing != msg.To
	probe := divisible && len(msg.Entries) > 1 &&
		slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool { return p.Disk == msg.To && p.Probing })
	r.Loop.Exclusively(func() {
		p := m.Peers.Get(to)
		paced := p != nil && p.Up && (backlog || m.sender.Queued(to, r.ID))
		if r.setPaced(to, paced); !paced {
			m.RPC.Send(to, msg)
			return
		}
		if probe { // Raft continues after the first piece that is acknowledged, so it would send the others twice
			msg.Entries = catchup.FirstPiece(msg.Entries)
		}
		m.sender.Append(r.Now(), to, msg, divisible)
		m.pollSoon()
	})
}

func (m *Manager) lags(r *Replica, follower core.DiskID) bool {
	return r.Def != nil && !m.Meta.Catalog.IsWitness(follower) &&
		slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool {
			return p.Disk == follower && (!p.InSync || p.Lag >= pacedLag)
		})
}

func (r *Replica) setPaced(follower core.NodeID, paced bool) {
	if r.pacedTo = slices.DeleteFunc(r.pacedTo, func(n core.NodeID) bool { return n == follower }); paced {
		r.pacedTo = append(r.pacedTo, follower)
	}
}

// Usage returns the space of this node's disk, with the size of one stream, or of all if id is 0.
func (m *Manager) Usage(now core.Time, id core.StreamID) core.DiskUsage {
	if m.usage == nil {
		return core.DiskUsage{Free: -1}
	}
	u := m.usage(id)
	u.Free, u.Idle = m.Peers.Own().Stats.Free, now-m.fetchedAt
	return u
}

// Progress returns the progress of the replicas that fetch their log from a peer, or that wait to do so.
func (m *Manager) Progress() (all []core.Rebuild) {
	for r := range m.replicas.All() {
		p, fetches := core.Rebuild{Stream: r.ID}, r.replacement != nil && r.replacement.transfer != nil
		if fetches {
			p.Reached = r.replacement.transfer.Reached()
		}
		switch {
		case r.catchUp != nil:
			p.Reached = max(r.Next, r.catchUp.transfer.Reached())
		case r.lacksLocalRecords():
			if p.Reached = max(p.Reached, r.Memory.Manifest().Local); r.backfill != nil {
				p.Lacking = r.backfill.lacking
			}
		case !fetches:
			continue
		}
		all = append(all, p)
	}
	return all
}

// SurveyedStart returns core.Survey.LocalStart. It includes the records that a running catch-up omits.
func (r *Replica) SurveyedStart() core.Offset {
	switch {
	case r.catchUp != nil && r.catchUp.transfer.Start > 0:
		return max(r.LocalStart(), r.catchUp.transfer.Start)
	case r.Memory.Manifest().HasObjects():
		return r.LocalStart()
	}
	return 0
}
