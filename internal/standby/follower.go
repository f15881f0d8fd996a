package standby

import (
	"fmt"

	"trine/internal/core"
)

const (
	pollInterval      = 250 * core.Millisecond
	switchingInterval = 20 * core.Millisecond
	retryInterval     = 100 * core.Millisecond
)

// follower copies the primary. It exists while the cluster is a standby and the link is not paused.
type follower struct {
	w       *Worker
	stopped bool

	// The primary, as of the last poll.
	session, cursor uint64
	size            clusterSize
	streams         map[core.StreamID]*stream
	byName          map[string]*stream
	documents       map[string]core.Document
	lastPoll        pollTime
	polls           int64 // sent so far
	mark            *mark // the last one that this follower has stored
	unapplied       bool  // a later response has arrived, but its mark is not stored yet

	seeds map[uint64]*Loss // see Worker.seeds

	behind      map[core.StreamID]*stream // a superset of the streams that are not caught up
	definitions definitions
	copier      copier
	rounds      rounds

	fetchError, positionsError, trackingError, historyError, clockError error
}

// pollTime identifies a poll.
type pollTime struct {
	number int64
	sent   core.Now
	source core.Stamp // pollResponse.At
}

// stream is a stream of the primary, and its local copy.
type stream struct {
	sourceStream
	class    Class
	progress core.Progress // the last known; its Leads field is not used
	known    bool          // progress is from the last poll

	local       *core.Stream // nil until it is defined
	located     bool         // end and sourceEpoch are valid
	end         core.Offset
	sourceEpoch core.Epoch
	verified    core.Epoch  // the source's epoch in which the copy was found to be a prefix of the source
	limit       core.Offset // how far a StateStream may be copied
	trimmed     core.Offset
	firstPoll   int64 // the poll that reported it under its name
	settled     bool  // a round has applied the state of the queue as of firstPoll or later
	seed        *Loss // a local stream with the same first records

	remnantState *core.Progress // the first that a remnant has reported, until settleRemnants has used it

	// A stream that was deleted and created again replaces its predecessor's copy only when a round allows it,
	// because messages may have moved from there to other streams.
	blocked bool

	definedAt core.Stamp // 0 if another worker defined it
	leftOutAt core.Stamp // checkpoint.RoundAt when rounds began to leave it out; 0 if the last round included it

	busy      bool // a fetch or append is in progress
	backlog   bool // the last fetch ended before the end of the source
	failing   bool // the primary could not read it, for example because its bucket is unavailable
	fetchedAt core.Time
	retryAt   core.Time
	problem   string    // why it makes no progress
	since     core.Time // when the problem began
	diverged  bool
	lostFrom  core.Offset // if diverged: where the source's records may differ

	full *fullCopy // set while this cluster has no disk space or memory for the next records
}

const (
	noLeaderAtSource = "no leader on the primary"
	lostAtSource     = "the primary has lost the records from offset %d that the standby has copied"
	noLeaderHere     = "no leader on the standby"
)

// reached reports whether the local copy matches the source up to end.
func (s *stream) reached(end core.Offset) bool {
	return s.located && !s.diverged && s.end >= end && s.verified >= s.progress.Epoch
}

// validEnd returns the end of the local records that the source has too.
func (s *stream) validEnd() core.Offset {
	if s.diverged {
		return s.lostFrom
	}
	return s.end
}

func (s *stream) caughtUp() bool { return s.known && s.reached(s.progress.Committed) }

func newFollower(w *Worker) *follower {
	f := &follower{w: w, streams: map[core.StreamID]*stream{}, byName: map[string]*stream{},
		documents: map[string]core.Document{}, behind: map[core.StreamID]*stream{}, seeds: w.seeds()}
	f.definitions.init(f)
	f.copier.init(f)
	f.rounds.init(f)
	w.env.After(0, f.poll)
	return f
}

// after is Env.After for a follower that may stop meanwhile.
func (f *follower) after(d core.Time, do func()) {
	f.w.env.After(d, func() {
		if !f.stopped {
			do()
		}
	})
}

