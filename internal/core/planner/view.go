package planner

import "trine/internal/core"

// View is the read-only metadata. catalog.View implements it, and documents the methods.
type View interface {
	nodesView
	streamsView
	loadView
	recordsView
}

type nodesView interface {
	Nodes() []core.NodeInfo
	Takes(id core.NodeID) bool
	MayVote(id core.NodeID) bool
	IsDown(id core.NodeID) bool
	AllowsFewer(id core.NodeID) bool
	Running(d core.DiskID) bool
	Current(d core.DiskID) bool
	HasWitness() bool
	Zones() int
	InZone(at []core.NodeID, id core.NodeID) int
	CountZones(at []core.NodeID) int
	MostCrowded(at []core.NodeID, eligible func(i int) bool) int
}

type streamsView interface {
	Stream(id core.StreamID) *core.Stream
	StreamIDs() []core.StreamID
	Moving() []core.StreamID
	Copying() []core.StreamID
	Underreplicated() []core.StreamID
	ReplicaCount(p core.Policy, pinned, at []core.NodeID) int
	AwaitsAdmission(id core.StreamID) bool
	HasSource(id core.StreamID) bool
	IsCopying(id core.StreamID, m core.Member) bool
	Cancelable(id core.StreamID) bool
	RepairIsObsolete(id core.StreamID) bool
	HasExplicitPlacement(id core.StreamID) bool
	CanServe(id core.StreamID, members []core.Member, living func(core.NodeID) bool) bool
}

type loadView interface {
	StreamsOn(d core.DiskID) []core.StreamID
	CountOn(d core.DiskID) int
	ReplicasOn(id core.NodeID) []core.StreamID
	ReplicasToDrain(id core.NodeID) []core.StreamID
	PreferredLeaderships(id core.NodeID) int
	Successions(leader, successor core.NodeID) int
	Spread(topic string) core.Spread
	Unbalanced() (uneven bool, returned []core.NodeID)
}

type recordsView interface {
	Document(key string) (core.Document, bool)
	Documents(prefix string) []core.Document
	RepairDelay() core.Time
	Repair(id core.NodeID) core.Repair
	SoleFailure() (core.NodeID, core.Revision)
}
