package shard

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
)

const smallBudget = 16

// crowd is a cluster with many queues, and with a small budget for each step.
type crowd struct {
	*testCluster
	node    *testNode
	queues  []core.StreamID
	results map[core.StreamID][]string
}

func queueName(i int) string { return fmt.Sprintf("q%03d", i) }

// newCrowd returns a cluster whose queues have the given replicas, and are led by the first. Requests go to node 1.
func newCrowd(t *testing.T, size, queues int, at ...core.NodeID) *crowd {
	c := &crowd{testCluster: newTestCluster(t, size), results: map[core.StreamID][]string{}}
	c.node = c.nodes[0]
	var changes []core.Change
	for i := range queues {
		changes = append(changes, core.Change{Define: &core.Definition{Name: queueName(i), Policy: core.Majority(len(at)), At: at,
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}})
	}
	c.ask(&request.Put{Changes: changes, Done: func(core.Revision, error) {}})
	c.run(300 * core.Millisecond)
	for _, def := range c.node.meta.Catalog.List("q") {
		c.queues = append(c.queues, def.ID)
	}
	for _, n := range c.nodes {
		n.loop.SetBudget(smallBudget, n.finish)
	}
	return c
}

func (c *crowd) Appended(token uint64, a core.Appended, err error) {
	result := fmt.Sprint(a.Base)
	if err != nil {
		result = core.KindOf(err).String()
	}
	c.results[core.StreamID(token)] = append(c.results[core.StreamID(token)], result)
}

// ask makes requests in one step of node 1, and returns its turn.
func (c *crowd) ask(asks ...request.Request) *Turn {
	var events []Event
	for _, a := range asks {
		events = append(events, Event{Kind: Asked, Ask: a})
	}
	turn := c.step(c.node, events...)
	c.perform(c.node, turn)
	return turn
}

func (c *crowd) publish(r core.Record, to ...core.StreamID) request.Request {
	a := &request.Append{}
	r.Stamp = -1
	for _, id := range to {
		a.Appends = append(a.Appends, core.Append{Stream: id, Ack: core.AckCommit, Records: []core.Record{r}, To: c, Token: uint64(id)})
	}
	return a
}

// runFinely runs the cluster with enough steps for the jobs, and calls check after each round of them.
func (c *crowd) runFinely(d core.Time, check func()) {
	for end := c.now + d; c.now < end; check() {
		c.now -= 9 * core.Millisecond
		c.run(1)
	}
}

func nothing() {}

func TestFanoutIsSplitAndLaterRequestsDoNotOvertakeIt(t *testing.T) {
	c := newCrowd(t, 1, 60, 1)
	q, quiet := c.queues[:59], c.queues[59]
	turn := c.ask(c.publish(core.Record{}, q...), c.publish(core.Record{}, q...), c.publish(core.Record{}, quiet))
	shardtest.Equal(t, "writes of the first step", len(turn.Writes), 3)
	shardtest.Equal(t, "the other queue is among them", turn.Writes[2].Stream, quiet)

	removal := func(i int) []core.Change { return []core.Change{{Stream: queueName(i)}} }
	for i, a := range []request.Request{
		c.publish(core.Record{}, q[50]),
		&request.Inspect{Args: &core.InspectAsk{Stream: q[51]}, Done: func(core.QueueInfo, error) {}},
		&request.Settle{Settles: []core.Settle{{Stream: q[52], Consumer: 1}}},
		&request.Remove{Name: queueName(53), Done: func(error) {}},
		&request.Put{Changes: removal(54), Done: func(core.Revision, error) {}},
	} {
		writes := slices.DeleteFunc(c.ask(a).Writes, func(w core.Write) bool { return w.Stream == core.CatalogStream })
		if len(writes) != 1 || writes[0].Stream != q[50+i] || writes[0].Entries[len(writes[0].Entries)-1].Count < 2 {
			t.Errorf("request %d was preceded by the writes %+v, want the two messages of its queue", i, writes)
		}
	}
	// A removal from another node does not wait for the backlog.
	c.node.commands.Put(removal(55), func(core.Revision, error) {})
	c.runFinely(300*core.Millisecond, nothing)
	for i, id := range q {
		want := "[0 1]"
		switch i {
		case 50:
			want = "[0 1 2]"
		case 53, 54, 55: // removed before the messages were committed
			want = fmt.Sprint([]core.Kind{core.NotExist, core.NotExist})
		}
		shardtest.Equal(t, "results for "+queueName(i), c.results[id], want)
	}

	c.ask(c.publish(core.Record{}, q...), &request.Stop{Done: func(error) {}})
	shardtest.Equal(t, "a backlog is left at shutdown", c.node.outbox.HasBacklog(), false)
}

func TestFanoutWaitsForItsWindowAndSurvivesAFailover(t *testing.T) {
	c := newCrowd(t, 3, 200, 2, 1, 3)
	c.node.loop.SetBudget(64, c.node.finish)
	sent := map[core.StreamID]bool{}
	c.drop = func(from core.NodeID, s Send) bool {
		if r, ok := s.Msg.(*core.Request); ok && s.To == 2 {
			sent[core.StreamOf(r.Body)] = true
		}
		return from == 2 || s.To == 2
	}
	c.ask(c.publish(core.Record{}, c.queues...))
	for range 40 { // these take less time than a stream may stay in the window
		c.now += 200 * core.Microsecond
		c.ask()
	}
	shardtest.Equal(t, "streams in flight", len(sent), 128)
	for _, n := range c.nodes {
		n.loop.SetBudget(step.DefaultBudget, n.finish)
	}
	c.nodes[0].inbox, c.nodes[2].inbox = exited(2, 3), exited(2, 1)
	c.run(3 * core.Second)
	for i, id := range c.queues {
		shardtest.Equal(t, "results for "+queueName(i), c.results[id], "[0]")
	}
}

