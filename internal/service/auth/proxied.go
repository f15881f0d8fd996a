package auth

import (
	"net/netip"
	"slices"
)

// A load balancer can report a loopback address for its client, but that client is not local to this node. Addr
// replaces such an address with an alias in the discard-only network 100::/64, from which no real client connects.
// The distinction thus reaches every copy of Principal.Addr, including stored ones, and code that knows nothing about
// proxies treats the client as remote.
var proxiedLoopback = netip.MustParsePrefix("100::/96")

var localhost4 = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// loopbackAlias returns the alias of a loopback address. Its last four bytes are those of the address.
func loopbackAlias(a netip.Addr) netip.Addr {
	alias, own := proxiedLoopback.Addr().As16(), a.As16()
	copy(alias[12:], own[12:])
	return netip.AddrFrom16(alias)
}

// ClientIP returns the address to show for a result of Addr. It must not be used to decide whether a client is local.
func ClientIP(a netip.Addr) netip.Addr {
	if !proxiedLoopback.Contains(a) {
		return a
	}
	b := a.As16()
	if ip := netip.AddrFrom4([4]byte(b[12:])); ip.IsLoopback() {
		return ip
	}
	if a == loopbackAlias(netip.IPv6Loopback()) {
		return netip.IPv6Loopback()
	}
	return a
}

// admits reports whether one of the networks that grant access contains a result of Addr. A network that stands for
// localhost, such as 127.0.0.0/8 or ::1, contains no proxied client.
func admits(networks []netip.Prefix, a netip.Addr) bool {
	ip := ClientIP(a)
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool {
		return n.Contains(ip) && (ip == a || !isLocalhost(n))
	})
}

func isLocalhost(n netip.Prefix) bool {
	return n.Bits() >= 8 && n.Contains(localhost4) || n == netip.PrefixFrom(netip.IPv6Loopback(), 128)
}
