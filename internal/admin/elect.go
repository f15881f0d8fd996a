package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/ctxtime"
)

// Elect names the node whose copy of a stream shall lead, whatever it lacks.
type Elect struct {
	Node   core.NodeID `json:"node,omitempty" minimum:"0" doc:"in the mode majority, the default is the node with the longest log"`
	Force  bool        `json:"force,omitempty" doc:"in the mode majority, elect it even if other replicas may return or have more messages"`
	DryRun bool        `json:"dry_run,omitempty" doc:"change nothing, and in the mode majority return remains"`
}

// Elected is a stream that an operator gave a leader.
type Elected struct {
	health.Stream
	Remains *Remains `json:"remains,omitempty"` // of mode majority: with what it goes on
}

// Remains is what one node's copy has of a stream that has lost its majority.
type Remains struct {
	Node       core.NodeID   `json:"node"`
	CompleteTo core.Offset   `json:"complete_to"` // all that was confirmed below this offset is there
	End        core.Offset   `json:"end"`         // the offset behind the last message that is there
	Leader     core.NodeID   `json:"leader"`      // 0: nobody leads
	Votes      int           `json:"votes"`       // of the group, with this copy's
	Living     []core.NodeID `json:"living"`      // of the others that vote, those whose nodes live
	Away       []core.NodeID `json:"away"`        // and those whose nodes may come back
	Refused    string        `json:"refused"`     // why it may not go on; "": it may

	Epoch core.Epoch `json:"epoch"` // of its last entry
	Index core.Index `json:"index"`
	Part  bool       `json:"partly,omitempty"` // it has not got all of the stream yet
}

func (a *Admin) planElection(r *httpjson.Request, q streamQuery, ask Elect) (*operation.Op[Elected], error) {
	c := a.side.Load()
	s, err := lookup(r.Context(), c, q.Name)
	if err != nil {
		return nil, err
	}
	var remains *Remains
	elect := core.Operation{Elect: &core.Elect{Stream: s.Name, Node: ask.Node}}
	switch {
	case s.Policy.Raft():
		if remains, err = c.chooseRemains(r.Context(), s, &ask); err == nil {
			ask.Node = remains.Node
		}
	case ask.DryRun:
	case ask.Node == 0:
		err = core.Fail("elect leader", core.Invalid, "specify the node whose replica should become leader")
	default:
		err = c.explainElection(elect.Elect, await.Try(r.Context(), c.Members(), core.Trial{Operation: elect}))
	}
	if err != nil {
		return nil, err
	}
	if ask.DryRun {
		return &operation.Op[Elected]{Result: Elected{c.health.DescribeStream(r.Context(), s), remains}}, nil
	}
	op := operation.Single(func(ctx context.Context) (_ Elected, err error) {
		if remains != nil {
			err = c.electAlone(ctx, s, &ask)
		} else {
			err = c.explainElection(elect.Elect, await.Operate(ctx, c.Members(), elect))
		}
		described, err := c.describeChanged(ctx, s, err)
		return Elected{described, remains}, err
	}, operation.Change{Action: operation.Run, Kind: streamKind, Name: s.Name, Uncounted: s.Leader != ask.Node,
		Text: fmt.Sprintf("Make the replica on node %d the leader of %q", ask.Node, s.Name)})
	if remains != nil {
		op.Warn("the replica on node %d has all confirmed messages below offset %d, and its log ends at offset %d; messages that "+
			"other replicas confirmed at offset %[2]d or later may be lost", remains.Node, remains.CompleteTo, remains.End)
	}
	return op, nil
}

// explainElection replaces the disk with its node in the error of an election in a leader-follower stream.
func (s *side) explainElection(e *core.Elect, err error) error {
	name, id := e.Stream, e.Node
	if core.KindOf(err) != core.Unavailable {
		return err
	}
	nodes, state := s.Cluster().Nodes(), "down"
	switch i := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Node == id }); {
	case i < 0:
		state = "not a cluster member"
	case nodes[i].Alive:
		return err
	}
	return &core.Error{Op: "elect leader", Name: name, Kind: core.Unavailable, Detail: fmt.Sprintf("node %d is %s", id, state)}
}

