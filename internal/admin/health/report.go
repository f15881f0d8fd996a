package health

import (
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/util/background"
	"trine/internal/util/english"
)

// Report is the cluster's health: what is wrong and where, what one more failure would stop or lose, and what to
// do next.
type Report struct {
	Verdict string       `json:"verdict"` // ok, degraded or critical
	Reasons []Reason     `json:"reasons"` // the worst first; none: all is well
	Asked   core.NodeID  `json:"asked"`
	At      core.Stamp   `json:"at"`
	Old     bool         `json:"old"` // the asked node hears no majority: the rest is what it knew last
	Nodes   []NodeHealth `json:"nodes"`
	Counts  Counts       `json:"counts"`
	Look    []Look       `json:"look"` // queues and topics that do not survive any failure, the worst first
	Next    []string     `json:"next"` // steps for an operator
	Streams []Stream     `json:"streams,omitempty"`

	LastBackup     core.Stamp     `json:"last_backup,omitempty"` // the start of the last complete one
	FailureTimeout FailureTimeout `json:"failure_timeout,omitzero"`
	Repairs        []Repair       `json:"repairs,omitempty"` // of nodes that are down

	Suggestion string `json:"suggestion,omitempty"` // if data depends on one node only because of the default number of replicas

	Links []LinkStatus `json:"links,omitempty"`
	Role  *SiteRole    `json:"role,omitempty"` // on a standby or a fenced cluster

	Stranded []Stranded `json:"stranded,omitempty"` // need trine stream elect

	Waiting      []Waiting `json:"waiting,omitempty"` // the first of WaitingCount
	WaitingCount int       `json:"waiting_count,omitempty"`
	RecentLoss   string    `json:"recent_loss,omitempty"` // of acknowledged messages, within the last hour

	Causes     []Cause       `json:"causes"`               // faults of nodes that are still running
	Zones      []ZoneRisk    `json:"zones,omitempty"`      // if there are several
	Bucket     *BucketRisk   `json:"bucket,omitempty"`     // if any stream uses tiered storage
	Warnings   []Warning     `json:"warnings,omitempty"`   // about the layout, shovels and federation
	Unanswered []core.NodeID `json:"unanswered,omitempty"` // running nodes whose replicas are missing from this answer

	// Numbers of streams.
	lone       int // that should have more replicas, and have their latest messages on one
	oneZone    int // see core.Promise.OneZone
	unknown    int // in stateUnknown
	damaged    int
	outOfSpace int // read-only for that reason

	stalls        stalls
	uncommitted   map[core.StreamID]bool // streams that commit nothing, for another reason than disk space
	pendingVoters []core.NodeID          // running, and not metadata voters yet
	pendingVotes  int                    // streams whose witness is running and does not vote yet
}

// The verdicts. What is meant to survive a failure and does not serve is critical; what waits for
// the one node that it is on does what its mode promises.
const (
	OK       = "ok"
	Degraded = "degraded"
	Critical = "critical"
)

// Reason is one thing that is wrong.
type Reason struct {
	Kind    string `json:"kind"` // see docs/reference/API.md
	Count   int    `json:"count"`
	Because string `json:"because"`
}

// NodeHealth is a node with what it has of streams.
type NodeHealth struct {
	Node
	Led           int         `json:"streams_led"`
	Copies        int         `json:"copies"`
	Behind        int         `json:"copies_behind"` // that lack something for long, or are not in sync
	BehindRecords core.Offset `json:"records_behind"`
	BehindMs      int64       `json:"behind_ms"` // the most that one of them is behind
	Tier          *NodeTier   `json:"tier,omitempty"`

	lacksSpace int64 // the most additional free space for which one of its partial replicas waits
}

// Counts are queues, streams and topics that clients made; a topic is as its worst part is.
type Counts struct {
	All      int `json:"all"`
	Survive  int `json:"survive"` // the failure of any node
	Single   int `json:"single"`  // do not, as their mode has it
	AtRisk   int `json:"at_risk"` // do not, though it could
	ReadOnly int `json:"read_only"`
	Down     int `json:"down"`
	Damaged  int `json:"damaged"` // serve, and have lost something
	Unknown  int `json:"unknown"` // serve, and it is not known what they survive
	Streams  int `json:"streams"` // all parts, and the broker's own

	Unreachable int `json:"unreachable"` // their leader has not failed, and the asked node does not hear it
}

