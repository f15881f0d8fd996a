package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// Change asks for another mode; zero fields stay as they are.
type Change struct {
	Mode      string `json:"mode"`
	Copies    int    `json:"copies"`
	MinInSync int    `json:"min_in_sync"`
	MinZones  int    `json:"min_zones,omitempty"` // 1 removes the minimum
	Flush     string `json:"flush"`
}

// Move asks for other nodes, the preferred leader first.
type Move struct {
	Nodes []core.NodeID `json:"nodes"`
}

func (a *Admin) streams(c *side, r *http.Request) (any, error) {
	q := r.URL.Query()
	if !q.Has("brief") {
		front.Refresh(r.Context(), c.Cluster()) // else what it knew last
	}
	found := c.Streams().List(q.Get("prefix"))
	if name := q.Get("name"); name != "" {
		s, err := lookup(r.Context(), c, name)
		if err != nil {
			return nil, err
		}
		found = []*core.Stream{s}
	}
	if q.Has("brief") {
		return c.health.LocalReplicas(r.Context(), found, !q.Has("progress"))
	}
	return c.health.DescribeStreams(r.Context(), q, found)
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

func (a *Admin) alter(c *side, r *http.Request, ch Change) (any, error) {
	s, err := lookup(r.Context(), c, r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	err = front.AwaitUpdate(r.Context(), c.Cluster(), func(tx *front.Tx) error {
		current := tx.Stream(s.Name)
		if current == nil || current.ID != s.ID {
			return &core.Error{Op: "find queue or partition", Name: s.Name, Kind: core.NotExist}
		}
		alteration, err := a.planChange(c, current, ch)
		tx.Alter(current, alteration)
		return err
	})
	if err != nil {
		return nil, err
	}
	s = cmp.Or(c.Streams().Lookup(s.Name), s)
	return c.health.DescribeStream(r.Context(), s), nil
}

// planChange returns the alteration for an operator's change of a stream's replication.
func (a *Admin) planChange(c *side, s *core.Stream, ch Change) (core.Alteration, error) {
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
	} else if ch.Mode == "insync" {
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
	if ch.MinZones < 0 {
		return p, core.Fail("change replication settings", core.Invalid, "min_zones must be positive, not %d", ch.MinZones)
	}
	if ch.Copies > next.Copies {
		return p, core.Fail("change replication settings", core.Invalid,
			"mode %q cannot have %d replicas; specify another mode", mode, ch.Copies)
	}
	if ch.MinInSync > next.MinInSync && (!next.Raft() || ch.MinInSync > next.Copies/2+1) {
		return p, core.Fail("change replication settings", core.Invalid,
			"mode %q cannot require %d in-sync replicas; use mode insync or pair", mode, ch.MinInSync)
	}
	if ch.Mode == "" {
		next.Election = p.Election // keeps unclean elections
	}
	next = next.WithMinZones(cmp.Or(ch.MinZones, p.MinZones))
	return next, next.Check()
}

func (a *Admin) move(c *side, r *http.Request, m Move) (any, error) {
	s, err := lookup(r.Context(), c, r.URL.Query().Get("name"))
	if err != nil {
		return nil, err
	}
	if len(m.Nodes) == 0 {
		return nil, &core.Error{Op: "move replicas of", Name: s.Name, Kind: core.Invalid,
			Detail: "at least one target node is required"}
	}
	if err := a.beginResize(r.Context(), c, s, m.Nodes); err != nil {
		return nil, err
	}
	err = front.AwaitDone(r.Context(), func(done func(error)) { c.Cluster().Move(s.Name, m.Nodes, done) })
	if err != nil {
		return nil, err
	}
	s, err = lookup(r.Context(), c, s.Name)
	if err != nil {
		return nil, err
	}
	return c.health.DescribeStream(r.Context(), s), nil
}

// beginResize starts a move that changes the replication factor. The factor and the targets change in one transaction.
// The caller must still request the move, which records that an operator chose the nodes.
func (a *Admin) beginResize(ctx context.Context, c *side, s *core.Stream, to []core.NodeID) error {
	return front.AwaitUpdate(ctx, c.Cluster(), func(tx *front.Tx) error {
		current := tx.Stream(s.Name)
		if current == nil || current.ID != s.ID || current.Changing {
			return nil
		}
		resized, had := a.replicaSubjects.Resize(current, len(to)), cmp.Or(len(current.To), len(current.Members))
		if len(to) != had && resized.Labels != nil && resized.Policy.Check() == nil { // the move reports invalid nodes
			resized.At = to
			tx.Alter(current, resized)
		}
		return nil
	})
}
