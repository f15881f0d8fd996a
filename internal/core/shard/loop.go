package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/step"
)

// Step processes the events since the last call, runs the timers that are due, and adds the resulting actions to out.
// machine is a reading of the machine's clocks. The components see only the cluster time.
//
// A data shard takes only the events that the Router assigns to it, and may step while other data shards do. The
// control shard takes any event, and no other shard may step at the same time.
func (s *Shard) Step(machine core.Now, in []Event, out *Turn) {
	if s.beatAt == 0 {
		s.peers.StartClock(s.cfg.Clock, machine)
	}
	s.loop.Begin(s.peers.Clock().At(machine), out)
	if s.loop.Exclusive {
		s.machine, s.changesApplied = machine, 0
		s.controlStep(in)
		out.States = s.stateBytes
	} else {
		s.dataStep(in)
	}
	out.WakeAt, out.Held = s.WakeAt(), s.Held()
	s.loop.End()
}

func (s *Shard) controlStep(in []Event) {
	s.beginControlStep()
	if s.beatAt == 0 {
		s.begin()
	}
	for i := range in {
		s.dispatch(&in[i])
	}
	s.loop.Timers.Run(s.loop.Now.Mono)
	if s.loop.Now.Mono >= s.beatAt {
		s.beat()
	}
	s.finish()
	s.progress.Flush()
	s.insync.Flush()
	s.transfers.Flush()
	s.proposer.Relay()
	s.sendAnnouncements()
	s.transfers.CheckShutdown()
	if len(s.shards) > 1 { // A data step does not finish what the calls above have begun, as a single shard's would.
		s.finish()
		s.sendAnnouncements()
	}
	s.lease.Flush()
	s.meta.PruneView()
	s.endControlStep()
}

func (s *Shard) dataStep(in []Event) {
	for i := range in {
		s.event(&in[i])
	}
	s.loop.Timers.Run(s.loop.Now.Mono)
	s.finish()
	s.delivery.SendClaims()
	if _, stopping := s.transfers.Stopping(); stopping || s.progress.Waiting() { // they wait for writes and commits
		s.loop.RequestControlStep()
	}
}

func (s *Shard) sendAnnouncements() {
	s.delivery.SendClaims()
	if leads := s.meta.TakeAnnouncements(); len(leads) > 0 {
		s.rpc.Broadcast(&core.Leading{Leads: leads})
	}
}

// WakeAt returns when the shard must step even without events, or 0 if it need not. A control step can change that
// for every shard.
func (s *Shard) WakeAt() core.Time {
	at, ok := s.loop.Timers.Next()
	if s.loop.Index == Control && (!ok || s.beatAt < at) {
		return s.beatAt
	}
	return at
}

// Held returns the memory that the shard uses for log tails, for record indexes, and for replicas that are catching up.
func (s *Shard) Held() int {
	held := s.writer.Tails.Bytes() + s.loader.IndexBytes
	if s.loop.Index == Control {
		held += s.rebuild.Bytes()
	}
	return held
}

// begin starts the clocks of the run.
func (s *Shard) begin() {
	s.loop.Out.Writes, s.anews, s.beatAt = append(s.loop.Out.Writes, s.anews...), nil, s.loop.Now.Mono
	s.disk.Start(s.beatAt)
	s.rebuild.Start()
	s.lease.Start()
	for _, n := range s.cfg.Peers {
		s.peers.Add(n)
	}
	for _, m := range s.meta.Catalog.Voters() {
		if m.Node != s.cfg.Self.Node {
			s.peers.Add(m.Node)
		}
	}
	s.elections.Schedule(&s.agreed.elections, 0) // alone it leads at once
}

