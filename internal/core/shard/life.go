package shard

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/health"
	"trine/internal/core/queue"
)

// peer is another node, as this one knows it.
type peer struct {
	node core.NodeID
	id   core.Peer // of the last handshake
	up   bool

	*health.Peer // what the failure detector thinks of it

	lost  core.Time // when its link ended last
	gap   gap
	beats uint64

	fencing bool          // its fence is being proposed
	stood   core.Revision // since when the catalog shows it alive; 0: it does not
	cramped bool          // its disk, as it said
	doubted bool          // as it was shown: see Detector.Doubted
	unseen  bool          // likewise: see Peer.Suspected
	verdict verdict       // of its report, as last acted on

	applied  core.Index // of the metadata, by its last heartbeat
	follows  bool       // it can relay the metadata
	relaying relaying

	firstSeen core.Time // when its current process first connected

	suspension suspension
}

// leaseGrace returns how long attachments outlive the link to their node.
func (s *Shard) leaseGrace() core.Time { return s.failureTimeout() + 2*core.Second }

func (s *Shard) peer(n core.NodeID) *peer {
	p := s.peers[n]
	if p == nil {
		p = &peer{node: n, Peer: s.detector.Peer(s.now.Mono, n)}
		s.peers[n] = p
		i := sort.Search(len(s.order), func(i int) bool { return s.order[i].node > n })
		s.order = append(s.order, nil)
		copy(s.order[i+1:], s.order[i:])
		s.order[i] = p
	}
	return p
}

// nodeOf gives the node that a disk is bound to: what the handshakes said, else the
// catalog.
func (s *Shard) nodeOf(d core.DiskID) core.NodeID {
	if d == s.cfg.Self.Disk {
		return s.cfg.Self.Node
	}
	for _, p := range s.order {
		if p.up && p.id.Disk == d {
			return p.node
		}
	}
	for _, n := range s.machine.Nodes() {
		if n.Disk == d {
			return n.Node
		}
	}
	for _, m := range s.machine.Voters() {
		if m.Disk == d {
			return m.Node
		}
	}
	return 0
}

func (s *Shard) diskOf(n core.NodeID) core.DiskID {
	if n == s.cfg.Self.Node {
		return s.cfg.Self.Disk
	}
	for _, i := range s.machine.Nodes() {
		if i.Node == n {
			return i.Disk
		}
	}
	return 0
}

func (s *Shard) linkUp(id core.Peer) {
	p := s.peer(id.Node)
	if p.up {
		s.linkDown(p.id, false)
	}
	again := p.id
	p.id, p.up, p.follows, p.relaying = id, true, false, relaying{}
	if p.Connected(s.now.Mono, id.Incarnation) {
		s.tell(p)
	}
	if again.Incarnation != id.Incarnation { // what was held of the run before is not held of this one
		s.grantor.Forget(p.node)
	}
	if again.Incarnation != id.Incarnation || p.firstSeen == 0 { // meet may have known the process before its link
		p.firstSeen = s.now.Mono
	}
	s.detector.ForgetSuspicionsOf(p.node)
	for _, q := range s.order { // what either holds of others is said anew
		if q != p && q.Suspected() {
			s.send(p.node, q.suspicion())
		}
	}
	s.judge(p)
	s.announceTo(p)
	s.reconnect(p, again)
	s.heirBack(p)
	if s.member || s.agreed != nil {
		s.register()
	}
}

// linkDown ends what stood on the connections. gone: its process is not there.
func (s *Shard) linkDown(id core.Peer, gone bool) {
	p := s.peer(id.Node)
	if p.id.Incarnation != 0 && id.Incarnation != p.id.Incarnation {
		return
	}
	if p.up {
		p.up, p.lost = false, s.now.Mono
		p.Disconnected()
		s.lease.Drop(p.node)
		s.metadata.horizon.Drop(p.node)
		s.dropRequests(p, true)
		s.receiver.Disconnected(p.node)
		s.sender.Disconnected(p.node)
		s.pollCatchUp()
		s.out.Dials = append(s.out.Dials, p.node)
		run, lost := p.id.Incarnation, p.lost
		s.timers.Add(lost+s.leaseGrace(), func() {
			if !p.up && p.lost == lost || p.id.Incarnation != run {
				s.detachNode(run, (*queue.Queue).DetachNode)
			}
		})
	}
	if gone && p.Exited() {
		s.tell(p)
		s.judge(p)
	}
}

