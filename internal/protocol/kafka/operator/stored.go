package operator

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// storedGroups reads groups and their positions from the coordinators' streams, without the coordinators. It omits
// the partitions of the offsets topic for which include returns false.
func (m *Monitor) storedGroups(ctx context.Context, include func(*core.Stream) bool) (all []monitor.Group, err error) {
	err = m.eachStream(topics.ConsumerOffsets, func(i int32, s *core.Stream) error {
		if include != nil && !include(s) {
			return nil
		}
		return m.cfg.Groups.ReadStored(ctx, i, s, func(loaded *group.Coordinator) {
			loaded.Positions(func(name, kind string, committed []group.Position) {
				g := monitor.Group{Protocol: interop.Name, Name: name, Type: kind, State: "empty", Topics: []string{}}
				for _, p := range committed {
					g.Partitions = append(g.Partitions, monitor.Progress{Topic: p.Topic, Partition: int(p.Partition),
						Stream: m.cfg.Topics.StreamID(p.Topic, p.Partition), Offset: &p.Offset, Metadata: p.Metadata})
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
	return all, m.addSharePositions(ctx, all)
}

// addSharePositions adds the start offsets of the share groups among groups.
func (m *Monitor) addSharePositions(ctx context.Context, groups []monitor.Group) error {
	shares := map[string]*monitor.Group{}
	for i := range groups {
		if groups[i].Type == monitor.ShareGroup {
			shares[groups[i].Name] = &groups[i]
		}
	}
	if len(shares) == 0 {
		return nil
	}
	err := m.eachStream(topics.ShareGroupState, func(i int32, s *core.Stream) error {
		return m.cfg.Shares.States.ReadStored(ctx, i, s, func(k store.Key, state *store.State) {
			if g, t, start := shares[k.Group], m.cfg.Topics.GetByID(k.Topic), state.Start; g != nil && t != nil && start >= 0 {
				g.Partitions = append(g.Partitions, monitor.Progress{Topic: t.Name, Partition: int(k.Partition),
					Stream: m.cfg.Topics.StreamID(t.Name, k.Partition), Offset: &start, Settled: max(state.Complete, 0)})
			}
		})
	})
	for _, g := range shares {
		slices.SortFunc(g.Partitions, func(a, b monitor.Progress) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return err
}
