package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestLeaderContactsARemovedFollowerWhenItsDiskRecovers(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Mirror(2, core.FlushEach), 1, 2)
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Stream == id
	}
	c.write(n, id)
	if c.run(core.Minute); n.copies[id].InSync(diskID(2)) {
		t.Fatal("the follower is still in sync")
	}
	for _, tt := range []struct {
		health core.Health
		want   bool
	}{{core.Health{Disk: core.DiskStalled}, false}, {core.Health{Disk: core.DiskStalled, Penalty: 1}, false}, {core.Health{}, true}} {
		tt.health.Reported = true
		turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Beat{Sent: c.now, Health: tt.health}})
		if got := slices.ContainsFunc(turn.Sends, func(s Send) bool { return c.drop(1, s) }); got != tt.want {
			t.Errorf("after the report %+v: contacted = %v, want %v", tt.health, got, tt.want)
		}
	}
}

func TestDemotedFollowerReleasesItsWaitingReaders(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Mirror(3, core.FlushEach), 1, 2, 3)
	c.run(core.Second / 2)
	answered := false
	read := &core.Read{Parts: []core.ReadPart{{Stream: id, From: 1}}, BytesMin: 1, Wait: core.Minute, Copy: true}
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Read{Args: read, Done: func([]core.ReadAnswer) { answered = true }}})
	if c.run(core.Second / 5); answered {
		t.Fatal("the reader does not wait")
	}
	n.peers.Detector.Measured(core.DiskStats{Pending: 5 * core.Second})
	n.evaluateHealth()
	if c.perform(n, n.loop.Out); !answered {
		t.Error("the reader still waits for the stalled replica")
	}
}

func TestPeerIsToldOnceAboutLeadersThatItCannotReach(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.step(n, Event{Kind: Message, Peer: runOf(3), Msg: &core.Leading{Leads: []core.Lead{{Stream: 99, Leader: 3}}}})
	for penalty, want := range []int{1, 0} {
		report := core.Health{Reported: true, Unreachable: []core.NodeID{3}, Penalty: penalty}
		if turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Beat{Health: report}}); len(sentBy[*core.Leading](turn)) != want {
			t.Errorf("report %d: sent %+v, want %d messages about leaders", penalty+1, turn.Sends, want)
		}
	}
}
