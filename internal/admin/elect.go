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
	"trine/internal/util/ctxtime"
)

// Elect names the node whose copy of a stream shall lead, whatever it lacks.
type Elect struct {
	Node core.NodeID `json:"node"` // 0, of mode majority: the one whose copy is the longest

	// Of mode majority alone.
	Force  bool `json:"force,omitempty"`   // also where other copies may come back
	DryRun bool `json:"dry_run,omitempty"` // only say what would go on, and whether it may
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

func (a *Admin) elect(c *side, r *http.Request, ask Elect) (any, error) {
	s, err := lookup(r.Context(), c, r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	out := Elected{}
	if s.Policy.Raft() {
		out.Remains, err = c.electAlone(r.Context(), s, &ask)
	} else if !ask.DryRun {
		err = c.electReplica(r.Context(), s.Name, ask.Node)
	}
	if err == nil {
		s, err = lookup(r.Context(), c, s.Name)
	}
	if err != nil {
		return nil, err
	}
	out.Stream = c.health.DescribeStream(r.Context(), s)
	return out, nil
}

// electReplica forces an election in a leader-follower stream. Its errors name the node instead of its disk.
func (s *side) electReplica(ctx context.Context, name string, id core.NodeID) error {
	err := await.Operate(ctx, s.Members(), core.Operation{Elect: &core.Elect{Stream: name, Node: id}})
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

// electAlone has one copy of a group go on without the others.
func (s *side) electAlone(ctx context.Context, st *core.Stream, ask *Elect) (*Remains, error) {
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
	switch {
	case ask.DryRun:
		return r, nil
	case r.Refused != "":
		return nil, refused(core.Conflict, "%s", r.Refused)
	}
	if err := s.electThere(ctx, r.Node, st.Name, ask.Force); err != nil {
		return nil, err
	}
	for { // it leads within a moment, at first as a stream's only copy
		now, err := lookup(ctx, s, st.Name)
		if err != nil || now.Gen > st.Gen && now.Leader != 0 && !now.Changing && now.Policy.Raft() {
			return r, err
		}
		if ctxtime.Sleep(ctx, 20*time.Millisecond) != nil {
			return nil, ctx.Err()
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
	if !c.nodes.Signed(r) {
		return nil, &core.Error{Op: "elect leader", Kind: core.Denied, Detail: "this endpoint is restricted to cluster nodes"}
	}
	name, force := r.URL.Query().Get("name"), r.URL.Query().Get("force") != ""
	if r.Method == http.MethodPost {
		return struct{}{}, c.electThere(r.Context(), c.Self().Node, name, force)
	}
	return c.remainsHere(r.Context(), name, force)
}
