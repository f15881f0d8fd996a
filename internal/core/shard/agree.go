package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/stream"
)

// proposals is what this node wants the catalog to take, in order.
type proposals struct {
	seq    uint64
	flight []*proposal
}

type proposal struct {
	seq  uint64
	data []byte
	done func(core.Index, []byte, error)
	sent bool
}

// proposeWait is how long a command waits for a leader of the catalog.
const proposeWait = 30 * core.Second

// propose has the catalog take a command; done is called once it is applied here.
func (s *Shard) propose(command []byte, done func(core.Index, []byte, error)) {
	s = s.control()
	data := stream.Enclose(s.session, s.proposals.seq+1, command)
	if err := core.CheckEntrySize("update cluster metadata", len(data), s.version); err != nil {
		done(0, nil, err)
		return
	}
	s.proposals.seq++
	p := &proposal{seq: s.proposals.seq, data: data, done: done}
	s.proposals.flight = append(s.proposals.flight, p)
	s.timers.Add(s.now.Mono+proposeWait, func() {
		if s.proposals.drop(p) {
			p.ended()(0, nil, core.Fail("update cluster metadata", core.Unknown, "timed out after 30s"))
		}
	})
	s.sendProposal(p)
}

// ended gives whom to tell, and lets go of what the timer would hold for its 30 s.
func (p *proposal) ended() func(core.Index, []byte, error) {
	done := p.done
	p.done, p.data = nil, nil
	return done
}

func (ps *proposals) drop(p *proposal) bool {
	i := slices.Index(ps.flight, p)
	if i >= 0 {
		ps.flight = slices.Delete(ps.flight, i, i+1)
	}
	return i >= 0
}

// sendProposal sends a command to whoever leads the catalog; with nobody, the next
// beat tries again.
func (s *Shard) sendProposal(p *proposal) {
	if p.sent {
		return
	}
	if s.agreed.leads {
		if s.appendCommand(p.data) == nil {
			p.sent = true
		}
		return
	}
	if to := s.catalogLeader(); to != 0 {
		p.sent = true
		s.request(to, &core.Propose{Command: p.data}, func(r *core.Response) {
			if r.Err != nil {
				p.sent = false
				return
			}
			// Applied there; here it is applied in a moment, and observed by applyCommand.
		})
	}
}

// catalogLeader returns the node to send commands to: the leader as this node knows it, else its relay, or,
// while it is no member yet, any node it can reach.
func (s *Shard) catalogLeader() core.NodeID {
	if n := s.directLeader(); n != 0 && n != s.cfg.Self.Node {
		return n
	}
	if s.living(s.relay) {
		return s.relay
	}
	if s.agreed.rep.Status().Leader != 0 {
		return 0
	}
	if !s.member {
		n := len(s.order)
		for i := range s.order {
			p := s.order[(i+int(s.random()%uint64(n)))%n]
			if p.up {
				return p.node
			}
		}
	}
	return 0
}

func (s *Shard) appendCommand(data []byte) error {
	e := []core.Entry{{Kind: core.EntryCatalog, Data: data}}
	if id, ok := catalog.Fences(&e[0]); ok && !s.grantor.MayFence(s.now.Mono, id) { // an operator removes a running node
		return core.Fail("update cluster metadata", core.Unavailable, "node %d may still hold a lease", id.Node)
	}
	err := s.agreed.rep.Propose(s.now.Mono, e)
	s.mark(s.agreed)
	return err
}

// resendProposals sends what was not sent, or may not have reached a leader. again
// forgets what was sent: the leader is another.
func (s *Shard) resendProposals(again bool) {
	for _, p := range s.proposals.flight {
		if again {
			p.sent = false
		}
		s.sendProposal(p)
	}
}

