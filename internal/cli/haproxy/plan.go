package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"trine/internal/admin"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol"
)

// The names of the listeners that need special treatment, as in admin.Listener.
const (
	peerListener   = "link"
	brokerListener = "rocket"
)

func isKafka(listener string) bool  { return strings.HasPrefix(listener, "kafka") }
func isStream(listener string) bool { return strings.HasPrefix(listener, "stream") }

// A check is a probe of all nodes. Its result is shared by the ports that use it.
type check struct{ name, path string }

var (
	ready = check{"ready", "/readyz?drained=ok&stopping=404"}
	mqtt  = check{"ready-for-mqtt", "/readyz?stopping=404"} // a drained node refuses only MQTT clients
	live  = check{"live", "/livez"}

	checks = []check{ready, mqtt, live}
)

// node is a member of the cluster as HAProxy sees it.
type node struct {
	admin.NodeListeners
	endpoints   map[string]endpoint // by listener, if HAProxy can reach it
	probe       endpoint
	probeTLS    bool
	proxyHeader bool // it expects the PROXY protocol from HAProxy
}

type endpoint struct {
	host string
	port int
}

func (e endpoint) String() string { return net.JoinHostPort(e.host, strconv.Itoa(e.port)) }

// frontend is a port of the load balancer.
type frontend struct {
	name    string
	port    int
	sticky  bool // a client keeps its node across connections
	servers []server
}

type server struct {
	node   *node
	to     endpoint
	check  check
	backup bool
}

// plan is everything that the configuration contains.
type plan struct {
	options
	source    netip.Addr // HAProxy connects to the nodes from it; invalid in a container
	nodes     []*node
	frontends []frontend
	warnings  []string
}

func (p *plan) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

func newPlan(cluster []admin.NodeListeners, o options) (*plan, error) {
	p := &plan{options: o}
	if err := p.chooseAddresses(cluster); err != nil {
		return nil, err
	}
	model := slices.IndexFunc(cluster, func(n admin.NodeListeners) bool { return n.Settings != nil })
	if model < 0 {
		return nil, errors.New("no node has reported its listeners; see trine status")
	}
	for _, n := range cluster {
		if n.Settings == nil {
			p.warn("node %d is down; assuming that it has the settings of node %d", n.Node, cluster[model].Node)
			n.Settings = assumeSettings(&n, &cluster[model])
		}
		if err := p.addNode(n); err != nil {
			return nil, err
		}
	}
	var listeners []string
	for _, n := range p.nodes {
		for _, l := range n.Settings.Listeners {
			if _, reachable := n.endpoints[l.Name]; reachable && !slices.Contains(listeners, l.Name) {
				listeners = append(listeners, l.Name)
				p.addListener(l.Name, n)
			}
		}
	}
	return p, p.checkPorts()
}

// chooseAddresses fills in the defaults of --address and --bind.
func (p *plan) chooseAddresses(cluster []admin.NodeListeners) error {
	for _, n := range cluster {
		p.address = cmp.Or(p.address, n.Addresses[front.LoadBalancerKey])
	}
	if !IsHost(p.address) {
		return errors.New("the load balancer's address is unknown: start the nodes with --load-balancer HOST, or specify --address")
	}
	if p.container {
		p.bind = cmp.Or(p.bind, "0.0.0.0")
		return nil
	}
	p.bind = cmp.Or(p.bind, p.address)
	var err error
	if p.source, err = netip.ParseAddr(p.bind); err == nil {
		return nil
	}
	if p.source, err = Resolve(p.bind); err != nil {
		return fmt.Errorf("%w; specify HAProxy's IP address with --bind, or use --container", err)
	}
	p.bind = p.source.String()
	return nil
}

// Resolve returns the only IPv4 address of a load balancer's DNS name.
func Resolve(name string) (netip.Addr, error) {
	addresses, err := net.DefaultResolver.LookupNetIP(context.Background(), "ip4", name)
	if err != nil {
		return netip.Addr{}, err
	}
	if addresses = slices.Compact(addresses); len(addresses) != 1 {
		return netip.Addr{}, fmt.Errorf("%s has several addresses: %v", name, addresses)
	}
	return addresses[0].Unmap(), nil
}

// assumeSettings returns the settings of model, with the host that n has advertised.
func assumeSettings(n, model *admin.NodeListeners) *admin.ListenerSettings {
	settings := *model.Settings
	settings.Listeners = slices.Clone(settings.Listeners)
	host := cmp.Or(split(n.Addresses[admin.Name]).host, split(n.Addresses[admin.NameTLS]).host)
	if isLoopback(host) && !isLoopback(split(n.Addresses[peerListener]).host) {
		host = ""
	}
	for i := range settings.Listeners {
		settings.Listeners[i].Host = host
	}
	return &settings
}