// sum judges from what was gathered. said may be nil.
func sum(clock core.Now, self core.NodeID, nodes []core.NodeInfo, found []*core.Stream, said *told, names int) *Report {
	o, now := said.outlook(nodes), time.UnixMilli(int64(clock.Wall))
	h := &Report{Verdict: OK, Reasons: []Reason{}, At: clock.Wall, Old: !o.Majority(), Look: []Look{},
		Next: []string{}, Causes: joinZoneCuts(causesOf(nodes, now), nodes), Unanswered: said.unanswered(),
		uncommitted: map[core.StreamID]bool{}}
	for _, n := range describeNodes(nodes, now) {
		h.Nodes = append(h.Nodes, NodeHealth{Node: n})
	}
	l, a, is := newLooks(o, nodes, now), newAssessor(self, nodes, said), new(Stream)
	for _, st := range background.All(found) {
		a.assess(is, st)
		if s, ok := stranded(st, is, nodes); ok && !h.Old {
			h.Stranded = append(h.Stranded, s)
		}
		h.addWaiting(o, st, is, names)
		h.count(is)
		l.add(st, is)
		h.stalls.addStream(is)
		h.pendingVotes += one(o.Alive(st.Witness.Disk) && !st.Witness.InSync)
		if now := is.verdict.Now; now != forecast.Serving && (now != forecast.ReadOnly || !o.OutOfSpace(st) || st.BelowMinInSync()) {
			h.uncommitted[st.ID] = true
		}
		h.damaged += one(is.damage() != "")
		h.unknown += one(is.Promise.State == stateUnknown)
		h.oneZone += one(is.verdict.OneZone && is.verdict.Now != forecast.Stopped && is.distant == "")
		h.outOfSpace += one(is.verdict.Now == forecast.ReadOnly && o.OutOfSpace(st))
	}
	h.Look = l.lines(names)
	h.Counts = l.counts
	h.Counts.Streams = len(found)
	h.Zones, h.Warnings = zoneRisks(o, nodes, found, said, names), layoutWarnings(nodes, found)
	h.Warnings = slices.Concat(h.Warnings, clockWarnings(clock), drainWarnings(nodes), limitWarnings(nodes))
	h.pendingVoters = pendingVoters(nodes)
	h.stalls.addMetadata(o.Metadata())
	h.reasons(l)
	h.addStrandedStep(found)
	h.addReplicationStep(l.reduced)
	h.steps(nodes, found)
	h.addOutages(said)
	return h
}

// count adds a stream's copies to the nodes that have them.
func (h *Report) count(s *Stream) {
	most, alive := core.Offset(0), 0
	for i := range s.Members {
		m := &s.Members[i]
		if m.Committed != nil {
			most = max(most, *m.Committed)
		}
		if m.Alive {
			alive++
		}
	}
	alone := alive == 1 || s.verdict.Current == 1 && s.verdict.Loses == forecast.LosesLatest
	if len(s.Members) > 1 && alone && s.Leader != 0 && s.Promise.State != stateDown && s.distant == "" {
		h.lone++
	}
	for i := range h.Nodes {
		n := &h.Nodes[i]
		if s.Leader == n.Node.Node {
			n.Led++
		}
		for k := range s.Members {
			m := &s.Members[k]
			if m.Node != n.Node.Node {
				continue
			}
			if n.Copies++; m.late() {
				n.Behind++
				n.BehindMs = max(n.BehindMs, m.BehindMs)
				n.BehindRecords += m.recordsBehind(most)
				n.noteRebuild(m)
			}
		}
	}
}

func (h *Report) self() core.NodeID {
	for _, n := range h.Nodes {
		if n.Self {
			return n.Node.Node
		}
	}
	return 0
}

// away lists the nodes in any of some states.
func (h *Report) away(states ...string) (ns []core.NodeID) {
	for _, n := range h.Nodes {
		if slices.Contains(states, n.State) {
			ns = append(ns, n.Node.Node)
		}
	}
	return ns
}

// nodesAre returns a text such as "node 2 is down" or "nodes 2 and 3 are down".
func nodesAre(ids []core.NodeID, state string) string {
	return english.Nodes(ids) + english.Plural(len(ids), " is ", " are ") + state
}

func one(is bool) int {
	if is {
		return 1
	}
	return 0
}
