package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/monitor"
)

// Drain asks that everything leaves a node, or no longer.
type Drain struct {
	Node        core.NodeID `json:"node"`
	Back        bool        `json:"back,omitempty"`         // it is used again
	FewerCopies bool        `json:"fewer_copies,omitempty"` // also where no other node can take a copy
}

// Remove asks that a node is a member no longer.
type Remove struct {
	Node  core.NodeID `json:"node"`
	Force bool        `json:"force,omitempty"` // also where data is lost with it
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
}

// Stuck is a stream whose copy cannot leave a node.
type Stuck struct {
	Stream string `json:"stream"`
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

func (a *Admin) drain(c *side, r *http.Request, d Drain) (any, error) {
	err := await.Operate(r.Context(), c.Members(), core.Operation{Drain: &core.Draining{Node: d.Node, Back: d.Back, Fewer: d.FewerCopies}})
	if err != nil {
		return nil, err
	}
	return c.leaving(r.Context(), d.Node, false)
}

func (a *Admin) leaving(c *side, r *http.Request) (any, error) {
	id, err := strconv.ParseInt(r.URL.Query().Get("node"), 10, 32)
	if err != nil {
		return nil, &core.Error{Op: "find node", Kind: core.Invalid, Detail: "the node parameter is required and must be a node ID"}
	}
	return c.leaving(r.Context(), core.NodeID(id), r.URL.Query().Get("here") != "")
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
		out.Stuck = append(out.Stuck, Stuck(k))
	}
	all := true
	if !here {
		all = s.askLeaving(ctx, id, out)
	}
	out.Empty = all && out.Copies == 0 && out.Votes == 0 && !l.Votes
	if l.Votes {
		out.Votes++
	}
	return out, nil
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

func (a *Admin) remove(c *side, r *http.Request, m Remove) (any, error) {
	if m.Node != c.Self().Node {
		return c.remove(r.Context(), m)
	}
	// A node stops as soon as it learns of its own removal, and then completes no further call.
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.removed, cancel)()
	l, err := c.remove(ctx, m)
	if a.removed.Err() != nil {
		return &Leaving{Node: m.Node, State: "removed", Stuck: []Stuck{}, Empty: true}, nil
	}
	return l, err
}

func (s *side) remove(ctx context.Context, m Remove) (*Leaving, error) {
	l, err := s.leaving(ctx, m.Node, false)
	if err != nil {
		return nil, err
	}
	if !m.Force && !l.Empty && l.State != "removed" {
		return nil, &core.Error{Op: "remove node", Name: fmt.Sprint(m.Node), Kind: core.Unavailable, Err: l.needed()}
	}
	if l.State != "removed" {
		err = await.Operate(ctx, s.Members(), core.Operation{Remove: &core.Removal{Node: m.Node, Force: m.Force}})
	}
	if err != nil && core.KindOf(err) != core.NotExist { // a concurrent request may have removed it
		return nil, err
	}
	return s.leaving(ctx, m.Node, false)
}

// needed says why a node cannot be removed yet.
func (l *Leaving) needed() error {
	if l.Copies == 0 {
		return errors.New("the node is still a voter in some replication groups; retry shortly")
	}
	return fmt.Errorf("the node still has replicas (%d); run trine node drain %d first", l.Copies, l.Node)
}
