package metadata

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/timer"
	"trine/internal/core/stream"
)

// Store is the cluster metadata as applied on this node.
type Store struct {
	Self    core.Peer
	Session core.Session     // of this process
	Replica *local.Replica   // of the metadata log
	Catalog *catalog.Catalog // replaced by Restore
	Version int              // of the cluster
	Member  bool             // the metadata shows this process as alive
	Leader  core.DiskID      // of the metadata, as of the last call of CheckLeader

	loop          *step.Loop
	leaderChanged func(*core.Stream)
	epoch         core.Epoch
	results       stream.Results
	waits         timer.Waits
	streams       map[core.StreamID]*core.Stream
	leaders       map[core.StreamID]core.Lead
	announcements []core.Lead
	pauseKey      string // "" once the pause has ended
	restored      bool
}

// New returns a store. It calls leaderChanged when it publishes a stream with a new leader, epoch or commit rule.
func New(l *step.Loop, self core.Peer, r *local.Replica, c *catalog.Catalog, pauseKey string, leaderChanged func(*core.Stream)) *Store {
	return &Store{Self: self, Session: core.SessionOf(self.Incarnation), Replica: r, Catalog: c, loop: l, pauseKey: pauseKey, restored: true,
		leaderChanged: leaderChanged, streams: map[core.StreamID]*core.Stream{}, leaders: map[core.StreamID]core.Lead{}}
}

// Encode returns the state for a checkpoint.
func (s *Store) Encode() []byte { return append(s.results.Encode(), s.Catalog.Encode()...) }

// NewEncoder returns an encoder that produces the result of Encode in pieces. No command may be applied until it is done.
func (s *Store) NewEncoder() *catalog.Encoder { return s.Catalog.NewEncoder(s.results.Encode()) }

// Restore replaces the state with the result of Encode.
func (s *Store) Restore(b []byte) error {
	results, rest, ok := stream.DecodeResults(b)
	if !ok {
		return core.Fail("read metadata checkpoint", core.Invalid, "unrecognized format")
	}
	c, err := catalog.Decode(rest)
	if err == nil {
		c.Replace(s.Catalog)
		s.Catalog, s.results, s.restored = c, results, true
	}
	return err
}

// TakeRestored reports whether the catalog was created or replaced since the last call.
func (s *Store) TakeRestored() (restored bool) {
	restored, s.restored = s.restored, false
	return restored
}

// Apply applies a command and calls changed, unless the command is a duplicate. It returns the proposer's session and the
// result, or nil if the entry is invalid. A command about a process changes only about limit streams. While Applying
// reports true, there is no result yet, and the caller must repeat the call for the same entry.
func (s *Store) Apply(e *core.Entry, limit int, changed func()) (core.Session, *stream.Result) {
	session, seq, command, ok := stream.Open(e.Data)
	if !ok {
		s.loop.Error("skipping metadata command with an unrecognized format", "index", e.Index)
		return session, nil
	}
	result := s.results.Find(session, seq)
	if result != nil {
		return session, result
	}
	if !s.Applying() {
		s.Catalog.Begin(e.Index, command)
	}
	data := s.Catalog.Continue(limit)
	if data != nil {
		result = s.results.Add(session, stream.Result{Seq: seq, Index: e.Index, Data: data})
	}
	changed()
	return session, result
}

// Applying reports whether a command is partly applied. It does not count in Replica.Applied yet, and no checkpoint of
// the metadata may begin.
func (s *Store) Applying() bool { return s.Catalog.Applying() }

// WhenApplied calls do once the metadata is applied up to an index.
func (s *Store) WhenApplied(index core.Index, do func()) {
	s.waits.Add(index, do)
	s.NotifyApplied()
}

// NotifyApplied makes the calls of WhenApplied that are due.
func (s *Store) NotifyApplied() { s.waits.Reached(s.Replica.Applied) }

// SetMember records whether the metadata shows this process as alive.
func (s *Store) SetMember(member bool) { s.Member = member }

// CheckLeader records the leader of the metadata, and reports whether it or its epoch has changed.
func (s *Store) CheckLeader(st *replica.Status) bool {
	changed := st.Leader != s.Leader || st.Epoch != s.epoch
	s.Leader, s.epoch = st.Leader, st.Epoch
	return changed
}

