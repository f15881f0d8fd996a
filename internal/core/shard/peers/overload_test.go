package peers_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
)

func TestOverloadedPeerGetsMetadataOnTheControlConnection(t *testing.T) {
	for name, c := range map[string]struct {
		delay  core.Time
		stream core.StreamID
		bytes  int
		want   core.Lane
	}{
		"overloaded":   {core.Second, core.CatalogStream, 100, core.LaneControl},
		"idle":         {0, core.CatalogStream, 100, core.LaneBulk},
		"large entry":  {core.Second, core.CatalogStream, 1 << 20, core.LaneBulk},
		"other stream": {core.Second, 7, 100, core.LaneBulk},
	} {
		n := shardtest.NewNode(t, 3)
		n.Peers.ReceiveHeartbeat(n.Peers.Get(2), &core.Beat{Health: core.Health{Delay: c.delay}})
		n.Take()
		n.Peers.Send(n.Loop, 2, &core.Replicate{Type: core.RepAppend, Stream: c.stream, Entries: []core.Entry{{Data: make([]byte, c.bytes)}}})
		got := n.Take().Sends[0].Lane
		if got != c.want {
			t.Errorf("%s: sent on lane %d, want %d", name, got, c.want)
		}
	}
}
