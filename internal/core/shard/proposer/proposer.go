package proposer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
	"trine/internal/core/stream"
)

// timeout is how long a command or a synchronization waits for a metadata leader.
const timeout = 30 * core.Second

// Proposer submits the commands of one node. It implements metadata.Proposer.
type Proposer struct {
	env.Env
	seq       uint64
	proposals []*proposal
	syncs     syncs
	syncTimer bool   // is set
	confirmed uint64 // the last lease for which this node was confirmed as the leader

	relay   core.NodeID // 0: this node needs none
	relayed core.Index  // this node has relayed the metadata up to here
	links   map[core.NodeID]*link
}

type proposal struct {
	seq  uint64
	data []byte
	done func([]byte, error)
	sent bool

	precedesUpgrade bool // see catalog.PrecedesUpgrade
}

// New returns a proposer.
func New(e env.Env) Proposer { return Proposer{Env: e, links: map[core.NodeID]*link{}} }

// Propose submits a command, and calls done when it has been applied on this node or has timed out.
func (p *Proposer) Propose(command []byte, done func([]byte, error)) {
	p.submit(command, done, p.expire)
}

// ProposeUntilApplied is like Propose without a timeout.
func (p *Proposer) ProposeUntilApplied(command []byte, done func([]byte, error)) {
	p.submit(command, done, p.retry)
}

func (p *Proposer) submit(command []byte, done func([]byte, error), onTimeout func(seq uint64)) {
	p.Loop.AssertExclusive()
	x := &proposal{seq: p.seq + 1, data: stream.Enclose(p.Meta.Session, p.seq+1, command), done: done,
		precedesUpgrade: catalog.PrecedesUpgrade(command)}
	if err := core.CheckEntrySize("update cluster metadata", len(x.data)); err != nil {
		done(nil, err)
		return
	}
	p.seq, p.proposals = x.seq, append(p.proposals, x)
	seq := x.seq // the timer must not keep the command in memory
	p.Loop.After(timeout, func() { onTimeout(seq) })
	p.send(x)
}

func (p *Proposer) expire(seq uint64) {
	p.Complete(seq, nil, core.Fail("update cluster metadata", core.Unknown, "timed out after 30s"))
}

func (p *Proposer) retry(seq uint64) {
	if i := p.index(seq); i >= 0 {
		p.Loop.After(timeout, func() { p.retry(seq) })
		p.send(p.proposals[i])
	}
}

func (p *Proposer) index(seq uint64) int {
	return slices.IndexFunc(p.proposals, func(x *proposal) bool { return x.seq == seq })
}

// Complete reports the result of this node's command with a sequence number, unless it has already been reported.
func (p *Proposer) Complete(seq uint64, result []byte, err error) {
	if i := p.index(seq); i >= 0 {
		done := p.proposals[i].done
		p.proposals = slices.Delete(p.proposals, i, i+1)
		done(result, err)
	}
}

// Resend sends the commands that no leader has accepted, or all of them after a change of the leader.
func (p *Proposer) Resend(all bool) {
	for _, x := range p.proposals {
		if x.sent = x.sent && !all; !x.sent {
			p.send(x)
		}
	}
}

func (p *Proposer) send(x *proposal) {
	if p.Meta.Outdated() && !x.precedesUpgrade {
		return // Resend tries again
	}
	if p.Meta.Replica.Leads {
		x.sent = p.appendCommand(x.data) == nil
	} else if to := p.Leader(); to != 0 {
		x.sent = true
		p.RPC.Call(to, &core.Propose{Command: x.data}, func(r *core.Response) { x.sent = x.sent && r.Err == nil })
	}
}

func (p *Proposer) appendCommand(data []byte) error {
	e := core.Entry{Kind: core.EntryCatalog, Data: data}
	if id, ok := catalog.Fences(&e); ok && !p.Lease.MayFence(id) { // an operator removes a running node
		return core.Fail("update cluster metadata", core.Unavailable, "node %d may still hold a lease", id.Node)
	}
	return p.Meta.Replica.Propose(e)
}

// Leader returns the node to send commands to, or 0. That is the metadata leader or the relay. Until this node is a
// member, it can be any connected node.
func (p *Proposer) Leader() core.NodeID {
	switch n := p.directLeader(); {
	case n != 0 && n != p.Self.Node:
		return n
	case p.Peers.Reachable(p.relay):
		return p.relay
	case p.Meta.Member || p.Meta.Replica.Log.Status().Leader != 0:
		return 0
	}
	for all, i := p.Peers.All, 0; i < len(all); i++ {
		if peer := all[(i+int(p.Loop.Random()%uint64(len(all))))%len(all)]; peer.Up {
			return peer.Node
		}
	}
	return 0
}

// directLeader returns the metadata leader if it is this node or reachable from it, and otherwise 0.
func (p *Proposer) directLeader() core.NodeID {
	if d := p.Meta.Replica.Log.Status().Leader; d != 0 && p.Peers.DiskReachable(d) {
		return p.Peers.NodeOf(d)
	}
	return 0
}

// Serve appends a peer's command. The peer sees the result when it applies the command.
func (p *Proposer) Serve(from step.Caller, m *core.Propose) {
	switch r := p.Meta.Replica; {
	case p.forward(from, m):
	case !r.Leads:
		p.RPC.Respond(from, nil, &core.Error{Op: "propose", Kind: core.NotLeader, Leader: p.Leader()})
	default:
		err := core.AsError("propose", p.appendCommand(m.Command))
		p.RPC.Respond(from, &core.Proposed{Index: r.Log.Status().Last}, err)
	}
}

