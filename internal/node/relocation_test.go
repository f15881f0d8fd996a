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
	"trine/tests/support/testtier"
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
	testtier.Slow(t)
	free := freeAddresses(t, 1)
	silent, err := net.Listen("tcp", ownHost+":0")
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
}

func TestOnlyAnAuthenticatedPeerWithAHostNameIsSearchedFor(t *testing.T) {
	testtier.Slow(t)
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
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			claimed, err := net.Listen("tcp", ownHost+":0")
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
			conn, err := net.Dial("tcp", a.Address())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.Write(wire.AppendHello(nil, wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Cluster: c.cluster, Calls: 1,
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
