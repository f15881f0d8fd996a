package storage_test

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

// addBacklog commits messages with scattered deadlines, which no format can store in fewer than three bytes each.
func addBacklog(r *shardtest.Replica, messages int) {
	var b record.Builder
	b.Reset(-1, 0, 1)
	for range messages {
		b.Add(&core.Record{Stamp: -1, Expires: 1<<41 + core.Stamp(r.Loop.Random()%(1<<30))})
	}
	_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: int32(messages), Data: b.Finish()})
	r.Commit()
}

// idleCheckpoint lets a replica become idle, and completes and returns the resulting checkpoint, if there is one.
func idleCheckpoint(n *shardtest.Node, r *shardtest.Replica) *core.Checkpoint {
	r.CheckpointIfDue()
	activeAt := r.Now()
	n.Advance(7 * core.Second)
	r.CheckpointIfIdle(r.Applied, activeAt)
	n.Compute()
	for _, w := range n.Take().Writes {
		n.Writer.Flushed(w.ID)
		return w.Checkpoint
	}
	return nil
}

func TestSingleMessagesRarelyRewriteALargeBacklog(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	r := n.Leader(sole, 1)
	addBacklog(r, 100_000)
	size := len(idleCheckpoint(n, r).Machine)
	const messages = 2000
	written, longestTail := 0, 0
	for range messages {
		r.Add("m")
		cp := idleCheckpoint(n, r)
		if cp != nil {
			written += len(cp.Machine)
		}
		longestTail = max(longestTail, r.Log.Tail().Bytes())
	}
	if written/messages > 2<<10 || longestTail > size/4 {
		t.Errorf("a checkpoint of %d bytes: wrote %d bytes per message, with a tail of up to %d bytes", size, written/messages, longestTail)
	}
}

func TestIdleTopicWithManyProducersWaitsForTheAgeOfItsTail(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	r.Checkpoint = &core.Checkpoint{Memory: make([]byte, 1<<20)}
	r.Add("m")
	activeAt := r.Now()
	equal(t, "checkpoint when idle", idleCheckpoint(n, r) != nil, false)
	equal(t, "delay", r.CheckpointIfIdle(r.Applied, activeAt)-activeAt, 5*core.Minute)
	n.Advance(5 * core.Minute)
	r.CheckpointIfIdle(r.Applied, activeAt)
	equal(t, "writes", len(n.Take().Writes), 1)
}

// encodingQueue returns a queue with two messages whose checkpoint is being encoded.
func encodingQueue(t *testing.T) (*shardtest.Node, *shardtest.Replica) {
	n := shardtest.NewNode(t, 1)
	n.Disk.TailBytes, n.Disk.LargeState = 1, 1
	r := n.Leader(sole, 1)
	r.Add("a", "b")
	r.CheckpointIfDue()
	equal(t, "writes before the encoding", len(n.Loop.Out.Writes), 0)
	return n, r
}

func TestLargeQueueIsEncodedFromASnapshotThatReplacesTheBytes(t *testing.T) {
	n, r := encodingQueue(t)
	want := r.Queue.Fingerprint()
	r.Add("c")
	n.Compute()
	w := n.Take().Writes[0]
	n.Writer.Flushed(w.ID)
	equal(t, "reclaim", *w.Reclaim, core.Reclaim{Below: 2, Keep: []core.OffsetRange{{From: 0, To: 1}}})
	equal(t, "bytes kept after the write", len(r.Checkpoint.Machine), 0)

	var sent *core.Checkpoint
	r.EncodeForPeer(r.Checkpoint, func(cp *core.Checkpoint) { sent = cp })
	n.Compute()
	equal(t, "bytes for a peer", sent.Machine, w.Checkpoint.Machine)
	peer, install := n.Follower(sole, 1), storage.Write{}
	peer.Decode(sent, func(cp *core.Checkpoint) { install.Install = cp })
	n.Compute()
	peer.Install(&install, 0)
	equal(t, "bytes for the peer's disk", install.Install.Machine, w.Checkpoint.Machine)

	opened, err := n.Writer.Open(new(n.Group.Open(r.ID, r.Def, false)), r, &core.Recovered{Checkpoint: sent})
	equal(t, "error", err, nil)
	r.Rewind(r.Applied)
	for name, restored := range map[string]*storage.Replica{"installed": peer.Replica, "opened": &opened, "rewound": r.Replica} {
		equal(t, name+": has the state", bytes.Equal(restored.Queue.Fingerprint(), want), true)
		equal(t, name+": bytes kept", len(restored.Checkpoint.Machine), 0)
	}
}

func TestOutdatedSnapshotIsNotWritten(t *testing.T) {
	for name, change := range map[string]func(*shardtest.Node, *shardtest.Replica){
		"rewound":     func(_ *shardtest.Node, r *shardtest.Replica) { r.Rewind(1) },
		"restored":    func(_ *shardtest.Node, r *shardtest.Replica) { _ = r.Restore(&core.Checkpoint{}) },
		"dropped":     func(_ *shardtest.Node, r *shardtest.Replica) { r.Drop() },
		"catching up": func(_ *shardtest.Node, r *shardtest.Replica) { r.IsCatchingUp = true },
		"new mode":    func(n *shardtest.Node, r *shardtest.Replica) { n.Writer.ChangeMode(r.Replica, r.Def, nil, r.Applied) },
	} {
		n, r := encodingQueue(t)
		change(n, r)
		before := len(n.Loop.Out.Writes)
		n.Compute()
		equal(t, name+": writes", len(n.Loop.Out.Writes), before)
		equal(t, name+": blocks the next checkpoint", r.Checkpointing && !r.Dropped, false)
	}
}

func TestRewindKeepsTheBytesOfAWrittenCheckpoint(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	r := n.Leader(sole, 1)
	r.Add("a")
	written := idleCheckpoint(n, r)
	want := written.Machine
	n.Disk.LargeState = 1
	r.Rewind(r.Applied)
	equal(t, "state in the disk's checkpoint", written.Machine, want)
}