// syncs are the callers that wait for the latest metadata. Those that arrive during a request share the next one.
type syncs struct {
	requesting    bool
	current, next []func(error)
}

// Sync calls done once all metadata that was committed before the call is applied on this node.
func (p *Proposer) Sync(done func(error)) {
	p.syncs.next = append(p.syncs.next, done)
	p.startSyncTimer()
	p.RetrySync()
}

// startSyncTimer sets one timer for all callers, because there can be one for each message.
func (p *Proposer) startSyncTimer() {
	if p.syncTimer {
		return
	}
	p.syncTimer = true
	p.Loop.After(timeout, func() {
		waiting := slices.Concat(p.syncs.current, p.syncs.next)
		if p.syncTimer = false; len(waiting) > 0 {
			p.startSyncTimer()
		}
		if !p.Meta.Replica.Leads && p.Leader() == 0 {
			p.syncs = syncs{}
			for _, done := range waiting {
				done(core.Fail("read cluster metadata", core.NoLeader, "no metadata leader is elected"))
			}
		}
	})
}

// RetrySync continues the calls of Sync that are waiting for a leader, a lease or this node's registration.
func (p *Proposer) RetrySync() {
	s := &p.syncs
	if s.requesting || len(s.next) == 0 || !p.Meta.Member {
		return
	}
	if index, ok := p.readIndex(p.Loop); ok {
		s.current, s.next = s.next, nil
		p.awaitIndex(index)
	} else if to := p.Leader(); to != 0 {
		s.requesting, s.current, s.next = true, s.next, nil
		p.RPC.Call(to, &core.ReadIndex{}, func(r *core.Response) {
			s.requesting = false
			if b, err := rpc.Body[core.ReadIndexDone](r); err != nil {
				s.current, s.next = nil, append(s.current, s.next...)
			} else {
				p.awaitIndex(b.Index)
				p.RetrySync()
			}
		})
	}
}

// LeaderConfirmed calls RetrySync if the voters have confirmed this node as their leader for another lease.
func (p *Proposer) LeaderConfirmed(lease uint64) {
	if lease != p.confirmed {
		p.confirmed = lease
		p.RetrySync()
	}
}

func (p *Proposer) awaitIndex(index core.Index) {
	waiting := p.syncs.current
	p.syncs.current = nil
	p.Meta.WhenApplied(index, func() {
		for _, done := range waiting {
			done(nil)
		}
	})
}

// readIndex returns the commit index of the metadata, if this node is certain to be its leader.
func (p *Proposer) readIndex(l *step.Loop) (core.Index, bool) {
	r := p.Meta.Replica
	ok := r.Leads && r.Applied >= r.Inherited
	if l.Exclusive {
		ok = ok && p.Lease.Authoritative(r)
	} else { // a data step must not ask the voters for a confirmation
		ok = ok && p.Lease.Valid(l.Now.Mono) && p.Lease.Confirmed(r)
	}
	if !ok {
		return 0, false
	}
	return r.Log.Status().Committed, true
}

// Syncer is like Proposer.Sync for one shard. Front ends may need the latest metadata for each message, so it avoids a
// control step if the leader is reachable and this node has already applied the leader's commit index.
type Syncer struct {
	env.Env
	proposer *Proposer
	syncs    syncs
}

// NewSyncer returns the Syncer of a shard.
func NewSyncer(e env.Env, p *Proposer) Syncer { return Syncer{Env: e, proposer: p} }

// Sync calls done once all metadata that was committed before the call is applied. Calls complete in order.
func (s *Syncer) Sync(done func(error)) {
	if s.Loop == s.proposer.Loop {
		s.proposer.Sync(done)
		return
	}
	s.syncs.next = append(s.syncs.next, done)
	s.start()
}

func (s *Syncer) start() {
	q := &s.syncs
	if q.requesting || len(q.next) == 0 {
		return
	}
	if q.requesting, q.current, q.next = true, q.next, q.current; !s.Meta.Member {
		s.finishIf(false)
	} else if index, ok := s.proposer.readIndex(s.Loop); ok {
		s.finishIf(index <= s.Meta.Replica.Applied)
	} else if leader := s.proposer.Leader(); leader == 0 {
		s.finishIf(false)
	} else {
		s.RPC.Call(leader, &core.ReadIndex{}, func(r *core.Response) {
			b, err := rpc.Body[core.ReadIndexDone](r)
			s.finishIf(err == nil && b.Index <= s.Meta.Replica.Applied)
		})
	}
}

// finishIf ends the synchronization, or leaves it to the Proposer, which retries it and limits its duration.
func (s *Syncer) finishIf(current bool) {
	if current {
		s.finish(nil)
	} else {
		s.Loop.Exclusively(func() { s.proposer.Sync(s.finish) })
	}
}

func (s *Syncer) finish(err error) {
	q := &s.syncs
	if err != nil { // later callers must not wait for a second timeout
		q.current, q.next = append(q.current, q.next...), nil
	}
	for _, done := range q.current {
		done(err)
	}
	q.requesting, q.current = false, core.Emptied(q.current)
	s.start()
}

// Serve responds to a peer that synchronizes its metadata.
func (s *Syncer) Serve(from step.Caller, m *core.ReadIndex) {
	switch index, ok := s.proposer.readIndex(s.Loop); {
	case ok:
		s.RPC.Respond(from, &core.ReadIndexDone{Index: index}, nil)
	case !s.Loop.Exclusive:
		s.Loop.Exclusively(func() { s.Serve(from, m) })
	case !s.proposer.forward(from, m):
		s.RPC.Respond(from, nil, &core.Error{Op: "read cluster metadata", Kind: core.NotLeader})
	}
}
