package standby

import (
	"cmp"
	"errors"
	"slices"

	"trine/internal/core"
)

// Status describes a link as seen from one end. It never understates what the standby lacks.
type Status struct {
	State     State
	Peer      State // the last that was heard; its Phase is empty if none was
	Connected bool
	ContactAt core.Stamp // 0 if there has never been any
	Error     error      // why the link makes no progress
	Forked    bool       // the primary has lost changes that the standby has copied, so copying has stopped

	// OlderPrimary reports that this standby has a higher cluster version than its primary, which could therefore not
	// follow it after a switch.
	OlderPrimary bool

	// CopiedAt is the time before which everything that the primary committed is on the standby, or 0.
	CopiedAt core.Stamp
	// Backlog counts the offsets of data streams that the standby is known to lack, or is -1 if that is unknown.
	// On the standby, it is as of the last poll.
	Backlog int64
	Streams int
	Behind  []StreamLag // those with a problem first, then by their backlog
}

// StreamLag describes a stream that the standby does not have completely.
type StreamLag struct {
	Name      string      `json:"name"`
	End       core.Offset `json:"end"`        // on the standby; -1 if unknown
	SourceEnd core.Offset `json:"source_end"` // the last known end on the primary; -1 if unknown
	Problem   string      `json:"problem,omitempty"`
}

func (l StreamLag) backlog() int64 { return int64(max(l.SourceEnd-max(l.End, 0), 0)) }

func (l StreamLag) compare(other StreamLag) int {
	return cmp.Or(cmp.Compare(min(len(other.Problem), 1), min(len(l.Problem), 1)), cmp.Compare(other.backlog(), l.backlog()))
}

func (s *Status) add(l StreamLag, class Class) {
	if class == DataStream {
		s.Backlog += l.backlog()
	}
	if l.Problem != "" || class == DataStream && l.backlog() > 0 {
		s.Behind = append(s.Behind, l)
	}
}

// Status reports the state of the link.
func (w *Worker) Status(done func(Status)) {
	report := func() {
		s := Status{State: w.state, Peer: w.peerState, ContactAt: w.checkpoint.ContactAt, CopiedAt: w.checkpoint.CopiedAt,
			Connected: w.contact != 0 && w.env.Now().Mono-w.contact < contactLost, Backlog: -1,
			Error: cmp.Or(w.stepError, w.copyError())}
		s.OlderPrimary = w.state.Phase.follows() && w.peerVersion != 0 && w.peerVersion < w.env.Version()
		if !s.Connected || !w.state.Phase.leads() {
			s.Error = cmp.Or(w.peerError, s.Error)
		} else if s.Error == nil && w.peerProblem != "" {
			s.Error = errors.New(w.peerProblem)
		}
		switch {
		case w.forked:
			s.Error, s.CopiedAt, s.Forked = errForked, 0, true
		case w.source != nil:
			w.source.backlog(&s)
		case w.follower != nil && w.follower.session != 0:
			w.follower.backlog(&s)
		}
		done(s)
	}
	if w.source != nil {
		w.tracker.refresh(report)
	} else {
		report()
	}
}

// backlog fills in the streams that the local cluster lacks parts of, as of the last poll.
func (f *follower) backlog(status *Status) {
	status.Backlog, status.Streams = 0, len(f.streams)
	locating := false // the end of a local copy is not known yet, as directly after a switch
	for _, id := range sortedKeys(f.behind) {
		s := f.behind[id]
		if s.caughtUp() {
			continue
		}
		locating = locating || s.local != nil && s.known && !s.located && s.problem != noLeaderHere
		lag := StreamLag{Name: s.Name, End: max(s.validEnd(), s.progress.Start), SourceEnd: -1, Problem: s.problem}
		if s.progress.Leads {
			lag.SourceEnd = s.progress.Committed
		}
		status.add(lag, s.class)
	}
	for _, l := range f.failedDefinitions() {
		status.add(l, NotCopied)
	}
	if locating || f.unapplied {
		status.Backlog = -1
	}
	slices.SortStableFunc(status.Behind, StreamLag.compare)
}

// Transaction is a commit marker that a standby had copied when it was promoted, but whose transaction may be
// incomplete or aborted in other streams.
type Transaction struct {
	Producer int64       `json:"producer"`
	Stream   string      `json:"stream"`
	Offset   core.Offset `json:"offset"`
}

// Promotion describes what may be missing after the last promotion. Only the former primary knows what it confirmed
// after the last contact; its Losses are exact.
type Promotion struct {
	Term      int64
	ContactAt core.Stamp // the last contact with the former primary
	CopiedAt  core.Stamp // nothing that it committed before this time is missing; 0 if there is no such time
	// PolledAt is when the former primary last reported the ends of its streams, or 0. It can be long before ContactAt,
	// because a paused link only exchanges states.
	PolledAt core.Stamp

	// Streams lists all data streams. End is the offset at the promotion: anything that the former primary had from
	// there on is missing.
	Streams []StreamLag
	// LeftOut names the streams that consumer positions and acknowledgments may be ahead of. If LeftOutMore is set,
	// that applies to all streams.
	LeftOut     []string
	LeftOutMore bool
	// Transactions is nil if the affected transactions are unknown.
	Transactions []Transaction
}

// Promotion reports on the last promotion, if that is how this cluster became the primary. Otherwise it returns nil.
func (w *Worker) Promotion(done func(*Promotion)) {
	var c checkpoint
	if !w.load(promotionKey, &c) || c.Term != w.state.TookOver {
		done(nil)
		return
	}
	w.tracker.refresh(func() {
		p := &Promotion{Term: c.Term, ContactAt: c.ContactAt, CopiedAt: c.CopiedAt, PolledAt: c.PolledAt,
			LeftOut: c.LeftOut, LeftOutMore: c.LeftOutMore, Transactions: c.Transactions}
		behind := map[string]StreamLag{}
		for _, l := range c.Behind {
			behind[l.Name] = l
		}
		for _, s := range w.selectedStreams() {
			if classOf(w.rules, s) != DataStream || w.state.OwnRevision != 0 && s.Created > w.state.OwnRevision {
				continue
			}
			l, listed := behind[s.Name]
			delete(behind, s.Name)
			l.Name, l.End = s.Name, -1
			if progress := w.tracker.lookup(s); progress.Leads && progress.RoleRevision == s.RoleRevision {
				l.End = progress.TakenOverAt
			}
			if !listed || l.SourceEnd >= 0 {
				l.SourceEnd = max(l.SourceEnd, l.End)
			}
			p.Streams = append(p.Streams, l)
		}
		for _, name := range sortedKeys(behind) {
			p.Streams = append(p.Streams, behind[name])
		}
		slices.SortStableFunc(p.Streams, StreamLag.compare)
		done(p)
	})
}