func (s *Shard) event(e *Event) {
	switch e.Kind {
	case Tick: // the timers run in any case
	case Message:
		s.message(e.Peer, e.Msg, e.Delay)
	case LinkUp:
		s.membership.ObserveVersion(e.Version)
		s.linkUp(e.Peer)
	case LinkDown:
		s.linkDown(e.Peer, e.Gone)
	case Asked:
		s.asked(e.Ask)
	case Flushed:
		s.flushed(e.ID)
	case Failed:
		s.shards[s.router.issuer(e.ID)].failed(e.ID, e.Err)
	case Loaded:
		s.loop.Loaded(e.ID, e.Found, nil)
	case Posted:
		e.Run()
	case Room:
		s.peers.SetLowOnSpace(e.Gone)
	case Congested:
		s.disk.SetCongested(e.Gone)
	case Measured:
		s.peers.Measured(e.Disk, e.Network)
		s.peers.Detector.MeasuredDelay(e.Delay)
		s.peers.Detector.MeasuredCPU(e.CPU)
	case ProbeFailed:
		s.peers.Add(e.Peer.Node).ProbeFailed(s.loop.Now.Mono)
	case Redialed:
		s.peers.Redialed(e.Peer.Node, !e.Gone)
	case Began:
		s.retention.Expired(core.StreamID(e.ID), e.Start)
	case Aged:
		s.retention.Aged(core.StreamID(e.ID), e.Start)
	case Harmed:
		if c := s.copies[core.StreamID(e.ID)]; c != nil {
			s.rebuild.ReadFailed(&c.Replica, e.Err)
		}
	}
}

// finish sends the outboxes and processes the marked replicas, which can mark further ones, until none is marked.
func (s *Shard) finish() {
	for round := 0; ; round++ {
		core.Assert(round < 1000, "event loop step did not finish within 1000 iterations")
		if s.loop.Exclusive {
			if s.meta.TakeRestored() {
				s.catalogChanged()
			}
			for i := 0; s.earliesDue && i < len(s.shards); i++ {
				s.shards[i].lateDelivery()
			}
			s.earliesDue = false
		}
		if s.outbox.Flush(); !s.group.Marked() {
			break
		}
		s.group.Process(s.work)
	}
	s.delivery.Flush()
}

func (s *Shard) message(from core.Peer, m core.Message, delay core.Time) {
	p := s.peers.Get(from.Node)
	if p == nil || !p.Up || p.ID != from {
		return // of an earlier run or connection
	}
	s.heard(p, s.loop.Now.Mono-delay) // a backlog of its messages must not hide that a peer hangs
	switch m := m.(type) {
	case *core.Beat:
		s.beaten(p, m)
	case *core.BeatAnswer:
		p.ObserveAnswer(m)
		if s.lease.Renew(p, m) {
			s.leaseAcquired()
		}
	case *core.Suspect:
		if m.Peer.Node != s.cfg.Self.Node {
			s.peers.Add(m.Peer.Node).Told(p.Node, m)
			s.judge(s.peers.Get(m.Peer.Node))
		}
	case *core.Replicate:
		s.replicate(p, m)
	case *core.Leading:
		if len(m.Leads) == leadsPerMessage {
			s.elections.LeadersAnnounced(m.Leads)
		}
		s.learnLeaders(m.Leads)
		s.proposer.RelayLeaders(p.Node, m.Leads)
	case *core.Fill, *core.Filled, *core.FillAck:
		s.rebuild.Receive(p.Node, m)
	case *core.Request:
		s.requested(step.Caller{Node: p.Node, Process: from.Incarnation, ID: m.ID}, m.Body)
	case *core.Response:
		s.rpc.Receive(p.Node, m)
	case *core.Lends:
		s.consumers.Receive(p, m)
	case *core.Holds:
		var streams []core.StreamID
		for _, l := range m.Leads {
			if s.of(l.Stream).consumers.Reregister(p.Node, l) {
				streams = append(streams, l.Stream)
			}
		}
		if len(streams) > 0 {
			s.rpc.Send(p.Node, &core.Held{Streams: streams})
		}
	case *core.Held:
		for _, id := range m.Streams {
			if c := s.copies[id]; c != nil {
				c.delivery.Reregistered(p.Node)
			}
		}
	}
}
