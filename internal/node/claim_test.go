package node

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	wire "trine/internal/peerwire"
)

const claimSecret = "a secret that all nodes of the cluster share"

func withSharedSecret(c *Config) { c.SharedSecret = true }

// claim calls node 1 as a member of its former cluster does, which knows it with the given disk.
func claim(from *member, address string, disk core.DiskID) {
	h := from.hello(wire.ForProbe)
	h.Calls, h.Disk, h.DiskRun = 1, disk, 1
	if c, _, err := from.dialHello(address, h); err == nil {
		c.Close()
	}
}

func TestEmptyNodeJoinsTheClusterThatClaimsIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		free := freeAddresses(t, 2)
		second := mustStart(t, setup{id: 2, empty: true, listen: free[1], secret: claimSecret})
		claimed := make(chan struct{})
		go func() {
			defer close(claimed)
			time.Sleep(redialSlow)
			claim(second, free[0], 77)
		}()
		first := mustStart(t, setup{id: 1, empty: true, listen: free[0], secret: claimSecret, change: withSharedSecret})
		<-claimed
		if got, want := first.script.cfg.Cluster, second.script.cfg.Cluster; got != want {
			t.Errorf("node 1 is in cluster %x, want %x", got, want)
		}
	})
}

func TestClaimStopsANodeThatHasFormedItsOwnCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		free, files := freeAddresses(t, 3), vfs.NewMemFS()
		files.MkdirAll("test")
		alone := setup{id: 1, empty: true, listen: free[0], fs: files, secret: claimSecret, change: withSharedSecret}
		first := mustStart(t, alone)
		second := mustStart(t, setup{id: 2, empty: true, listen: free[1], secret: claimSecret})
		stranger := mustStart(t, setup{id: 3, empty: true, listen: free[2], secret: claimSecret + " not"})

		claim(stranger, free[0], 77)
		claim(second, free[0], 0) // it has node 1 only in its configuration
		if first.stopped() {
			t.Fatalf("node 1 has stopped without a claim: %v", first.Err())
		}

		const want = "has formed a cluster of its own"
		claim(second, free[0], 77)
		if err := first.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("node 1 has the error %v, want %q", err, want)
		}
		first.Close()
		if _, err := start(t, alone); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the restart has the error %v, want %q", err, want)
		}
	})
}