// chooseRemains returns the replica of a Raft group that would continue without the others.
func (s *side) chooseRemains(ctx context.Context, st *core.Stream, ask *Elect) (*Remains, error) {
	refused := func(k core.Kind, format string, args ...any) error {
		return &core.Error{Op: "elect leader", Name: st.Name, Kind: k, Detail: fmt.Sprintf(format, args...)}
	}
	all := s.remains(ctx, st.Name, ask.Force)
	if len(all) == 0 {
		return nil, refused(core.Unavailable, "no replica was found on any reachable node")
	}
	r := &all[0]
	if ask.Node != 0 {
		i := slices.IndexFunc(all, func(r Remains) bool { return r.Node == ask.Node })
		if i < 0 {
			return nil, refused(core.NotExist, "node %d is unreachable or has no replica", ask.Node)
		}
		if all[i].longer(r) != 0 && !ask.Force {
			all[i].Refused = cmp.Or(all[i].Refused, fmt.Sprintf("the replica on node %d is more up to date; elect that node, or use --force "+
				"to discard the messages that this replica is missing", r.Node))
		}
		r = &all[i]
	}
	if r.Refused != "" && !ask.DryRun {
		return nil, refused(core.Conflict, "%s", r.Refused)
	}
	return r, nil
}

// electAlone lets one replica of a group continue without the others.
func (s *side) electAlone(ctx context.Context, st *core.Stream, ask *Elect) error {
	if err := s.electThere(ctx, ask.Node, st.Name, ask.Force); err != nil {
		return err
	}
	for { // it leads within a moment, at first as a stream's only copy
		now, err := lookup(ctx, s, st.Name)
		if err != nil || now.Gen > st.Gen && now.Leader != 0 && !now.Changing && now.Policy.Raft() {
			return err
		}
		if ctxtime.Sleep(ctx, 20*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// longer compares what two copies have: the higher epoch counts, then the higher index.
func (r *Remains) longer(o *Remains) int {
	return cmp.Or(cmp.Compare(r.Epoch, o.Epoch), cmp.Compare(r.Index, o.Index))
}

// remains asks every living node what its copy has, and gives the longest first.
func (s *side) remains(ctx context.Context, name string, force bool) (all []Remains) {
	for _, p := range monitor.FanOut(ctx, s.Cluster(), func(n *core.NodeInfo) bool { return n.Alive },
		func(n core.NodeInfo) (*Remains, error) {
			if n.Self {
				return s.remainsHere(ctx, name, force)
			}
			return monitor.Decode[*Remains](s.nodes.Ask(ctx, n, http.MethodGet, electPath+"?"+electQuery(name, force)))
		}) {
		if p.Err == nil && p.V != nil {
			all = append(all, *p.V)
		}
	}
	slices.SortFunc(all, func(a, b Remains) int { return cmp.Or(b.longer(&a), cmp.Compare(a.Node, b.Node)) })
	return all
}

func electQuery(name string, force bool) string {
	q := url.Values{"name": {name}}
	if force {
		q.Set("force", "1")
	}
	return q.Encode()
}

// electPath is where nodes ask each other about their copies.
const electPath = "/api/trine/v1/elect/copy"

func (s *side) remainsHere(ctx context.Context, name string, force bool) (*Remains, error) {
	r, err := front.Await(ctx, func(done func(core.Remains, error)) { s.Members().Remains(name, done) })
	if err != nil {
		return nil, err
	}
	return &Remains{Node: s.Self().Node, CompleteTo: r.Held, End: r.End, Leader: r.Leader, Votes: r.Votes,
		Living: append([]core.NodeID{}, r.Living...), Away: append([]core.NodeID{}, r.Away...),
		Refused: r.Refuses(force), Epoch: r.Epoch, Index: r.Index, Part: r.Partly}, nil
}

// electThere has a node's own copy go on.
func (s *side) electThere(ctx context.Context, id core.NodeID, name string, force bool) error {
	if id == s.Self().Node {
		return await.Operate(ctx, s.Members(), core.Operation{Elect: &core.Elect{Stream: name, Node: id, Force: force}})
	}
	for _, n := range s.Cluster().Nodes() {
		if n.Node != id {
			continue
		}
		b, err := s.nodes.Ask(ctx, n, http.MethodPost, electPath+"?"+electQuery(name, force))
		var p httpjson.Problem
		if err != nil && json.Unmarshal(b, &p) == nil && p.Error != "" {
			return &core.Error{Op: "elect leader", Name: name, Kind: core.Conflict, Detail: p.Error}
		}
		return err
	}
	return &core.Error{Op: "elect leader", Name: name, Kind: core.Unavailable, Detail: fmt.Sprintf("node %d is no longer a cluster member", id)}
}

// electCopy answers other nodes: what this one's copy has, or, asked by POST, that it goes on.
func (a *Admin) electCopy(c *side, r *http.Request) (any, error) {
	name, force := r.URL.Query().Get("name"), r.URL.Query().Get("force") != ""
	if r.Method == http.MethodPost {
		return struct{}{}, c.electThere(r.Context(), c.Self().Node, name, force)
	}
	return c.remainsHere(r.Context(), name, force)
}
