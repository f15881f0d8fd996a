package local

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// Leadership is the state that a replica has as a leader.
type Leadership struct {
	Epoch      core.Epoch
	Inherited  core.Index // the last entry that it had when it became the leader
	AckedEarly core.Index // the last entry whose producer did not wait for the followers
	Transfer   *Transfer  // nil unless a leader-follower stream is transferring its leadership

	RoleRevision core.Revision
	RoleIndex    core.Index // the last entry that it appended with ProposeForRole
	Role         core.Role
	RolePending  bool // the log lacks the role, or some of the offsets that a takeover skips

	Leads   bool
	Ready   bool // it has applied the entries of earlier leaders
	Sealing bool // the log has the last entry of its generation, so nothing more may be appended

	urgent      bool           // a client is waiting for the next write alone
	appended    *stream.Memory // see Appended; nil until it is needed
	commitWaits []CommitWait
	roleTriedAt core.Time
	electedIn   uint64 // the number of the lease during which it became the leader
	confirmAt   core.Time
}

// Transfer is a leadership transfer in progress.
type Transfer struct {
	To       core.DiskID
	Deadline core.Time  // it is canceled at this time, unless it has been proposed
	Proposed bool       // the metadata may already name the successor
	Through  core.Index // the successor had the log up to here when it was proposed
}

// Propose records that the metadata is asked to name the successor, which has the log up to an index.
func (t *Transfer) Propose(through core.Index) { t.Proposed, t.Through = true, through }

// Lead makes the replica the leader in the epoch that its log reports. lease is the number of the node's lease.
func (r *Replica) Lead(st *replica.Status, lease uint64) {
	r.Leads, r.Ready, r.Epoch, r.Inherited, r.Sealing = true, false, st.Epoch, st.Last, r.Log.Tail().Sealed(r.Gen)
	r.appended, r.electedIn, r.RoleIndex, r.roleTriedAt = nil, lease, 0, 0
	if r.resolveRole(); r.Raft && st.Last == 0 {
		r.electedIn = 0 // the initial leader is not elected, and another one may have been since
	}
}

// HasInherited reports whether a leader has applied the entries of its predecessors.
func (r *Replica) HasInherited() bool { return r.Applied >= r.Inherited && r.Log.Status().Caught }

// BecomeReady sets Ready if that is due, and reports whether it did.
func (r *Replica) BecomeReady() bool {
	due := !r.Ready && r.HasInherited()
	r.Ready = r.Ready || due
	return due
}

// StepDown ends the leadership. The caller then calls FailCommitWaits.
func (r *Replica) StepDown() {
	r.Leads, r.Ready, r.Sealing, r.Transfer, r.appended = false, false, false, nil, nil
}

// SetTransfer records the beginning of a leadership transfer, or with nil its cancellation.
func (r *Replica) SetTransfer(t *Transfer) { r.Transfer = t }

// Steady reports whether the replica is a ready leader that is not transferring its leadership.
func (r *Replica) Steady() bool { return r.Leads && r.Ready && r.Transfer == nil && !r.Log.Yields() }

// Appended returns the stream's state after all entries of a leader, or after the applied ones of a follower.
func (r *Replica) Appended() *stream.Memory {
	if !r.Leads {
		return r.Memory
	}
	if r.appended == nil {
		r.appended = r.Memory.Fork()
		for t, i := r.Log.Tail(), r.Applied+1; i <= t.Last(); i++ {
			r.appended.Append(t.Entry(i))
		}
	}
	return r.appended
}

// Propose appends all entries or none, and sets their indexes and offsets.
func (r *Replica) Propose(entries ...core.Entry) error {
	err := r.Log.Propose(r.Now(), entries)
	r.Mark() // a quiesced group that refuses the entries has begun an election
	for i := 0; err == nil && i < len(entries); i++ {
		r.appended.Append(&entries[i])
		r.Sealing = r.Sealing || entries[i].Kind == core.EntrySeal
	}
	return err
}

// ProposeUrgent is like Propose, but the entries are flushed without delay. There may be none.
func (r *Replica) ProposeUrgent(entries []core.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	err := r.Propose(entries...)
	r.urgent = r.urgent || err == nil
	return err
}

