package forecast

import (
	"slices"

	"trine/internal/core"
)

// Outlook is one node's view of the cluster, prepared for judging any number of streams. It is immutable.
type Outlook struct {
	disks    map[core.DiskID]*nodeView // current disks only: a replaced disk took its replicas with it
	voters   []*nodeView               // of the cluster metadata
	critical []core.NodeID             // voters without which the metadata cannot change
	absent   []core.NodeID             // voters that are down
	zones    []Zone
	layout   core.Layout
	metadata MetadataProgress
	nodes    int  // that store messages and are not drained
	alone    bool // the asked node reaches no majority
	unheard  bool // a node counts as alive, but it is not known yet whom it reaches
	cuts     bool // some running nodes cannot reach each other

	stalledUploads []core.NodeID
}

// nodeView is what matters of a node for the streams on it.
type nodeView struct {
	id       core.NodeID
	zone     string
	witness  bool
	drained  bool
	heard    bool // alive, and the asked node hears it
	up       bool // heard, and not isolated from the others
	fenced   bool // declared failed
	hidden   bool // others reach it, and the asked node does not
	stalled  bool
	full     bool
	cramped  bool // about to refuse messages
	reported bool // stalled and full are known
	lone     bool // see Health.LoneMetadata
	cut      []core.NodeID
}

// Zone is a failure domain: the nodes that were started with the same --rack.
type Zone struct {
	Name  string
	Nodes []core.NodeID
}

// NewOutlook returns the outlook for nodes as Cluster.Nodes returns them.
func NewOutlook(nodes []core.NodeInfo) *Outlook { return newOutlook(nodes, MetadataProgress{}) }

func newOutlook(nodes []core.NodeInfo, metadata MetadataProgress) *Outlook {
	o := &Outlook{disks: make(map[core.DiskID]*nodeView, len(nodes)), layout: core.LayoutOf(nodes), metadata: metadata}
	var unreachable []core.NodeID
	for i := range nodes {
		if n := &nodes[i]; n.Self {
			o.alone, unreachable = n.Doubted || n.Health.Isolated, n.Health.Unreachable
		}
	}
	for i := range nodes {
		n, h := &nodes[i], &nodes[i].Health
		v := &nodeView{id: n.Node, zone: n.Rack, witness: n.Witness, heard: n.Reachable(), fenced: !n.Alive,
			up: n.Reachable() && (n.Self || !h.Isolated), hidden: n.Alive && has(unreachable, n.Node),
			stalled: h.Disk == core.DiskStalled, full: h.Disk == core.DiskFull, cramped: n.Cramped, reported: h.Reported, cut: h.Unreachable,
			lone: h.LoneMetadata, drained: n.Draining}
		o.disks[n.Disk] = v
		o.unheard = o.unheard || h.Reconnecting || !n.Self && n.Reachable() && !h.Reported
		o.cuts = o.cuts || len(v.cut) > 0
		if !n.Witness && !n.Draining {
			o.nodes++
		}
		if n.Voter {
			if o.voters = append(o.voters, v); !v.up {
				o.absent = append(o.absent, n.Node)
			}
		}
		o.addToZone(n)
	}
	for _, v := range o.voters {
		if v.up && !o.after([]core.NodeID{v.id}).metadataCommits() {
			o.critical = append(o.critical, v.id)
		}
	}
	return o
}

func (o *Outlook) addToZone(n *core.NodeInfo) {
	if n.Rack == "" {
		return
	}
	for i := range o.zones {
		if z := &o.zones[i]; z.Name == n.Rack {
			z.Nodes = append(z.Nodes, n.Node)
			return
		}
	}
	o.zones = append(o.zones, Zone{n.Rack, []core.NodeID{n.Node}})
}

// Zones returns the zones in the order of their first nodes. A node without a rack is in none. The result is shared.
func (o *Outlook) Zones() []Zone { return o.zones }

// Majority reports whether the asked node is in contact with a majority of the metadata voters.
// Otherwise its view may be out of date.
func (o *Outlook) Majority() bool { return !o.alone && o.Missing() == 0 }

// Missing returns how many voters have to come back for a majority.
func (o *Outlook) Missing() int { return max(0, len(o.voters)/2+1-(len(o.voters)-len(o.absent))) }

// MetadataCommits reports whether the cluster metadata can change after some nodes have failed: a majority
// of its voters is connected, and can write to its disks.
func (o *Outlook) MetadataCommits(failed []core.NodeID) bool {
	return o.after(failed).metadataCommits()
}

// Alive reports whether the asked node hears the node that has a disk.
func (o *Outlook) Alive(d core.DiskID) bool { return o.node(d).heard }

