package doctor

import (
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"trine/internal/admin"
)

const (
	ofHAProxy   = "haproxy"
	haproxyFile = "/etc/haproxy/haproxy.cfg"
)

// balancerPorts checks the addresses on the load balancer that the node advertises.
func (e *examination) balancerPorts() {
	if e.LoadBalancer == "" || !e.serving() {
		return
	}
	if loopback(e.LoadBalancer) && !e.onlyLoopback() {
		e.ok(ofAddresses, "the load balancer was not checked, because each client has its own at %s", e.LoadBalancer)
		return
	}
	if _, err := net.DefaultResolver.LookupHost(e.ctx, e.LoadBalancer); err != nil {
		e.problem(ofAddresses, "set --load-balancer to a host name that clients can resolve", "the load balancer %s does not resolve: %v",
			e.LoadBalancer, err)
		return
	}
	var closed []string
	listeners := slices.DeleteFunc(slices.Concat(e.Listeners, e.Optional), func(l Listener) bool { return !e.onBalancer(l.Told) })
	for _, l := range listeners {
		host, port, _ := net.SplitHostPort(l.Told)
		if e.answers(host, port) != nil {
			closed = append(closed, port+" (--"+l.Flag+")")
			continue
		}
		e.ok(ofAddresses, "--%s is advertised as %s, which is reachable", l.Flag, l.Told)
	}
	switch {
	case len(closed) == 0:
	case len(closed) == len(listeners):
		e.warn(ofAddresses, "check the load balancer and the firewall from a client's machine; the nodes do not need to reach it",
			"the load balancer %s does not answer this host on %s", e.LoadBalancer, portList(closed))
	default:
		e.warn(ofAddresses, "add the missing ports to the load balancer (see trine config haproxy), and check its firewall",
			"the load balancer %s answers on other ports, but not on %s", e.LoadBalancer, portList(closed))
	}
}

func portList(ports []string) string {
	if len(ports) == 1 {
		return "port " + ports[0]
	}
	return "ports " + strings.Join(ports, ", ")
}

// onBalancer reports whether an advertised address belongs to the load balancer.
func (e *examination) onBalancer(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host != "" && host == e.LoadBalancer
}

// onlyLoopback reports whether the node accepts only clients on its own machine.
func (e *examination) onlyLoopback() bool {
	return !slices.ContainsFunc(e.Listeners, func(l Listener) bool {
		host, _, _ := net.SplitHostPort(l.At)
		return !loopback(host)
	})
}

// listensOn reports whether a socket listens on exactly this address, which the machine need not have.
func (e *examination) listensOn(ip netip.Addr) bool {
	return slices.ContainsFunc(e.sockets, func(s socket) bool { return s.ip.Equal(ip.AsSlice()) })
}

// haproxy checks that this machine can serve the floating address, whether or not it has the address now.
func (e *examination) haproxy(floating netip.Addr) {
	const generate = "run trine setup again, or trine config haproxy --output " + haproxyFile + " and systemctl restart haproxy"
	var advertised []string
	for _, l := range e.Listeners {
		advertised = append(advertised, l.Told)
	}
	for i := range e.members {
		if e.members[i].State != "removed" {
			advertised = slices.AppendSeq(advertised, maps.Values(e.members[i].Addresses))
		}
	}
	var missing []string
	served := e.listensOn(floating)
	for _, address := range advertised {
		if !e.onBalancer(address) {
			continue
		}
		_, port, _ := net.SplitHostPort(address)
		number, _ := strconv.Atoi(port) // a node advertises only valid ports
		if on(e.sockets, floating.String(), number) == nil {
			missing = append(missing, port)
		} else {
			served = true
		}
	}
	slices.Sort(missing)
	info, err := os.Stat(haproxyFile)
	switch {
	case err == nil && info.Size() == 0: // a running HAProxy may still have an earlier configuration
		e.problem(ofHAProxy, generate, "%s is empty, so HAProxy cannot serve clients once it has read that file", haproxyFile)
	case !served:
		e.problem(ofHAProxy, generate, "HAProxy does not listen on %s, so this machine cannot serve the floating address", floating)
	case len(missing) > 0:
		e.problem(ofHAProxy, generate, "HAProxy on this machine lacks the advertised %s", portList(slices.Compact(missing)))
	default:
		e.ok(ofHAProxy, "HAProxy listens on %s", floating)
	}
}

// singleOwner checks that no other machine has the floating address while this one has it. A machine cannot answer a
// connection that comes from one of its own addresses, which is also why HAProxy would not reach its node.
func (e *examination) singleOwner(floating netip.Addr) {
	i := slices.IndexFunc(e.Listeners, func(l Listener) bool { return l.Flag == admin.Name || l.Flag == admin.NameTLS })
	if i < 0 || !isLocal(floating) {
		return
	}
	_, port, _ := net.SplitHostPort(e.Listeners[i].At)
	fromFloating := net.Dialer{Timeout: dialMax, LocalAddr: &net.TCPAddr{IP: floating.AsSlice()}}
	ids := slices.Sorted(maps.Keys(e.peers))
	silent := make([]string, len(ids))
	var checks sync.WaitGroup
	for i, id := range ids {
		host, _, _ := net.SplitHostPort(e.peers[id])
		checks.Go(func() {
			conn, err := fromFloating.DialContext(e.ctx, "tcp", net.JoinHostPort(host, port))
			if err == nil {
				conn.Close()
			} else if os.IsTimeout(err) && e.answers(host, port) == nil {
				silent[i] = host
			}
		})
	}
	checks.Wait()
	if silent = slices.DeleteFunc(silent, func(host string) bool { return host == "" }); len(silent) == 0 {
		e.ok(ofKeepalived, "this machine has the floating address %s", floating)
		return
	}
	e.problem(ofKeepalived, "allow VRRP (IP protocol 112), IGMP and connections from the floating address between the machines, "+
		"and use the same virtual_router_id on all",
		"several machines probably have the floating address: connections from %s get no answer from %s", floating, strings.Join(silent, ", "))
}

// interfacesWith returns the names of the interfaces that have a matching address.
func interfacesWith(matches func(netip.Prefix) bool) (names []string) {
	interfaces, _ := net.Interfaces() // none are known after an error
	for _, device := range interfaces {
		addresses, _ := device.Addrs() // the interface may have been removed
		if slices.ContainsFunc(addresses, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && matches(prefix)
		}) {
			names = append(names, device.Name)
		}
	}
	return names
}

// isLocal reports whether this machine has an address.
func isLocal(ip netip.Addr) bool {
	return ip.IsLoopback() || len(interfacesWith(func(a netip.Prefix) bool { return a.Addr() == ip.Unmap() })) > 0
}
