package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// The slow-node check is a scale model: its load, volumes, links and cores are all smaller than real ones.
const (
	slowStreams     = 4
	slowRecordBytes = 4000
	slowWriteEvery  = 50 * core.Millisecond
	slowStreamRate  = slowRecordBytes * int(core.Second/slowWriteEvery) // in bytes per second

	// A node with a replica of every stream uses 40 % of its volume.
	slowVolumeRate  = slowStreams * slowStreamRate * 5 / 2
	slowVolumeScale = (125 << 20) / slowVolumeRate // it stands for a cloud volume of 125 MiB/s
	slowLinkRate    = 100 * slowStreamRate
	slowCoreFactor  = 80 // see cpu.slowdown

	// With full packets, a narrow link would have too few turns for the heartbeats.
	slowTurnBytes = 256

	// saturatingWindow is the number of pending writes that keep a volume busy for a quarter of a second.
	saturatingWindow = slowVolumeRate / 4 / slowRecordBytes
)

// severity is how far a condition has developed, in percent.
type severity int

const fullSeverity severity = 100

// between returns the value for this severity on the way from healthy to worst.
func (v severity) between(healthy, worst int) int {
	return healthy + (worst-healthy)*int(v)/int(fullSeverity)
}

// slowCondition is something that makes writes take longer.
type slowCondition struct {
	name   string
	faulty bool // it is a fault of the subject, which must be demoted
	lags   bool // followers can fall so far behind that they leave the in-sync sets
	// capacity is set for a limit on all nodes that only a loaded node notices. If it began under an uneven load, it would
	// look exactly like a fault of the busiest node. It therefore exists from the start, unless the load is even.
	capacity bool
	equip    func(*slowNodes) // changes the machines before they start; may be nil
	apply    func(*slowNodes, severity)
}

// slowConditions has an even length, so that RunSlowNodes combines each of them with both sizes of a cluster.
var slowConditions = []slowCondition{
	{name: "no fault", apply: changeNothing},
	{name: "throttled volume", faulty: true, apply: onSubject(throttleVolume)},
	{name: "saturated volumes", equip: varyVolumes, apply: saturateVolumes},
	{name: "packet loss", faulty: true, apply: onSubject(losePackets)},
	{name: "slow writes", faulty: true, apply: onSubject(delayWrites)},
	{name: "narrow link", faulty: true, lags: true, apply: onSubject(narrowLinks)},
	{name: "starved CPU", faulty: true, apply: onSubject(starveCPU)},
	{name: "distant node", equip: lengthenLinks, apply: changeNothing},
	{name: "all volumes throttled", capacity: true, apply: onAllNodes(throttleVolume)},
	{name: "all writes slow", apply: onAllNodes(delayWrites)},
	{name: "all links narrow", capacity: true, lags: true, apply: onAllNodes(narrowLinks)},
	{name: "all CPUs limited", capacity: true, apply: onAllNodes(limitCPU)},
}

func changeNothing(*slowNodes, severity) {}

func onSubject(limit func(*Node, severity)) func(*slowNodes, severity) {
	return func(s *slowNodes, v severity) { limit(s.subject, v) }
}

func onAllNodes(limit func(*Node, severity)) func(*slowNodes, severity) {
	return func(s *slowNodes, v severity) {
		for _, n := range s.w.Nodes {
			limit(n, v)
		}
	}
}

func throttleVolume(n *Node, v severity) { n.device.rate = v.between(slowVolumeRate, slowVolumeRate/6) }

func delayWrites(n *Node, v severity) { n.SlowDisk(core.Time(v.between(0, 150)) * core.Millisecond) }

func starveCPU(n *Node, v severity) { n.LimitCPU(v.between(100, 5)) }

// limitCPU leaves a node the smallest share that counts as healthy.
func limitCPU(n *Node, v severity) { n.LimitCPU(v.between(100, 10)) }

func losePackets(n *Node, v severity) {
	n.eachPeer(func(peer core.NodeID) {
		n.w.LosePackets(n.ID, peer, v.between(0, 200))
		n.w.LosePackets(peer, n.ID, v.between(0, 200))
	})
}

