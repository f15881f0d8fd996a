package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Change is a request for other replication settings. Omitted fields keep their values.
type Change struct {
	Mode      string `json:"mode,omitempty" doc:"single, mirror, majority, insync, primary, pair or default"`
	Copies    int    `json:"copies,omitempty" minimum:"1" doc:"the replication factor"`
	MinInSync int    `json:"min_in_sync,omitempty" minimum:"1"`
	MinZones  int    `json:"min_zones,omitempty" minimum:"1" doc:"1 removes the minimum"`
	Flush     string `json:"flush,omitempty" doc:"each or lazy"`
}

// Move is a request to put the replicas on other nodes.
type Move struct {
	Nodes []core.NodeID `json:"nodes" required:"true" doc:"the preferred leader first; their number becomes the replication factor"`
}

// streamKind is what plans call a stream.
const streamKind = "queue or partition"

type streamQuery struct {
	Name string `query:"name" required:"true" doc:"the internal name, which other responses have in stream"`
}

type streamsQuery struct {
	Name   string `query:"name" doc:"the internal name of one queue or partition"`
	Prefix string `query:"prefix" empty:"ok" doc:"the start of the internal names"`
	Ends   string `query:"ends" enum:"all,1" doc:"add the end offset of each replica, or with 1 that of this node's"`

	Brief    bool `query:"brief" empty:"ok" hidden:"true"` // respond with this node's []health.ReplicaReport
	Progress bool `query:"progress" hidden:"true"`         // omit their offsets
}

func (a *Admin) streams(w http.ResponseWriter, r *httpjson.Request, q streamsQuery) (err error) {
	c := a.side.Load()
	if !q.Brief {
		front.Refresh(r.Context(), c.Cluster()) // else what it knew last
	}
	found := c.Streams().List(q.Prefix)
	if q.Name != "" {
		s, err := lookup(r.Context(), c, q.Name)
		if err != nil {
			return err
		}
		found = []*core.Stream{s}
	}
	var result any
	if q.Brief {
		result, err = c.health.LocalReplicas(r.Context(), found, !q.Progress)
	} else {
		result, err = c.health.DescribeStreams(r.Context(), httpjson.EncodeQuery(q), found)
	}
	if err == nil {
		r.Respond(w, http.StatusOK, result)
	}
	return err
}

// lookup says that there is no such stream only once this node knows all that was
// agreed before.
func lookup(ctx context.Context, c front.Core, name string) (*core.Stream, error) {
	if s := c.Streams().Lookup(name); s != nil {
		return s, nil
	}
	if err := synced(ctx, c.Cluster()); err != nil {
		return nil, err
	}
	if s := c.Streams().Lookup(name); s != nil {
		return s, nil
	}
	return nil, &core.Error{Op: "find queue or partition", Name: name, Kind: core.NotExist, Detail: suggestStream(c, name)}
}

// suggestStream returns a hint if name is a queue or partition as status shows it, or "".
func suggestStream(c front.Core, name string) string {
	for _, s := range c.Streams().List("") {
		if strings.HasSuffix(s.Name, "/"+name) {
			return fmt.Sprintf("did you mean %q?", s.Name)
		}
		if s.Name == name+"/0" {
			return fmt.Sprintf("specify a partition, such as %q", s.Name)
		}
	}
	return ""
}

// synced waits until this node knows all that was agreed. It fails at once on a node without a majority.
func synced(ctx context.Context, c front.Cluster) error {
	_, err := front.WithMajority(ctx, c, func(ctx context.Context) (struct{}, error) { return struct{}{}, front.AwaitDone(ctx, c.Sync) })
	return err
}

