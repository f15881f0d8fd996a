package auth

import (
	"net"
	"net/netip"
	"testing"

	"trine/internal/front/socket"
)

func TestProxiedClientMatchesNoLocalhostNetwork(t *testing.T) {
	for _, c := range []struct {
		client, network string
		allowed         bool
	}{
		{"127.0.0.1", "127.0.0.1/32", false}, {"127.0.0.9", "127.0.0.0/8", false}, {"::ffff:127.0.0.1", "127.0.0.0/8", false},
		{"::1", "::1/128", false}, {"::1", "::/0", true}, {"127.0.0.1", "0.0.0.0/0", true}, {"127.0.0.9", "127.0.0.9/32", true},
		{"10.0.0.9", "10.0.0.0/8", true},
	} {
		ip, hosts := netip.MustParseAddr(c.client), []netip.Prefix{netip.MustParsePrefix(c.network)}
		a := Addr(socket.Info{Remote: net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 1)), Proxied: true})
		if a.IsLoopback() || ClientIP(a) != ip.Unmap() {
			t.Errorf("%s: got address %s, shown as %s", ip, a, ClientIP(a))
		}
		var allow, deny compiled
		allow.Effect, allow.Hosts, deny.Effect, deny.Hosts = Allow, hosts, Deny, hosts
		anonymous := (&Snapshot{anonymous: hosts}).mayBeAnonymous(a)
		if anonymous != c.allowed || allow.fitsHost(a) != c.allowed || !deny.fitsHost(a) {
			t.Errorf("%+v: anonymous %v, allow rule %v, deny rule %v", c, anonymous, allow.fitsHost(a), deny.fitsHost(a))
		}
	}
}