// narrowLinks leaves each link a third of the bandwidth that one stream needs.
func narrowLinks(n *Node, v severity) {
	n.eachPeer(func(peer core.NodeID) { n.w.SetBandwidth(n.ID, peer, v.between(slowLinkRate, slowStreamRate/3)) })
}

func lengthenLinks(s *slowNodes) {
	latency := s.w.between(30*core.Millisecond, 120*core.Millisecond)
	s.subject.eachPeer(func(peer core.NodeID) { s.w.SetLatency(s.subject.ID, peer, latency) })
	s.story += ", latency " + seconds(latency)
}

// varyVolumes makes each volume up to 15 % slower.
func varyVolumes(s *slowNodes) {
	for _, n := range s.w.Nodes {
		n.device.rate -= slowVolumeRate * s.w.rng.IntN(16) / 100
	}
}

// saturateVolumes makes the writers of the replicated streams send as fast as they are answered.
func saturateVolumes(s *slowNodes, v severity) {
	for _, c := range s.writers {
		c.closedLoop = v.between(0, saturatingWindow/2)
	}
}

func (n *Node) eachPeer(do func(core.NodeID)) {
	for _, o := range n.w.Nodes {
		if o != n {
			do(o.ID)
		}
	}
}

// equipNodes creates the nodes' volumes, cores and links.
func (s *slowNodes) equipNodes() {
	w := s.w
	for _, n := range w.Nodes {
		n.device = &device{first: core.Millisecond / 2, rate: slowVolumeRate, scale: slowVolumeScale}
		n.cpu = &cpu{slowdown: slowCoreFactor, scale: slowCoreFactor, eventsMax: 16}
	}
	w.eachWire(func(l *wire) {
		w.SetBandwidth(l.a.ID, l.b.ID, slowLinkRate)
		l.paths[0].turnBytes, l.paths[1].turnBytes = slowTurnBytes, slowTurnBytes
	})
	if s.condition.equip != nil {
		s.condition.equip(s)
	}
	if s.condition.capacity && len(w.Nodes) == 3 && w.chance(50) {
		s.evenLoad = true
	} else if s.condition.capacity {
		s.condition.apply(s, fullSeverity)
		s.gradual, s.story = false, s.story+", from the start"
	}
}

// slowModes are the modes with automatic failover. The first three are in every run, and one of the others.
var slowModes = []struct {
	name   string
	policy core.Policy
	ack    core.Ack
}{
	{"majority", core.Majority(3), core.AckCommit},
	{"insync", core.InSync(3, 2, core.FlushEach), core.AckCommit},
	{"mirror", core.Mirror(3, core.FlushEach), core.AckCommit},
	{"unflushed", core.InSync(3, 2, core.FlushLazy), core.AckCommit},
	{"async", core.Mirror(3, core.FlushLazy), core.AckLeader},
	{"all-replicas", core.InSync(3, 3, core.FlushEach), core.AckCommit},
}

// startLoad creates the streams, and their writers on other nodes than the subject.
func (s *slowNodes) startLoad() bool {
	w, others := s.w, s.others()
	layout := []string{"spread", "on the subject", "on another node"}[w.rng.IntN(3)]
	if s.evenLoad {
		layout = "spread"
	}
	window, shift := 8<<(2*w.rng.IntN(2)), w.rng.IntN(3)
	s.story += fmt.Sprintf(", leaders %s, window %d", layout, window)
	for i := range slowStreams {
		mode := slowModes[i]
		if i == slowStreams-1 {
			mode = slowModes[i+w.rng.IntN(len(slowModes)-i)]
			s.story += ", with " + mode.name
		}
		client, follower := others[i%len(others)], others[(i+1)%len(others)]
		if layout == "on another node" {
			client, follower = others[0], others[1+i%(len(others)-1)]
		}
		t := s.runner.subject(mode.name, mode.policy, false)
		t.at = []core.NodeID{client.ID, follower.ID, s.subject.ID}
		if layout == "on the subject" || layout == "spread" && (i+shift)%3 == 0 {
			slices.Reverse(t.at)
		}
		if mode.ack == core.AckLeader { // an asynchronous leader that is fenced loses its latest messages
			t.lossy, w.unsure[t.name] = func() bool { return s.fenced }, true
		}
		if !s.define(t) {
			return false
		}
		s.writers = append(s.writers, startWriter(t, client, mode.ack, window))
	}
	return s.evenLoad || !w.chance(35) || s.saturateOneVolume(others[w.rng.IntN(len(others))])
}