// addNode determines where HAProxy reaches a node's listeners.
func (p *plan) addNode(reported admin.NodeListeners) error {
	n := &node{NodeListeners: reported, endpoints: map[string]endpoint{}}
	peerHost := split(n.Addresses[peerListener]).host
	var local []string
	for _, l := range n.Settings.Listeners {
		listens := split(l.Address)
		to := endpoint{cmp.Or(l.Host, peerHost), listens.port}
		if isLoopback(listens.host) && !(isLoopback(to.host) && isLoopback(peerHost)) {
			local = append(local, "--"+l.Flag)
			continue
		}
		if err := p.checkHost(n, to.host); err != nil {
			return err
		}
		n.endpoints[l.Name] = to
	}
	// HTTPS is preferred, so that the file keeps working when the plaintext listeners are turned off.
	if n.probe, n.probeTLS = n.endpoints[admin.NameTLS]; !n.probeTLS || n.Settings.RequireClientCert {
		var plain bool
		n.probeTLS = false
		if n.probe, plain = n.endpoints[admin.Name]; !plain {
			return fmt.Errorf("HAProxy cannot check node %d: set its --http to an address other than localhost, "+
				"or its --https if that requires no client certificate", n.Node)
		}
	}
	if len(local) > 0 {
		p.warn("omitting the listeners of node %d that accept only local connections: %s", n.Node, strings.Join(local, ", "))
	}
	p.nodes = append(p.nodes, n)
	p.checkAdvertised(n)
	p.checkListenAddresses(n)
	return p.checkAccess(n)
}

// addListener adds the ports for a listener. It has the same port as on first, the first node that has it.
func (p *plan) addListener(name string, first *node) {
	port := first.endpoints[name].port
	switch {
	case name == admin.Name || name == admin.NameTLS:
		// Without a quorum, no node is ready, and operators need the console most.
		fallbacks := p.servers(name, live)
		for i := range fallbacks {
			fallbacks[i].backup = true
		}
		p.frontends = append(p.frontends, frontend{name: name, port: port, sticky: true, servers: append(p.servers(name, ready), fallbacks...)})
	case strings.Contains(name, "mqtt") && !isKafka(name):
		p.frontends = append(p.frontends, frontend{name: name, port: port, servers: p.servers(name, mqtt)})
	case name == brokerListener:
		p.addBrokers(port, first)
	default:
		p.frontends = append(p.frontends, frontend{name: name, port: port, servers: p.servers(name, ready)})
	}
	if isKafka(name) {
		// These ports have no backup servers: a client that reached another node would keep that connection.
		for _, s := range p.servers(name, ready) {
			p.frontends = append(p.frontends, frontend{name: fmt.Sprintf("%s-node%d", name, s.node.Node),
				port: p.kafkaPort(s.node, name), servers: []server{s}})
		}
	}
}

// kafkaPort returns the port that leads only to the given Kafka listener of a node.
func (p *plan) kafkaPort(n *node, listener string) int {
	port := n.endpoints[listener].port
	if advertised := split(n.Addresses[listener]); advertised.host == p.address && advertised.port != port {
		return advertised.port
	}
	return protocol.NodePort(port, n.Node)
}

// addBrokers adds RocketMQ's broker port and the ports of all brokers. Each of those prefers the broker's own node,
// which avoids a hop, and the duplicates that consumers on different nodes would get after a failure.
func (p *plan) addBrokers(base int, first *node) {
	for _, b := range append([]protocol.BrokerPort{{}}, first.Settings.BrokerPorts...) {
		servers := p.servers(brokerListener, ready)
		hasHome := slices.ContainsFunc(servers, func(s server) bool { return s.node.Node == b.Home })
		for i := range servers {
			servers[i].to.port += b.Offset
			servers[i].backup = hasHome && servers[i].node.Node != b.Home
		}
		// Starting with the next node spreads the brokers of different failed nodes.
		next := max(slices.IndexFunc(servers, func(s server) bool { return s.node.Node == b.Home }), 0)
		p.frontends = append(p.frontends, frontend{name: "rocketmq-" + cmp.Or(b.Broker, "broker"), port: base + b.Offset,
			servers: slices.Concat(servers[next:], servers[:next])})
	}
}

// servers returns a server for each node that has a listener.
func (p *plan) servers(listener string, c check) (all []server) {
	for _, n := range p.nodes {
		if to, has := n.endpoints[listener]; has {
			all = append(all, server{node: n, to: to, check: c})
		}
	}
	return all
}

// checkPorts rejects a port that is needed twice. HAProxy would accept it, and distribute its clients at random.
func (p *plan) checkPorts() error {
	names := map[int]string{}
	for _, f := range p.frontends {
		if f.port < 1 || f.port > math.MaxUint16 {
			return fmt.Errorf("%s would need the invalid port %d; give that listener another port", f.name, f.port)
		}
		if other, taken := names[f.port]; taken {
			return fmt.Errorf("%s and %s both need port %d of the load balancer; give one of these listeners another port", other, f.name, f.port)
		}
		names[f.port] = f.name
	}
	return nil
}

// split parses host:port. An invalid address has neither.
func split(address string) endpoint {
	host, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return endpoint{host, port}
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func nodeName(id core.NodeID) string { return fmt.Sprint("node", id) }
