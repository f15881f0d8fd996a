package kafka

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/service/monitor"
)

// This file implements monitor.Replicator. A whole link copies the coordinators' streams, so only a selection
// transfers positions.

var _ monitor.Replicator = (*Front)(nil)

// readOnlyReason explains why a topic refuses writes. Its argument is the topic's name.
const readOnlyReason = "Topic '%s' is read-only in this cluster because a link copies it from another cluster, or is switching over; see trine link status."

var errStandby = core.Fail("change group", core.NotWritable, "this cluster is not the primary; see trine link status")

// readOnly reports whether a link has made the topic read-only.
func (t *topic) readOnly() bool {
	return t != nil && slices.ContainsFunc(t.parts, func(p *partition) bool {
		s := p.stream.Load()
		return s != nil && s.Role != core.RoleOwn
	})
}

// inactiveChanged pauses the transaction coordinators of a standby until its takeover is complete.
func (f *Front) inactiveChanged(ds []core.Document) {
	for _, d := range ds {
		f.ids.Discard() // this cluster may have reserved them before it became a standby
		f.transactions.Pause(d.Value != nil)
	}
}

// dropCopiedMembers empties the groups of a coordinator that starts during a promotion. Members that were lost with
// the primary's site would otherwise keep their partitions until their sessions expire. The others join again.
func (f *Front) dropCopiedMembers(partition int32, s *core.Stream) {
	if s.Takeover == nil || !s.Takeover.Redeliver || s.Takeover.Revision != s.RoleRevision {
		return
	}
	if _, inactive := f.core.Cluster().Get(shared.InactiveKey); inactive {
		if coordinator := f.groups.Get(partition); coordinator != nil {
			coordinator.Tell(statemachine.Event{What: group.EndSessions{}, Early: true})
		}
	}
}

// storedGroups reads groups and their positions from the coordinators' streams, without the coordinators. It omits
// the partitions of the offsets topic for which include returns false.
func (f *Front) storedGroups(ctx context.Context, include func(*core.Stream) bool) (all []monitor.Group, err error) {
	err = f.eachStream(offsetsTopic, func(i int32, s *core.Stream) error {
		if include != nil && !include(s) {
			return nil
		}
		return f.groups.Observe(ctx, i, s, func(m statemachine.Machine) {
			m.(*group.Coordinator).Positions(func(name, kind string, committed []group.Position) {
				g := monitor.Group{Protocol: interop.Name, Name: name, Type: kind, State: "empty", Topics: []string{}}
				for _, p := range committed {
					g.Partitions = append(g.Partitions, monitor.Progress{Topic: p.Topic, Partition: int(p.Partition),
						Stream: f.streamID(p.Topic, p.Partition), Offset: &p.Offset, Metadata: p.Metadata})
				}
				if len(committed) > 0 || kind == monitor.ShareGroup {
					all = append(all, g)
				}
			})
		})
	})
	if err != nil {
		return nil, err
	}
	return all, f.addSharePositions(ctx, all)
}

