package node

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/tests/support/testtier"
)

func TestPeersLinkThroughASlowNameServerAndKeepTheLastAddress(t *testing.T) {
	testtier.Slow(t)
	free := freeAddresses(t, 2)
	var down atomic.Bool
	lookup := func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
		if down.Load() {
			return nil, errors.New("name server is down")
		}
		select {
		case <-time.After(lookupWait + 200*time.Millisecond):
			return []netip.Addr{netip.MustParseAddr(ownHost)}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	second := setup{id: 2, listen: free[1]}
	b := mustStart(t, second)
	a := mustStart(t, setup{id: 1, listen: free[0], lookup: lookup, peers: map[core.NodeID]string{2: byName(free[1])}})
	eventually(t, "the link is up", func() bool { return a.script.count("up 2") == 1 }, a)

	down.Store(true)
	b.Close()
	eventually(t, "a lookup fails", func() bool {
		a.resolver.mu.Lock()
		defer a.resolver.mu.Unlock()
		return a.resolver.hosts["peer.test"].err != nil
	}, a)
	if _, err := a.resolver.dial(byName(free[1]), time.Second); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a refusal at an unconfirmed address counts as evidence: %v", err)
	}
	mustStart(t, second)
	eventually(t, "the link is up again", func() bool { return a.script.count("up 2") == 2 }, a)
	if !a.logged.has("slow DNS lookup") {
		t.Error("the slow lookup is not logged")
	}
}

// TestWrongNodeBehindAHostNameIsRetried resolves the name of node 2 to node 3, as a stale DNS entry would.
func TestWrongNodeBehindAHostNameIsRetried(t *testing.T) {
	testtier.Slow(t)
	other := mustStart(t, setup{id: 3, listen: freeAddresses(t, 1)[0]})
	lookup := func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr(ownHost)}, nil
	}
	named := mustStart(t, setup{id: 1, lookup: lookup, peers: map[core.NodeID]string{2: byName(other.Address())}})
	numeric := mustStart(t, setup{id: 1, disk: 7, peers: map[core.NodeID]string{2: other.Address()}})
	eventually(t, "the node with a wrong IP address stops", numeric.stopped, numeric)
	select {
	case <-named.Done():
		t.Errorf("the node with a stale host name stopped: %v", named.Err())
	case <-time.After(4 * redialSlow):
	}
}

func byName(address string) string {
	_, port, _ := splitHostName(address)
	return "peer.test:" + port
}