// policyChange describes how a stream changes if it gets a policy, and the given number of replicas at most.
func (s *side) policyChange(st *core.Stream, p core.Policy) operation.Change {
	next := *st
	next.Policy = p
	change := operation.Change{Action: operation.Update, Kind: streamKind, Name: st.Name, Replicas: max(0, len(st.Members)-p.Copies),
		Text:     "Change the replication of " + health.Label(st),
		Survives: new(forecast.NewOutlook(s.Cluster().Nodes()).Promise(&next, nil).Full)}
	flush := map[core.Flush]string{core.FlushEach: "each", core.FlushLazy: "lazy"}
	change.Set("mode", st.Policy.Mode(), p.Mode())
	change.Set("replicas", fmt.Sprint(st.Policy.Copies), fmt.Sprint(p.Copies))
	change.Set("minimum in sync", fmt.Sprint(st.Policy.MinInSync), fmt.Sprint(p.MinInSync))
	change.Set("minimum zones", fmt.Sprint(max(1, st.Policy.MinZones)), fmt.Sprint(max(1, p.MinZones)))
	change.Set("flush", flush[st.Policy.Flush], flush[p.Flush])
	return change
}

func (a *Admin) planAlter(r *httpjson.Request, q streamQuery, ch Change) (*operation.Op[health.Stream], error) {
	c := a.side.Load()
	s, err := lookup(r.Context(), c, q.Name)
	if err != nil {
		return nil, err
	}
	if s.Policy.Mode() == "single" && ch.Copies == 0 { // the other modes are pointless with one replica
		_, usable := reconcile.StorageNodes(c.Cluster().Nodes())
		ch.Copies = min(usable, map[string]int{"mirror": 3, "majority": 3, "insync": 3, "primary": 2, "pair": 2}[ch.Mode])
	}
	alteration, err := a.planChange(s, ch)
	if err == nil {
		err = await.Try(r.Context(), c.Members(), core.Trial{Stream: s.Name, Alter: &alteration})
	}
	if err != nil {
		return nil, err
	}
	changes := []operation.Change{{Action: operation.Update, Kind: streamKind, Name: s.Name,
		Text: fmt.Sprintf("Reset %s to its default replication settings", health.Label(s))}}
	if alteration.Policy != nil {
		changes = new(c.policyChange(s, *alteration.Policy)).IfModified()
	}
	return operation.Single(func(ctx context.Context) (health.Stream, error) {
		err := front.AwaitUpdate(ctx, c.Cluster(), func(tx *front.Tx) error {
			current := tx.Stream(s.Name)
			if current == nil || current.ID != s.ID {
				return &core.Error{Op: "find queue or partition", Name: s.Name, Kind: core.NotExist}
			}
			alteration, err := a.planChange(current, ch)
			tx.Alter(current, alteration)
			return err
		})
		return c.describeChanged(ctx, s, err)
	}, changes...), nil
}

// describeChanged returns the state of a stream after a change, unless that has failed.
func (s *side) describeChanged(ctx context.Context, st *core.Stream, err error) (health.Stream, error) {
	if err != nil {
		return health.Stream{}, err
	}
	return s.health.DescribeStream(ctx, cmp.Or(s.Streams().Lookup(st.Name), st)), nil
}

// planChange returns the alteration for an operator's change of a stream's replication.
func (a *Admin) planChange(s *core.Stream, ch Change) (core.Alteration, error) {
	const op = "change replication settings"
	if ch.Mode == "default" {
		alteration, configured := a.replicaSubjects.Follow(s)
		switch {
		case ch != Change{Mode: ch.Mode}:
			return alteration, core.Fail(op, core.Invalid, `mode "default" cannot be combined with other settings`)
		case !configured:
			return alteration, core.Fail(op, core.Invalid, "%s has no default mode; specify a mode", s.Name)
		}
		return alteration, nil
	}
	from := s.Policy
	if ch.Copies > 0 && ch.Mode == "" {
		resized := a.replicaSubjects.Resize(s, ch.Copies)
		from.MinInSync = resized.Policy.MinInSync
		if p, err := ch.apply(from); err == nil && p == *resized.Policy && ch == (Change{Copies: ch.Copies}) {
			return resized, nil
		}
	}
	p, err := ch.apply(from)
	return a.replicaSubjects.Choose(s, p), err
}

