package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// Drain is a request to move everything off a node, or to cancel that.
type Drain struct {
	Node        core.NodeID `json:"node" required:"true" minimum:"1"`
	Back        bool        `json:"back,omitempty" doc:"cancel the drain"`
	FewerCopies bool        `json:"fewer_copies,omitempty" doc:"drop the replicas that no other node can take"`
}

// Remove is a request to end a node's membership.
type Remove struct {
	Node  core.NodeID `json:"node" required:"true" minimum:"1"`
	Force bool        `json:"force,omitempty" doc:"accept a loss of data"`
}

// Leaving is what of a node is left.
type Leaving struct {
	Node   core.NodeID `json:"node"`
	State  string      `json:"state"`
	Copies int         `json:"copies"` // streams that have a copy there
	Leads  int         `json:"leads"`  // of these, those that it leads
	Moving int         `json:"moving"` // of these, those that are on their way
	Held   int         `json:"held"`   // of these, those that cannot leave
	Votes  int         `json:"votes"`  // groups that wait for its vote yet, the catalog among them
	Bytes  int64       `json:"bytes"`  // on its disk, if it is there; else 0
	Stuck  []Stuck     `json:"stuck"`  // streams that cannot leave, core.StuckMost at most
	Empty  bool        `json:"empty"`  // it may be stopped and removed: nobody needs it

	SafeToStop bool `json:"safe_to_stop" doc:"the node is being drained, leads nothing, and everything stays available without it"`
}

// Stuck is a stream whose copy cannot leave a node.
type Stuck struct {
	Stream string `json:"stream"`
	Label  string `json:"label,omitempty"` // what clients call it
	Why    string `json:"why"`
}

// member gives a node that was asked about; one that was removed, too.
func (s *side) member(id core.NodeID) (core.NodeInfo, front.Members, error) {
	ms := s.Members()
	for _, n := range ms.All() {
		if n.Node == id {
			return n, ms, nil
		}
	}
	return core.NodeInfo{}, nil, &core.Error{Op: "find node", Name: fmt.Sprint(id), Kind: core.NotExist}
}

func (a *Admin) planDrain(r *httpjson.Request, _ httpjson.None, d Drain) (*operation.Op[*Leaving], error) {
	c := a.side.Load()
	drain := core.Operation{Drain: &core.Draining{Node: d.Node, Back: d.Back, Fewer: d.FewerCopies}}
	if err := await.Try(r.Context(), c.Members(), core.Trial{Operation: drain}); err != nil {
		return nil, err
	}
	n, _, err := c.member(d.Node)
	if err != nil {
		return nil, err
	}
	var changes []operation.Change
	change := operation.Change{Action: operation.Run, Kind: "node", Name: fmt.Sprint(d.Node)}
	if streams := c.streamsOn(d.Node); !d.Back {
		change.Text = fmt.Sprintf("Drain node %d, which has %s", d.Node, english.Count(len(streams), "replica"))
		if d.FewerCopies {
			change.Replicas = c.withoutOtherHost(streams, d.Node)
		}
		changes = append(changes, change)
	} else if n.Draining {
		change.Text = fmt.Sprintf("Return node %d to service", d.Node)
		changes = append(changes, change)
	}
	return operation.Single(func(ctx context.Context) (*Leaving, error) {
		if err := await.Operate(ctx, c.Members(), drain); err != nil {
			return nil, err
		}
		return c.leaving(ctx, d.Node, false)
	}, changes...), nil
}

// streamsOn returns the streams that have a replica on a node.
func (s *side) streamsOn(id core.NodeID) []*core.Stream {
	return slices.DeleteFunc(slices.Clone(s.Streams().List("")), func(st *core.Stream) bool { return st.MemberOn(id) < 0 })
}

// withoutOtherHost counts the streams whose replica on a node no other node can take.
func (s *side) withoutOtherHost(streams []*core.Stream, id core.NodeID) (count int) {
	nodes := s.Cluster().Nodes()
	for _, st := range streams {
		if len(st.Members) > 1 && !slices.ContainsFunc(nodes, func(n core.NodeInfo) bool {
			return n.Node != id && n.Alive && !n.Draining && !n.Witness && st.MemberOn(n.Node) < 0
		}) {
			count++
		}
	}
	return count
}

type leavingQuery struct {
	Node core.NodeID `query:"node" required:"true"`
	Here bool        `query:"here" hidden:"true"`
}

func (a *Admin) leaving(r *httpjson.Request, q leavingQuery) (*Leaving, error) {
	return a.side.Load().leaving(r.Context(), q.Node, q.Here)
}

