package catalog

import "trine/internal/core"

// View is the part of a catalog that package planner reads. Its lists are sorted, and the caller must not change them.
// A node or stream in an argument must exist.
type View struct{ c *Catalog }

// View returns a view that follows the changes of the catalog.
func (c *Catalog) View() View { return View{c} }

// Nodes returns all nodes, in the order of their IDs.
func (v View) Nodes() []core.NodeInfo { return v.c.Nodes() }

// Takes reports whether a node may be given replicas and leaderships.
func (v View) Takes(id core.NodeID) bool { return v.c.takes(id) }

// MayVote reports whether a node may be given a vote in the metadata.
func (v View) MayVote(id core.NodeID) bool { return v.c.mayVote(id) }

// IsDown reports whether a node has failed while it was in service.
func (v View) IsDown(id core.NodeID) bool { return v.c.isDown(v.c.nodes[id]) }

// AllowsFewer reports whether a node's drain may leave streams with fewer replicas.
func (v View) AllowsFewer(id core.NodeID) bool { return v.c.nodes[id].fewer }

// Running reports whether a disk is the current one of a node that is alive.
func (v View) Running(d core.DiskID) bool { return v.c.standing(d) }

// Current reports whether a disk is the current one of its node.
func (v View) Current(d core.DiskID) bool { return v.c.bound(d) }

// HasWitness reports whether any node is a witness.
func (v View) HasWitness() bool { return len(v.c.witnesses) > 0 }

// Zones returns the number of zones that can store messages.
func (v View) Zones() int { return v.c.layout().Zones() }

// InZone counts the nodes of at that are in the zone of a node.
func (v View) InZone(at []core.NodeID, id core.NodeID) int { return v.c.inZone(at, id) }

// CountZones returns the number of zones among the nodes at.
func (v View) CountZones(at []core.NodeID) int { return v.c.countZones(at) }

// MostCrowded returns the eligible index of at whose zone has the most nodes of at, or -1.
func (v View) MostCrowded(at []core.NodeID, eligible func(i int) bool) int {
	return v.c.mostCrowded(at, eligible)
}

// Stream returns a stream, or nil.
func (v View) Stream(id core.StreamID) *core.Stream { return v.c.Stream(id) }

// StreamIDs returns all streams, including the metadata.
func (v View) StreamIDs() []core.StreamID { return v.c.ids.list() }

// Moving returns the streams whose replicas are being moved.
func (v View) Moving() []core.StreamID { return v.c.moving.list() }

// Copying returns the streams with new replicas that have never been in sync.
func (v View) Copying() []core.StreamID { return v.c.copying.list() }

// Underreplicated returns the streams with fewer replicas than their policy specifies.
func (v View) Underreplicated() []core.StreamID { return v.c.short.list() }

// ReplicaCount returns how many replicas a stream on the nodes at should have. pinned is its Stream.At.
func (v View) ReplicaCount(p core.Policy, pinned, at []core.NodeID) int {
	return v.c.replicas(p, pinned, at)
}

// AwaitsAdmission reports whether a stream's move has targets that have no replica yet.
func (v View) AwaitsAdmission(id core.StreamID) bool { return v.c.awaitsAdmission(v.c.streams[id]) }

// HasSource reports whether a new replica could copy a stream now.
func (v View) HasSource(id core.StreamID) bool { return v.c.moves().hasSource(v.c.streams[id]) }

// IsCopying reports whether no acknowledged message depends on a new replica.
func (v View) IsCopying(id core.StreamID, m core.Member) bool { return v.c.streams[id].isCopying(m) }

// Cancelable reports whether a move was planned, and can be undone without a loss of redundancy.
func (v View) Cancelable(id core.StreamID) bool { return v.c.moves().cancelable(v.c.streams[id]) }

// RepairIsObsolete reports whether a stream's move replaces a replica that is in sync again.
func (v View) RepairIsObsolete(id core.StreamID) bool {
	return v.c.streams[id].repairing && v.c.moves().sourcesInSync(v.c.streams[id])
}

// HasExplicitPlacement reports whether Stream.At determines the nodes of the replicas.
func (v View) HasExplicitPlacement(id core.StreamID) bool {
	return v.c.streams[id].hasExplicitPlacement()
}

// CanServe reports whether the live ones among some members can lead a stream without a loss.
func (v View) CanServe(id core.StreamID, members []core.Member, living func(core.NodeID) bool) bool {
	return v.c.serving(v.c.streams[id], members, living) == servesAll
}

// StreamsOn returns the streams with a replica on a disk, including the metadata.
func (v View) StreamsOn(d core.DiskID) []core.StreamID { return v.c.on[d].list() }

// CountOn returns the length of StreamsOn.
func (v View) CountOn(d core.DiskID) int { return v.c.on[d].size() }

// ReplicasOn returns the streams with a replica on any disk of a node, without the metadata.
func (v View) ReplicasOn(id core.NodeID) []core.StreamID { return v.c.copiesOn(id) }

// ReplicasToDrain returns those of ReplicasOn that must leave before the node can be removed.
func (v View) ReplicasToDrain(id core.NodeID) []core.StreamID { return v.c.replicasToDrain(id) }

// PreferredLeaderships returns the number of streams whose preferred leader is a node.
func (v View) PreferredLeaderships(id core.NodeID) int { return v.c.nodes[id].firsts }

// Successions returns how many of a leader's streams a successor takes over.
func (v View) Successions(leader, successor core.NodeID) int {
	return v.c.nodes[leader].successors[successor]
}

// Spread counts a topic's replicas and preferred leaders. The caller may change the result.
func (v View) Spread(topic string) core.Spread { return v.c.spread(topic) }

// Unbalanced reports whether the balance must be reviewed. If returned lists nodes, only those need replicas.
func (v View) Unbalanced() (uneven bool, returned []core.NodeID) { return v.c.uneven, v.c.returned }

// Document returns the document with a key.
func (v View) Document(key string) (core.Document, bool) { return v.c.Document(key) }

// Documents returns the documents whose keys begin with a prefix.
func (v View) Documents(prefix string) []core.Document { return v.c.Documents(prefix) }

// RepairDelay returns how long a node must be down until its replicas are replaced, or 0.
func (v View) RepairDelay() core.Time { return v.c.RepairDelay() }

// Repair returns the recorded repair of a node.
func (v View) Repair(id core.NodeID) core.Repair { return v.c.Repair(id) }

// SoleFailure returns the only node that is down and the revision of its failure, or zeros.
func (v View) SoleFailure() (core.NodeID, core.Revision) { return v.c.SoleFailure() }
