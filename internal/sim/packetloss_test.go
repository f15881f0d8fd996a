package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard/request"
	"trine/tests/support/testsize"
)

const (
	largeMessage = 6_000
	pathLimit    = 4_000 // the largest write that a faulty path carries
	lossFailover = 5 * core.Second
)

// largeWriter sends large messages to a queue, one at a time, and consumes them. Like a client, it moves to another
// node when its own reports that it cannot serve the queue.
type largeWriter struct {
	n            *Node
	st           *core.Stream
	ack          core.Ack
	attempt      uint64
	sentAt       core.Time // of the message that is not confirmed yet; 0: none
	longest      core.Time
	next         int // the messages before it are confirmed
	got          map[string]bool
	consumer     core.ConsumerID
	strandedFrom core.Time
}

// strandedAfter is how long a front end waits before it redirects a client, rounded up.
const strandedAfter = core.Second

func (c *largeWriter) connect(n *Node) {
	c.n, c.consumer, c.strandedFrom = n, c.consumer+1000, 0
	n.Ask(&request.Attach{Args: &core.Attach{Stream: c.st.ID, Consumer: c.consumer, Messages: 10, Bytes: 1 << 30, Renew: true},
		Holder: c, Done: func(error) {}})
	c.send()
}

func (c *largeWriter) send() {
	if c.attempt++; c.sentAt == 0 {
		c.sentAt = c.n.w.now
	}
	c.n.Ask(&request.Append{Appends: []core.Append{{Stream: c.st.ID, To: c, Token: c.attempt, Ack: c.ack,
		Records: []core.Record{{Stamp: -1, Key: fmt.Append(nil, c.next), Value: make([]byte, largeMessage)}}}}})
}

func (c *largeWriter) Appended(attempt uint64, _ core.Appended, err error) {
	if attempt != c.attempt {
		return
	}
	if err == nil {
		c.longest, c.sentAt, c.next = c.pause(), 0, c.next+1
	}
	c.n.w.After(200*core.Millisecond, func() {
		if attempt == c.attempt {
			c.send()
		}
	})
}

// pause returns the longest wait for a confirmation, including the current one.
func (c *largeWriter) pause() core.Time {
	if c.sentAt == 0 {
		return c.longest
	}
	return max(c.longest, c.n.w.now-c.sentAt)
}

func (c *largeWriter) Lent(ls []core.Lend) {
	for _, l := range ls {
		c.got[string(l.Record.Key)] = true
		if l.Consumer == c.consumer {
			c.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: c.st.ID, Consumer: c.consumer,
				Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: core.Accept}}}}})
		}
	}
}

func (c *largeWriter) Drained(core.ConsumerID, int64) {}
func (c *largeWriter) Ended(core.ConsumerID, error)   {}

// followRedirect moves the client to a healthy node once its own has been unable to serve the queue for a while.
func (c *largeWriter) followRedirect(healthy *Node) {
	h, now := c.n.info(c.n.ID).Health, c.n.w.now
	switch {
	case !h.Isolated && !slices.Contains(h.Unreachable, c.n.Streams[c.st.Name].Leader):
		c.strandedFrom = 0
	case c.strandedFrom == 0:
		c.strandedFrom = now
	case now-c.strandedFrom >= strandedAfter:
		c.n.Ask(&request.Detach{Args: &core.DetachAsk{Stream: c.st.ID, Consumer: core.Consumer{ID: c.consumer}}, Done: func(error) {}})
		c.connect(healthy)
	}
}

// lossScenario is a cluster in which node 1 leads the metadata, and node 2 is healthy.
type lossScenario struct {
	*World
	writers []*largeWriter
}