// applyCommand takes one agreed command into the machine.
func (s *Shard) applyCommand(e *core.Entry) {
	id, seq, command, ok := stream.Open(e.Data)
	if !ok {
		s.note(8, "skipping metadata command with an unrecognized format", "index", e.Index)
		return
	}
	r := s.seen.Find(id, seq)
	if r == nil {
		r = s.seen.Add(id, stream.Result{Seq: seq, Index: e.Index,
			Data: s.machine.Apply(e.Index, command)})
		s.catalogChanged()
	}
	if id != s.session {
		s.reportAppliedTo(id)
		return
	}
	for _, p := range s.proposals.flight {
		if p.seq == seq {
			s.proposals.drop(p)
			p.ended()(r.Index, r.Data, nil)
			return
		}
	}
}

// proposed takes another node's command, if this one leads; the answer says that it
// was appended, and the asker sees it applied at its own copy.
func (s *Shard) proposed(p *peer, id uint64, m *core.Propose) {
	if s.forwardToLeader(p, id, m) {
		return
	}
	if !s.agreed.leads {
		s.respond(p, id, &core.Error{Op: "propose", Kind: core.NotLeader,
			Leader: s.catalogLeader()}, nil)
		return
	}
	if err := s.appendCommand(m.Command); err != nil {
		s.respond(p, id, core.AsError("propose", err), nil)
		return
	}
	s.respond(p, id, nil, &core.Proposed{Index: s.agreed.rep.Status().Last})
}

// syncs is who waits until this node knows all that was agreed before they asked.
// Those who ask while a question is under way share the next one.
type syncs struct {
	asking bool
	now    []func(error)
	next   []func(error)
}

// sync calls done once all that was agreed before is applied here.
func (s *Shard) sync(done func(error)) {
	s.syncs.next = append(s.syncs.next, done)
	s.timeSyncs()
	s.askSync()
}

// timeSyncs has one timer for all that waits, because there can be a call for each message.
func (s *Shard) timeSyncs() {
	if !s.syncTimed {
		s.syncTimed = true
		s.timers.Add(s.now.Mono+proposeWait, s.syncExpired)
	}
}

func (s *Shard) syncExpired() {
	if s.syncTimed = false; len(s.syncs.now)+len(s.syncs.next) > 0 {
		s.timeSyncs()
	}
	if !s.agreed.leads && s.catalogLeader() == 0 {
		all := append(s.syncs.now, s.syncs.next...)
		s.syncs = syncs{}
		for _, f := range all {
			f(core.Fail("read cluster metadata", core.NoLeader, "no metadata leader is elected"))
		}
	}
}

func (s *Shard) askSync() {
	if s.syncs.asking || len(s.syncs.next) == 0 || !s.member {
		return
	}
	if index, ok := s.readIndex(); ok {
		s.syncs.now, s.syncs.next = s.syncs.next, nil
		s.syncsReached(index)
		return
	}
	to := s.catalogLeader()
	if to == 0 {
		return
	}
	s.syncs.asking = true
	s.syncs.now, s.syncs.next = s.syncs.next, nil
	s.request(to, &core.ReadIndex{}, func(r *core.Response) {
		s.syncs.asking = false
		if b, ok := r.Body.(*core.ReadIndexDone); ok && r.Err == nil {
			s.syncsReached(b.Index)
			s.askSync()
			return
		}
		s.syncs.next = append(s.syncs.now, s.syncs.next...)
		s.syncs.now = nil
	})
}

func (s *Shard) syncsReached(index core.Index) {
	who := s.syncs.now
	s.syncs.now = nil
	s.applied.Add(index, func() {
		for _, f := range who {
			f(nil)
		}
	})
	s.applied.Reached(s.agreed.done)
}

// readIndex gives an index that covers all that was agreed, where this node leads
// the catalog, has applied what it found when it began to, and holds its lease.
func (s *Shard) readIndex() (core.Index, bool) {
	a := s.agreed
	// A data step must not ask the voters for a confirmation, as certain would.
	if !a.leads || a.done < a.leadFrom || !s.exclusive && !s.hasConfirmation(a) || !s.certain(a) {
		return 0, false
	}
	return a.rep.Status().Committed, true
}
