package sim

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/standby"
)

// The planted bugs of a standby link.
const (
	StateBeforeData    = "state applied before data"
	FenceNotAwaited    = "fence not awaited"
	UnrecordedCancel   = "switch canceled without recording"
	RejoinKeepsTail    = "rejoin without setting aside"
	RejoinDiscardsTail = "rejoin discards the lost messages"
	GapIgnored         = "gap ignored"
	SessionsKept       = "session IDs not rewritten"
	StaleProgress      = "lag understated"
	StalePositions     = "positions not copied during a switch"

	// CorruptResponses is not a bug of the link: the other cluster sends garbage.
	CorruptResponses = "corrupt responses"
)

// sitePlant plants a bug in the adapters between the link and the clusters.
type sitePlant struct {
	name string
	ends map[streamOfSite]core.Offset // the last that were reported truthfully
}

type streamOfSite struct {
	site *site
	id   core.StreamID
}

func (p *sitePlant) put(h *host, changes []core.Change) []core.Change {
	if p.name == "" {
		return changes
	}
	var planted []core.Change
	for _, c := range changes {
		switch {
		case p.name == RejoinKeepsTail && isLost(c.To):
			c.To, c.Alter = "", &core.Alteration{Role: &core.RoleChange{Role: core.RoleFollowing}}
		case p.name == RejoinDiscardsTail && isLost(c.To):
			c.To, c.Alter = "", nil
		case (p.name == RejoinKeepsTail || p.name == RejoinDiscardsTail) && strings.HasPrefix(c.Key, "cluster/lost/streams/"):
			continue
		case p.name == UnrecordedCancel && c.Key == standby.StateKey && h.s.state.Phase == standby.Switching:
			p.cancelSwitch(h.s)
		}
		planted = append(planted, c)
	}
	return planted
}

// cancelSwitch tells the primary that a switch was canceled, although the standby continues it.
func (p *sitePlant) cancelSwitch(s *site) {
	if h := s.other.workerHost(); h != nil {
		canceled := s.state
		canceled.Phase, canceled.Sequence = standby.Standby, canceled.Sequence+1
		h.worker.Serve(standby.Greeting(canceled), func([]byte, error) {})
	}
}

// restoreSession undoes record.DetachSession in a copied batch on its way to the leader.
func (p *Plant) restoreSession(e *core.Enter) *core.Enter {
	h, err := record.Parse(e.Batch)
	if err != nil || h.Producer < record.ForeignSessions {
		return e
	}
	p.Times++
	restored := *e
	restored.Batch = slices.Clone(e.Batch)
	record.SetProducer(restored.Batch, -2-(h.Producer-record.ForeignSessions), h.ProducerEpoch, h.Sequence, false)
	return &restored
}

// append returns the operation that replaces the one that makes appends.
func (p *sitePlant) append(h *host, appends []core.Append, operation func(done func(error))) func(done func(error)) {
	switch id := appends[0].Stream; {
	case p.name == StateBeforeData && !h.isStream(positionsName, id) && !h.isStream(inQueue, id):
		return func(done func(error)) {
			h.after(0, func() { done(nil) })
			h.after(core.Second, func() { operation(func(error) {}) })
		}
	case p.name == GapIgnored && len(appends) > 1:
		if gap, _ := record.Parse(appends[0].Batch); gap.Count == 0 { // the next batch moves into the gap
			next, _ := record.Parse(appends[1].Batch)
			record.SetBase(appends[1].Batch, gap.Base, next.Epoch)
			appends[0].Batch = record.Pad(nil, gap.Base+core.Offset(next.Span()), next.Next(), gap.Max)[0]
			appends[0], appends[1] = appends[1], appends[0]
		}
	}
	return operation
}

// progress reports an earlier end: the one before the fence, or the first one of every few seconds.
func (p *sitePlant) progress(h *host, r *core.ProgressReport) {
	if p.name != FenceNotAwaited && p.name != StaleProgress {
		return
	}
	if p.ends == nil {
		p.ends = map[streamOfSite]core.Offset{}
	}
	for i := range r.Streams {
		s, key := &r.Streams[i], streamOfSite{h.s, r.Streams[i].Stream}
		switch end, known := p.ends[key]; {
		case !s.Leads || s.Queue != nil:
		case known && p.hides(h):
			s.Committed, s.Stable, s.Start = end, min(s.Stable, end), min(s.Start, end)
		default:
			p.ends[key] = s.Committed
		}
	}
}

// hides reports whether a site hides the records that it has committed since the last truthful report.
func (p *sitePlant) hides(h *host) bool {
	phase := h.s.state.Phase
	return p.name == FenceNotAwaited && phase == standby.Yielding ||
		p.name == StaleProgress && phase == standby.Primary && h.x.now/core.Second%4 > 1
}

func (p *sitePlant) read(h *host, r *core.Read, answers []core.ReadAnswer) {
	for i := range answers {
		if end, known := p.ends[streamOfSite{h.s, r.Parts[i].Stream}]; known && p.hides(h) {
			answers[i].Batches = slices.DeleteFunc(slices.Clone(answers[i].Batches), func(b []byte) bool {
				header, _ := record.Parse(b)
				return header.Base >= end
			})
		}
	}
}

// corrupt changes some bytes of a response.
func (p *sitePlant) corrupt(x *sites, response []byte) []byte {
	if p.name != CorruptResponses || len(response) == 0 || x.chance(60) {
		return response
	}
	for range 1 + x.rng.IntN(3) {
		response[x.rng.IntN(len(response))] ^= 1 << x.rng.IntN(8)
	}
	return response
}
