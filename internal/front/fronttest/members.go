package fronttest

import (
	"trine/internal/core"
	"trine/internal/front"
)

// Damage reports no damage, because the broker has no disk.
func (*Broker) Damage(core.StreamID) string { return "" }

// SetLocalRules does nothing, because the broker has no disk.
func (*Broker) SetLocalRules(core.StreamID, core.LocalRules) {}

// Members lists the broker's nodes. Leaving and Remains fail, because the broker has no replicas.
func (b *Broker) Members() front.Members { return members{b} }

type members struct{ b *Broker }

var errNoReplicas = core.Fail("inspect replicas", core.Unavailable, "not supported by the in-memory broker")

func (m members) All() []core.NodeInfo { return m.b.Cluster().Nodes() }

func (m members) Leaving(_ core.NodeID, done func(core.Leaving, error)) {
	m.b.Cluster().Sync(func(error) { done(core.Leaving{}, errNoReplicas) })
}

func (m members) Remains(_ string, done func(core.Remains, error)) {
	m.b.Cluster().Sync(func(error) { done(core.Remains{}, errNoReplicas) })
}

func (m members) Operate(o core.Operation, done func(error)) {
	b := m.b
	b.post(func() {
		err := b.judge("operate", "")
		b.call(func() { done(err) })
	})
}

func (m members) Try(t core.Trial, done func(error)) { m.Operate(t.Operation, done) }
