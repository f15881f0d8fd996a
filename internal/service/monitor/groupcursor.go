package monitor

import (
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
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
	groups, err := s.currentGroups(ctx, k, name)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(groups, func(g Group) bool { return g.Protocol == k.Protocol() && g.Name == name })
	if i < 0 {
		return &Group{}, nil
	}
	if groups[i].Type == "share" {
		return nil, &core.Error{Op: "consume as group", Name: name, Kind: core.Invalid,
			Detail: "it is a share group, which has no committed offsets; use another group"}
	}
	if n := groups[i].MemberCount; n > 0 {
		return nil, &core.Error{Op: "consume as group", Name: name, Kind: core.Conflict,
			Detail: fmt.Sprintf("the group has active members (%d); stop them first, or use another group", n)}
	}
	return &groups[i], nil
}

// currentGroups returns a list that contains the named group if it exists.
func (s *Survey) currentGroups(ctx context.Context, k Keeper, name string) ([]Group, error) {
	if knownEverywhere(k) {
		return k.Groups(ctx)
	}
	if r, ok := k.(Restorer); ok {
		if err := r.Prepare(ctx); err != nil {
			return nil, err
		}
	}
	// A coordinator that is still loading lists no groups, but it refuses this empty commit.
	if err := s.change(ctx, k, name, change{at: []Progress{}}); err != nil {
		return nil, err
	}
	all, err := s.GroupsNow(ctx)
	if err == nil && slices.ContainsFunc(k.Homes(name), func(n core.NodeID) bool { return slices.Contains(all.Silent, n) }) {
		err = &core.Error{Op: "find group", Name: name, Kind: core.Unavailable, Detail: "no response from its coordinator"}
	}
	return all.Items, err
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
