package operator

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// This file implements monitor.Replicator. A whole link copies the coordinators' streams, so only a selection
// transfers positions.

// copiedGroup is the position of a group in the topics of a selection.
type copiedGroup struct {
	Name       string             `json:"name"`
	Share      bool               `json:"share,omitempty"`
	Partitions []monitor.Progress `json:"partitions"`
}

// ExportPositions implements monitor.Replicator.
func (m *Monitor) ExportPositions(ctx context.Context, l monitor.Link) ([]byte, error) {
	if l.Whole || !slices.ContainsFunc(m.cfg.Topics.All(), func(t *topics.Topic) bool { return l.Selects(t.Name) }) {
		return nil, nil
	}
	stored, err := m.storedGroups(ctx, nil)
	if err != nil {
		return nil, err
	}
	var groups []copiedGroup
	for _, g := range stored {
		if at := slices.DeleteFunc(g.Partitions, func(p monitor.Progress) bool { return !l.Selects(p.Topic) }); len(at) > 0 {
			groups = append(groups, copiedGroup{g.Name, g.Type == monitor.ShareGroup, at})
		}
	}
	return json.Marshal(groups)
}

// ImportPositions implements monitor.Replicator.
func (m *Monitor) ImportPositions(ctx context.Context, l monitor.Link, positions []byte) error {
	var groups []copiedGroup
	if err := json.Unmarshal(positions, &groups); err != nil || len(groups) == 0 {
		return err
	}
	if err := m.Prepare(ctx); err != nil {
		return err
	}
	stored, err := m.storedGroups(ctx, nil)
	if err != nil {
		return err
	}
	local := map[string]*monitor.Group{}
	for i := range stored {
		local[stored[i].Name] = &stored[i]
	}
	ends := monitor.NewEnds(m.cfg.Node.Core.Log())
	var missing, changed []copiedGroup
	for _, g := range groups {
		first, later := m.differences(ctx, l, &g, local[g.Name], ends)
		missing, changed = append(missing, copiedGroup{g.Name, g.Share, first}), append(changed, copiedGroup{g.Name, g.Share, later})
	}
	// A group with members keeps the offsets that it has. Without any, it would start at the end and skip records.
	return errors.Join(ends.Err(),
		m.setPositions(missing, func(g *copiedGroup) error { return l.Survey.RestoreOffsets(ctx, interop.Name, g.Name, g.Partitions) }),
		m.setPositions(changed, func(g *copiedGroup) error { return l.Survey.SetOffsets(ctx, interop.Name, g.Name, g.Partitions) }))
}

// differences returns the positions of a copied group that its local counterpart, if any, lacks or has at other offsets.
func (m *Monitor) differences(ctx context.Context, l monitor.Link, g *copiedGroup, local *monitor.Group,
	ends *monitor.Ends) (missing, changed []monitor.Progress) {
	has := map[core.StreamID]monitor.Progress{}
	if local != nil {
		if g.Share != (local.Type == monitor.ShareGroup) {
			return nil, nil
		}
		for _, p := range local.Partitions {
			has[p.Stream] = p
		}
	}
	for _, p := range g.Partitions {
		s := m.cfg.Topics.Get(p.Topic).Stream(int32(p.Partition))
		if s == nil || p.Offset == nil || !l.Selects(p.Topic) || s.Role != core.RoleFollowing {
			continue
		}
		if old := has[s.ID]; old.Offset != nil && *old.Offset == *p.Offset && old.Metadata == p.Metadata {
			continue
		}
		offset, known := ends.Clamp(ctx, s.ID, *p.Offset)
		if p.Offset = &offset; known && has[s.ID].Offset == nil {
			missing = append(missing, p)
		} else if known {
			changed = append(changed, p)
		}
	}
	return missing, changed
}

// setPositions calls set for the groups that have partitions. It ignores groups that have members or another type.
func (m *Monitor) setPositions(groups []copiedGroup, set func(*copiedGroup) error) error {
	const concurrency = 8
	slots, errs := make(chan struct{}, concurrency), make([]error, len(groups))
	var running sync.WaitGroup
	for i := range groups {
		g := &groups[i]
		if len(g.Partitions) == 0 {
			continue
		}
		for k := range g.Partitions {
			if t := m.cfg.Topics.Get(g.Partitions[k].Topic); t != nil && g.Share {
				g.Partitions[k].TopicID = hex.EncodeToString(t.ID[:])
			}
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			switch err := set(g); core.KindOf(err) {
			case core.Conflict, core.NotExist, core.Invalid:
			default:
				errs[i] = err
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}

// TakeOver implements monitor.Replicator. After a switch, the coordinators simply continue.
func (m *Monitor) TakeOver(ctx context.Context, l monitor.Link, promoted bool) error {
	if !promoted {
		return nil
	}
	var streams []*core.Stream
	for _, s := range m.cfg.Node.Core.Streams().List("") {
		if name, _, ok := topics.SplitStreamName(s.Name); s.Queue == nil && s.Role == core.RoleOwn && s.Owner == (core.Owner{}) &&
			(l.Whole || s.Origin != 0 || ok && l.Selects(name)) {
			streams = append(streams, s)
		}
	}
	if l.Whole && m.cfg.Topics.Get(topics.TransactionState) == nil {
		streams = nil
	}
	if err := m.cfg.Transactions.Recover(ctx, streams, l.Whole); err != nil || !l.Whole {
		return err
	}
	return m.clampPositions(ctx, l)
}

// clampPositions moves groups back to the end of partitions that the link had left out. Otherwise, they would skip
// the next records. A promotion is also a truncation, which covers unavailable partitions.
func (m *Monitor) clampPositions(ctx context.Context, l monitor.Link) error {
	stored, err := m.storedGroups(ctx, nil)
	if err != nil {
		return err
	}
	ends := monitor.NewEnds(m.cfg.Node.Core.Log())
	var groups []copiedGroup
	for _, g := range stored {
		ahead := copiedGroup{Name: g.Name, Share: g.Type == monitor.ShareGroup}
		for _, p := range g.Partitions {
			if offset, known := ends.Clamp(ctx, p.Stream, *p.Offset); known && offset < *p.Offset {
				p.Offset = &offset
				ahead.Partitions = append(ahead.Partitions, p)
			}
		}
		groups = append(groups, ahead)
	}
	return errors.Join(ends.ErrIfLed(m.cfg.Node.Core), ctx.Err(), m.setPositions(groups, func(g *copiedGroup) error {
		return l.Survey.RestoreOffsets(ctx, interop.Name, g.Name, g.Partitions)
	}))
}
