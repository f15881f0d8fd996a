package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/quiesce"
)

func (s *Shard) linkUp(id core.Peer) {
	p := s.peers.Add(id.Node)
	if p.Up {
		s.linkDown(p.ID, false)
	}
	before := p.ID.Incarnation
	if s.proposer.Connected(p.Node); s.peers.Connect(p, id) {
		s.lease.HoldOff(p.Node)
	}
	if before != id.Incarnation {
		s.lease.Restarted(p.Node)
	}
	s.judge(p)
	s.announceTo(p)
	s.elections.Reconnected(id.Disk)
	if before != 0 && before != id.Incarnation {
		s.delivery.Release(before, (*queue.Queue).ProcessEnded)
	}
	s.reattach(p.Node)
	s.proposer.Resend(false)
	s.proposer.RetrySync()
	s.transfers.PeerReturned(p)
	s.register()
}

// linkDown ends what stood on the connections. gone: its process is not there.
func (s *Shard) linkDown(id core.Peer, gone bool) {
	p := s.peers.Add(id.Node)
	if p.ID.Incarnation != 0 && id.Incarnation != p.ID.Incarnation {
		return
	}
	if p.Up {
		s.peers.Disconnect(p)
		s.lease.Disconnected(p.Node)
		s.dropRequests(p, true)
		s.rebuild.Disconnected(p.Node)
		s.delivery.PeerDisconnected(p)
	}
	if gone && s.peers.Exit(p) {
		s.lease.HoldOff(p.Node)
		s.judge(p)
	}
}

// dropRequests fails the open requests to a node: all, or only those that another node can answer.
func (s *Shard) dropRequests(p *peers.Peer, all bool) {
	for _, d := range s.shards {
		d.rpc.Abort(p.Node, all)
	}
}