func (s *slowNodes) saturateOneVolume(n *Node) bool {
	t := s.runner.subject("unreplicated", core.Single(core.FlushEach), false)
	if t.at = []core.NodeID{n.ID}; !s.define(t) {
		return false
	}
	s.busy = n
	s.story += fmt.Sprintf(", unreplicated load on node %d", n.ID)
	startWriter(t, n, core.AckCommit, 0).closedLoop = saturatingWindow
	return true
}

// pacedWriter sends a record every slowWriteEvery, unless too many are pending.
type pacedWriter struct {
	*producer
	ack        core.Ack
	window     int
	closedLoop int // it also sends whenever fewer writes are pending
	sentAt     map[uint64]core.Time
	latencies  []core.Time // of the acknowledged writes
}

func startWriter(t *subject, n *Node, ack core.Ack, window int) *pacedWriter {
	c := &pacedWriter{producer: &producer{s: t, n: n, run: n.run, open: map[uint64]string{}}, ack: ack, window: window,
		sentAt: map[uint64]core.Time{}}
	t.makers = append(t.makers, c.producer)
	t.w.After(core.Second+t.w.between(0, slowWriteEvery), c.tick)
	return c
}

func (c *pacedWriter) needsAllReplicas() bool { return c.s.policy.MinInSync == c.s.policy.Copies }

func (c *pacedWriter) tick() {
	if c.s.stop {
		return
	}
	if len(c.open) < c.window {
		c.write()
	}
	c.fillWindow()
	c.s.w.After(slowWriteEvery, c.tick)
}

// fillWindow skips streams that do not flush, because no simulated volume limits them.
func (c *pacedWriter) fillWindow() {
	for !c.s.stop && c.s.policy.Flush == core.FlushEach && len(c.open) < c.closedLoop {
		c.write()
	}
}

func (c *pacedWriter) write() {
	c.seq++
	token, value := uint64(c.seq), fmt.Sprintf("%d.%d.%06d", c.n.ID, c.run, c.seq)
	c.open[token], c.sentAt[token], c.s.sent[value] = value, c.s.w.now, true
	c.n.Ask(&request.Append{Appends: []core.Append{{Stream: c.s.id, Token: token, To: c, Ack: c.ack,
		Records: []core.Record{{Stamp: -1, Key: make([]byte, slowRecordBytes), Value: []byte(value)}}}}})
}

// Appended implements core.Appender.
func (c *pacedWriter) Appended(token uint64, a core.Appended, err error) {
	latency := c.s.w.now - c.sentAt[token]
	delete(c.sentAt, token)
	c.producer.Appended(token, a, err)
	if err != nil {
		return
	}
	c.checkReplicas(a.Base)
	c.latencies = append(c.latencies, latency)
	c.fillWindow()
}

// checkReplicas checks that a record that has just been acknowledged is on as many replicas as its stream requires.
func (c *pacedWriter) checkReplicas(offset core.Offset) {
	required, replicas := c.s.policy.MinInSync, 0
	if c.s.policy.Raft() {
		required = c.s.policy.Copies/2 + 1
	}
	for _, id := range c.s.at {
		if c.s.w.Nodes[id-1].sh.Survey(c.s.id).End > offset {
			replicas++
		}
	}
	if replicas < required {
		c.s.broken(BelowMinimum, "offset %d was acknowledged on %d replicas, want %d", offset, replicas, required)
	}
}