// beat says to every node that this one lives, and looks who does not.
func (s *Shard) beat() {
	s.detector.SetTimeout(s.failureTimeout())
	s.forgiveLateness()
	s.beatAt = s.now.Mono + s.opt.Beat
	s.meet()
	for _, p := range s.order {
		s.checkSilence(p)
		if p.Failed() {
			s.proposeFence(p)
		}
		s.checkSuspension(p)
	}
	s.evaluateHealth()
	s.countUnavailableBeats()
	s.chooseRelay()
	b := core.Beat{Sent: s.now.Mono, Wall: s.now.Wall, Applied: s.agreed.done, Cramped: s.cramped,
		Health: *s.ownHealth(), OffersRelay: s.followsLeader()}
	probe := s.detector.LinksToProbe(s.now.Mono, s.membership())
	for _, p := range s.order {
		p.beats++
		m := b
		m.Seq, m.WantsRelay = p.beats, p.node == s.relay
		m.Written, m.WantsProbe = p.Written(), slices.Contains(probe, p.node)
		m.Others = s.appliedByUnheard(p)
		s.send(p.node, &m)
		if m.WantsProbe {
			s.sendProbe(p)
		}
		s.checkVerdict(p)
	}
	s.showDoubts()
	s.showMeasurements()
	s.startPostponed()
	for _, d := range s.shards {
		d.tickCopies()
	}
	s.proposeMarks()
	s.tendMetadataLeader()
	s.tendHeirs()
	s.tendStranded()
	s.tendAlone()
	s.tendVersion()
	s.advanceTimeout()
	s.tendMembers()
	s.register()
	s.resendProposals(false)
	for _, d := range s.shards {
		d.retryTargets()
	}
	s.releaseHeld()
	s.askSure()
	s.askSync() // what was asked before there was a lease, or a leader
}

// meet takes the runs that the catalog shows alive and that this node has never been
// linked to as runs that it has not heard of: who is out of its reach from the
// beginning must be held dead as one whose link ended, or nobody ever fences it.
func (s *Shard) meet() {
	for _, n := range s.machine.Nodes() {
		p := s.peers[n.Node]
		if p == nil || p.up || !n.Alive || n.Incarnation == 0 || p.id.Incarnation == n.Incarnation {
			continue
		}
		before := p.id.Incarnation
		p.id = n.Peer
		p.Expect(s.now.Mono, n.Incarnation)
		if before != 0 {
			s.detachNode(before, (*queue.Queue).Over)
			s.detachNode(before, (*queue.Queue).ProcessEnded)
		}
		s.judge(p)
	}
}

func (s *Shard) beaten(p *peer, b *core.Beat) {
	p.gap.heard(s.now, b.Wall)
	if p.cramped != b.Cramped {
		p.cramped = b.Cramped
		s.showNodes()
	}
	s.detector.Heartbeat(s.now.Mono, p.Peer, &b.Health)
	p.Announced(b.Written)
	if b.WantsProbe {
		s.sendProbe(p)
	}
	if p.Supportable() {
		s.answerBeat(p, b)
	}
	s.checkSilence(p)
	s.checkVerdict(p)
	s.relayRequested(p, b)
	s.observeApplied(p, b)
}

// checkSilence acts when two-way contact with a peer has been lost or restored.
func (s *Shard) checkSilence(p *peer) {
	if !s.detector.CheckSilence(s.now.Mono, p.Peer) {
		return
	}
	s.tell(p)
	s.judge(p)
	if p.Silent() {
		s.dropRequests(p, false)
		return
	}
	s.wishAgain(p.id.Disk)
	s.reattachTo(p)
	s.announceTo(p)
	s.heirBack(p)
}

// tell says to every node what this one holds of p.
func (s *Shard) tell(p *peer) {
	s.grantor.HoldOff(s.now.Mono, p.node) // also where it is back: not every node has heard that yet
	m := p.suspicion()
	for _, q := range s.order {
		if q != p {
			s.send(q.node, m)
		}
	}
}

// suspicion returns the message that tells other nodes what this one thinks of the peer.
func (p *peer) suspicion() *core.Suspect {
	return &core.Suspect{Peer: p.id, Evidence: p.Gone(), Silent: p.Silent(), Back: !p.Suspected()}
}

func (s *Shard) told(from *peer, m *core.Suspect) {
	if m.Peer.Node == s.cfg.Self.Node {
		return
	}
	p := s.peer(m.Peer.Node)
	p.Told(from.node, m)
	s.judge(p)
}

// judge acts when a majority of the voters has declared a peer failed, or no longer does.
func (s *Shard) judge(p *peer) {
	if !s.detector.CheckFailure(p.Peer, s.machine.Voters()) {
		return
	}
	s.showDoubts()
	s.needWitnesses()
	if !p.Failed() {
		s.note(0, "node is reachable again", "node", p.node)
		return
	}
	s.note(4, "node declared failed", "node", p.node, "gone", p.Gone(), "silent", p.Silent())
	s.leaderLost(p.id.Disk)
	s.proposeFence(p)
	for _, c := range s.list {
		s.stopWaitingFor(p.node, c)
	}
}

// proposeFence asks for the one entry that says that p's run is over.
func (s *Shard) proposeFence(p *peer) {
	if p.fencing || !s.agreed.leads || !p.Failed() || !s.aliveInCatalog(p.id) {
		return
	}
	p.fencing = true
	s.propose(s.fenceCommand(p), func(core.Index, []byte, error) { p.fencing = false })
}

func (s *Shard) aliveInCatalog(id core.Peer) bool {
	for _, n := range s.machine.Nodes() {
		if n.Node == id.Node {
			return n.Alive && n.Incarnation == id.Incarnation
		}
	}
	return false
}

// living says whether a node is one to count on now: this one, or one linked and
// not suspected.
func (s *Shard) living(n core.NodeID) bool {
	if n == s.cfg.Self.Node {
		return true
	}
	p := s.peers[n]
	return p != nil && p.Reachable()
}
