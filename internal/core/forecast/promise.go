package forecast

import "trine/internal/core"

// Promise is what a stream does now, and the worst Forecast for the failure of one more node.
type Promise struct {
	Now      Service
	Next     Service       // after one more node has failed
	Loses    Loss          // if that node never comes back
	Stalled  bool          // Now is Stopped although the leader runs, because it commits nothing
	Unknown  bool          // Next, Survives and Short are estimates from the metadata alone
	Survives int           // so many more nodes may fail, whichever they are, and it serves
	Full     int           // the same with all nodes healthy and all replicas in sync
	Short    int           // replicas that it should have, and that are down, lagging, unable to write or not created
	Current  int           // replicas that are up to date and can store messages
	OneZone  bool          // these are all in one zone, although it has replicas in several
	MinZones bool          // Full is 0 only because one failure would leave fewer zones than Policy.MinZones
	WaitsFor []core.NodeID // not serving: the nodes that have what it needs
	Needs    int           // how many of them have to come back
}

// Service returns what clients can do with a stream now. It needs no report from the leader.
func (o *Outlook) Service(s *core.Stream) Service {
	var buf [8]replicaView
	set := o.replicaSet(s, nil, buf[:0])
	return o.after(nil).service(&set)
}

// Promise judges one stream. leader is as for Forecast.
func (o *Outlook) Promise(s *core.Stream, leader *core.Survey) Promise {
	var buf [8]replicaView
	set := o.replicaSet(s, leader, buf[:0])
	return o.promise(&set)
}

func (o *Outlook) promise(set *replicaSet) Promise {
	s, now := set.Stream, o.after(nil)
	p := Promise{Now: now.service(set), Unknown: o.unknown(set)}
	p.Next, p.Stalled = p.Now, p.Now == Stopped && now.serviceByHealth(set) == Serving
	var one [1]core.NodeID
	try := func(n core.NodeID, up bool) {
		one[0] = n
		c := o.after(one[:])
		if p.Loses = max(p.Loses, c.loses(set)); up {
			p.Next = min(p.Next, c.settled(set))
		}
	}
	for i := range set.replicas {
		try(set.replicas[i].id, set.replicas[i].up)
	}
	for _, n := range o.critical {
		try(n, true)
	}
	if set.count(now.keeps) == 0 {
		p.Loses = LosesAll
	}
	p.Current = set.count(func(r *replicaView) bool { return r.member && r.current() })
	spanned := set.zones(func(r *replicaView) bool { return r.nodeView != replacedDisk })
	p.OneZone = len(o.zones) > 0 && set.zones((*replicaView).current) == 1 && spanned > 1
	hosts := o.nodes + set.count(func(r *replicaView) bool { return r.member && r.drained }) // a drained node gets no new replica
	copies := min(o.layout.Replicas(s.Policy, spanned), hosts)
	if copies == 2 && s.AwaitsThirdVoter(o.layout.HasWitness()) {
		copies = 1
	}
	p.Short = max(0, copies-p.Current)
	if elects(s.Policy) {
		p.Full = o.tolerates(s, copies)
	}
	if p.Full > 0 && set.dependsOnOneNodeForZones(spanned) {
		p.Full, p.MinZones = 0, true
	}
	switch {
	case p.Now < Serving:
		p.WaitsFor, p.Needs = now.waitsFor(set, p.Now)
	case p.Next == Serving && (o.cuts || s.Policy.MinZones > 1):
		p.Survives = 1 // more may leave too few zones, or only nodes that cannot reach each other
	case p.Next == Serving:
		p.Survives = max(1, min(set.count((*replicaView).current)-set.quorum, p.Current-1, o.spareVoters()))
	}
	return p
}

// tolerates returns how many nodes may fail if a stream that elects its leaders has so many healthy replicas.
func (o *Outlook) tolerates(s *core.Stream, copies int) int {
	spare := copies - max(1, s.Policy.MinInSync)
	if s.Policy.Raft() {
		if s.Witness.Disk != 0 {
			copies++
		}
		spare = (copies - 1) / 2
	}
	return max(0, min(spare, (len(o.voters)-1)/2))
}

// dependsOnOneNodeForZones reports whether the replicas span no more zones than writes require, and one of them is alone
// in its zone. spanned is the number of their zones.
func (s *replicaSet) dependsOnOneNodeForZones(spanned int) bool {
	return spanned <= s.Policy.MinZones && s.count(func(r *replicaView) bool {
		return r.member && s.zones(func(other *replicaView) bool { return other != r && other.nodeView != replacedDisk }) < spanned
	}) > 0
}
