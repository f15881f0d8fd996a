package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// slowRestart is a scenario in which node 3 restarts and catches up with node 1 over a slow link.
type slowRestart struct {
	name    string
	policy  core.Policy
	streams int
	missed  int       // bytes that are written to all streams together while the node is down
	queued  core.Time // how long bulk data waits behind other traffic
}

const (
	slowBandwidth = 500_000           // bytes per second
	slowRecord    = 8_000             // bytes
	slowLoad      = slowBandwidth / 5 // written while the node catches up
)

// A replica must receive what it missed about once. If the leader sends data again that is only waiting in the
// link's queue, the queue grows and the replica never catches up.
func TestRestartedNodeCatchesUpOverSlowLink(t *testing.T) {
	t.Parallel()
	raft, inSync := core.Majority(3), core.InSync(3, 2, core.FlushEach)
	for _, s := range []slowRestart{
		{name: "Raft", policy: raft, streams: 1, missed: 6e6},
		{name: "RaftCheckpoint", policy: raft, streams: 1, missed: 20e6},
		{name: "ManyRaftGroups", policy: raft, streams: 12, missed: 6e6},
		{name: "RaftBusyLink", policy: raft, streams: 1, missed: 3e6, queued: core.Second},
		{name: "Partition", policy: inSync, streams: 1, missed: 6e6},
		{name: "PartitionCheckpoint", policy: inSync, streams: 1, missed: 20e6},
		{name: "ManyPartitions", policy: inSync, streams: 12, missed: 20e6},
		{name: "PartitionBusyLink", policy: inSync, streams: 1, missed: 3e6, queued: core.Second},
	} {
		t.Run(s.name, s.run)
	}
}

func (s slowRestart) run(t *testing.T) {
	w := start(t, 1, 3)
	w.even, w.light, w.Trace = true, true, nil
	var streams []*core.Stream
	for i := range s.streams {
		name := fmt.Sprint("s", i)
		streams = append(streams, define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: s.policy, At: []core.NodeID{1, 2, 3}}))
		ledEverywhere(w, name)
	}
	var results outcome
	written := 0
	write := func() {
		w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: streams[written%len(streams)].ID, To: &results,
			Records: []core.Record{{Stamp: -1, Value: make([]byte, slowRecord)}}}}})
		written++
	}
	w.Nodes[2].Kill("test")
	w.Run(2 * core.Second)
	for written*slowRecord < s.missed {
		write()
		w.Run(core.Millisecond)
	}

	w.SetBandwidth(1, 3, slowBandwidth)
	w.SetBandwidth(2, 3, slowBandwidth)
	if err := w.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	began, ideal := w.now, core.Time(s.missed)*core.Second/(slowBandwidth-slowLoad)
	w.wire(1, 3).late = s.queued
	w.After(ideal, func() { w.wire(1, 3).late = 0 }) // A follower with such a delay could not join the in-sync set.
	for !caughtUp(w.Nodes[2], w.Nodes[0], streams) {
		write()
		w.Run(slowRecord * core.Second / slowLoad)
		if sent := w.wire(1, 3).bulkBytes[0] + w.wire(2, 3).bulkBytes[0]; sent > written*slowRecord*11/10 {
			t.Fatalf("%d bytes were sent to replicate %d", sent, written*slowRecord)
		}
		if w.now-began > ideal*5/4+4*s.queued {
			t.Fatalf("not caught up after %d ms; the link needs %d ms", (w.now-began)/core.Millisecond, ideal/core.Millisecond)
		}
	}
	t.Logf("caught up after %d ms; the link needs %d ms", (w.now-began)/core.Millisecond, ideal/core.Millisecond)
}

// caughtUp reports whether a follower is in sync and lacks at most two seconds of the load in each stream.
func caughtUp(follower, leader *Node, streams []*core.Stream) bool {
	lag := map[string]core.Offset{}
	for _, d := range leader.sh.Digests() {
		lag[d.Name] = d.Next
	}
	for _, d := range follower.sh.Digests() {
		lag[d.Name] -= d.Next
	}
	for _, st := range streams {
		if lag[st.Name] > 2*slowLoad/slowRecord || leader.Streams[st.Name].InSyncCount() < 3 {
			return false
		}
	}
	return true
}