// Outdated reports whether the applied metadata is below core.OldestVersion. A node then runs only the metadata group.
// Every cluster begins at version 1, so this also holds for a new node until it has applied the first entries.
func (s *Store) Outdated() bool { return s.Catalog.Version() < core.OldestVersion }

// PublishVersion publishes a new cluster version. It stops the node if that is above the supported one.
func (s *Store) PublishVersion(supported int) {
	v, out := s.Catalog.Version(), s.loop.Out
	if v == s.Version {
		return
	}
	if s.Member {
		s.loop.Info("cluster version raised", "from", s.Version, "to", v)
	}
	if s.Version, out.View.Version = v, v; v > supported {
		out.Stop = core.Fail("apply cluster version", core.Invalid, "the cluster is at version %d, but this release "+
			"supports up to %d; upgrade this node", v, supported)
		return
	}
	out.Mark = max(v, out.Mark)
}

// LosesQuorum reports whether a stream with several members cannot commit once the nodes that are stopping have ended,
// at least for a while. The metadata or its own Raft group then lacks a majority, or its leader waits for a follower.
func (s *Store) LosesQuorum(def *core.Stream) bool {
	if len(def.Members) == 1 && def.Witness.Disk == 0 {
		return false
	}
	margin := func(n *core.NodeInfo) int { // a node's share in the lead of the staying voters over the others
		if n.Alive && !n.Leaving {
			return 1
		}
		return -1
	}
	metadata, group := 0, 0
	for nodes, i := s.Catalog.Nodes(), 0; i < len(nodes); i++ {
		n := &nodes[i]
		if n.Voter {
			metadata += margin(n)
		}
		if def.Witness.Node == n.Node || slices.ContainsFunc(def.Members, func(m core.Member) bool { return m.Node == n.Node }) {
			if n.Leaving && !def.Policy.Raft() {
				return true
			}
			group += margin(n)
		}
	}
	return metadata <= 0 || def.Policy.Raft() && group <= 0
}

var noNode core.NodeInfo

// Node returns the metadata of a node, or the zero value. The caller must not change it.
func (s *Store) Node(id core.NodeID) *core.NodeInfo {
	for nodes, i := s.Catalog.Nodes(), 0; i < len(nodes); i++ {
		if nodes[i].Node == id {
			return &nodes[i]
		}
	}
	return &noNode
}

// NodeWithDisk is like Node, but finds a node by its current disk.
func (s *Store) NodeWithDisk(d core.DiskID) *core.NodeInfo {
	for nodes, i := s.Catalog.Nodes(), 0; i < len(nodes); i++ {
		if nodes[i].Disk == d {
			return &nodes[i]
		}
	}
	return &noNode
}

// DiskOf returns the disk of a node, or 0.
func (s *Store) DiskOf(id core.NodeID) core.DiskID {
	if id == s.Self.Node {
		return s.Self.Disk
	}
	return s.Node(id).Disk
}

// DiskAlive reports whether a disk belongs to a node that is alive.
func (s *Store) DiskAlive(d core.DiskID) bool { return s.NodeWithDisk(d).Alive }

// Alive reports whether a process is registered and has not been fenced.
func (s *Store) Alive(p core.Peer) bool {
	n := s.Node(p.Node)
	return n.Alive && n.Incarnation == p.Incarnation
}

// Fenced reports whether a process is the last one of its node, and has been fenced.
func (s *Store) Fenced(p core.Peer) bool {
	n := s.Node(p.Node)
	return n != &noNode && !n.Alive && n.Incarnation == p.Incarnation
}

// FencePending reports whether the log has an unapplied command that fences a process. It may be committed at any time.
func (s *Store) FencePending(p core.Peer) bool {
	return catalog.Fencing(s.Replica.Log.Tail(), s.Replica.Applied, p)
}

// Members returns the replicas that may lead a stream or the metadata.
func (s *Store) Members(r *local.Replica) []core.Member {
	if r.Def == nil {
		return s.Catalog.Voters()
	}
	return r.Def.Members
}

// Voters is like Members, but includes the stream's witness.
func (s *Store) Voters(r *local.Replica) []core.Member {
	if r.Def != nil && r.Def.Witness.Disk != 0 {
		return append(slices.Clone(r.Def.Members), r.Def.Witness)
	}
	return s.Members(r)
}

