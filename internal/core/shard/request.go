package shard

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// request is what this node asked another and was not answered yet.
type request struct {
	to   core.NodeID
	done func(*core.Response) // nil: no answer is waited for
	body core.Body
}

// request asks another node. done is called once: with its answer, or with Unknown
// when the connection ends before it came.
func (s *Shard) request(to core.NodeID, b core.Body, done func(*core.Response)) (id uint64) {
	p := s.peers[to]
	if p == nil || !p.up {
		if done != nil {
			done(&core.Response{Err: core.Fail("send request", core.Unavailable, "not connected to node %d", to)})
		}
		return 0
	}
	id = s.id()
	if done != nil {
		s.requests[id] = &request{to, done, b}
	}
	s.send(to, &core.Request{ID: id, Body: b})
	return id
}

// mayTurn reports whether another node may be able to answer once this one falls silent.
func mayTurn(b core.Body) bool {
	switch b := b.(type) {
	case *core.Read, *core.Question, *core.Propose, *core.ReadIndex, *core.Find, *core.SurveyAsk, *core.InspectAsk, *core.Adoption,
		*core.TrackRequest:
		return true
	case *core.Enter: // a client's own batch; a node's batches follow the leader by themselves
		h, err := record.Parse(b.Batch)
		return err == nil && h.Producer >= -1
	}
	return false
}

// unanswered gives a request up: a connection can be silent for minutes before it ends.
func (s *Shard) unanswered(id uint64) {
	if q := s.requests[id]; q != nil {
		delete(s.requests, id)
		q.done(&core.Response{ID: id, Err: core.Fail("send request", core.Unknown, "no response from node %d", q.to)})
	}
}

func (s *Shard) responded(p *peer, r *core.Response) {
	q := s.requests[r.ID]
	if q == nil || q.to != p.node {
		return
	}
	delete(s.requests, r.ID)
	q.done(r)
}

// dropRequests fails the open requests to a node: all, or only those that another node can answer.
func (s *Shard) dropRequests(p *peer, all bool) {
	for _, d := range s.shards {
		for _, id := range slices.Sorted(maps.Keys(d.requests)) {
			if q := d.requests[id]; q != nil && q.to == p.node && (all || mayTurn(q.body)) {
				d.unanswered(id)
			}
		}
	}
}

func (s *Shard) respond(p *peer, id uint64, err *core.Error, b core.Body) {
	r := &core.Response{ID: id, Err: err}
	if err == nil {
		r.Body = b
		if b == nil {
			r.Body = &core.Done{}
		}
	}
	s.send(p.node, r)
}

// requested answers another node, from what this one leads.
func (s *Shard) requested(p *peer, m *core.Request) {
	run, id := p.id.Incarnation, m.ID
	answer := func(err error, b core.Body) {
		if p.up && p.id.Incarnation == run {
			s.respond(p, id, core.AsError("handle request", err), b)
		}
	}
	if st := core.StreamOf(m.Body); st != 0 && s.views[st] == nil {
		// The asker knows it; this node has not applied its making, or already its end, of
		// which the asker hears itself.
		s.respond(p, id, core.Fail("handle request", core.Unavailable, "the stream is unknown to the receiving node"), nil)
		return
	}
	switch b := m.Body.(type) {
	case *core.Enter:
		s.enter(b, appendWait, asker{peer: p, run: run, id: id})
	case *core.Read:
		b.Here, b.BytesMax = true, min(bytesLimit(b), core.PeerPayloadBytesMax)
		s.read(b, 0, func(as []core.ReadAnswer) { answer(nil, &core.ReadDone{Parts: as}) })
	case *core.Find:
		b.Here = true
		s.find(b, func(f core.Found, err error) { answer(err, &f) })
	case *core.SurveyAsk:
		b.Here = true
		s.survey(b, func(v core.Survey, err error) { answer(err, &v) })
	case *core.Trim:
		b.Here = true
		s.trim(b, func(o core.Offset, err error) { answer(err, &core.Trimmed{Start: o}) })
	case *core.AttachAsk:
		if s.fenced(p.id) { // what it had is dropped until this node knows that it is back
			s.respond(p, id, core.Fail("consume", core.Unavailable, "the consumer's node was declared failed"), nil)
			return
		}
		attached, err := s.attachHere(b, p.node)
		s.respond(p, id, err, &attached)
	case *core.CreditAsk:
		s.creditHere(b)
	case *core.SettleAsk:
		s.settleHere(b, run, func(err *core.Error) { answer(err.OrNil(), &core.SettleDone{Seq: b.Seq}) })
	case *core.DetachAsk:
		s.respond(p, id, s.detachHere(b), nil)
	case *core.InspectAsk:
		info, err := s.inspectHere(b)
		s.respond(p, id, err, &info)
	case *core.Question:
		if c := s.copies[b.Stream]; c != nil && c.leads {
			s.pose(c, b, Question{peer: p, run: run, id: id})
			return
		}
		s.respond(p, id, s.notLeader("answer", b.Stream), nil)
	case *core.PurgeAsk:
		s.purgeHere(b, func(n int64, err *core.Error) { answer(err.OrNil(), &core.Purged{Messages: n}) })
	case *core.Adoption:
		s.adoptHere(b, func(err *core.Error) { answer(err.OrNil(), nil) })
	case *core.TrackRequest:
		s.trackHere(b, func(t core.Tracking, err *core.Error) { answer(err.OrNil(), &t) })
	case *core.Propose:
		s.proposed(p, id, b)
	case *core.ReadIndex:
		s.answerReadIndex(p, id, b)
	}
}