// addSharePositions adds the start offsets of the share groups among groups.
func (f *Front) addSharePositions(ctx context.Context, groups []monitor.Group) error {
	shares := map[string]*monitor.Group{}
	for i := range groups {
		if groups[i].Type == monitor.ShareGroup {
			shares[groups[i].Name] = &groups[i]
		}
	}
	if len(shares) == 0 {
		return nil
	}
	err := f.eachStream(sharesTopic, func(i int32, s *core.Stream) error {
		return f.stores.Observe(ctx, i, s, func(m statemachine.Machine) {
			m.(*store.Store).Each(func(k store.Key, state *store.State) {
				if g, t, start := shares[k.Group], f.topics.getID(k.Topic), state.Start; g != nil && t != nil && start >= 0 {
					g.Partitions = append(g.Partitions, monitor.Progress{Topic: t.name, Partition: int(k.Partition),
						Stream: f.streamID(t.name, k.Partition), Offset: &start, Settled: max(state.Complete, 0)})
				}
			})
		})
	})
	for _, g := range shares {
		slices.SortFunc(g.Partitions, func(a, b monitor.Progress) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return err
}

// eachStream calls visit for the partitions of a topic until it fails.
func (f *Front) eachStream(name string, visit func(partition int32, s *core.Stream) error) error {
	if t := f.topics.get(name); t != nil {
		for _, p := range t.parts {
			if s := p.stream.Load(); s != nil {
				if err := visit(p.index, s); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// copiedGroup is the position of a group in the topics of a selection.
type copiedGroup struct {
	Name       string             `json:"name"`
	Share      bool               `json:"share,omitempty"`
	Partitions []monitor.Progress `json:"partitions"`
}

// ExportPositions implements monitor.Replicator.
func (f *Front) ExportPositions(ctx context.Context, l monitor.Link) ([]byte, error) {
	if l.Whole || !slices.ContainsFunc(f.topics.all(), func(t *topic) bool { return l.Selects(t.name) }) {
		return nil, nil
	}
	stored, err := f.storedGroups(ctx, nil)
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
func (f *Front) ImportPositions(ctx context.Context, l monitor.Link, positions []byte) error {
	var groups []copiedGroup
	if err := json.Unmarshal(positions, &groups); err != nil || len(groups) == 0 {
		return err
	}
	if err := f.Prepare(ctx); err != nil {
		return err
	}
	stored, err := f.storedGroups(ctx, nil)
	if err != nil {
		return err
	}
	local := map[string]*monitor.Group{}
	for i := range stored {
		local[stored[i].Name] = &stored[i]
	}
	ends := monitor.NewEnds(f.core.Log())
	var missing, changed []copiedGroup
	for _, g := range groups {
		first, later := f.differences(ctx, l, &g, local[g.Name], ends)
		missing, changed = append(missing, copiedGroup{g.Name, g.Share, first}), append(changed, copiedGroup{g.Name, g.Share, later})
	}
	// A group with members keeps the offsets that it has. Without any, it would start at the end and skip records.
	return errors.Join(ends.Err(),
		f.setPositions(missing, func(g *copiedGroup) error { return l.Survey.RestoreOffsets(ctx, interop.Name, g.Name, g.Partitions) }),
		f.setPositions(changed, func(g *copiedGroup) error { return l.Survey.SetOffsets(ctx, interop.Name, g.Name, g.Partitions) }))
}

// differences returns the positions of a copied group that its local counterpart, if any, lacks or has at other offsets.
func (f *Front) differences(ctx context.Context, l monitor.Link, g *copiedGroup, local *monitor.Group,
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
		s := f.topics.get(p.Topic).stream(int32(p.Partition))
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
func (f *Front) setPositions(groups []copiedGroup, set func(*copiedGroup) error) error {
	const concurrency = 8
	slots, errs := make(chan struct{}, concurrency), make([]error, len(groups))
	var running sync.WaitGroup
	for i := range groups {
		g := &groups[i]
		if len(g.Partitions) == 0 {
			continue
		}
		for k := range g.Partitions {
			if t := f.topics.get(g.Partitions[k].Topic); t != nil && g.Share {
				g.Partitions[k].TopicID = hex.EncodeToString(t.id[:])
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
func (f *Front) TakeOver(ctx context.Context, l monitor.Link, promoted bool) error {
	if !promoted {
		return nil
	}
	var streams []*core.Stream
	for _, s := range f.core.Streams().List("") {
		if name, _, ok := splitStream(s.Name); s.Queue == nil && s.Role == core.RoleOwn && s.Owner == (core.Owner{}) &&
			(l.Whole || s.Origin != 0 || ok && l.Selects(name)) {
			streams = append(streams, s)
		}
	}
	if l.Whole && f.topics.get(transactionsTopic) == nil {
		streams = nil
	}
	if err := f.transactions.Recover(ctx, streams, l.Whole); err != nil || !l.Whole {
		return err
	}
	return f.clampPositions(ctx, l)
}

// clampPositions moves groups back to the end of partitions that the link had left out. Otherwise, they would skip
// the next records. From core.LossesVersion on, a promotion is also a truncation, which covers unavailable partitions.
func (f *Front) clampPositions(ctx context.Context, l monitor.Link) error {
	stored, err := f.storedGroups(ctx, nil)
	if err != nil {
		return err
	}
	ends := monitor.NewEnds(f.core.Log())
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
	unchecked, err := ends.Unchecked(f.core)
	if err == nil && len(unchecked) > 0 && f.core.Cluster().Version() < core.LossesVersion {
		f.log.Warn("partitions are unavailable; consumer offsets may be beyond their ends", "streams", unchecked)
	}
	return errors.Join(err, ctx.Err(), f.setPositions(groups, func(g *copiedGroup) error {
		return l.Survey.RestoreOffsets(ctx, interop.Name, g.Name, g.Partitions)
	}))
}
