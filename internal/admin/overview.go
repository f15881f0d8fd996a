package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/background"
)

// Overview is how all is at a glance. Who does not monitor is told of his own queues and topics alone.
type Overview struct {
	Cluster string                         `json:"cluster,omitempty"` // its name
	Version int                            `json:"version"`           // the cluster's
	Release string                         `json:"release,omitempty"`
	Node    core.NodeID                    `json:"node"` // that was asked
	At      int64                          `json:"at"`
	Verdict string                         `json:"verdict"`
	Old     bool                           `json:"old,omitempty"` // the node cannot reach a majority: the figures are what it knew last
	Reasons []health.Reason                `json:"reasons"`
	Nodes   []NodeState                    `json:"nodes"`
	Counts  map[string]int                 `json:"counts"` // objects by the state of their promise
	Totals  map[sharing.Protocol]*OneTotal `json:"totals"`
	History []monitor.Moment               `json:"history,omitempty"`
	Look    []monitor.Look                 `json:"look"`
	Outages []monitor.Look                 `json:"outages,omitempty"`     // the first queues and topics that are down
	Refused *int                           `json:"refused_10m,omitempty"` // clients, within ten minutes

	Addresses map[string]string `json:"addresses,omitempty"` // that the asked node advertises
	Next      []string          `json:"next,omitempty"`      // as in health.Report

	Causes     []health.Cause   `json:"causes,omitempty"`
	Repairs    []health.Repair  `json:"repairs,omitempty"`
	Zones      []string         `json:"zones,omitempty"` // if there are several
	Warnings   []health.Warning `json:"warnings,omitempty"`
	Unanswered []core.NodeID    `json:"unanswered,omitempty"` // running nodes whose figures are missing
	Missing    []string         `json:"missing,omitempty"`    // parts that were not ready in time: objects, clients, look, history, refused_10m

	Waiting      []health.Waiting `json:"waiting,omitempty"`
	WaitingCount int              `json:"waiting_count,omitempty"`
	RecentLoss   string           `json:"recent_loss,omitempty"`
}

// NodeState is one node in short.
type NodeState struct {
	Node  core.NodeID `json:"node"`
	State string      `json:"state"`
	Since core.Stamp  `json:"since,omitempty"`
}

// OneTotal is that of one protocol's queues, topics and clients.
type OneTotal struct {
	Objects int      `json:"objects"`
	Waiting *int64   `json:"waiting,omitempty"` // in queues
	In      *float64 `json:"in,omitempty"`
	Out     *float64 `json:"out,omitempty"`
	Clients *int     `json:"clients,omitempty"` // connections
	// DistinctClients counts all connections of a Kafka or RocketMQ client as one, as the merged list of clients does.
	DistinctClients int `json:"distinct_clients,omitempty"`
}

// refusedFor is the time of which Overview counts refusals, unsure what it says where the nodes cannot agree.
const (
	refusedFor = 10 * time.Minute
	unsure     = "unknown"
)

// overviewGrace is the time that the overview has after health.StatusWait, to sum up what arrived.
const overviewGrace = 400 * time.Millisecond