// PrepareHandover appends what the next leader of a queue needs to mark only delivered messages as redelivered. It must
// precede a transfer or a seal. If final is set, the leader delivers no further new messages.
func (r *Replica) PrepareHandover(final bool) {
	if r.Queue == nil || !r.Ready || r.Sealing || r.Log.Yields() {
		return
	}
	data := r.Queue.PrepareHandover(r.Log.Tail().Next(), final)
	if data != nil && r.ProposeUrgent([]core.Entry{{Kind: core.EntryQueue, Data: data}}) != nil {
		r.Queue.Lost()
	}
}

// ExpectAck records that a producer waits for an entry. Unless it is patient, the next write is flushed without delay.
func (r *Replica) ExpectAck(index core.Index, level core.Ack, patient bool) {
	if r.urgent = r.urgent || !patient; level != core.AckCommit {
		r.AckedEarly = max(r.AckedEarly, index)
	}
}

// MayDelay reports whether the next write may be flushed together with later ones. It must be called once for each.
func (r *Replica) MayDelay(w *core.Write, remoteConsumers bool) bool {
	urgent := r.urgent || w.Install != nil || w.Cut != 0
	if r.urgent = false; urgent {
		return false
	}
	if r.Raft && r.Queue == nil { // only the commit index changes in the state of a sole voter
		return r.Leads && r.Def != nil && len(r.Def.Members) == 1
	}
	return r.AppliesEarly() && w.State == nil && !remoteConsumers
}

// Shrink frees memory that an idle replica does not need.
func (r *Replica) Shrink() {
	r.appended = nil
	if r.Queue != nil {
		r.Queue.Rest()
	}
}

// HasLiveMessages reports whether the replica leads a Raft queue whose messages a consumer could return. Such a leader
// keeps its Raft state. It would otherwise resume in a new epoch, and discard the return that wakes it.
func (r *Replica) HasLiveMessages() bool {
	if !r.Raft || !r.Leads || r.Queue == nil || !r.Writable() {
		return false
	}
	messages, _ := r.Queue.Live()
	return messages > 0
}

// ConfirmedFor reports whether a Raft leader was elected or confirmed during a lease.
func (r *Replica) ConfirmedFor(lease uint64) bool {
	return r.electedIn == lease || r.Log.Status().Confirmed == lease
}

// MayConfirm reports whether the last call of Confirm is old enough to be repeated.
func (r *Replica) MayConfirm() bool { return r.confirmAt <= r.Now() }

// confirmsPerHeartbeat is how many waiting groups add one heartbeat to the time before a confirmation is requested
// again. Repeating requests that are only queued would delay the heartbeats until the lease expires.
const confirmsPerHeartbeat = 500

// Confirm asks the voters whether this replica is still their leader.
func (r *Replica) Confirm(lease uint64, heartbeat core.Time) {
	if r.confirmAt = r.Now() + heartbeat; r.Def != nil {
		r.confirmAt += heartbeat * core.Time(r.group.leaseWaiters/confirmsPerHeartbeat)
	}
	r.Log.Confirm(r.Now(), lease)
	r.Mark()
}

// CommitWait is a request that a leader answers once it has committed an index.
type CommitWait struct {
	Op      string
	Index   core.Index
	Zoned   bool      // replicas in Policy.MinZones zones must also have the index
	Timeout core.Time // 0: none
	Done    func(*core.Error)
}

func (r *Replica) reached(w *CommitWait) bool {
	return w.Index <= r.Committed() && (!w.Zoned || w.Index <= r.Log.Status().Zoned)
}

// WhenCommitted calls w.Done once: when the index is committed, after the timeout, or when the leadership ends.
func (r *Replica) WhenCommitted(w CommitWait) {
	done := w.Done
	if r.reached(&w) {
		done(nil)
		return
	}
	w.Done = func(err *core.Error) {
		if first := done; first != nil {
			done = nil
			first(err)
		}
	}
	if r.commitWaits = append(r.commitWaits, w); w.Timeout > 0 {
		r.Loop.After(w.Timeout, func() { w.Done(r.Fail(w.Op, core.Unknown, "the leader did not commit it in time")) })
	}
}

