package monitor

import (
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/bulk"
	"trine/internal/service/messages"
)

// CommittedOffsets returns a group's offsets in the partitions of t. It refuses a group that has members.
func (s *Survey) CommittedOffsets(ctx context.Context, t *bulk.Target, group string) (map[core.StreamID]core.Offset, error) {
	k, err := s.keeper(t.Protocol)
	if err != nil {
		return nil, err
	}
	g, err := s.idleGroup(ctx, k, group)
	if err != nil {
		return nil, err
	}
	offsets := map[core.StreamID]core.Offset{}
	for _, p := range g.Partitions {
		if p.Topic != t.Name || p.Offset == nil || *p.Offset < 0 {
			continue
		}
		offsets[p.Stream] = *p.Offset
		if r, ok := k.(OffsetResolver); ok {
			if offsets[p.Stream], err = r.ResolveOffset(ctx, group, &p); err != nil {
				return nil, err
			}
		}
	}
	return offsets, nil
}

// OffsetResolver is a Keeper whose groups can have offsets from before the truncation of a log.
type OffsetResolver interface {
	// ResolveOffset returns the offset at which a group skips no message. p has the group's stored offset.
	ResolveOffset(ctx context.Context, group string, p *Progress) (core.Offset, error)
}

// idleGroup returns the current state of a group, which is empty if the group is new. It refuses a group that has members.
func (s *Survey) idleGroup(ctx context.Context, k Keeper, name string) (*Group, error) {
	if r, ok := k.(Restorer); ok {
		if err := r.Prepare(ctx); err != nil {
			return nil, err
		}
	}
	g, err := s.coordinatedGroup(ctx, k, name)
	if err != nil {
		return nil, err
	}
	if g == nil {
		return &Group{}, nil
	}
	if g.Type == "share" {
		return nil, &core.Error{Op: "consume as group", Name: name, Kind: core.Invalid,
			Detail: "it is a share group, which has no committed offsets; use another group"}
	}
	if n := g.MemberCount; n > 0 {
		return nil, &core.Error{Op: "consume as group", Name: name, Kind: core.Conflict,
			Detail: fmt.Sprintf("the group has active members (%d); stop them first, or use another group", n)}
	}
	return g, nil
}

// coordinatedGroup returns the current state of a group, or nil if its coordinator confirms that it does not exist.
func (s *Survey) coordinatedGroup(ctx context.Context, k Keeper, name string) (*Group, error) {
	if knownEverywhere(k) {
		groups, err := k.Groups(ctx)
		return findGroup(groups, k.Protocol(), name), err
	}
	// A coordinator that is loading or was replaced lists no groups, but it refuses an empty commit. So the list is
	// conclusive if the same coordinator accepts such a commit before and after it.
	probe := func() error { return s.change(ctx, k, name, change{at: []Progress{}}) }
	homes := k.Homes(name)
	if err := probe(); err != nil {
		return nil, err
	}
	all, err := s.GroupsNow(ctx)
	if g := findGroup(all.Items, k.Protocol(), name); g != nil || err != nil {
		return g, err
	}
	if err := probe(); err != nil {
		return nil, err
	}
	silent := slices.ContainsFunc(homes, func(n core.NodeID) bool { return slices.Contains(all.Silent, n) })
	if silent || !slices.Equal(homes, k.Homes(name)) {
		return nil, &core.Error{Op: "find group", Name: name, Kind: core.Unavailable, Detail: "no response from its coordinator"}
	}
	return nil, nil
}

func findGroup(groups []Group, p sharing.Protocol, name string) *Group {
	if i := slices.IndexFunc(groups, func(g Group) bool { return g.key() == groupKey{p, name} }); i >= 0 {
		return &groups[i]
	}
	return nil
}

func knownEverywhere(k Keeper) bool {
	e, ok := k.(Everywhere)
	return ok && e.Everywhere()
}

// Commit stores the offsets of a group that has no members.
func (s *Survey) Commit(ctx context.Context, t *bulk.Target, req *bulk.Commit) error {
	k, err := s.keeper(t.Protocol)
	if err != nil {
		return err
	}
	if err := messages.CheckCursors(t, req.Cursors); err != nil {
		return err
	}
	offsets := map[core.StreamID]*core.Offset{}
	for i := range req.Cursors {
		offsets[req.Cursors[i].Stream] = &req.Cursors[i].Offset
	}
	var places []Progress
	for _, p := range k.Places(t.Name) {
		if p.Offset = offsets[p.Stream]; p.Offset != nil {
			places = append(places, p)
		}
	}
	if len(places) < len(offsets) {
		return &core.Error{Op: "commit offsets of group", Name: req.Group, Kind: core.Unavailable,
			Detail: "this node has not yet received the topic's metadata"}
	}
	defer s.groups.Forget()
	if knownEverywhere(k) { // no coordinator checks for members
		if _, err := s.idleGroup(ctx, k, req.Group); err != nil {
			return err
		}
		return k.SetOffsets(ctx, req.Group, places)
	}
	for part := range slices.Chunk(places, placesOnce) {
		if err := s.change(ctx, k, req.Group, change{at: part}); err != nil {
			return err
		}
	}
	return nil
}