// overview answers GET /overview. Its parts are gathered concurrently; one that is late is named in Missing,
// and continues in the background so that the next request finds it cached.
func (a *Admin) overview(r *httpjson.Request, _ httpjson.None) (*Overview, error) {
	c, v := a.viewer(r)
	ctx, cancel := context.WithTimeout(r.Context(), health.StatusWait(len(c.Streams().List("")))+overviewGrace)
	defer cancel()
	synced := await.SyncMetadata(ctx, c.Cluster())
	objects, clients, summary := await.Detach(c.survey.Objects), await.Detach(c.survey.Clients), c.health.StartSummary()
	looks := await.Detach(func(ctx context.Context) ([]monitor.Look, error) { return c.survey.Look(ctx, v, a.queues) })
	var history *await.Call[[]monitor.Moment]
	var refused *await.Call[int]
	if v.Monitors() {
		history = await.Detach(c.survey.History)
		refused = await.Detach(func(ctx context.Context) (int, error) {
			return a.refusals(ctx, c, front.Time(c.Cluster()).Add(-refusedFor)), nil
		})
	}
	o := &Overview{Version: c.Cluster().Version(), Node: c.Self().Node, At: front.Time(c.Cluster()).UnixMilli(), Reasons: []health.Reason{},
		Counts: map[string]int{"ok": 0, "single": 0, "at_risk": 0, "down": 0, "unknown": 0}, Totals: map[sharing.Protocol]*OneTotal{}}
	if a.queues != nil {
		o.Cluster = a.queues.ClusterName()
	}
	o.total(part(ctx, o, "objects", objects), v)
	o.clients(part(ctx, o, "clients", clients).Items, v)
	o.Look = append([]monitor.Look{}, part(ctx, o, "look", looks)...)
	_, alone := synced.Result(ctx)
	h := summary(ctx, alone == nil)
	if o.Verdict, o.Old = h.Verdict, alone != nil; o.Old && o.Verdict != health.Critical {
		o.Verdict = unsure
	}
	o.nodes(c.Cluster().Nodes())
	for i := range h.Zones {
		if name := h.Zones[i].Zone; name != "" {
			o.Zones = append(o.Zones, name)
		}
	}
	if o.Unanswered = h.Unanswered; !v.Monitors() {
		return o, nil
	}
	o.Reasons, o.Causes, o.Warnings, o.Repairs = h.Reasons, h.Causes, h.Warnings, h.Repairs
	o.Waiting, o.WaitingCount, o.RecentLoss, o.Next = h.Waiting, h.WaitingCount, h.RecentLoss, h.Next
	for _, cause := range slices.Backward(h.Causes) {
		if remedy, name := cause.Remedy(), fmt.Sprint(cause.Node); slices.Contains(h.Next, remedy) &&
			!slices.ContainsFunc(o.Look, func(l monitor.Look) bool { return l.Kind == "node" && l.Name == name }) {
			o.Look = slices.Insert(o.Look, 0, monitor.Look{Kind: "node", Name: name, Why: remedy})
		}
	}
	o.History = part(ctx, o, "history", history)
	if n := part(ctx, o, "refused_10m", refused); !slices.Contains(o.Missing, "refused_10m") {
		o.Refused = &n
	}
	return o, nil
}

// part returns one part of the overview, or its zero value after adding its name to Missing.
func part[T any](ctx context.Context, o *Overview, name string, p *await.Call[T]) T {
	v, err := p.Result(ctx)
	if err != nil {
		o.Missing = append(o.Missing, name)
	}
	return v
}

// total counts the objects that a user sees.
func (o *Overview) total(all []*monitor.Object, v *monitor.Viewer) {
	for _, p := range interop.All() {
		o.Totals[p.Protocol] = &OneTotal{}
	}
	for _, one := range background.All(all) {
		if one.Internal || !v.Sees(one.Protocol, one.VHost, one.Name) {
			continue
		}
		o.Counts[one.Promise.State]++
		t := o.Totals[one.Protocol]
		t.Objects++
		plus(&t.Waiting, one.Waiting)
		plus(&t.In, one.In)
		plus(&t.Out, one.Out)
	}
	o.Outages = monitor.Outages(all, v)
	for _, t := range o.Totals {
		for _, sum := range []*float64{t.In, t.Out} {
			if sum != nil {
				*sum = math.Round(*sum*100) / 100
			}
		}
	}
}

// plus adds what is known.
func plus[N int64 | float64](to **N, n *N) {
	if n == nil {
		return
	}
	s := *n
	if *to != nil {
		s += **to
	}
	*to = &s
}

// clients counts the connections that a user sees.
func (o *Overview) clients(all []monitor.Client, v *monitor.Viewer) {
	var visible []*monitor.Client
	for i := range all {
		if one := &all[i]; v.SeesClient(one) && o.Totals[one.Protocol] != nil {
			visible = append(visible, one)
		}
	}
	for _, one := range monitor.MergeConnections(visible) {
		t := o.Totals[one.Protocol]
		t.Clients = cmp.Or(t.Clients, new(int))
		*t.Clients += max(1, len(one.Connections))
		t.DistinctClients++
	}
}

// nodes lists them, and those that need a look.
func (o *Overview) nodes(all []core.NodeInfo) {
	for i := range all {
		n := &all[i]
		s := NodeState{n.Node, health.NodeState(n), n.Since}
		o.Nodes = append(o.Nodes, s)
		if n.Self {
			o.Release, o.Addresses = n.Release, n.Addresses
		}
		why := ""
		switch {
		case n.Cramped:
			why = "low disk space: writes that would be stored only on this node are rejected"
		case n.Suspended:
			why = "the node is not responding"
		case s.State == "dead" || s.State == "silent":
			why = "the node is " + health.StateLabel(s.State)
		default:
			continue
		}
		o.Look = append([]monitor.Look{{Kind: "node", Name: strconv.Itoa(int(n.Node)), Why: why, Since: int64(n.Since)}}, o.Look...)
	}
	slices.SortFunc(o.Nodes, func(a, b NodeState) int { return cmp.Compare(a.Node, b.Node) })
}