// AnswerCommitWaits answers the requests whose index is committed.
func (r *Replica) AnswerCommitWaits() {
	r.commitWaits = slices.DeleteFunc(r.commitWaits, func(w CommitWait) bool {
		reached := r.reached(&w)
		if reached {
			w.Done(nil)
		}
		return reached
	})
}

// FailCommitWaits answers all waiting requests after StepDown.
func (r *Replica) FailCommitWaits() {
	waits := r.commitWaits
	r.commitWaits = nil
	for _, w := range waits {
		w.Done(r.LeadershipLost(w.Op))
	}
}

// LeadershipLost returns the error for an uncommitted write whose leader has stepped down.
func (r *Replica) LeadershipLost(op string) *core.Error {
	return r.Fail(op, core.Unknown, "leadership was lost before the write was committed")
}

// LeaseExpired returns the error for a request that needs the node's lease.
func (r *Replica) LeaseExpired(kind core.Kind) *core.Error {
	return r.Fail("append", kind, "this node's lease has expired")
}

// Writable reports whether the role of a leader allows clients to write.
func (r *Replica) Writable() bool { return r.Role == core.RoleOwn && !r.RolePending }

func (r *Replica) appendedRoles() stream.Roles {
	if r.appended != nil {
		return r.appended.Roles()
	}
	roles := r.Memory.Roles()
	for t, i := r.Log.Tail(), r.Applied+1; i <= t.Last(); i++ {
		roles.Append(t.Entry(i))
	}
	return roles
}

func (r *Replica) resolveRole() {
	if !r.Leads || r.Def == nil {
		return
	}
	roles := r.appendedRoles()
	r.Role, r.RoleRevision = roles.Current(r.Def)
	if r.RolePending = r.Log.Tail().Next() < roles.Takeover.SkipTo; roles.MissesRole(r.Def) {
		r.Role, r.RoleRevision, r.RolePending = r.Def.Role, r.Def.RoleRevision, true
	}
}

// RecordRole appends what a leader's log lacks of a pending role. If that fails, a later step must call it again.
func (r *Replica) RecordRole() {
	if !r.RolePending || r.Sealing || r.roleTriedAt == r.Now() {
		return
	}
	var entries []core.Entry
	roles, end := r.appendedRoles(), r.Log.Tail().Next()
	if t := r.Def.Takeover; roles.MissesTakeover(r.Def) {
		if r.Epoch < t.EpochMin {
			return // the Raft group elects this replica again, in a higher term
		}
		if t.Redeliver && r.Queue != nil {
			entries = r.Queue.Redeliver(end)
		}
	}
	if r.ProposeForRole(append(entries, roles.Missing(r.Def, end, r.Loop.Now.Wall)...)) != nil {
		r.roleTriedAt = r.Now()
		return
	}
	r.resolveRole()
}

// ProposeForRole appends entries that must be committed before a queue delivers messages again.
func (r *Replica) ProposeForRole(entries []core.Entry) error {
	err := r.ProposeUrgent(entries)
	if err == nil {
		r.RoleIndex = r.Log.Tail().Last()
	}
	return err
}

// NotWritable returns the error for an operation that the role forbids.
func (r *Replica) NotWritable(op string) *core.Error {
	switch r.Role {
	case core.RoleFenced:
		return r.Fail(op, core.NotWritable, "a link has stopped writes to it")
	case core.RoleOwn:
		return r.Fail(op, core.NotWritable, "it no longer follows another cluster")
	}
	return r.Fail(op, core.NotWritable, "a link is copying it from another cluster")
}

// RoleChanging returns the error for an operation that must wait for a role change.
func (r *Replica) RoleChanging(op string) *core.Error {
	return r.Fail(op, core.Unavailable, "a role change is in progress")
}

// CheckRole returns an error unless the stream has the given role, and its log has recorded that. For
// core.RoleFollowing, revision is the one that the link knows.
func (r *Replica) CheckRole(op string, role core.Role, revision core.Revision) *core.Error {
	switch {
	case r.Role != role:
		return r.NotWritable(op)
	case role == core.RoleFollowing && revision != r.RoleRevision:
		return r.Fail(op, core.NotWritable, fmt.Sprintf("its role has revision %d, not %d", r.RoleRevision, revision))
	case r.RolePending:
		return r.RoleChanging(op)
	}
	return nil
}
