package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

// TestRefusedCallsAreLoggedOnce: a node that does not fit calls many times a second.
func TestRefusedCallsAreLoggedOnce(t *testing.T) {
	_, b, _ := pairOf(t)
	h := wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Knows: core.ClusterVersion, Cluster: 6, Calls: 2, Purpose: wire.ForProbe,
		Peer: core.Peer{Node: 3, Disk: 103, Incarnation: 9}}
	for range 50 {
		if back := call(t, b.Address(), h); back.Refusal != wire.WrongCluster {
			t.Fatalf("%+v", back)
		}
	}
	b.logged.mu.Lock()
	defer b.logged.mu.Unlock()
	if said := strings.Count(b.logged.b.String(), "rejected peer connection"); said != 1 {
		t.Errorf("50 calls at once are %d lines:\n%s", said, b.logged.b.String())
	}
}

// TestRepeatsAreCountedForEachCallerAndReason: what is new is said at once, what goes on with a count, and callers
// from everywhere fill no memory.
func TestRepeatsAreCountedForEachCallerAndReason(t *testing.T) {
	var r repeats
	now := time.Now()
	at := func(host int) net.Addr {
		return &net.TCPAddr{IP: net.IPv4(10, 0, byte(host>>8), byte(host)), Port: host}
	}
	for _, c := range []struct {
		host  int
		why   string
		after time.Duration
		want  string
	}{
		{1, "clone", 0, "1 true"}, {1, "clone", time.Second, "0 false"}, {1, "version", time.Second, "1 true"}, {2, "clone", time.Second, "1 true"},
		{1, "clone", refusalAgain - 1, "0 false"}, {1, "clone", refusalAgain, "3 true"}, {1, "clone", refusalAgain, "0 false"},
	} {
		n, say := r.due(at(c.host), c.why, now.Add(c.after))
		if got := fmt.Sprint(n, " ", say); got != c.want {
			t.Errorf("node %d, %s after %v: %s, should be %s", c.host, c.why, c.after, got, c.want)
		}
	}
	said := 0
	for host := range 10 * repeatsMax {
		if _, say := r.due(at(host), "garbage", now.Add(refusalAgain)); say {
			said++
		}
	}
	if len(r.said) > repeatsMax+1 || said > repeatsMax+1 {
		t.Errorf("%d callers are kept, %d lines", len(r.said), said)
	}
}
