package nameserver

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
)

// Address returns this node's address for a group. local is the address that the client connected to.
func (gs *Groups) Address(g *topology.Group, local string) (string, bool) {
	nodes := gs.core.Cluster().Nodes()
	return gs.address(g, front.SelfIn(nodes), nodes, local)
}

// address returns the address of node n for a group. Its port identifies the group.
func (gs *Groups) address(g *topology.Group, n *core.NodeInfo, nodes []core.NodeInfo, local string) (string, bool) {
	offset := gs.fixedOffset(g)
	if g.Home == n.Node && !sharesAddress(n, nodes) {
		offset = 0 // existing firewalls allow the broker port
	}
	return addressAt(n, offset, local)
}

// addressAt returns a node's advertised address with an offset added to the port. If the node advertises no host, the
// result has the host of local.
func addressAt(n *core.NodeInfo, offset int, local string) (string, bool) {
	host, port, err := net.SplitHostPort(n.Addresses[topology.AddressName])
	base, err2 := strconv.Atoi(port)
	if err != nil || err2 != nil {
		return "", false
	}
	if host == "" {
		if host, _, err = net.SplitHostPort(local); err != nil {
			return "", false
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(base+offset)), true
}

// fixedOffset returns the distance from the broker port to the port that identifies a group on every node.
func (gs *Groups) fixedOffset(g *topology.Group) int {
	if g.Home != 0 {
		return gs.o.PortStep * int(g.Home)
	}
	return gs.o.PortStep*g.Index + gs.o.PortStep/2
}

// sharesAddress reports whether a node advertises the address of a load balancer, or that of another node.
func sharesAddress(n *core.NodeInfo, nodes []core.NodeInfo) bool {
	address := n.Addresses[topology.AddressName]
	host, _, _ := net.SplitHostPort(address) // an invalid address has no host
	return host != "" && (host == n.Addresses[front.LoadBalancerKey] || slices.ContainsFunc(nodes, func(other core.NodeInfo) bool {
		return other.Node != n.Node && other.Addresses[topology.AddressName] == address
	}))
}

// ServesOnFixedPort reports whether routes send a group's clients to its fixed port on this node.
func (gs *Groups) ServesOnFixedPort(g *topology.Group) bool {
	nodes := gs.core.Cluster().Nodes()
	n, _ := gs.speaker(g, nodes)
	return n != nil && n.Self && (g.Home != n.Node || sharesAddress(n, nodes))
}

// BrokerPortIsAmbiguous reports whether routes may send the clients of other nodes' groups to this node's broker port.
func (gs *Groups) BrokerPortIsAmbiguous() bool {
	nodes := gs.core.Cluster().Nodes()
	return sharesAddress(front.SelfIn(nodes), nodes) || slices.ContainsFunc(nodes, func(n core.NodeInfo) bool {
		return !n.Self && strings.HasPrefix(n.Addresses[topology.AddressName], ":") // routes use the NameServer's host
	})
}

// Port is the fixed port of a group.
type Port struct {
	Group  string
	Home   core.NodeID // 0 if the group belongs to no node
	Offset int         // from the broker port
}

// FixedPorts returns the fixed ports of all groups.
func (gs *Groups) FixedPorts() []Port { return gs.ports(true) }

// PlannedPorts returns the FixedPorts of a cluster that has only the groups of the given nodes.
func PlannedPorts(nodes []core.NodeID, portStep int) []Port {
	gs := &Groups{o: Options{PortStep: portStep}}
	ps := []Port{{Group: topology.SharedGroup, Offset: gs.fixedOffset(&topology.Group{})}}
	for _, id := range nodes {
		ps = append(ps, Port{topology.HomeGroup(id), id, gs.fixedOffset(&topology.Group{Home: id})})
	}
	return ps
}

// Ports returns the ports that this node must listen on, in addition to the broker port. Unless an address is shared,
// it omits those that no route uses, because another node on the same machine may have one as its broker port.
func (gs *Groups) Ports() []Port {
	nodes := gs.core.Cluster().Nodes()
	return gs.ports(sharesAddress(front.SelfIn(nodes), nodes))
}

func (gs *Groups) ports(all bool) []Port {
	self, nodes := gs.core.Self().Node, gs.core.Cluster().Nodes()
	// The port for shared topics opens before the first of them exists, because its clients connect at once.
	ps := []Port{{Group: topology.SharedGroup, Offset: gs.o.PortStep / 2}}
	for _, g := range gs.view.Groups() {
		elsewhere := g.Mode == topology.ModeSingle && !slices.Contains(g.Nodes, self) && !g.Detached(nodes)
		unused := g.Home == self || elsewhere && g.Home != 0
		if g.Name != topology.SharedGroup && (all || !unused) {
			ps = append(ps, Port{g.Name, g.Home, gs.fixedOffset(g)})
		}
	}
	return ps
}
