package node

import (
	"testing"

	"golang.org/x/sys/unix"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

func TestLinksFollowTheFailureTimeout(t *testing.T) {
	a, b, _ := pairOf(t)
	k := b.peers.links()[0]
	check := func(wantMs int) {
		t.Helper()
		for _, l := range k.lanes {
			raw, err := socketOf(l.conn).SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			raw.Control(func(fd uintptr) {
				if ms, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); ms != wantMs {
					t.Errorf("the connection survives an outage of %d ms, want %d: %v", ms, wantMs, err)
				}
			})
		}
	}
	check(3000)
	setting := core.FailureTimeout{Target: 5 * core.Second, Lease: core.Second, Wait: 5 * core.Second}
	b.run(func(out *shard.Turn) {
		out.View.Documents = []core.Document{{Key: core.FailureTimeoutKey, Value: setting.Encode()}}
	})
	eventually(t, "the timeout is applied", func() bool { return core.Time(b.failureTimeout()) == setting.Wait }, b)
	b.sync()
	check(7000)

	// A new process of node 1 must wait for the lease of the silent one, but is not rejected as a clone.
	h := wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Knows: core.ClusterVersion, Cluster: 5, Calls: 2, Purpose: wire.ForProbe, Peer: a.self}
	h.Peer.Incarnation++
	for _, c := range []struct {
		silence core.Time
		want    wire.Refusal
	}{{2 * core.Second, wire.NotReady}, {5 * core.Second, wire.Accepted}} {
		k.heard.Store(int64(b.now().Mono - c.silence))
		if back := call(t, b.Address(), h); back.Refusal != c.want {
			t.Errorf("after %v of silence: %v (%s), want %v", c.silence, back.Refusal, back.Text, c.want)
		}
	}
}
