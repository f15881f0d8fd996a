package standby

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
)

// retainSettled is how long the primary keeps settled messages for a standby that polls. A standby that lags further
// finds gaps instead, which delay its rounds.
const retainSettled = 10 * core.Second

// changeSet records the poll in which each key last changed.
type changeSet[K cmp.Ordered] map[K]uint64

// since drops the changes up to cursor, which the standby has received, and returns the other keys in order.
func (c changeSet[K]) since(cursor uint64) []K {
	for k, version := range c {
		if version <= cursor {
			delete(c, k)
		}
	}
	return sortedKeys(c)
}

// source answers the polls of one standby worker. It exists while the cluster is the primary.
type source struct {
	w       *Worker
	session uint64
	version uint64 // the cursor of the next response

	streams     map[core.StreamID]*exported
	definitions changeSet[core.StreamID]
	progress    changeSet[core.StreamID]
	documents   changeSet[string]

	positions        []byte
	positionsVersion uint64

	received uint64                      // the cursor of the last response that the standby has received
	behind   map[core.StreamID]streamEnd // as of that response
	failed   []StreamLag                 // see pollRequest
}

// exported is a stream that the link covers.
type exported struct {
	*core.Stream
	sent    core.Offset // the last end that was reported
	sentIn  uint64      // the cursor of that response
	earlier core.Offset // an end that the standby had received before

	markedEpoch core.Epoch // the highest that a mark covers
}

// receivedEnd returns the last end that the standby has received, given the cursor of its last response.
func (x *exported) receivedEnd(cursor uint64) core.Offset {
	if x.sentIn <= cursor {
		return x.sent
	}
	return x.earlier
}

func newSource(w *Worker, session uint64) *source {
	s := &source{w: w, session: session, version: 1, streams: map[core.StreamID]*exported{},
		definitions: changeSet[core.StreamID]{}, progress: changeSet[core.StreamID]{}, documents: changeSet[string]{}}
	for _, stream := range w.selectedStreams() {
		s.streamChanged(stream, false)
	}
	for _, d := range w.selectedDocuments() {
		s.documentChanged(d.Key)
	}
	return s
}

func (s *source) streamChanged(stream *core.Stream, gone bool) {
	switch x := s.streams[stream.ID]; {
	case gone || classOf(s.w.rules, stream) == NotCopied:
		if x != nil {
			delete(s.streams, stream.ID)
			s.definitions[stream.ID] = s.version
		}
		return
	case x == nil:
		s.streams[stream.ID] = &exported{Stream: stream}
		s.definitions[stream.ID] = s.version
	default:
		if x.Revision != stream.Revision {
			s.definitions[stream.ID] = s.version
		}
		x.Stream = stream
	}
	s.progress[stream.ID] = s.version
}

func (s *source) progressChanged(id core.StreamID) {
	if s.streams[id] != nil {
		s.progress[id] = s.version
	}
}

func (s *source) documentChanged(key string) {
	if copiesKey(s.w.rules, key) {
		s.documents[key] = s.version
	}
}

// poll collects the changes since a request's cursor. Everything that it reports is read after the request arrived.
func (s *source) poll(request *pollRequest, done func(*pollResponse, error)) {
	w, at := s.w, s.w.env.Now().Wall
	// A standby would silently drop the state that its cluster version cannot store.
	if theirs, ours := request.Version, w.env.Version(); theirs < ours {
		done(nil, core.Fail("serve link", core.Invalid, "the standby has cluster version %d, and the primary has %d; "+
			"upgrade the standby's nodes, then run `trine cluster raise` there", theirs, ours))
		return
	}
	cursor := uint64(0)
	if request.Session == s.session {
		cursor = request.Cursor
		s.acknowledge(request)
	}
	// A switch is final only if the catalog was already read-only when this poll synchronized with it.
	yielding := w.state.Phase == Yielding
	attempt := w.state.PeerSequence
	w.env.Sync(func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		if h := ownHistory(w.env); !h.contains(request.Mark) {
			w.forked, w.checkpoint.CopiedAt = true, 0
			done(&pollResponse{History: h}, nil)
			return
		}
		w.forked = false
		w.tracker.refresh(func() {
			frozen, refusal := false, ""
			if yielding && w.state.Phase == Yielding && w.state.PeerSequence == attempt {
				frozen, refusal = s.frozen()
			}
			w.rules.ExportPositions(frozen || cursor == 0, func(positions []byte, err error) {
				if err == nil && positions != nil {
					s.positions, s.positionsVersion = positions, s.version
				}
				response := s.changes(cursor)
				response.At, response.Refusal = at, refusal
				if frozen && err == nil {
					response.Final = attempt
				}
				s.mark(response, request.Mark, cursor == 0, done)
			})
		})
	})
}

