package nameserver

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Options say what the cluster is called and how it counts ports.
type Options struct {
	Cluster  string // its name towards clients
	PortStep int    // between the ports of groups
	NoAuto   bool   // topics do not create themselves
}

// Groups are the broker names of this cluster. All nodes know the same of them, so that
// one that lives is enough.
//
// A broker name stands for a group of queues, not for a node; its address is that of a
// node that lives. By which port a client comes says which group it means:
//
//	port p            the node's own group, "broker-<node>"
//	port p + 10n      "broker-n", n another node's number
//	port p + 10k + 5  the group whose document has index k
//
// Behind a load balancer, port p may lead to any node. A node's own group then uses port p + 10n too: see ports.go.
type Groups struct {
	core front.Core
	view *topology.View
	o    Options

	cutOff atomic.Bool // see SetCutOff

	mu      sync.Mutex    // guards what follows
	changes int64         // of topics and groups
	next    chan struct{} // closed by the next change
}

// NewGroups makes the groups of what is declared. DocumentsChanged must be told of changes.
func NewGroups(c front.Core, v *topology.View, o Options) *Groups {
	return &Groups{core: c, view: v, o: o, next: make(chan struct{})}
}

// DocumentsChanged takes note that topics or groups changed, once the view has them.
func (gs *Groups) DocumentsChanged(ds []core.Document) {
	if slices.ContainsFunc(ds, func(d core.Document) bool { return topology.Declares(d.Key) }) {
		gs.Changed()
	}
}

// Changed takes note that there is another topic or group, or one less.
func (gs *Groups) Changed() {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.changes++
	close(gs.next)
	gs.next = make(chan struct{})
}

// changed counts the changes of topics and groups so far; next is closed by the next one.
func (gs *Groups) changed() (count int64, next <-chan struct{}) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return gs.changes, gs.next
}

// SetCutOff records whether this node is isolated while the others may have a majority. Its routes then name other
// nodes for the groups that it cannot serve.
func (gs *Groups) SetCutOff(on bool) { gs.cutOff.Store(on) }

// Stalled reports whether a node's disk is stalled while most others are healthy.
func Stalled(n *core.NodeInfo) bool { return n.Health.Demoted && n.Health.Disk == core.DiskStalled }

// place is where a group is to be had at present.
type place struct {
	group  *topology.Group
	node   core.NodeID
	addr   string
	master bool // its queues take writes
	nodes  []core.NodeInfo

	stalled bool // the disk of its master is stalled, and it elects no other
}

// places gives every group that can be used, in order of the groups' names.
func (gs *Groups) places(local string) []place {
	nodes := gs.core.Cluster().Nodes()
	var ps []place
	for _, g := range gs.view.Groups() {
		if p, ok := gs.placeOf(g, nodes, local); ok {
			ps = append(ps, p)
		}
	}
	return ps
}

// placeOf gives the address of a living node for a group: the first of its nodes that
// lives, is not doubted and is not about to end, since clients keep what they are told
// for 30 s. Where nobody takes over for the first, the others only serve reads.
func (gs *Groups) placeOf(g *topology.Group, nodes []core.NodeInfo, local string) (place, bool) {
	n, master := gs.speaker(g, nodes)
	if n == nil {
		return place{}, false
	}
	stalled := master && !g.Elects() && Stalled(n) && !g.Detached(nodes)
	if stalled { // a slave serves consumers from its own disk, and forwards the rest
		n = cmp.Or(gs.firstServing(g, g.Places(nodes)[1:], nodes), n)
	}
	addr, ok := gs.address(g, n, nodes, local)
	return place{group: g, node: n.Node, addr: addr, master: master, nodes: nodes, stalled: stalled}, ok
}

// RoutedHere reports whether a broker's route sends its producers to this node.
func (gs *Groups) RoutedHere(g *topology.Group) bool {
	n, master := gs.speaker(g, gs.core.Cluster().Nodes())
	return n != nil && n.Self && master
}