func TestTicksAreSpreadOverTheHeartbeatInterval(t *testing.T) {
	c := newCrowd(t, 3, 40, 1, 2, 3)
	c.ask(c.publish(core.Record{}, c.queues...))
	beats, most, inRound := map[core.StreamID]int{}, 0, 0
	c.drop = func(from core.NodeID, s Send) bool {
		if m, ok := s.Msg.(*core.Replicate); ok && from == 1 && s.To == 2 && m.Type == core.RepHeartbeat {
			beats[m.Stream]++
			inRound++
		}
		return false
	}
	c.runFinely(400*core.Millisecond, func() { most, inRound = max(most, inRound), 0 })
	if most > 10 || slices.ContainsFunc(c.queues, func(id core.StreamID) bool { return beats[id] == 0 }) {
		t.Errorf("up to %d heartbeats were sent at once; by stream: %v", most, beats)
	}
}

func TestFiguresAreCollectedInSlices(t *testing.T) {
	c := newCrowd(t, 1, 100, 1)
	var listed []core.StreamID
	c.ask(&request.Figures{
		Add: func(part []core.Figures) {
			for i := range part {
				part[i].Bytes = 1
			}
		},
		Done: func(all []core.Figures) {
			for _, f := range all {
				listed = append(listed, f.Stream*core.StreamID(f.Bytes))
			}
		}})
	shardtest.Equal(t, "streams after one step", len(listed), 0)
	c.node.dropCopy(c.node.copies[c.queues[1]]) // has been visited
	c.node.dropCopy(c.node.copies[c.queues[99]])
	c.runFinely(50*core.Millisecond, nothing)
	shardtest.Equal(t, "streams", listed, c.queues[:99])
}

func TestExpiryOfOneQueueLeavesRoomForAnother(t *testing.T) {
	c := newCrowd(t, 1, 2, 1)
	const many = 1000
	r := core.Record{Expires: core.Stamp(c.now/core.Millisecond) + 50}
	c.ask(c.publish(r, slices.Repeat(c.queues[:1], many)...), c.publish(r, c.queues[1]))
	large, small := c.node.copies[c.queues[0]].Queue, c.node.copies[c.queues[1]].Queue
	left := int64(many)
	c.runFinely(200*core.Millisecond, func() {
		ready := large.Inspect().Ready
		if left-ready > 8*smallBudget || ready < many && small.Inspect().Ready > 0 {
			t.Fatalf("%d messages have expired at once, and the other queue has %d", left-ready, small.Inspect().Ready)
		}
		left = ready
	})
	shardtest.Equal(t, "messages left", left, 0)
}

// beginMetadataCheckpoint runs the cluster until a node has encoded the first slice of an idle checkpoint.
func (c *crowd) beginMetadataCheckpoint(n *testNode) {
	for end := c.now + 10*core.Second; !n.agreed.storage.Encoding(); c.run(1) {
		if c.now > end {
			c.t.Fatal("no checkpoint of the metadata was split")
		}
	}
}

func TestMetadataCheckpointIsConsistentAndCommandsFollowInSlices(t *testing.T) {
	c := newCrowd(t, 1, 200, 1)
	c.beginMetadataCheckpoint(c.node)
	index, want, confirmed, most := c.node.agreed.Applied, c.node.meta.Encode(), 0, 0
	for i := range 20 {
		c.ask(&request.Remove{Name: queueName(199 - i), Done: func(error) { confirmed++ }})
	}
	applied := index
	c.runFinely(core.Second, func() { most, applied = max(most, int(c.node.agreed.Applied-applied)), c.node.agreed.Applied })
	if cp := c.node.agreed.storage.Checkpoint; cp == nil || cp.Index != index || !slices.Equal(cp.Machine, want) {
		t.Errorf("the checkpoint is not the state at index %d", index)
	}
	if confirmed != 20 || most > 10 {
		t.Errorf("%d of 20 commands were confirmed, and up to %d applied at once", confirmed, most)
	}
}

func TestRestoreCancelsAnUnfinishedMetadataCheckpoint(t *testing.T) {
	c := newCrowd(t, 1, 200, 1)
	c.beginMetadataCheckpoint(c.node)
	r := &c.node.agreed.storage
	installed := &core.Checkpoint{}
	r.Log.Checkpoint(installed)
	installed.Memory, installed.Machine = r.Encode()
	if err := r.Restore(installed); err != nil {
		t.Fatal(err)
	}
	c.runFinely(300*core.Millisecond, nothing)
	shardtest.Equal(t, "the checkpoint is the installed one, and another is in progress", []bool{r.Checkpoint == installed, r.Checkpointing}, "[true false]")
}

func TestLedStreamsAreSurveyedInSlices(t *testing.T) {
	c := newCrowd(t, 3, 2*ledBatch, 1, 2, 3)
	c.ask(c.publish(core.Record{}, c.queues[0])) // the followers lack it
	var listed []core.StreamID
	finished := false
	c.ask(&request.SurveyLed{Done: func(error) { finished = true }, Each: func(def *core.Stream, got *core.Survey) {
		want := c.node.Survey(def.ID)
		shardtest.Equal(t, "survey", *got, core.Survey{Leads: true, Held: want.Held, Copies: want.Copies})
		shardtest.Equal(t, "lists its replicas, unlike a quiesced leader", len(got.Copies) == 3, def.ID == c.queues[0])
		listed = append(listed, def.ID)
	}})
	shardtest.Equal(t, "finished after one step", finished, false)
	c.runFinely(50*core.Millisecond, nothing)
	shardtest.Equal(t, "streams", listed, c.queues)
	shardtest.Equal(t, "finished", finished, true)
}