// apply gives the policy p with the change made to it.
func (ch Change) apply(p core.Policy) (core.Policy, error) {
	copies, minimum, flush := cmp.Or(ch.Copies, p.Copies), p.MinInSync, p.Flush
	switch ch.Flush {
	case "":
	case "each":
		flush = core.FlushEach
	case "lazy":
		flush = core.FlushLazy
	default:
		return p, &core.Error{Op: "change replication settings", Kind: core.Invalid,
			Detail: fmt.Sprintf("unknown flush policy %q (use each or lazy)", ch.Flush)}
	}
	mode := cmp.Or(ch.Mode, p.Mode())
	if ch.Mode == "" && mode == "mirror" {
		mode = "insync" // the same mode, but it can have a minimum
	}
	if ch.MinInSync != 0 {
		minimum = ch.MinInSync
	} else if ch.Mode == "insync" && p.Mode() != "insync" {
		minimum = max(1, copies/2+1)
	}
	var next core.Policy
	switch mode {
	case "single":
		next = core.Single(flush)
	case "mirror":
		next = core.Mirror(copies, flush)
	case "majority":
		next = core.Majority(copies)
	case "insync":
		next = core.InSync(copies, minimum, flush)
	case "primary":
		next = core.Primary(copies, flush)
	case "pair":
		next = core.Pair(copies, max(1, minimum), flush)
	default:
		return p, &core.Error{Op: "change replication settings", Kind: core.Invalid, Detail: fmt.Sprintf(
			"unknown mode %q (use single, mirror, majority, insync, primary, pair or default)", mode)}
	}
	if ch.Flush != "" && next.Flush != flush {
		return p, core.Fail("change replication settings", core.Invalid, "mode %q always flushes; specify another mode", mode)
	}
	if ch.Copies > next.Copies {
		return p, core.Fail("change replication settings", core.Invalid,
			"mode %q cannot have %d replicas; specify another mode", mode, ch.Copies)
	}
	if ch.MinInSync > next.MinInSync && (!next.Raft() || ch.MinInSync > next.Copies/2+1) {
		return p, core.Fail("change replication settings", core.Invalid,
			"mode %q cannot require %d in-sync replicas; use mode insync or pair", mode, ch.MinInSync)
	}
	if ch.Mode == "" || ch.Mode == p.Mode() {
		next.Election = p.Election // keeps unclean elections
	}
	next = next.WithMinZones(cmp.Or(ch.MinZones, p.MinZones))
	return next, next.Check()
}

func (a *Admin) planMove(r *httpjson.Request, q streamQuery, m Move) (*operation.Op[health.Stream], error) {
	c := a.side.Load()
	s, err := lookup(r.Context(), c, q.Name)
	if err != nil {
		return nil, err
	}
	resize, policy := a.resizeFor(s, m.Nodes), s.Policy
	if err := await.Try(r.Context(), c.Members(), core.Trial{Stream: s.Name, Alter: resize, MoveTo: m.Nodes}); err != nil {
		return nil, err
	}
	if resize != nil {
		policy = *resize.Policy
	} else if len(m.Nodes) != cmp.Or(len(s.To), len(s.Members)) {
		policy.Copies = len(m.Nodes)
	}
	change := c.policyChange(s, policy)
	change.Set("nodes", strings.Trim(fmt.Sprint(core.NodesOf(s.Members)), "[]"), strings.Trim(fmt.Sprint(m.Nodes), "[]"))
	return operation.Single(func(ctx context.Context) (health.Stream, error) {
		err := front.AwaitUpdate(ctx, c.Cluster(), func(tx *front.Tx) error {
			if current := tx.Stream(s.Name); current != nil && current.ID == s.ID {
				if resize := a.resizeFor(current, m.Nodes); resize != nil {
					tx.Alter(current, *resize)
				}
			}
			return nil
		})
		if err == nil { // this records that an operator chose the nodes
			err = front.AwaitDone(ctx, func(done func(error)) { c.Cluster().Move(s.Name, m.Nodes, done) })
		}
		return c.describeChanged(ctx, s, err)
	}, change.IfModified()...), nil
}

// resizeFor returns the alteration that changes the replication factor and the targets together, if a move needs one.
func (a *Admin) resizeFor(s *core.Stream, to []core.NodeID) *core.Alteration {
	resized := a.replicaSubjects.Resize(s, len(to))
	if s.Changing || len(to) == cmp.Or(len(s.To), len(s.Members)) || resized.Labels == nil || resized.Policy.Check() != nil {
		return nil // the move reports invalid nodes
	}
	resized.At = to
	return &resized
}