func (f *follower) poll() {
	if f.stopped {
		return
	}
	f.polls++
	at := pollTime{number: f.polls, sent: f.w.env.Now()}
	request := &pollRequest{Session: f.session, Cursor: f.cursor, CopiedAt: f.rounds.copied.source, Mark: f.w.requiredMark()}
	if request.CopiedAt == 0 && f.w.state.Ready { // a restored standby must replace the later time that it has reported
		request.CopiedAt = f.w.checkpoint.SourceCopiedAt
	}
	f.describeBacklog(request)
	again := func(interval core.Time) { f.after(max(at.sent.Mono+interval-f.w.env.Now().Mono, 0), f.poll) }
	f.w.call(request, func(r *pollResponse, _ State) {
		if f.stopped || r == nil {
			again(pollInterval)
			return
		}
		f.checkHistory(r, func(ok bool) {
			if ok {
				at.source, f.clockError = r.At, compareClocks(at.sent.Wall, r.At, f.w.env.Now().Wall)
				f.receive(r, at)
			}
			switch {
			case f.w.forked:
				again(forkedInterval) // the primary may get its newer disks back
			case ok && f.w.state.Phase == Switching:
				again(switchingInterval)
			default:
				again(pollInterval)
			}
		})
	})
}

func (f *follower) receive(r *pollResponse, at pollTime) {
	full := r.Session != f.session
	f.unapplied = false
	f.session, f.cursor, f.size, f.lastPoll = r.Session, r.Cursor, r.Size, at
	state := f.rounds.nextState(at)
	if full {
		f.addDeletions(r)
	}
	for _, id := range r.Removed {
		if s := f.streams[id]; s != nil {
			f.remove(s)
		}
	}
	for _, s := range r.Streams {
		f.define(s)
	}
	if full {
		f.definitions.findExtras()
	}
	for _, d := range r.Documents {
		f.receiveDocument(d)
	}
	for _, p := range r.Progress {
		if s := f.streams[p.Stream]; s != nil {
			f.receiveProgress(s, p, state)
		}
	}
	if r.Positions != nil {
		state.positions = r.Positions
	}
	if len(r.Documents) > 0 {
		f.definitions.retryUnresolved = true
	}
	if f.w.state.Phase == Switching && r.Refusal != "" {
		f.w.cancelSwitch(r.Refusal)
	}
	f.rounds.polled(r.Final)
	f.definitions.run()
	f.copier.run()
}

// addDeletions adds to a full listing the deletion of everything that it does not contain. The primary's history
// must have been checked, because a primary that has lost a stream does not list it either.
func (f *follower) addDeletions(r *pollResponse) {
	streams, documents := map[core.StreamID]bool{}, map[string]bool{}
	for _, s := range r.Streams {
		streams[s.ID] = true
	}
	for _, d := range r.Documents {
		documents[d.Key] = true
	}
	for _, id := range sortedKeys(f.streams) {
		if !streams[id] {
			r.Removed = append(r.Removed, id)
		}
	}
	for _, d := range f.w.selectedDocuments() {
		if _, known := f.documents[d.Key]; !known {
			f.documents[d.Key] = core.Document{}
		}
	}
	for _, key := range sortedKeys(f.documents) {
		if !documents[key] {
			r.Documents = append(r.Documents, core.Document{Key: key})
		}
	}
}

// remove forgets a source stream. A round deletes its copy.
func (f *follower) remove(s *stream) {
	f.rounds.foundRemoval(s.Name)
	delete(f.streams, s.ID)
	delete(f.behind, s.ID)
	if f.byName[s.Name] == s {
		delete(f.byName, s.Name)
	}
}

func (f *follower) define(source sourceStream) {
	s := f.streams[source.ID]
	if s != nil && (s.Name != source.Name || s.Origin != source.Origin) {
		f.remove(s)
		s = nil
	}
	class := classOf(f.w.rules, &core.Stream{Definition: source.Definition})
	if class == NotCopied {
		return // the primary runs another release, or is not to be trusted
	}
	if s == nil {
		s = &stream{class: class, firstPoll: f.polls}
		f.streams[source.ID], f.byName[source.Name], f.behind[source.ID] = s, s, s
		f.setProblem(s, "not yet created on the standby")
		if local := f.w.env.Lookup(source.Name); local != nil && local.Role == core.RoleFollowing {
			if s.blocked = f.w.originOf(local) != source.Origin; s.blocked {
				f.rounds.foundRemoval(source.Name)
			}
		}
		if c := &f.w.checkpoint; c.leavesOut(source.Name) {
			s.leftOutAt = max(c.CopiedAt, 1)
		}
	}
	s.sourceStream = source
	f.definitions.streams[s.Name] = true
	f.bind(s)
}