// acknowledge records how far the standby has copied.
func (s *source) acknowledge(request *pollRequest) {
	if request.Cursor < s.received {
		return // a delayed request
	}
	s.received, s.behind = request.Cursor, make(map[core.StreamID]streamEnd, len(request.Behind))
	for _, e := range request.Behind {
		s.behind[e.Stream] = e
	}
	s.failed = request.Failed
}

// frozen reports whether every stream has committed its fence, or else why the switch must be canceled.
func (s *source) frozen() (frozen bool, refusal string) {
	whole, _ := s.w.rules.Whole()
	for _, id := range sortedKeys(s.streams) {
		x := s.streams[id]
		switch p := s.w.tracker.lookup(x.Stream); {
		case !p.Leads || x.Role != core.RoleFenced || p.Role != core.RoleFenced || p.RoleRevision != x.RoleRevision:
			return false, ""
		case !whole && p.Stable < p.Committed: // its coordinator stays in this cluster
			return false, fmt.Sprintf("a transaction is open in %s; stop its transactional producers before the switch", x.Name)
		}
	}
	return true, ""
}

func (s *source) changes(cursor uint64) *pollResponse {
	w := s.w
	r := &pollResponse{Session: s.session, Cursor: s.version, Size: sizeOf(w.env.Nodes())}
	for _, id := range s.definitions.since(cursor) {
		x := s.streams[id]
		if x == nil {
			r.Removed = append(r.Removed, id)
			continue
		}
		d := x.Definition
		d.Origin = w.originOf(x.Stream)
		r.Streams = append(r.Streams, sourceStream{id, d})
	}
	for _, key := range s.documents.since(cursor) {
		d, found := w.env.Get(key)
		if !found || d.Owner != (core.Owner{}) {
			d = core.Document{Key: key}
		}
		r.Documents = append(r.Documents, d)
	}
	for _, id := range s.progress.since(cursor) {
		if x := s.streams[id]; x != nil {
			p := w.tracker.lookup(x.Stream)
			if r.Progress = append(r.Progress, p); p.Leads {
				x.earlier, x.sent, x.sentIn = x.receivedEnd(s.received), p.Committed, s.version
			}
		}
	}
	if s.positionsVersion > cursor {
		r.Positions = s.positions
	}
	s.version++
	return r
}

// backlog fills in the streams that the standby is not known to have completely.
func (s *source) backlog(status *Status) {
	if status.Streams = len(s.streams); s.received == 0 && s.w.state.Switched != 0 {
		return // the standby has not reported what it has
	}
	status.Backlog = 0
	// Any other stream is unchanged since a response that the standby has caught up with. Idle streams thus cost nothing.
	candidates := maps.Clone(s.progress)
	for id := range s.behind {
		candidates[id] = 0
	}
	for _, id := range sortedKeys(candidates) {
		x := s.streams[id]
		if x == nil {
			continue
		}
		reported, behind := s.behind[id]
		if !behind {
			reported.End = x.receivedEnd(s.received)
		}
		lag := StreamLag{Name: x.Name, End: reported.End, SourceEnd: -1, Problem: standbyProblem(reported.Problem)}
		if p := s.w.tracker.lookup(x.Stream); p.Leads {
			lag.SourceEnd, lag.End = p.Committed, max(lag.End, p.Start)
		} else {
			lag.Problem = noLeaderAtSource
		}
		status.add(lag, classOf(s.w.rules, x.Stream))
	}
	for _, l := range s.failed {
		status.add(StreamLag{Name: l.Name, End: -1, SourceEnd: -1, Problem: standbyProblem(l.Problem)}, NotCopied)
	}
	slices.SortStableFunc(status.Behind, StreamLag.compare)
}