// newLossScenario starts one queue in each mode with automatic failover. at lists its replicas, the leader first.
func newLossScenario(t *testing.T, seed uint64, nodes int, at []core.NodeID, client core.NodeID) *lossScenario {
	s := &lossScenario{World: start(t, seed, nodes)}
	s.light, s.Trace = true, nil
	s.Run(core.Second)
	for _, mode := range []struct {
		name   string
		policy core.Policy
		ack    core.Ack
	}{
		{name: "majority", policy: core.Majority(3)},
		{name: "insync", policy: core.InSync(3, 2, core.FlushEach)},
		{name: "mirror", policy: core.Mirror(3, core.FlushEach)},
		{name: "async", policy: core.Mirror(3, core.FlushLazy), ack: core.AckLeader},
	} {
		st := define(t, s.World, s.Nodes[client-1], core.Definition{Name: mode.name, Policy: mode.policy, At: at,
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		c := &largeWriter{st: st, ack: mode.ack, got: map[string]bool{}, consumer: core.ConsumerID(st.ID)}
		c.connect(s.Nodes[client-1])
		s.writers = append(s.writers, c)
	}
	s.run(2 * core.Second)
	return s
}

func (s *lossScenario) run(d core.Time) {
	for end := s.now + d; s.now < end; s.Run(50 * core.Millisecond) {
		for _, c := range s.writers {
			c.followRedirect(s.Nodes[1])
		}
	}
}

// expectPauses runs for d, and fails if a writer has waited for longer than limit since the last call.
func (s *lossScenario) expectPauses(t *testing.T, d, limit core.Time) {
	t.Helper()
	s.run(d)
	for _, c := range s.writers {
		if c.pause() > limit {
			t.Errorf("%s: writes stopped for %s, want at most %s", c.st.Name, seconds(c.pause()), seconds(limit))
		}
		c.longest = 0
	}
}

// expectRecovery repairs the network, and checks that all nodes return and no confirmed message is missing.
func (s *lossScenario) expectRecovery(t *testing.T) {
	t.Helper()
	s.Repair()
	observer := s.Nodes[1]
	healthy := func() bool {
		return atHome(observer) && !slices.ContainsFunc(observer.Infos, func(n core.NodeInfo) bool {
			return !n.Reachable() || n.Health.Penalty > 0 || len(n.Health.LargePacketsLost) > 0
		})
	}
	if !s.Until(90*core.Second, healthy) {
		t.Errorf("not healthy after the repair: %s", describeNodes(observer.Infos))
	}
	for _, c := range s.writers {
		confirmed := c.next
		if s.Run(core.Second / 2); c.ack == core.AckLeader {
			continue // an asynchronous leader that is fenced loses its latest messages
		}
		for i := range confirmed {
			if !c.got[fmt.Sprint(i)] {
				t.Fatalf("%s: confirmed message %d was not delivered; %d of %d were", c.st.Name, i, len(c.got), confirmed)
			}
		}
	}
}

// reportsLoss reports whether node 2 knows that large packets are lost between two nodes.
func (s *lossScenario) reportsLoss(a, b core.NodeID) bool {
	n := s.Nodes[1]
	return slices.Contains(n.info(a).Health.LargePacketsLost, b) || slices.Contains(n.info(b).Health.LargePacketsLost, a)
}

// lossInjector injects a fault between the affected node and another.
type lossInjector func(w *World, affected, other core.NodeID)

func dropsLargeBothWays(w *World, a, b core.NodeID) {
	w.DropLarger(a, b, pathLimit)
	w.DropLarger(b, a, pathLimit)
}

// stallsBulk stalls the bulk connection of the first queue in both directions.
func stallsBulk(w *World, a, b core.NodeID) {
	connection := 1 + pace.Bucket(w.Nodes[1].Streams["majority"].ID, w.wire(a, b).bulk)
	w.StallConnection(a, b, connection)
	w.StallConnection(b, a, connection)
}

func TestWritesResumeWhenLargePacketsAreLost(t *testing.T) {
	t.Parallel()
	faults := []struct {
		name   string
		inject lossInjector
	}{
		{"both directions", dropsLargeBothWays},
		{"outbound", func(w *World, a, b core.NodeID) { w.DropLarger(a, b, pathLimit) }},
		{"inbound", func(w *World, a, b core.NodeID) { w.DropLarger(b, a, pathLimit) }},
		{"one bulk connection", stallsBulk},
		{"control connection outbound", func(w *World, a, b core.NodeID) { w.StallConnection(a, b, 0) }},
		{"control connection inbound", func(w *World, a, b core.NodeID) { w.StallConnection(b, a, 0) }},
	}
	roles := []struct {
		name                    string
		nodes                   int
		affected, other, client core.NodeID // other is the peer of a fault on one link
		at                      []core.NodeID
	}{
		{"leader", 3, 3, 1, 1, []core.NodeID{3, 1, 2}},
		{"follower", 3, 3, 1, 3, []core.NodeID{1, 3, 2}},
		{"metadata leader", 3, 1, 3, 3, []core.NodeID{1, 2, 3}},
		{"client's node", 4, 4, 1, 4, []core.NodeID{1, 2, 3}},
		{"leader of five nodes", 5, 3, 4, 4, []core.NodeID{3, 4, 2}},
	}
	seed := uint64(0)
	for _, f := range faults {
		for _, r := range roles {
			for _, links := range []string{"one link", "all links"} {
				seed++
				if seed := seed; testsize.Pick(seed%11 == 2, true) {
					t.Run(f.name+"/"+r.name+"/"+links, func(t *testing.T) {
						t.Parallel()
						s := newLossScenario(t, seed, r.nodes, r.at, r.client)
						for _, n := range s.Nodes {
							if n.ID == r.other || links == "all links" && n.ID != r.affected {
								f.inject(s.World, r.affected, n.ID)
							}
						}
						s.expectFailover(t, r.affected, r.other)
					})
				}
			}
		}
	}
}

// expectFailover checks that writes resume in time after a fault between a and b, and that nothing changes afterward.
func (s *lossScenario) expectFailover(t *testing.T, a, b core.NodeID) {
	t.Helper()
	s.expectPauses(t, 7*core.Second, lossFailover)
	settled, connections := epochs(s.Nodes[1]), s.wire(a, b).gen
	s.expectPauses(t, 8*core.Second, 500*core.Millisecond)
	if now := epochs(s.Nodes[1]); now != settled || s.wire(a, b).gen != connections {
		t.Errorf("during the fault, %d more leaderships moved and the link changed %d times", now-settled, s.wire(a, b).gen-connections)
	}
	if !s.reportsLoss(a, b) {
		t.Errorf("the cause is not reported: %+v and %+v", s.Nodes[1].info(a).Health, s.Nodes[1].info(b).Health)
	}
	s.expectRecovery(t)
}

// A pause restarts the detection of a stall, so it may add its own length to the failover, but no more.
func TestWritesResumeWhenANodeThatLosesLargePacketsIsPaused(t *testing.T) {
	t.Parallel()
	const pause = 2200 * core.Millisecond
	for role, at := range map[string][]core.NodeID{"leader": {3, 1, 2}, "follower": {1, 3, 2}} {
		for i, after := range []core.Time{1400, 0, 500, 2000, 3000, 8200}[:testsize.Pick(1, 6)] {
			t.Run(fmt.Sprintf("%s/after %d ms", role, after), func(t *testing.T) {
				t.Parallel()
				s := newLossScenario(t, uint64(1+i), 3, at, 3)
				s.DropLarger(3, 1, pathLimit)
				s.DropLarger(3, 2, pathLimit)
				s.After(after*core.Millisecond, s.Nodes[2].Pause)
				s.After(after*core.Millisecond+pause, s.Nodes[2].Resume)
				s.expectPauses(t, 18*core.Second, lossFailover+pause)
				s.expectRecovery(t)
			})
		}
	}
}

// The path carries probes, but not the larger messages of the clients.
func TestLinkThatStallsDespiteProbesIsSuspended(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.InSync(3, 2, core.FlushEach), 1, 2, 3)
	w.Run(2 * core.Second)
	w.DropLarger(1, 3, 2*core.ProbeBytes)
	var result outcome
	w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &result,
		Records: []core.Record{{Stamp: -1, Value: make([]byte, 4*core.ProbeBytes)}}}}})
	if err := serves(w, w.Nodes[0], st, 6*core.Second); err != nil {
		t.Fatal(err)
	}
	if lost := w.Nodes[1].info(1).Health.LargePacketsLost; !slices.Equal(lost, []core.NodeID{3}) {
		t.Errorf("node 1 reports the loss of large packets to %v, want node 3", lost)
	}
	w.Repair()
	if !w.Until(40*core.Second, func() bool { return w.wire(1, 3).up && atHome(w.Nodes[1]) }) {
		t.Errorf("not healthy after the repair: %s", describeNodes(w.Nodes[1].Infos))
	}
}

