package auth_test

import (
	"net"
	"net/netip"
	"testing"

	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestDefaultPasswordIsReportedOnlyWhileRemoteClientsCanUseIt(t *testing.T) {
	g, _ := opened(t, auth.Options{RemoteClients: true})
	authtest.Equal(t, "guest is a loopback user", g.ExposesDefaultPassword(), false)
	g, _ = opened(t, auth.Options{LoopbackUsers: []string{}})
	authtest.Equal(t, "all listeners are local", g.ExposesDefaultPassword(), false)

	g, b := opened(t, auth.Options{RemoteClients: true, LoopbackUsers: []string{}})
	authtest.Equal(t, "a new cluster", g.ExposesDefaultPassword(), true)
	g.SetFirstUserPending(true)
	authtest.Equal(t, "guest is about to be replaced", g.ExposesDefaultPassword(), false)
	g.SetFirstUserPending(false)
	put(t, b, user(t, "guest", "another"))
	authtest.Equal(t, "another password", g.ExposesDefaultPassword(), false)
	put(t, b, user(t, "guest", "guest"))
	authtest.Equal(t, "the default password was set again", g.ExposesDefaultPassword(), true)
	put(t, b, auth.RemoveUser("guest"))
	authtest.Equal(t, "guest was deleted", g.ExposesDefaultPassword(), false)
}

func TestAnonymousAccessLikeGuestEndsWithTheDefaultLogin(t *testing.T) {
	remote := socket.Info{Remote: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9)}}
	o := auth.Options{Anonymous: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}, AnonymousLikeGuest: true}
	g, _ := opened(t, o)
	expect := func(when string, want bool) {
		t.Helper()
		_, err := g.Anonymous(remote)
		authtest.Equal(t, when+": a new client is admitted", err == nil, want)
		read := auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Describe}
		authtest.Equal(t, when+": a connected client has access", g.Check(auth.Principal{Addr: auth.Addr(remote)}, read) == nil, want)
	}
	expect("guest is a loopback user", false)

	o.LoopbackUsers = []string{}
	g, b := opened(t, o)
	expect("a new cluster", true)
	put(t, b, user(t, "guest", "another"))
	expect("another password", false)
	put(t, b, user(t, "guest", "guest"))
	expect("the default password was set again", true)
	put(t, b, auth.RemoveUser("guest"))
	expect("guest was deleted", false)
}
