package membership

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
)

// Config describes this process.
type Config struct {
	Registration     catalog.Registration
	Initial          int // the version with which the cluster was formed or found; 0: unknown
	RaiseAfter       core.Time
	PostponeRaiseKey string // see shard.Options
}

// Manager maintains the membership of this node and its peers.
type Manager struct {
	env.Env
	cfg    Config
	leader func() core.NodeID
	peers  map[core.NodeID]*peerState

	registering, stopping bool
	upgrade               upgrade

	supportedAt     core.Time // since when all nodes support a newer version, or 0
	warned, raising bool
}

type peerState struct {
	fencing, ending bool          // the respective command is in flight
	suspension      core.Revision // 0: the peer is not suspended
	suspendedAt     core.Time
}

// New returns a manager. leader returns the other node to which commands would be sent, or 0.
func New(e env.Env, cfg Config, leader func() core.NodeID) Manager {
	return Manager{Env: e, cfg: cfg, leader: leader, peers: map[core.NodeID]*peerState{}}
}

// Stop prevents further registrations.
func (m *Manager) Stop() { m.stopping = true }

// Register registers this process unless it is alive in the metadata, and calls done if that succeeds.
func (m *Manager) Register(done func()) {
	if m.registering || m.stopping || m.Meta.Alive(m.Self) || !m.hasLeader() || m.awaitsUpgrade() ||
		m.Meta.Fenced(m.Self) && m.Peers.Own().Isolated { // the others would fence it again
		return
	}
	m.registering = true
	m.Proposer.Propose(catalog.RegisterRun(m.Self, m.cfg.Registration), metadata.Outcome("register", func(err error) {
		m.registering = false
		switch k := core.KindOf(err); {
		case k == core.OK:
			done()
		case k == core.Invalid && m.Meta.Outdated(): // it has overtaken the first raise of a new cluster
		case k == core.Unknown || k == core.Unavailable || k == core.NoLeader:
			m.Loop.Warn("registration with the cluster is delayed; retrying", "err", err)
		default:
			m.Loop.Out.Stop, m.Loop.Out.Forgot = err, m.Loop.Out.Forgot || k == core.Conflict
		}
	}))
}

func (m *Manager) hasLeader() bool { return m.Meta.Replica.Leads || m.leader() != 0 }

// SetDiskRuns records that the disk has begun another run, so that the cluster can recognize older copies of it.
func (m *Manager) SetDiskRuns(runs core.DiskRuns) {
	m.cfg.Registration.Runs = runs
	if c, ok := m.Meta.Catalog.Running(m.Self, runs.Now()); ok && m.Meta.Member && runs.Now() != 0 {
		m.Proposer.Propose(catalog.Put(m.Self, []core.Change{c}), func([]byte, error) {}) // the next run repeats it
	}
}

// CheckDisk stops the process if the metadata of its node shows that its disk was removed, or is an older copy.
func (m *Manager) CheckDisk(n *core.NodeInfo) {
	out := m.Loop.Out
	if slices.Contains(n.Former, m.Self.Disk) {
		out.Stop = core.Fail("serve", core.Denied, "%s", core.RemovedDisk(n.Node))
	}
	if n.Disk == m.Self.Disk && !m.cfg.Registration.Runs.Know(n.DiskRun) && out.Stop == nil {
		out.Forgot, out.Stop = true, core.Fail("serve", core.Conflict, "disk %x was restored from an older copy", uint64(n.Disk))
	}
}

func (m *Manager) state(p *peers.Peer) *peerState {
	if m.peers[p.Node] == nil {
		m.peers[p.Node] = &peerState{}
	}
	return m.peers[p.Node]
}

// Fence proposes to fence a peer if it has failed and this node leads the metadata. A process that has been connected,
// and that is only silent, may still have clients, so it is suspended.
func (m *Manager) Fence(p *peers.Peer) {
	if !p.Failed() || !m.Meta.Replica.Leads || m.Meta.Outdated() || !m.Meta.Alive(p.ID) || m.state(p).fencing {
		return
	}
	state, command := m.state(p), catalog.Suspend
	if p.Gone() || p.FirstSeen == 0 {
		command = catalog.Fence
	}
	state.fencing = true
	m.Proposer.Propose(command(p.ID), func([]byte, error) { state.fencing = false })
}

// CheckSuspension ends a peer's suspension if its process has exited, or has been silent for too long.
func (m *Manager) CheckSuspension(p *peers.Peer) {
	if m.Meta.Alive(p.ID) {
		return
	}
	state, now := m.state(p), m.Loop.Now.Mono
	d, _ := m.Meta.Catalog.Document(core.SuspensionKey(p.Node))
	if d.Revision != state.suspension {
		if state.suspension, state.suspendedAt, state.ending = d.Revision, now, false; d.Revision != 0 {
			m.Loop.Warn("node suspended; keeping the exclusive queues and consumers of its clients", "node", p.Node, "limit_s", core.SuspensionLimit/core.Second)
		}
	}
	if d.Revision != 0 && !state.ending && m.Meta.Replica.Leads && (p.Gone() || now-state.suspendedAt >= core.SuspensionLimit) {
		state.ending = true
		m.Proposer.Propose(catalog.EndSuspension(p.Node, d.Revision), func([]byte, error) { state.ending = false })
	}
}

// RaiseNewCluster must be called when this node becomes the metadata leader. It raises a new cluster to the version of
// its first nodes, before any of them registers.
func (m *Manager) RaiseNewCluster() {
	r := core.Raise{To: min(m.cfg.Initial, m.cfg.Registration.Newest), New: true}
	if r.To > m.Meta.Catalog.Version() && len(m.Meta.Catalog.Against(r)) == 0 {
		m.Proposer.Propose(catalog.Raise(r), func([]byte, error) {})
	}
}

// CheckVersion raises the cluster version when that is due.
func (m *Manager) CheckVersion() {
	if m.awaitsUpgrade() {
		m.proposeUpgrade()
	}
	if !m.Meta.Member {
		return
	}
	r, now := core.Raise{To: m.cfg.Registration.Newest}, m.Loop.Now.Mono
	if m.Meta.Version >= r.To {
		return
	}
	if _, postponed := m.Meta.Catalog.Document(m.cfg.PostponeRaiseKey); postponed || len(m.Meta.Catalog.Against(r)) > 0 {
		m.supportedAt, m.warned = 0, false
		return
	}
	if m.supportedAt == 0 {
		m.supportedAt = now
		m.Loop.Info("all nodes support a newer cluster version; rollback remains possible until the version is raised "+
			"automatically or with `trine cluster raise`", "to", r.To, "hours", m.cfg.RaiseAfter/core.Hour)
	}
	left := m.supportedAt + m.cfg.RaiseAfter - now
	if left <= core.Hour && !m.warned {
		m.warned = true
		m.Loop.Warn("cluster version will be raised soon; rollback will no longer be possible", "to", r.To, "minutes", left/core.Minute)
	}
	if left <= 0 && !m.raising && m.Meta.Replica.Leads {
		m.raising = true
		m.Proposer.Propose(catalog.Raise(r), func([]byte, error) { m.raising = false })
	}
}