func TestSlowProgressIsNoStall(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(s *lossScenario){
		"a message that takes ten seconds": func(s *lossScenario) {
			s.SetBandwidth(1, 2, 200_000)
			s.SetBandwidth(1, 3, 200_000)
			s.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: s.writers[0].st.ID, To: &outcome{},
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 1_000_000)}}}}})
		},
		"long links with some loss": func(s *lossScenario) {
			for _, n := range []core.NodeID{2, 3} {
				s.SetLatency(1, n, 50*core.Millisecond)
				s.LosePackets(1, n, 10)
			}
		},
		"short pauses": func(s *lossScenario) {
			for i := range core.Time(9) {
				n := s.Nodes[i%3]
				s.After(i*core.Second, n.Pause)
				s.After(i*core.Second+600*core.Millisecond, n.Resume)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newLossScenario(t, 2, 3, []core.NodeID{1, 2, 3}, 1)
			before := epochs(s.Nodes[1])
			disturb(s)
			s.Run(12 * core.Second)
			if moved := epochs(s.Nodes[1]) - before; moved != 0 || s.Fired[linkStalled] != 0 {
				t.Errorf("%d leaderships moved, and %d links were closed", moved, s.Fired[linkStalled])
			}
		})
	}
}

func TestNarrowLinksDemoteTheirNodeButStayOpen(t *testing.T) {
	t.Parallel()
	s := newLossScenario(t, 2, 3, []core.NodeID{1, 2, 3}, 1)
	s.SetBandwidth(1, 2, 40_000)
	s.SetBandwidth(1, 3, 40_000)
	s.Run(12 * core.Second)
	if demoted := s.Nodes[1].info(1).Health.Demoted; !demoted || s.Fired[linkStalled] != 0 {
		t.Errorf("node 1 demoted: %t, links closed: %d; want true and 0", demoted, s.Fired[linkStalled])
	}
}