// speaker gives the node that has a group's address, nil: none; master: it takes writes.
func (gs *Groups) speaker(g *topology.Group, nodes []core.NodeInfo) (at *core.NodeInfo, master bool) {
	places, anyNode, first := g.Places(nodes), g.Elects() || g.Detached(nodes), 0
	if places == nil { // the groups of removed nodes are spread over the remaining ones
		first = int(g.Home)
	}
	if anyNode {
		for i := range nodes {
			if id := nodes[(first+i)%len(nodes)].Node; !slices.Contains(places, id) {
				places = append(places, id) // any node forwards
			}
		}
	}
	if at = gs.firstServing(g, places, nodes); at == nil {
		return nil, false
	}
	return at, anyNode || at.Node == places[0]
}

// firstServing returns the first of the given nodes to which a group's clients may be sent, or nil.
func (gs *Groups) firstServing(g *topology.Group, ids []core.NodeID, nodes []core.NodeInfo) *core.NodeInfo {
	self := front.SelfIn(nodes)
	skipSelf := gs.cutOff.Load() && g.Policy().Commit != core.CommitLeader // its writes need another node
	for _, id := range ids {
		for k := range nodes {
			n := &nodes[k]
			if _, serves := n.Addresses[topology.AddressName]; n.Node == id && serves && n.Alive &&
				!n.Leaving && !front.Suspected(self, n) && !(n.Self && skipSelf) {
				return n
			}
		}
	}
	return nil
}

// avoidStalled takes the write permission from stalled masters, if another place accepts writes for the topic.
func (gs *Groups) avoidStalled(t *topology.Topic, ps []place) []place {
	healthy := func(p place) bool {
		q, has := gs.queues(t, &p)
		return has && !p.stalled && q.Perm&wire.PermWrite != 0
	}
	if !slices.ContainsFunc(ps, func(p place) bool { return p.stalled }) || !slices.ContainsFunc(ps, healthy) {
		return ps
	}
	for i := range ps {
		ps[i].master = ps[i].master && !ps[i].stalled
	}
	return ps
}

// Speaker is the node that has a broker name's address.
type Speaker struct {
	Name, Address string
	Self          bool // it is this one
}

// Speakers gives every broker name that can be used. A node that named no host is at local's.
func (gs *Groups) Speakers(local string) (all []Speaker) {
	self := gs.core.Self().Node
	for _, p := range gs.places(local) {
		all = append(all, Speaker{p.group.Name, p.addr, p.node == self})
	}
	return all
}

// broker names who stands for the group. Also a slave is told as id 0, since some clients ask
// nobody else for offsets; that it takes no writes, its queues say.
func (p *place) broker(cluster string) wire.RouteBroker {
	return wire.RouteBroker{Cluster: cluster, Name: p.group.Name,
		Addrs: []wire.BrokerAddr{{ID: 0, Addr: p.addr}}}
}

// Brokers gives all groups that can be used, as this node knows. local is the address that the
// client dialled.
func (gs *Groups) Brokers(local string) (bs []wire.RouteBroker) {
	nodes := gs.core.Cluster().Nodes()
	for _, p := range gs.places(local) {
		silent := func(n core.NodeInfo) bool { return n.Node == p.node && n.Silent }
		if !slices.ContainsFunc(nodes, silent) { // routes name it: clients may reach it
			bs = append(bs, p.broker(gs.o.Cluster))
		}
	}
	return bs
}

// Route gives where a topic's queues are to be had, without queues where no node with
// one lives; known is false where there is no such topic. local is the address that
// the client dialled.
func (gs *Groups) Route(topic []byte, local string) (r wire.Route, known bool) {
	t, name := gs.view.Topic(topic), string(topic)
	// A consumer asks for its retry topic before the heartbeat that makes it, and
	// then not again for 30 s: it is told what there will be.
	retry := t == nil && len(name) > len(topology.RetryPrefix) &&
		strings.HasPrefix(name, topology.RetryPrefix)
	if t == nil && !retry && !gs.isTemplate(name) {
		return r, false
	}
	broker := t == nil && gs.view.IsBrokerTopic(name) // a topic of that broker's alone
	for _, p := range gs.avoidStalled(t, gs.places(local)) {
		q, has := gs.queues(t, &p)
		if !has && !retry || broker && p.group.Name != name {
			continue
		}
		if broker {
			q.Read, q.Write = 1, 1
		}
		if retry {
			q.Read, q.Write, q.Perm = 1, 1, q.Perm&^wire.PermInherit
		}
		r.Queues = append(r.Queues, q)
		r.Brokers = append(r.Brokers, p.broker(gs.o.Cluster))
	}
	return r, true
}

