package admin

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
)

// Health is how the cluster is, in the words of those who run it: what is wrong and where, what one
// more failure would stop or lose, and what to do next.
type Health struct {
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

	FailureTimeout FailureTimeout `json:"failure_timeout,omitzero"`
	Repairs        []Repair       `json:"repairs,omitempty"` // of nodes that are down

	Links []LinkStatus `json:"links,omitempty"`
	Role  *SiteRole    `json:"role,omitempty"` // on a standby or a fenced cluster

	Stranded []Stranded `json:"stranded,omitempty"` // need trine stream elect

	Causes     []Cause       `json:"causes"`               // faults of nodes that are still running
	Zones      []ZoneRisk    `json:"zones,omitempty"`      // if there are several
	Warnings   []Warning     `json:"warnings,omitempty"`   // about the layout, shovels and federation
	Unanswered []core.NodeID `json:"unanswered,omitempty"` // running nodes whose replicas are missing from this answer

	// Numbers of streams.
	lone       int // that should have more replicas, and have their latest messages on one
	oneZone    int // see core.Promise.OneZone
	unknown    int // in stateUnknown
	damaged    int
	outOfSpace int // read-only for that reason

	stalls        stalls
	pendingVoters []core.NodeID // running, and not metadata voters yet
	pendingVotes  int           // streams whose witness is running and does not vote yet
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

// syncWait is how long a status request waits for the latest metadata before it asks the other nodes.
const syncWait = 200 * time.Millisecond

// syncMetadata starts to fetch the latest metadata, and gives that a head start. With a healthy quorum, the
// answer to a request thus reflects all earlier changes.
func (s *side) syncMetadata(ctx context.Context) *pending[struct{}] {
	synced := start(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, front.Agreed(ctx, s.Cluster()) })
	headStart, cancel := context.WithTimeout(ctx, syncWait)
	defer cancel()
	_, _ = synced.await(headStart) // the caller looks at the result
	return synced
}

// health answers GET /health. ?names= limits the names in each list. ?streams= adds the streams with that
// prefix, and ?streams_up_to=N adds all of them if there are at most N.
func (a *Admin) health(c *side, r *http.Request) (any, error) {
	ctx, q := r.Context(), r.URL.Query()
	names, err := strconv.Atoi(cmp.Or(q.Get("names"), "5"))
	if err != nil || names < 1 {
		return nil, &core.Error{Op: "parse parameter", Name: "names", Kind: core.Invalid, Detail: "must be a positive integer"}
	}
	few, err := number(q, "streams_up_to", 0)
	if err != nil {
		return nil, err
	}
	details := a.startDetails(ctx)
	synced := c.syncMetadata(ctx)
	statuses := c.startLinkStatuses(ctx)
	said := c.gather(ctx, url.Values{}, c.Streams().List(""))
	_, syncErr := synced.await(ctx)
	h, all := c.judge(said, names)
	if q.Has("streams") || len(all) <= int(few) {
		h.Streams = slices.DeleteFunc(all, func(s Stream) bool { return !strings.HasPrefix(s.Name, q.Get("streams")) })
	}
	if syncErr != nil && !h.Old && !hasMetadataLeader(c.heard(said), said) {
		h.noMetadataLeader()
	}
	h.addLinks(statuses())
	parts := details()
	for i := range h.Nodes {
		h.Nodes[i].takeRoom(parts)
	}
	return h, nil
}

// judge sums up the cluster as it is now, with what the nodes said of their replicas.
func (s *side) judge(said *told, names int) (*Health, []Stream) {
	found, nodes := s.Streams().List(""), s.heard(said)
	all := s.describe(found, nodes, said)
	h := sum(nodes, found, all, said, names)
	h.Asked, h.FailureTimeout = s.Self().Node, failureTimeoutOf(s.Cluster())
	h.Repairs = repairsOf(s.Cluster(), nodes, found, time.Now())
	h.Warnings = append(h.Warnings, s.transfers.warnings()...)
	return h, all
}

// sum judges from what was gathered. said may be nil.
func sum(nodes []core.NodeInfo, found []*core.Stream, all []Stream, said *told, names int) *Health {
	o, now := forecast.NewSurveyedOutlook(nodes, said.leader), time.Now()
	h := &Health{Verdict: OK, Reasons: []Reason{}, At: core.Stamp(now.UnixMilli()), Old: !o.Majority(), Look: []Look{},
		Next: []string{}, Causes: joinZoneCuts(causesOf(nodes, now), nodes), Unanswered: said.unanswered()}
	for _, n := range describeNodes(nodes) {
		h.Nodes = append(h.Nodes, NodeHealth{Node: n})
	}
	l := newLooks(o, nodes)
	for i, st := range found {
		is := &all[i]
		h.count(is)
		l.add(st, is)
		h.stalls.addStream(is)
		h.pendingVotes += one(o.Alive(st.Witness.Disk) && !st.Witness.InSync)
		h.damaged += one(is.damage() != "")
		h.unknown += one(is.Promise.State == stateUnknown)
		h.oneZone += one(is.verdict.OneZone && is.verdict.Now != forecast.Stopped && is.distant == "")
		h.outOfSpace += one(is.verdict.Now == forecast.ReadOnly && o.OutOfSpace(st))
	}
	h.Look = l.lines(names)
	h.Counts = l.counts
	h.Counts.Streams = len(found)
	h.Zones, h.Warnings = zoneRisks(o, nodes, found, said, names), layoutWarnings(nodes, found)
	h.pendingVoters = pendingVoters(nodes)
	h.stalls.addMetadata(o.Metadata())
	h.reasons(l)
	h.findStranded(nodes, found, all)
	h.steps(nodes)
	return h
}

// count adds a stream's copies to the nodes that have them.
func (h *Health) count(s *Stream) {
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
	if len(s.Members) > 1 && alone && s.Promise.State != stateDown && s.distant == "" {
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
				if m.Committed != nil {
					n.BehindRecords += most - *m.Committed
				}
			}
		}
	}
}

func (h *Health) self() core.NodeID {
	for _, n := range h.Nodes {
		if n.Self {
			return n.Node.Node
		}
	}
	return 0
}

// away lists the nodes in any of some states.
func (h *Health) away(states ...string) (ns []core.NodeID) {
	for _, n := range h.Nodes {
		if slices.Contains(states, n.State) {
			ns = append(ns, n.Node.Node)
		}
	}
	return ns
}

func isAre(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

// listed writes "node 2", or "nodes 2, 3 and 5".
func listed(what string, ns []core.NodeID) string {
	texts := make([]string, len(ns))
	for i, n := range ns {
		texts[i] = strconv.Itoa(int(n))
	}
	if len(texts) == 1 {
		return what + " " + texts[0]
	}
	last := len(texts) - 1
	return what + "s " + strings.Join(texts[:last], ", ") + " and " + texts[last]
}
