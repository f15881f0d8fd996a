package setup

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/cli/haproxy"
)

const (
	minNodes = 3
	maxID    = 99 // the ports of a node on the load balancer depend on its ID
	peerPort = 7400
)

// Machine has the values on which a machine's files depend.
type Machine struct {
	Node      int
	Nodes     map[int]netip.Addr // by ID, including this one
	Interface string
	Floating  netip.Addr // invalid without a load balancer
	RouterID  int        // of VRRP
	Tickle    string     // the path of the program tickle_tcp

	// UserNamespace is set in an unprivileged container, where conntrackd fails to start with larger socket buffers.
	UserNamespace bool

	name   string // the DNS name of Floating, if clients use one
	subnet netip.Prefix
}

// Address returns the machine's own address.
func (m *Machine) Address() netip.Addr { return m.Nodes[m.Node] }

// Balancer returns the name or address that is advertised to clients.
func (m *Machine) Balancer() string { return cmp.Or(m.name, m.Floating.String()) }

// Peers returns the value of the setting peers.
func (m *Machine) Peers() (peers []string) {
	for _, id := range m.ids() {
		peers = append(peers, fmt.Sprintf("%d=%s", id, netip.AddrPortFrom(m.Nodes[id], peerPort)))
	}
	return peers
}

// Priority returns the machine's VRRP priority. It depends only on the ID, so that a new machine changes no other.
// Machines with similar priorities would take the address at the same time, so the first three are furthest apart.
func (m *Machine) Priority() int {
	priorities := []int{120, 70, 20, 95, 45, 108, 82, 57, 32}
	return priorities[(m.Node-1)%len(priorities)]
}

// NodeSocket returns the path at which keepalived asks whether the node is ready.
func (*Machine) NodeSocket() string { return haproxy.NodeSocket }

func (m *Machine) ids() []int { return slices.Sorted(maps.Keys(m.Nodes)) }

func (m *Machine) balanced() bool { return m.Floating.IsValid() }

// localAddress is an address of a network interface.
type localAddress struct {
	device string
	prefix netip.Prefix
}

// newMachine validates the flags, and finds this machine among the nodes.
func newMachine(nodes []string, floating string, h *host) (m *Machine, err error) {
	m, local := &Machine{}, h.addresses
	if m.Nodes, err = parseNodes(nodes); err != nil {
		return nil, err
	}
	var own []string
	for _, l := range local {
		own = append(own, l.prefix.Addr().String())
		for id, address := range m.Nodes {
			if address != l.prefix.Addr() || id == m.Node {
				continue
			}
			if m.Node != 0 {
				return nil, fmt.Errorf("invalid --nodes: both %s and %s belong to this machine; list each machine once", m.Address(), address)
			}
			m.Node, m.Interface, m.subnet = id, l.device, l.prefix.Masked()
		}
	}
	if len(own) == 0 {
		return nil, errors.New("this machine is not in --nodes: it has no network address, except for loopback")
	}
	if m.Node == 0 {
		return nil, fmt.Errorf("this machine is not in --nodes: its addresses are [%s]", strings.Join(own, ", "))
	}
	if floating == "" {
		return m, nil
	}
	if m.Floating, err = h.parseBalancer(floating); err == nil {
		if isName(floating) {
			m.name = floating
		}
		err = m.checkFloating(local)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid --address %q: %w", floating, err)
	}
	return m, nil
}

// parseNodes returns the addresses by ID. An entry without an ID gets the one after the previous entry's.
func parseNodes(list []string) (map[int]netip.Addr, error) {
	nodes, id := map[int]netip.Addr{}, 0
	for _, entry := range list {
		id++
		text := entry
		if number, rest, explicit := strings.Cut(entry, "="); explicit {
			id, _ = strconv.Atoi(strings.TrimSpace(number)) // the range is checked below
			text = rest
		}
		address, err := parseAddress(text)
		switch {
		case err != nil:
		case id < 1 || id > maxID:
			err = fmt.Errorf("the node ID must be between 1 and %d", maxID)
		case nodes[id].IsValid():
			err = fmt.Errorf("%s already has the node ID %d", nodes[id], id)
		case slices.Contains(slices.Collect(maps.Values(nodes)), address):
			err = errors.New("the address is listed twice")
		}
		if err != nil {
			return nil, fmt.Errorf("invalid entry %q in --nodes: %w", entry, err)
		}
		nodes[id] = address
	}
	if len(nodes) < minNodes {
		return nil, fmt.Errorf("--nodes must list at least %d machines, so that one can fail, such as --nodes 10.0.0.1,10.0.0.2,10.0.0.3", minNodes)
	}
	return nodes, nil
}

func parseAddress(text string) (netip.Addr, error) {
	address, err := netip.ParseAddr(strings.TrimSpace(text))
	if err != nil {
		return address, errors.New("expected an IP address without a port or prefix length")
	}
	if !address.IsGlobalUnicast() || address.Zone() != "" {
		return address, errors.New("other machines cannot connect to this address")
	}
	return address.Unmap(), nil
}

// isName reports whether text is a DNS name, as opposed to an IP address with a typing error.
var isName = regexp.MustCompile(`^[\w.-]*[A-Za-z][\w.-]*$`).MatchString

// parseBalancer returns the address that text specifies, which can be a DNS name.
func (h *host) parseBalancer(text string) (netip.Addr, error) {
	if isName(text) {
		return h.resolve(text)
	}
	return parseAddress(text)
}

// checkFloating returns an error unless the floating address can move between all nodes.
func (m *Machine) checkFloating(local []localAddress) error {
	if !m.Floating.Is4() {
		return errors.New("the floating address must be an IPv4 address")
	}
	if !m.subnet.Contains(m.Floating) {
		return fmt.Errorf("it is outside %s, the subnet of %s", m.subnet, m.Interface)
	}
	hostMask := ^uint32(0) >> m.subnet.Bits()
	if host := binary.BigEndian.Uint32(m.Floating.AsSlice()) & hostMask; host == 0 || host == hostMask {
		return fmt.Errorf("it is the network or broadcast address of %s", m.subnet)
	}
	for _, id := range m.ids() {
		if m.Nodes[id] == m.Floating {
			return fmt.Errorf("it is the address of node %d; choose an unused address", id)
		}
		if !m.subnet.Contains(m.Nodes[id]) {
			return fmt.Errorf("it cannot move to node %d, because %s is outside %s", id, m.Nodes[id], m.subnet)
		}
	}
	for _, l := range local {
		if l.prefix.Addr() == m.Floating && !l.prefix.IsSingleIP() { // keepalived adds it as a /32
			return fmt.Errorf("it is a permanent address of %s; choose an unused address", l.device)
		}
	}
	return nil
}
