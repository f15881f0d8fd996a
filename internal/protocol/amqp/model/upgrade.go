package model

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/topology"
)

// versionChanged is called by the event loop with the initial cluster version, and after it was raised.
func (b *Broker) versionChanged(version int) {
	b.view.SetClusterVersion(version)
	for _, s := range b.core.Streams().List(topology.StreamPrefix) {
		b.upgradeQueue(s)
	}
}

// upgradeQueue adds the options that a quorum queue lacks because it was created at an earlier cluster version.
// That is the job of the queue's leader, so after a failure the next leader does it.
func (b *Broker) upgradeQueue(s *core.Stream) {
	if s.Queue == nil || s.Queue.TrackReturns || !s.Policy.Raft() || s.Changing || s.Role != core.RoleOwn ||
		s.Leader != b.view.Here || b.core.Cluster().Version() < core.QueueTrackingVersion {
		return
	}
	if vhost, name, ok := topology.CutName(s.Name, topology.StreamPrefix); ok {
		b.recheckPolicy(vhost, name)
	}
}
