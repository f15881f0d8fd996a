package drill

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The faults of a soak test.
const (
	faultKill         = "kill"
	faultTerm         = "term"
	faultPower        = "power-loss"
	faultVolume       = "volume-loss" // the volume is detached and mounted again, without a reboot
	faultClock        = "clock-step"
	faultPause        = "pause"
	faultDiskStall    = "disk-stall"
	faultDiskSlow     = "disk-slow"
	faultCut          = "cut"
	faultUnplug       = "unplug"
	faultCutInbound   = "cut-inbound"
	faultCutOutbound  = "cut-outbound"
	faultCutOneWay    = "cut-one-way"
	faultCutPair      = "cut-pair"
	faultDelay        = "delay"
	faultPacketLoss   = "packet-loss"
	faultLargePackets = "large-packets"
	faultPoorNetwork  = "poor-network" // a little delay and loss on all links, with which every node counts as healthy
	faultOutage       = "outage"       // becomes a power loss or a kill of all nodes
	faultBriefPause   = "brief-pause"
	faultShortPause   = "short-pause"
	faultLongPause    = "long-pause"
)

// fixedPauses become pauses of these lengths: below the failure timeout, above it, and the longest that clients survive.
var fixedPauses = map[string]time.Duration{faultBriefPause: 300 * time.Millisecond, faultShortPause: 3 * time.Second,
	faultLongPause: toleratedPause}

// soakDeck is shuffled and used up before it is shuffled again, so that even a short run has many kinds of faults.
var soakDeck = []string{faultKill, faultKill, faultTerm, faultPower, faultPower, faultPause, faultDiskStall, faultDiskSlow,
	faultCut, faultUnplug, faultCutInbound, faultCutOutbound, faultCutOneWay, faultCutPair, faultDelay, faultPacketLoss,
	faultLargePackets, faultLargePackets, faultPoorNetwork, faultOutage, faultBriefPause, faultShortPause, faultLongPause,
	faultVolume, faultClock, faultClock}

// clockSteps are the amounts by which a clock is set forward or back. Status must report each of them.
var clockSteps = []time.Duration{45 * time.Second, 2 * time.Hour, 8 * 24 * time.Hour, 50 * 365 * 24 * time.Hour}

// The directions in which large packets are dropped.
const (
	bothDirections = "both directions"
	inbound        = "inbound"
	outbound       = "outbound"
)

// soakFault is one fault of a schedule.
type soakFault struct {
	kind   string
	nodes  []int         // that count as unhealthy while it lasts
	offset time.Duration // from the start of its episode
	length time.Duration

	peer      int // the other end of a single link
	delay     time.Duration
	loss      float64
	maxPacket int
	direction string

	clockNode   int // not in nodes, because a wrong clock excuses no stop
	clockOffset time.Duration
}

// episode is a pause without faults, followed by one fault or by two that overlap.
type episode struct {
	pause  time.Duration
	faults []soakFault
}

func (e *episode) length() (d time.Duration) {
	for _, f := range e.faults {
		d = max(d, f.offset+f.length)
	}
	return e.pause + d
}

// soakPlan is everything that a seed determines. A longer run with the same seed begins with the same episodes.
type soakPlan struct {
	memory     int // overrides soakMemory
	topology   Topology
	eventLoops []int         // by node, from index 0
	unflushed  bool          // Kafka topics acknowledge without a flush, so the nodes must not all lose power at once
	flushDelay time.Duration // added to each flush of a healthy disk
	episodes   []episode
}

// scheduler draws faults.
type scheduler struct {
	*rand.Rand
	plan *soakPlan
	deck []string
}

// unflushedSeeds divides the seeds whose Kafka topics have turned the default flush off.
const unflushedSeeds = 7

// RandomSoakSeed returns a seed that tests the default flush settings, and thus a power failure of all nodes.
func RandomSoakSeed() uint64 {
	return unflushedSeeds*rand.Uint64N(140_000) + 1 + rand.Uint64N(unflushedSeeds-1)
}

func newSoakPlan(seed uint64, duration time.Duration) *soakPlan {
	p := &soakPlan{unflushed: seed%unflushedSeeds == 0}
	s := scheduler{Rand: rand.New(rand.NewPCG(seed, 1)), plan: p}
	if rest := seed % 5; rest != 0 { // a test machine's own flushes may take no time, which hides races
		p.flushDelay = time.Duration(1+rest) * time.Millisecond
	}
	if seed%2 == 0 {
		p.topology = Topology{Nodes: 5, Zones: 3}
	}
	for _, n := range s.Perm(5)[:p.topology.size()] {
		p.eventLoops = append(p.eventLoops, n+1)
	}
	for total := time.Duration(0); total < duration; total += p.episodes[len(p.episodes)-1].length() {
		p.episodes = append(p.episodes, s.episode())
	}
	return p
}

// between returns a duration in a range, in steps of a tenth of its minimum.
func (s *scheduler) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(s.Int64N(int64(most-least)))).Round(least / 10)
}

func (s *scheduler) episode() episode {
	t := s.plan.topology
	first := s.fault(1 + s.IntN(t.size()))
	e := episode{pause: s.between(3*time.Second, 10*time.Second), faults: []soakFault{first}}
	if s.IntN(100) >= 35 || len(first.nodes) == t.size() {
		return e
	}
	node := 1 + s.IntN(t.size())
	if len(first.nodes) > 0 && s.IntN(2) == 0 { // a majority stays healthy
		zone := t.members(t.zone(first.nodes[0]))
		node = zone[s.IntN(len(zone))]
	}
	second := s.fault(node)
	second.offset = time.Duration(s.Int64N(int64(first.length))).Truncate(100 * time.Millisecond)
	if first.conflictsWith(&second) {
		s.deck = append(s.deck, second.kind)
		return e
	}
	e.faults = append(e.faults, second)
	return e
}