// PlacedHere reports whether this node should have a replica of a stream. def may be nil.
func (s *Store) PlacedHere(def *core.Stream) bool {
	return def != nil && (def.Witness.Disk == s.Self.Disk ||
		slices.ContainsFunc(def.Members, func(m core.Member) bool { return m.Disk == s.Self.Disk }))
}

// Assignment returns the members and the leader of a stream, or of the metadata, for its log.
func (s *Store) Assignment(def *core.Stream) replica.Assignment {
	a := replica.Assignment{Gen: def.Gen, Epoch: def.Epoch, Members: def.Members, Policy: def.Policy}
	if def.Policy.Raft() {
		a.Witnesses = s.Catalog.Witnesses()
	} else {
		a.ProtectedFrom = s.Catalog.ProtectedFrom(def.ID)
	}
	if def.Takeover != nil {
		a.EpochMin = def.Takeover.EpochMin
	}
	if def.Policy.MinZones > 0 {
		a.Zone = func(n core.NodeID) string { return s.Catalog.Zone(n) } // Restore replaces s.Catalog
	}
	if def.Witness.Disk != 0 {
		a.Members = append(slices.Clone(def.Members), def.Witness)
	}
	if def.ID == core.CatalogStream {
		for _, n := range s.Catalog.Nodes() {
			if n.Disk != 0 && !n.Removed && !slices.ContainsFunc(def.Members, func(m core.Member) bool { return m.Disk == n.Disk }) {
				a.Learners = append(a.Learners, n.Disk)
			}
		}
		return a
	}
	// This process may lack entries that its predecessor sent, so it leads only in the epoch that its registration begins.
	i := slices.IndexFunc(def.Members, func(m core.Member) bool { return m.Node == def.Leader })
	if i >= 0 && def.Leader != 0 && (def.Members[i].Disk != s.Self.Disk || s.Alive(s.Self)) {
		a.Leader = def.Members[i].Disk
	}
	return a
}

// Paused reports whether a replica must not be changed yet, except by replication. A node that starts may belong to a
// primary whose standby was promoted meanwhile. Its messages are then evidence of what was lost, and must not expire or
// move. The pause lasts while the document with the pause key exists, until Resume is called.
func (s *Store) Paused(r *local.Replica) bool {
	return s.pauseKey != "" && r.Def != nil && r.Def.Role == core.RoleOwn && s.hasPauseKey()
}

func (s *Store) hasPauseKey() bool {
	_, found := s.Catalog.Document(s.pauseKey)
	return found
}

// Resume ends the pause, and reports whether it did. Unless it is forced, the metadata must be current and lack the key.
func (s *Store) Resume(force bool) bool {
	if s.pauseKey == "" || !force && (!s.Member || s.hasPauseKey()) {
		return false
	}
	s.pauseKey = ""
	return true
}

// ErrPaused returns the error for an operation on a paused replica.
func ErrPaused(op string, r *local.Replica) *core.Error {
	return r.Fail(op, core.Unavailable, "its leader is starting, and is checking whether the cluster is still the primary")
}

// Proposer submits commands to the metadata leader.
type Proposer interface {
	// Propose calls done when the command has been applied on this node, or has timed out.
	Propose(command []byte, done func(result []byte, err error))
	// ProposeUntilApplied is like Propose without a timeout. The caller must limit the number of such commands.
	ProposeUntilApplied(command []byte, done func(result []byte, err error))
}

// Outcome returns a callback for Propose that passes the error in a command's result to done.
func Outcome(op string, done func(error)) func([]byte, error) {
	return func(result []byte, err error) {
		if err == nil {
			err = catalog.Outcome(op, result)
		}
		done(err)
	}
}

// Stream returns a published stream, or nil.
func (s *Store) Stream(id core.StreamID) *core.Stream { return s.streams[id] }

// StreamCount returns the number of published streams.
func (s *Store) StreamCount() int { return len(s.streams) }

// LeaderOf returns the node that leads a stream, or 0.
func (s *Store) LeaderOf(id core.StreamID) core.NodeID {
	if v := s.streams[id]; v != nil {
		return v.Leader
	}
	return 0
}