// leaving says what is left on a node: as this one knows it, or as all do.
func (s *side) leaving(ctx context.Context, id core.NodeID, here bool) (*Leaving, error) {
	if err := synced(ctx, s.Cluster()); err != nil {
		return nil, err
	}
	n, ms, err := s.member(id)
	if err != nil {
		return nil, err
	}
	l, err := front.Await(ctx, func(done func(core.Leaving, error)) { ms.Leaving(id, done) })
	if err != nil {
		return nil, err
	}
	out := &Leaving{Node: id, State: health.NodeState(&n), Copies: l.Copies, Leads: l.Leads, Moving: l.Moving, Held: l.Held,
		Votes: l.Counts, Bytes: l.Bytes, Stuck: []Stuck{}}
	for _, k := range l.Stuck {
		stuck := Stuck{Stream: k.Stream, Why: k.Why}
		if st := s.Streams().Lookup(k.Stream); st != nil {
			stuck.Label = health.Label(st)
		}
		out.Stuck = append(out.Stuck, stuck)
	}
	all := true
	if !here {
		all = s.askLeaving(ctx, id, out)
	}
	out.Empty = all && out.Copies == 0 && out.Votes == 0 && !l.Votes
	if l.Votes {
		out.Votes++
	}
	out.SafeToStop = out.Empty || !here && n.Draining && out.Leads == 0 && out.Moving == 0 && s.servesWithout(ctx, id)
	return out, nil
}

// servesWithout reports whether the failure of a node is known to stop neither the metadata nor a queue or topic.
func (s *side) servesWithout(ctx context.Context, id core.NodeID) bool {
	risk, err := s.health.Risk(ctx, fmt.Sprint(id), nil, 0, func(sharing.Protocol, string, string) bool { return true })
	return err == nil && risk.StopsCount == 0 && risk.UnknownCount == 0 && !risk.MetadataStops
}

// askLeaving asks every living node which groups there still count a node; false: one does not say.
func (s *side) askLeaving(ctx context.Context, id core.NodeID, out *Leaving) bool {
	all, path := true, fmt.Sprintf("/api/trine/v1/nodes/leaving?node=%d&here=1", id)
	for _, p := range monitor.FanOut(ctx, s.Cluster(), func(n *core.NodeInfo) bool { return !n.Self && n.Alive },
		func(n core.NodeInfo) (Leaving, error) {
			return monitor.Decode[Leaving](s.nodes.Ask(ctx, n, http.MethodGet, path))
		}) {
		all = all && p.Err == nil
		out.Votes, out.Bytes = max(out.Votes, p.V.Votes), max(out.Bytes, p.V.Bytes)
	}
	return all
}

// ReportRemoval says that this node has stopped because it was removed from the cluster.
func (a *Admin) ReportRemoval() { a.reportRemoval() }

func (a *Admin) planRemoval(r *httpjson.Request, _ httpjson.None, m Remove) (*operation.Op[*Leaving], error) {
	c := a.side.Load()
	l, err := c.leaving(r.Context(), m.Node, false)
	switch {
	case err != nil:
		return nil, err
	case l.State == "removed":
		return &operation.Op[*Leaving]{Result: l}, nil
	case !m.Force && !l.Empty:
		return nil, &core.Error{Op: "remove node", Name: fmt.Sprint(m.Node), Kind: core.Unavailable, Err: l.needed()}
	}
	changes := []operation.Change{{Action: operation.Delete, Kind: "node", Name: fmt.Sprint(m.Node),
		Text: fmt.Sprintf("Remove node %d permanently", m.Node)}}
	for _, st := range c.streamsOn(m.Node) {
		if len(st.Members) > 1 {
			changes[0].Replicas++
		}
		if !slices.ContainsFunc(st.Members, func(other core.Member) bool { return other.InSync && other.Node != m.Node }) {
			changes = append(changes, operation.Change{Action: operation.Run, Kind: streamKind, Name: st.Name, Uncounted: true,
				Text: fmt.Sprintf("Discard the only in-sync replica of %q", st.Name)})
		}
	}
	return operation.Single(func(ctx context.Context) (*Leaving, error) { return a.remove(ctx, c, m) }, changes...), nil
}

func (a *Admin) remove(ctx context.Context, c *side, m Remove) (l *Leaving, err error) {
	// A node stops as soon as it learns of its own removal, and then completes no further call.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.removed, cancel)()
	err = await.Operate(ctx, c.Members(), core.Operation{Remove: &core.Removal{Node: m.Node, Force: m.Force}})
	if err == nil || core.KindOf(err) == core.NotExist { // a concurrent request may have removed it
		l, err = c.leaving(ctx, m.Node, false)
	}
	if m.Node == c.Self().Node && a.removed.Err() != nil {
		return &Leaving{Node: m.Node, State: "removed", Stuck: []Stuck{}, Empty: true}, nil
	}
	return l, err
}

// needed says why a node cannot be removed yet.
func (l *Leaving) needed() error {
	if l.Copies == 0 {
		return errors.New("the node is still a voter in some replication groups; retry shortly")
	}
	return fmt.Errorf("the node still has replicas (%d); run trine node drain %d first", l.Copies, l.Node)
}
