package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

const relocationSecret = "a secret of the cluster"

func lookupOwnHost(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr(ownHost)}, nil
}

// startRelocated starts two nodes. The name by which the first knows the second leads to stale, where nothing listens.
func startRelocated(t *testing.T, stays, moves core.NodeID) (a, b *member, stale string) {
	t.Helper()
	free := freeAddresses(t, 3)
	a = mustStart(t, setup{id: stays, listen: free[0], lookup: lookupOwnHost, secret: relocationSecret,
		peers: map[core.NodeID]string{moves: byName(free[2])}})
	b = mustStart(t, setup{id: moves, listen: free[1], secret: relocationSecret, peers: map[core.NodeID]string{stays: free[0]}})
	eventually(t, "the peer is found at its new address", func() bool {
		return a.Connected(moves) && a.peers.get(moves, "", false).route().via == free[1]
	}, a, b)
	return a, b, free[2]
}

func TestPeerIsFoundAtItsNewAddressInBothDirections(t *testing.T) {
	for _, ids := range [][2]core.NodeID{{1, 2}, {2, 1}} {
		a, b, _ := startRelocated(t, ids[0], ids[1])
		queries := b.Queries()
		go func() {
			if c, err := queries.Accept(); err == nil {
				c.Close()
			}
		}()
		eventually(t, "a query reaches the peer", func() bool {
			c, err := a.Call(ids[1])
			return err == nil && c.Close() == nil
		}, a, b)
		up := fmt.Sprint("up ", ids[1])
		eventually(t, "the shard sees the link", func() bool { return a.script.count(up) > 0 }, a, b)
		before := a.script.count(up)
		for _, k := range a.peers.links() {
			k.end(errEnded)
		}
		eventually(t, "the link is up again", func() bool { return a.script.count(up) > before }, a, b)
		if a.script.count(fmt.Sprintf("down %d gone=true", ids[1])) > 0 {
			t.Errorf("a refusal at the old address of node %d counted as the end of its process", ids[1])
		}
	}
}

func TestHostNameIsUsedAgainWhenTheNewAddressIsVacated(t *testing.T) {
	a, b, stale := startRelocated(t, 1, 2)
	b.Close()
	eventually(t, "the end of the process is noticed", func() bool { return a.script.count("down 2 gone=true") == 1 }, a)
	b = mustStart(t, setup{id: 2, listen: stale, secret: relocationSecret}) // it knows no peer, so it does not call
	eventually(t, "the link is up again", func() bool { return a.Connected(2) }, a, b)
}

func TestHostNameIsUsedAgainWhenTheNewAddressIsSilent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		free := freeAddresses(t, 1)
		silent, err := networkOf(t).listen(ownHost + ":0")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		a := mustStart(t, setup{id: 1, lookup: lookupOwnHost, peers: map[core.NodeID]string{2: byName(free[0])}})
		p := a.peers.get(2, "", false)
		p.located(core.Peer{}, silent.Addr().String(), true)
		time.Sleep(redialSlow) // a dial by name may be in progress
		b := mustStart(t, setup{id: 2, listen: free[0]})
		eventually(t, "the name is used", func() bool { return a.Connected(2) && p.route().via == "" }, a, b)
	})
}

func TestOnlyAnAuthenticatedPeerWithAHostNameIsSearchedFor(t *testing.T) {
	for name, c := range map[string]struct {
		secret                    string
		plainToo, numeric, search bool
		cluster                   uint64
	}{
		"no secret in the cluster": {cluster: 5, search: true},
		"no secret presented":      {cluster: 5, secret: relocationSecret},
		"plaintext is tolerated":   {cluster: 5, secret: relocationSecret, plainToo: true},
		"no cluster":               {},
		"another cluster":          {cluster: 6},
		"configured IP address":    {cluster: 5, numeric: true},
	} {
		simulateCase(t, name, func(t *testing.T) {
			claimed, err := networkOf(t).listen(ownHost + ":0")
			if err != nil {
				t.Fatal(err)
			}
			defer claimed.Close()
			var dialed atomic.Bool
			go func() {
				if c, err := claimed.Accept(); err == nil {
					dialed.Store(true)
					c.Close()
				}
			}()
			address := ownHost + ":1"
			if !c.numeric {
				address = byName(address)
			}
			a := mustStart(t, setup{id: 1, lookup: lookupOwnHost, secret: c.secret, plainToo: c.plainToo, peers: map[core.NodeID]string{2: address}})
			conn := dial(t, a.Address())
			conn.Write(wire.AppendHello(nil, wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Knows: core.ClusterVersion, Cluster: c.cluster, Calls: 1,
				Peer: core.Peer{Node: 2, Disk: 102, Incarnation: 1}, Purpose: wire.ForProbe, Endpoint: claimed.Addr().String()}))
			if _, err := readHello(conn); err != nil {
				t.Fatal(err)
			}
			if c.search {
				eventually(t, "the address is checked", dialed.Load, a)
			}
			if time.Sleep(redialSlow); dialed.Load() != c.search {
				t.Error("the reported address was dialed")
			}
			if via := a.peers.get(2, "", false).route().via; via != "" {
				t.Errorf("%s is used although the peer has not answered there", via)
			}
		})
	}
}