// NotLeader returns the error for a request that this node cannot answer. It names the leader if that is another node.
func (s *Store) NotLeader(op string, id core.StreamID) *core.Error {
	v := s.streams[id]
	if v == nil {
		return &core.Error{Op: op, Kind: core.NotExist, Detail: "no such stream"}
	}
	err := &core.Error{Op: op, Name: v.Name, Kind: core.NotLeader, Leader: v.Leader, Epoch: v.Epoch}
	switch v.Leader {
	case 0:
		err.Kind = core.NoLeader
	case s.Self.Node:
		err.Leader = 0
	}
	return err
}

// JustCreated reports whether a stream was created during this process's membership, and is not published yet.
func (s *Store) JustCreated(def *core.Stream) bool {
	return s.streams[def.ID] == nil && s.Catalog.Saw(s.Self, def)
}

// Publish publishes a new or changed stream of the catalog.
func (s *Store) Publish(def *core.Stream) {
	if first := s.Catalog.FirstLeader(def).Node; s.leaders[def.ID].Epoch == 0 && first != 0 && s.JustCreated(def) {
		s.leaders[def.ID] = core.Lead{Stream: def.ID, Gen: 1, Epoch: 1, Leader: first}
	}
	s.publish(def)
}

func (s *Store) publish(v *core.Stream) {
	if v.Policy.Raft() {
		v = new(*v)
		if l := s.leaders[v.ID]; l.Gen == v.Gen {
			v.Leader, v.Epoch = l.Leader, l.Epoch
		} else {
			v.Leader, v.Epoch = 0, 0
		}
	}
	old, view := s.streams[v.ID], &s.loop.Out.View
	if old != nil && old.Name != v.Name { // front ends see a rename as a removal
		view.Streams = slices.DeleteFunc(view.Streams, func(x *core.Stream) bool { return x.ID == v.ID })
		view.Gone = append(view.Gone, old)
	}
	s.streams[v.ID], view.Streams = v, append(view.Streams, v)
	if old == nil || old.Leader != v.Leader || old.Epoch != v.Epoch || old.Policy.Commit != v.Policy.Commit {
		s.leaderChanged(v)
	}
}

// Remove publishes the removal of a stream.
func (s *Store) Remove(def *core.Stream) {
	s.loop.Out.View.Gone = append(s.loop.Out.View.Gone, cmp.Or(s.streams[def.ID], def))
	delete(s.streams, def.ID)
	delete(s.leaders, def.ID)
}

// PruneView deletes the streams that were published and then removed in this step from its view.
func (s *Store) PruneView() {
	if v := &s.loop.Out.View; len(v.Gone) > 0 {
		v.Streams = slices.DeleteFunc(v.Streams, func(st *core.Stream) bool { return s.streams[st.ID] == nil })
	}
}

// Learn records the leader of a Raft group, unless a newer one is known. Leader 0 means that it has stepped down.
func (s *Store) Learn(l core.Lead) {
	known := s.leaders[l.Stream]
	if order := cmp.Or(cmp.Compare(l.Gen, known.Gen), cmp.Compare(l.Epoch, known.Epoch)); order < 0 || l == known ||
		order == 0 && known.Leader == 0 && known.Epoch != 0 {
		return
	}
	s.leaders[l.Stream] = l
	if def := s.Catalog.Stream(l.Stream); def != nil && def.ID != core.CatalogStream {
		s.publish(def)
	}
}

// Announce records that a replica on this node has become the leader of its Raft group, or has stepped down.
func (s *Store) Announce(r *local.Replica) {
	l := core.Lead{Stream: r.ID, Gen: r.Gen, Epoch: r.Epoch}
	if r.Leads {
		l.Leader = s.Self.Node
	}
	if r.Raft && r.Def != nil && s.leaders[r.ID] != l {
		s.announcements = append(s.announcements, l)
		s.Learn(l)
	}
}

// TakeAnnouncements returns the announcements that have not been sent to the other nodes yet.
func (s *Store) TakeAnnouncements() (leads []core.Lead) {
	leads, s.announcements = s.announcements, nil
	return leads
}

// LedBy returns the known leaderships of some nodes, in the order of their streams.
func (s *Store) LedBy(nodes []core.NodeID) (leads []core.Lead) {
	for _, l := range s.leaders {
		if slices.Contains(nodes, l.Leader) {
			leads = append(leads, l)
		}
	}
	slices.SortFunc(leads, func(a, b core.Lead) int { return cmp.Compare(a.Stream, b.Stream) })
	return leads
}