// bind connects a source stream to the local stream of the same name, if that is its copy.
func (f *follower) bind(s *stream) {
	local, previous := f.w.env.Lookup(s.Name), s.local
	if local != nil && (local.Role != core.RoleFollowing || f.w.originOf(local) != s.Origin) {
		local = nil
	}
	s.local = local
	switch {
	case local == nil && previous == nil:
		return
	case local == nil || previous == nil || local.ID != previous.ID:
		s.end, s.trimmed, s.diverged, s.seed = 0, 0, false, f.seeds[s.Origin]
		f.definitions.streamReplaced(s.Name, previous != nil)
	case local.Epoch == previous.Epoch && local.RoleRevision == previous.RoleRevision:
		return
	}
	// In some replication modes, a new leader can lack the end of the log.
	f.copier.relocate(s)
}

func (f *follower) streamChanged(local *core.Stream) {
	if s := f.byName[local.Name]; s != nil {
		f.bind(s)
	}
}

func (f *follower) receiveDocument(d core.Document) {
	if !copiesKey(f.w.rules, d.Key) {
		return
	}
	previous := f.documents[d.Key]
	if d.Value != nil {
		f.documents[d.Key] = d
		f.definitions.compareDocument(d.Key, previous.Revision != 0 && previous.Revision != d.Revision)
		f.definitions.sourceRevision = max(f.definitions.sourceRevision, d.Revision)
		return
	}
	delete(f.documents, d.Key)
	if r := &f.rounds; len(r.removedStreams) > 0 { // it may describe one of these streams, which still exist here
		r.removedDocuments[d.Key] = f.polls
	} else {
		f.definitions.compareDocument(d.Key, false)
	}
}

func (f *follower) receiveProgress(s *stream, p core.Progress, state *roundState) {
	f.behind[s.ID] = s
	if s.known = p.Leads; !s.known {
		f.setProblem(s, noLeaderAtSource)
		return
	}
	if s.problem == noLeaderAtSource {
		f.setProblem(s, "")
	}
	if !s.progress.Leads && p.Queue != nil && core.OriginalName(s.Name) != s.Name {
		s.remnantState = new(p)
	}
	s.progress, state.progress[s.ID] = p, p
	f.w.checkpoint.EpochMax = max(f.w.checkpoint.EpochMax, p.Epoch)
	f.checkTakeover(s)
}

// checkTakeover validates a log that has copied nothing since the source took over, so that it has no source epoch for
// a fetch to validate. In some replication modes, the source can lose records from before its takeover.
func (f *follower) checkTakeover(s *stream) {
	p, peer := &s.progress, &f.w.peerState
	switch {
	case !s.located || !s.known || s.sourceEpoch != 0 || peer.TookOver != f.w.state.Term:
	case p.Role == core.RoleFollowing || p.TakenOverAt < 0:
	case s.end > p.TakenOverAt:
		f.diverge(s, p.TakenOverAt, lostAtSource, p.TakenOverAt)
	default:
		s.sourceEpoch = p.LastEpoch
	}
}

// setProblem records why a stream makes no progress, or that it does if problem is empty.
func (f *follower) setProblem(s *stream, problem string) {
	if s.diverged {
		return
	}
	if s.problem == "" {
		s.since = f.w.env.Now().Mono
	}
	s.problem = problem
}

// diverge stops copying a stream until an operator has it copied again.
func (f *follower) diverge(s *stream, from core.Offset, format string, args ...any) {
	f.setProblem(s, fmt.Sprintf(format, args...)+"; on the standby, run `trine link rejoin` to copy it again, "+
		"or `trine link promote --force` to continue with the standby's data")
	s.diverged, s.lostFrom = true, from
	f.behind[s.ID] = s
}

// firstDiverged returns the diverged stream with the lowest ID, or nil.
func (f *follower) firstDiverged() (first *stream) {
	for _, s := range f.behind {
		if s.diverged && (first == nil || s.ID < first.ID) {
			first = s
		}
	}
	return first
}

// SourceDocument implements Resolver.
func (f *follower) SourceDocument(key string) (core.Document, bool) {
	d := f.documents[key]
	return d, d.Value != nil
}

// LocalStream implements Resolver.
func (f *follower) LocalStream(source core.StreamID) *core.Stream {
	if s := f.streams[source]; s != nil {
		return s.local
	}
	return nil
}