func (s *scheduler) fault(node int) soakFault {
	if len(s.deck) == 0 {
		s.deck = slices.Clone(soakDeck)
		s.Shuffle(len(s.deck), func(i, j int) { s.deck[i], s.deck[j] = s.deck[j], s.deck[i] })
		if i := slices.Index(s.deck, faultOutage); len(s.plan.episodes) == 0 { // even the shortest run has it
			s.deck[0], s.deck[i] = s.deck[i], s.deck[0]
		}
	}
	t := s.plan.topology
	f := soakFault{kind: s.deck[0], nodes: []int{node}, length: s.between(8*time.Second, 20*time.Second)}
	s.deck = s.deck[1:]
	if s.IntN(3) == 0 { // it may end during the failover
		f.length = s.between(500*time.Millisecond, 3*time.Second)
	}
	switch f.kind {
	case faultKill, faultPower, faultCut, faultUnplug:
		if s.IntN(2) == 0 {
			f.nodes = t.members(t.zone(node))
		}
	case faultCutOneWay, faultCutPair:
		f.peer = (node+s.IntN(t.size()-1))%t.size() + 1
	case faultDelay:
		f.delay = s.between(10*time.Millisecond, 150*time.Millisecond)
	case faultPacketLoss:
		f.loss = float64(2+s.IntN(29)) / 100
	case faultLargePackets:
		f.maxPacket, f.direction = 1000+100*s.IntN(5), []string{bothDirections, inbound, outbound}[s.IntN(3)]
	case faultPoorNetwork:
		f.nodes, f.delay, f.loss = nil, s.between(time.Millisecond, 15*time.Millisecond), 0.005
	case faultClock:
		f.nodes, f.clockNode, f.clockOffset = nil, node, clockSteps[s.IntN(len(clockSteps))]
		if s.IntN(2) == 0 {
			f.clockOffset = -f.clockOffset
		}
	case faultBriefPause, faultShortPause, faultLongPause:
		f.kind, f.length = faultPause, fixedPauses[f.kind]
	case faultOutage:
		f.kind, f.nodes, f.length = faultPower, firstNodes(t.size()), s.between(time.Second, 3*time.Second)
		if s.plan.unflushed {
			f.kind = faultKill
		}
	}
	return f
}

// conflictsWith reports whether two faults cannot overlap. They would control the same process or the same disk, make
// two clocks wrong, or discard the unflushed writes of more replicas than a topic is meant to survive.
func (f *soakFault) conflictsWith(other *soakFault) bool {
	sameNode := slices.ContainsFunc(f.nodes, func(n int) bool { return slices.Contains(other.nodes, n) })
	return f.losesUnflushedWrites() && other.losesUnflushedWrites() || f.kind == faultClock && other.kind == faultClock ||
		sameNode && f.resource() != "" && f.resource() == other.resource()
}

func (f *soakFault) losesUnflushedWrites() bool { return f.kind == faultPower || f.kind == faultVolume }

func (f *soakFault) resource() string {
	switch f.kind {
	case faultKill, faultTerm, faultPower, faultVolume, faultPause:
		return "process"
	case faultDiskStall, faultDiskSlow:
		return "disk"
	}
	return ""
}

// endsProcess reports whether the fault's nodes have to be started again.
func (f *soakFault) endsProcess() bool { return f.resource() == "process" && f.kind != faultPause }

// endings returns the faults that end a node's process, in order.
func (p *soakPlan) endings(node int) (faults []soakFault) {
	for _, e := range p.episodes {
		for _, f := range e.faults {
			if f.endsProcess() && slices.Contains(f.nodes, node) {
				faults = append(faults, f)
			}
		}
	}
	return faults
}

// String describes the fault for the schedule and for reports.
func (f *soakFault) String() string {
	parts := []string{f.kind}
	if len(f.nodes) == 1 {
		parts = append(parts, fmt.Sprint("node ", f.nodes[0]))
	} else if len(f.nodes) > 1 {
		parts = append(parts, "nodes "+strings.ReplaceAll(strings.Trim(fmt.Sprint(f.nodes), "[]"), " ", ","))
	}
	if f.kind == faultClock {
		parts = append(parts, fmt.Sprintf("node %d (by %v)", f.clockNode, f.clockOffset))
	}
	if f.peer > 0 {
		parts = append(parts, fmt.Sprint("from node ", f.peer))
	}
	if f.delay > 0 {
		parts = append(parts, fmt.Sprintf("(%v each way)", f.delay))
	}
	if f.loss > 0 {
		parts = append(parts, fmt.Sprintf("(%.1f%% loss)", 100*f.loss))
	}
	if f.maxPacket > 0 {
		parts = append(parts, fmt.Sprintf("(over %d bytes, %s)", f.maxPacket, f.direction))
	}
	return strings.Join(parts, " ") + " for " + f.length.String()
}

// describe returns the cluster and the schedule as lines of text.
func (p *soakPlan) describe() []string {
	lines := []string{fmt.Sprintf("Cluster: %v; event loops: %v; Kafka flushes each batch: %t; delay of each flush: %v",
		p.topology, p.eventLoops, !p.unflushed, p.flushDelay),
		"Schedule (restarts and recovering clients delay the later faults):"}
	var at time.Duration
	for _, e := range p.episodes {
		for _, f := range e.faults {
			lines = append(lines, fmt.Sprintf("  %7.1fs  %v", (at+e.pause+f.offset).Seconds(), &f))
		}
		at += e.length()
	}
	return lines
}
