package model

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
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
	vhost, name, ok := topology.CutName(s.Name, topology.StreamPrefix)
	if !ok {
		return
	}
	b.core.Cluster().Sync(func(err error) {
		if a, _ := b.view.Alteration(vhost, name); err == nil && a.Queue != nil && a.Queue.TrackReturns {
			a.Policy, a.At = nil, nil // keep a replication mode that the operator has changed
			b.alter(a)
		}
	})
}
