package membership

import (
	"slices"

	"trine/internal/core"
)

// contactWait is how long the raise of an outdated cluster waits for nodes that are not connected. If one of them still
// runs an earlier release, this node finds that out in the meantime, and stops without having changed anything.
const contactWait = 3 * core.Second

// upgrade is the state of raising an outdated cluster to core.OldestVersion. Any node proposes that, because the leader
// may run the previous release.
type upgrade struct {
	raisedElsewhere bool // a peer has reported that the cluster is no longer outdated
	proposing       bool
	since           core.Time
}

// ObserveVersion records the cluster version that a peer has reported. A node that the metadata does not list receives
// no entries until it registers, so it cannot learn of the raise otherwise.
func (m *Manager) ObserveVersion(version int) {
	m.upgrade.raisedElsewhere = m.upgrade.raisedElsewhere || version >= core.OldestVersion
}

// awaitsUpgrade reports whether a registration might be applied by outdated rules.
func (m *Manager) awaitsUpgrade() bool {
	return m.Meta.Outdated() && m.cfg.Initial < core.OldestVersion && !m.upgrade.raisedElsewhere
}

func (m *Manager) proposeUpgrade() {
	u, now := &m.upgrade, m.Loop.Now.Mono
	if u.since == 0 {
		u.since = now
	}
	unknown := func(n core.NodeInfo) bool {
		p := m.Peers.Get(n.Node)
		return n.Node != m.Self.Node && !n.Removed && (p == nil || !p.Up)
	}
	if u.proposing || !m.hasLeader() || now-u.since < contactWait && slices.ContainsFunc(m.Meta.Catalog.Nodes(), unknown) {
		return
	}
	u.proposing = true
	support, raise := m.Meta.Catalog.Upgrade()
	m.Proposer.Propose(support, func([]byte, error) {
		m.Proposer.Propose(raise, func([]byte, error) { u.proposing = false })
	})
}