// Replaced reports whether a disk no longer belongs to any node.
func (o *Outlook) Replaced(d core.DiskID) bool { return o.disks[d] == nil }

// OutOfSpace reports whether full disks are the reason if a stream is ReadOnly.
func (o *Outlook) OutOfSpace(s *core.Stream) bool { return len(o.FullReplicas(s)) > 0 }

// FullReplicas returns the nodes of a stream's replicas whose disks are full, or nearly so. It returns none if the
// leader is not running, because disk space is then not what the stream waits for.
func (o *Outlook) FullReplicas(s *core.Stream) (nodes []core.NodeID) {
	led := false
	for _, m := range s.Members {
		v := o.node(m.Disk)
		if led = led || v.up && m.Node == s.Leader; v.up && (v.full || v.cramped) {
			nodes = append(nodes, m.Node)
		}
	}
	if !led {
		return nil
	}
	slices.Sort(nodes)
	return nodes
}

// WithStalledUploads returns an outlook in which some nodes cannot upload the records of tiered streams.
func (o *Outlook) WithStalledUploads(nodes []core.NodeID) *Outlook {
	with := *o
	with.stalledUploads = nodes
	return &with
}

// replacedDisk stands for the node of a disk that is gone permanently.
var replacedDisk = &nodeView{fenced: true}

func (o *Outlook) node(d core.DiskID) *nodeView {
	if v := o.disks[d]; v != nil {
		return v
	}
	return replacedDisk
}

// scenario is the cluster after some more nodes have failed, or as it is if there are none.
type scenario struct {
	*Outlook
	failed   []core.NodeID
	isolated []core.NodeID // cuts leave them without a majority once the others have failed
}

func (o *Outlook) after(failed []core.NodeID) scenario {
	c := scenario{Outlook: o, failed: failed}
	for again := o.cuts && c.future(); again; { // an isolated voter counts for no other node
		again = false
		for _, v := range o.disks {
			if c.joined(v) && !c.leased(v) {
				c.isolated, again = append(c.isolated, v.id), true
			}
		}
	}
	return c
}

// future reports whether the scenario is a prediction. A prediction does not rely on anything doubtful,
// such as a replica that lags or a disk that is nearly full.
func (c scenario) future() bool { return len(c.failed) > 0 }

func (c scenario) fails(v *nodeView) bool {
	return v != replacedDisk && has(c.failed, v.id)
}

func (c scenario) runs(v *nodeView) bool { return v.up && !c.fails(v) }

// joined reports whether a node runs and is not isolated. The others stop working with an isolated node.
func (c scenario) joined(v *nodeView) bool { return c.runs(v) && !has(c.isolated, v.id) }

// writes reports whether a node can make a vote or a small entry durable.
func (c scenario) writes(v *nodeView) bool {
	return c.runs(v) && !v.stalled && !v.full && !(c.future() && v.cramped && !v.reported)
}

// votes reports whether a voter can take part in a commit of the metadata.
func (c scenario) votes(v *nodeView) bool {
	return c.writes(v) && !(c.future() && has(c.metadata.Lagging, v.id))
}

// connected reports whether two running nodes have two-way contact.
func (o *Outlook) connected(a, b *nodeView) bool {
	return !o.cuts || !has(a.cut, b.id) && !has(b.cut, a.id)
}

// reachesVoters reports whether a node is connected with a majority of the voters for which counts is true.
func (c scenario) reachesVoters(from *nodeView, counts func(scenario, *nodeView) bool) bool {
	n := 0
	for _, v := range c.voters {
		if counts(c, v) && c.joined(v) && c.connected(from, v) {
			n++
		}
	}
	return !c.alone && n > len(c.voters)/2
}

// leased reports whether a node keeps its lease, for which voters need no disk.
func (c scenario) leased(v *nodeView) bool { return c.reachesVoters(v, scenario.runs) }

func (c scenario) metadataCommits() bool {
	if c.metadata.Stalled {
		return false
	}
	for _, v := range c.voters {
		if v.lone && c.fails(v) {
			return false
		}
	}
	for _, v := range c.voters {
		if !v.witness && c.votes(v) && c.reachesVoters(v, scenario.votes) {
			return true
		}
	}
	return false
}

// spareVoters returns how many voters may fail while the metadata can still change.
func (o *Outlook) spareVoters() int {
	if len(o.critical) > 0 {
		return 0
	}
	n, c := 0, o.after([]core.NodeID{0})
	for _, v := range o.voters {
		if c.votes(v) {
			n++
		}
	}
	return n - len(o.voters)/2 - 1
}

func has[T comparable](list []T, v T) bool {
	for _, one := range list {
		if one == v {
			return true
		}
	}
	return false
}