// reattach attaches this node's consumers again to the queues that a node leads, or to all if that is 0, and resends
// what is in flight to them. The leader may have dropped the consumers while there was no contact.
func (s *Shard) reattach(leader core.NodeID) {
	var all []*outbox.Route
	for _, d := range s.shards {
		for r := range d.outbox.Routes() {
			if (leader == 0 || r.Leader == leader) && !r.Idle() {
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b *outbox.Route) int { return cmp.Compare(a.Stream, b.Stream) })
	for _, r := range all {
		r.Retry(true)
	}
}

// beat says to every node that this one lives, and gives each component its periodic work.
func (s *Shard) beat() {
	now := s.loop.Now.Mono
	s.peers.Detector.SetTimeout(s.lease.FailureTimeout(now))
	if late := now - s.beatAt; late >= 2*s.opt.Beat { // this process was stopped, or had no processor
		s.peers.Detector.Paused(now, late)
	}
	if s.beatAt != 0 {
		s.peers.Detector.Delayed(now - s.beatAt)
	}
	s.beatAt = now + s.opt.Beat
	s.earliesDue = true
	s.meet()
	s.updateClock()
	for _, p := range s.peers.All {
		s.checkSilence(p)
		s.membership.Fence(p)
		s.membership.CheckSuspension(p)
	}
	s.reviewStates()
	s.evaluateHealth()
	s.lease.Tick()
	s.proposer.ChooseRelay()
	s.peers.SendHeartbeats(func(p *peers.Peer, b *core.Beat) {
		s.proposer.CompleteHeartbeat(p, b)
		s.lease.CompleteHeartbeat(p, b)
	}, s.checkVerdict)
	s.peers.UpdateDoubts(s.lease.Expired(now))
	s.peers.PublishMeasurements()
	s.elections.Tick()
	limit := s.peers.Detector.Throttle(quiesce.TicksMax / max(1, len(s.shards)-1))
	s.scheduler.Tick(limit, &s.agreed.quiesce, s.tickCopy, s.finish)
	for _, d := range s.shards[1:] {
		d.scheduler.Tick(limit, nil, d.tickCopy, s.finish)
	}
	s.rebuild.ProposeMarks()
	s.losses.Tick()
	s.transfers.Tick(&s.agreed.transfer)
	s.planner.PromoteStranded()
	s.modes.Tick()
	s.membership.CheckVersion()
	s.lease.AdvanceTimeout(&s.proposer)
	s.transfers.Drain()
	s.planner.Tick()
	s.register()
	s.proposer.Resend(false)
	for _, d := range s.shards {
		d.outbox.Tick()
		s.elections.Expedite(d.outbox.AwaitingLeader)
	}
	s.releaseHeld()
	s.lease.SyncOnce(s.proposer.Sync, s.releaseHeld)
	s.proposer.RetrySync() // what was asked before there was a lease, or a leader
}

// updateClock reviews the cluster time. If that has stepped, the queues set their timers again.
func (s *Shard) updateClock() {
	changed := s.peers.UpdateClock(s.machine)
	if !changed {
		return
	}
	s.walk(local.Task{Name: "clock"}, func(c *copyOf) {
		if !c.Leads || c.Queue == nil {
			return
		}
		if messages, _ := c.Queue.Live(); messages > 0 {
			c.Mark()
		}
	}, nil)
}

// meet monitors the runs that the catalog shows alive and that this node has never been linked to.
func (s *Shard) meet() {
	for nodes, i := s.meta.Catalog.Nodes(), 0; i < len(nodes); i++ {
		p, before := s.peers.Expect(&nodes[i])
		if before != 0 {
			s.delivery.Release(before, (*queue.Queue).Over)
			s.delivery.Release(before, (*queue.Queue).ProcessEnded)
		}
		if p != nil {
			s.judge(p)
		}
	}
}

func (s *Shard) beaten(p *peers.Peer, b *core.Beat) {
	clockOnly := s.peers.ObserveClock(p, b)
	if clockOnly || !p.Introduced() {
		s.updateClock()
	}
	if clockOnly {
		return
	}
	s.peers.ReceiveHeartbeat(p, b)
	s.lease.Grant(p, b)
	s.checkSilence(p)
	s.checkVerdict(p)
	s.proposer.Observe(p, b)
	s.lease.Observe(p, b)
}

// checkSilence acts when two-way contact with a peer has been lost or restored.
func (s *Shard) checkSilence(p *peers.Peer) {
	if !s.peers.CheckSilence(p) {
		return
	}
	s.lease.HoldOff(p.Node)
	if s.judge(p); p.Silent() {
		s.dropRequests(p, false)
		return
	}
	s.insync.Reconsider(p.ID.Disk)
	s.reattach(p.Node)
	s.announceTo(p)
	s.transfers.PeerReturned(p)
}

// judge acts when a majority of the voters has declared a peer failed, or no longer does.
func (s *Shard) judge(p *peers.Peer) {
	if !s.peers.Detector.CheckFailure(p.Peer, s.meta.Catalog.Voters()) {
		return
	}
	s.peers.UpdateDoubts(s.lease.Expired(s.loop.Now.Mono))
	if len(s.meta.Catalog.Witnesses()) > 0 || !p.Failed() {
		s.walk(local.Task{Name: "verdict"}, func(c *copyOf) {
			if c.Raft && c.Leads { // its need for a witness may have changed, or it has quiesced without that peer
				c.Mark()
			}
		}, nil)
	}
	if !p.Failed() {
		s.loop.Info("node is reachable again", "node", p.Node)
		return
	}
	s.loop.Warn("node declared failed", "node", p.Node, "gone", p.Gone(), "silent", p.Silent())
	s.elections.LeaderFailed(p.ID.Disk)
	s.membership.Fence(p)
	s.notify(func(c *copyOf) { c.delivery.Reregistered(p.Node) })
}

// evaluateHealth renews this node's report before it is sent.
func (s *Shard) evaluateHealth() {
	if slices.ContainsFunc(s.shards, func(d *Shard) bool { return d.scheduler.Behind() }) {
		s.peers.Detector.FellBehind()
	}
	s.peers.Detector.SetCatchingUp(s.rebuild.Fetching())
	settled := s.peers.Evaluate()
	for _, d := range s.shards {
		d.reader.RedirectLoads()
	}
	if settled {
		s.transfers.ReviewAll()
	}
	if was := s.peers.Verdict; s.peers.CheckOwnVerdict() {
		s.verdictsChanged()
		if s.peers.Verdict.Penalty > 0 {
			s.reader.Release()
		}
		for _, n := range s.peers.Verdict.Unreachable {
			if !slices.Contains(was.Unreachable, n) {
				s.delivery.PeerUnreachable(s.peers.Get(n))
			}
		}
	}
}

// checkVerdict acts on a peer's report if its verdict has changed.
func (s *Shard) checkVerdict(p *peers.Peer) {
	was := p.Verdict
	if !s.peers.CheckVerdict(p) {
		return
	}
	if p.Verdict.Recovered(&was) {
		s.insync.Reconsider(p.ID.Disk)
	}
	if len(p.Verdict.Unreachable) > 0 && !slices.Equal(p.Verdict.Unreachable, was.Unreachable) {
		if leads := s.meta.LedBy(p.Verdict.Unreachable); len(leads) > 0 {
			s.rpc.Send(p.Node, &core.Leading{Leads: leads})
		}
	}
	s.verdictsChanged()
}

// verdictsChanged shows the new verdicts, and has the leaders on this node react to them.
func (s *Shard) verdictsChanged() {
	if s.peers.UpdatePenalties() {
		s.transfers.ReviewAll()
	}
	s.peers.Publish()
}

// leaseAcquired verifies this node's leaderships for a new lease. Quiesced groups without consumers and messages
// are verified when they are used next.
func (s *Shard) leaseAcquired() {
	s.walk(local.Task{Name: "lease"}, func(c *copyOf) {
		if c.Raft && c.Leads && (c == s.agreed || c.delivery.InUse() || !c.Log.Status().Quiet) {
			s.lease.Confirm(&c.Replica)
		}
	}, nil)
	s.lease.SyncOnce(s.proposer.Sync, s.releaseHeld)
	s.peers.UpdateDoubts(s.lease.Expired(s.loop.Now.Mono))
	s.releaseHeld()
	s.proposer.RetrySync()
}

// releaseHeld answers what waited for the lease.
func (s *Shard) releaseHeld() {
	if s.lease.Valid(s.loop.Now.Mono) {
		for _, d := range s.shards {
			d.outbox.LeaseRenewed()
			d.group.LeaseRenewed()
		}
	}
}