// queues gives what a group has of a topic, false where it has nothing; of what is no topic
// it has what the template offers.
func (gs *Groups) queues(t *topology.Topic, p *place) (wire.RouteQueues, bool) {
	g := p.group
	q := wire.RouteQueues{Broker: g.Name, Read: topology.QueuesTemplate, Write: topology.QueuesTemplate,
		Perm: wire.PermRead | wire.PermWrite | wire.PermInherit}
	if t == nil && g.Name == topology.SharedGroup {
		return q, false
	}
	if t != nil {
		part := t.Part(g.Name)
		if part == nil {
			return q, false
		}
		q.Read, q.Write, q.Perm, q.SysFlag = gs.view.ReadQueues(t, part), part.Write, part.Perm, t.Doc.SysFlag
		if !g.Elects() && part.MastersDown(p.nodes) { // a drain or a removal has moved the queues to another node
			q.Perm &^= wire.PermWrite
		}
	}
	if g.Wiped || !p.master {
		q.Perm &^= wire.PermWrite
	}
	return q, true
}

// isTemplate says whether a name stands for brokers: the template topic, the
// cluster, or a group.
func (gs *Groups) isTemplate(name string) bool {
	if name == topology.TemplateTopic && !gs.o.NoAuto || name == gs.o.Cluster {
		return true
	}
	return gs.view.IsBrokerTopic(name)
}

// Topics gives the topics that are there, the template among them, in order.
func (gs *Groups) Topics() []string {
	names := gs.view.Topics()
	if at, found := slices.BinarySearch(names, topology.TemplateTopic); !found {
		names = slices.Insert(names, at, topology.TemplateTopic)
	}
	return names
}

// SystemTopics gives the names that are not users', brokers' among them.
func (gs *Groups) SystemTopics() []string {
	names := []string{gs.o.Cluster}
	for _, g := range gs.view.Groups() {
		names = append(names, g.Name)
	}
	return append(names, topology.SystemTopics...)
}

// has says whether a broker name is one of this cluster's.
// stands gives the groups for which this node stands at present.
func (gs *Groups) stands() (names []string) {
	if gs.view.Inactive() { // the primary registers the same names
		return nil
	}
	for _, p := range gs.places(":0") {
		if p.node == gs.core.Self().Node {
			names = append(names, p.group.Name)
		}
	}
	return names
}

// registration gives what a broker says of itself that stands for a group, false where this
// node does not. local is by what address it is to be had where it names none.
func (gs *Groups) registration(name, local string) (*route.Registration, bool) {
	places := gs.places(local)
	i := slices.IndexFunc(places, func(p place) bool {
		return p.group.Name == name && p.node == gs.core.Self().Node
	})
	if i < 0 {
		return nil, false
	}
	p := places[i]
	b := p.broker(gs.o.Cluster)
	r := &route.Registration{Cluster: b.Cluster, Name: b.Name, ID: b.Addrs[0].ID, Addr: b.Addrs[0].Addr,
		Topics: map[string]route.Topic{}}
	names := append(gs.view.Topics(), gs.o.Cluster, b.Name)
	if !gs.o.NoAuto {
		names = append(names, topology.TemplateTopic)
	}
	for _, name := range names {
		t := gs.view.Topic([]byte(name))
		q, ok := gs.queues(t, &p)
		if !ok {
			continue
		}
		c := route.Topic{Name: name, Read: q.Read, Write: q.Write, Perm: q.Perm, SysFlag: q.SysFlag,
			Filter: "SINGLE_TAG", Attributes: map[string]string{}}
		if t != nil {
			c.Order = t.Doc.Order
		}
		r.Topics[name] = c
	}
	return r, true
}