func TestSearchPrefersTheHostNameAndSkipsOtherNodes(t *testing.T) {
	a := mustStart(t, setup{id: 1, lookup: lookupOwnHost, patient: true})
	b := mustStart(t, setup{id: 2, listen: ownHost + ":0", patient: true})
	other := mustStart(t, setup{id: 3, disk: 103, patient: true})
	candidates := []netip.AddrPort{netip.MustParseAddrPort(other.Address()), netip.MustParseAddrPort(b.Address())}
	if via, found := a.search(b.self, byName(b.Address()), candidates); via != "" || !found {
		t.Errorf("with a working name: got %q, %t", via, found)
	}
	if via, _ := a.search(b.self, byName(ownHost+":1"), candidates); via != b.Address() {
		t.Errorf("with an outdated name: got %q, want %q", via, b.Address())
	}
}

func TestCandidatesCoverNATAndEarlierReleases(t *testing.T) {
	for _, c := range []struct{ endpoint, source, want string }{
		{"10.0.0.2:7400", "10.0.0.2", "[10.0.0.2:7400]"},
		{"172.17.0.2:7000", "10.0.0.2", "[172.17.0.2:7000 10.0.0.2:7400]"},
		{"", "fd00::2", "[[fd00::2]:7400]"},
		{"127.0.0.1:7400", "10.0.0.2", "[10.0.0.2:7400]"},
		{"0.0.0.0:7400", "10.0.0.2", "[10.0.0.2:7400]"},
		{"other.test:7400", "10.0.0.2", "[10.0.0.2:7400]"},
	} {
		got := candidates(wire.Hello{Address: "peer.test:7400", Endpoint: c.endpoint}, netip.MustParseAddr(c.source))
		if fmt.Sprint(got) != c.want {
			t.Errorf("endpoint %q from %s: got %v, want %s", c.endpoint, c.source, got, c.want)
		}
	}
}

func TestSearchForAPeerIsRepeatedOnlyWhenItIsNeeded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m, network := idle(t, setup{lookup: lookupOwnHost}), memNetworkOf(t)
		p, h := m.addPeer(3, byName(ownHost+":1")), helloFrom(3, wire.ForProbe)
		h.Endpoint = answering(t, func(wire.Hello) wire.Hello { return helloFrom(3, wire.ForProbe) })
		first := h.Endpoint
		locate := func(what string, after time.Duration, dials int, via string, woken bool) {
			t.Helper()
			pass(after)
			for range 2 {
				m.locate(h, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			}
			pass(0)
			check(t, what, list(len(network.takeDials()), p.route().via, signaled(p.kick)), list(dials, via, woken))
		}
		locate("first Hello", 0, 2, first, true)
		locate("already found", time.Minute, 0, first, false)
		p.missed(route{}, true)
		locate("another route has failed", 0, 0, first, false)
		p.missed(p.route(), false)
		locate("its route has failed", 0, 2, first, false)
		h.Peer.Incarnation++
		locate("another process answers there", 0, 2, "", false)
		locate("too soon", redialSlow-1, 0, "", false)
		locate("retry", 1, 2, "", false)
		p.located(process(3, 1), first, true)
		check(t, "result for the previous process", p.route().via, "")
		h.Endpoint = ownHost + ":1"
		locate("name leads to the endpoint", redialSlow, 0, "", false)
		h.Peer.Incarnation, h.Endpoint = 7, ""
		locate("no candidates", 0, 1, "", false)
		h.Peer.Incarnation, h.Cluster = 8, 6
		locate("another cluster", 0, 0, "", false)
		h.Cluster = 0
		m.cluster.Store(0)
		locate("no cluster", 0, 0, "", false)
	})
}

func TestRelocatedPeerIsAlsoDialedByNameUnlessItsAddressIsVacated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{lookup: lookupOwnHost})
		node := func(id core.NodeID) string {
			return answering(t, func(wire.Hello) wire.Hello { return helloFrom(id, wire.ForProbe) })
		}
		right, other, silent, closed := node(3), node(4), serve(t, func(net.Conn) {}), ownHost+":1"
		for _, c := range []struct {
			name, via string
			want      string // the node that answered, the dials, and whether via was used, is kept, and is trusted
		}{
			{closed, right, "3 1 true true true"}, {right, silent, "3 2 false false false"}, {other, silent, "0 2 true true false"},
			{right, closed, "0 1 true false false"}, {right, other, "4 1 true false false"}, {silent, "", "0 1 false false false"},
		} {
			p, h := m.addPeer(3, byName(c.name)), m.hello(wire.ForProbe)
			h.Calls, p.relocation = 3, relocation{via: c.via, settled: true}
			conn, back, used, err := p.dial(h)
			if err == nil {
				conn.Close()
			}
			check(t, list(c), list(back.Peer.Node, len(memNetworkOf(t).takeDials()), used.via != "", p.route().via != "", p.relocation.settled), c.want)
		}

		conn, _ := pipe(t)
		defer conn.Close()
		m.cfg.Listen = "0.0.0.0:7400"
		must(t, m.listen())
		check(t, "endpoint of a wildcard listener", m.ownEndpoint(conn), "127.0.0.1:7400")
	})
}
