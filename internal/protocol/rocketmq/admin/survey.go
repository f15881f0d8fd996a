package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/monitor"
)

// Survey is what operators see of RocketMQ's groups, and change: a survey.Keeper.
type Survey struct{ *Service }

// Protocol names it.
func (s Survey) Protocol() sharing.Protocol { return interop.Name }

// Everywhere says that each node knows how far all groups are.
func (s Survey) Everywhere() bool { return true }

// Clients are told by their sockets.
func (s Survey) Clients(context.Context) ([]monitor.Client, error) { return nil, nil }

// Groups gives those of the cluster.
func (s Survey) Groups(ctx context.Context) ([]monitor.Group, error) {
	_ = front.AwaitDone(ctx, s.o.Offsets.Sync) // else what this node knew last
	return s.KnownGroups(), nil
}

// KnownGroups returns the groups as this node knows them now. It implements survey.Local.
func (s Survey) KnownGroups() []monitor.Group {
	consumed := s.o.Offsets.Consumed()
	names := map[string]bool{}
	for name := range consumed {
		names[name] = true
	}
	for _, name := range s.o.Members.Groups("") {
		names[name] = true
	}
	for _, name := range s.o.Groups.Names() {
		names[name] = true
	}
	var all []monitor.Group
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if name == "" || name[0] < ' ' { // the broker's own
			continue
		}
		all = append(all, s.one(name, consumed[name]))
	}
	return all
}

func (s Survey) one(name string, topics []string) monitor.Group {
	g := monitor.Group{Protocol: interop.Name, Name: name, State: "empty", Topics: []string{}}
	for _, m := range s.o.Members.Members(name) {
		g.State = "online"
		g.Members = append(g.Members, monitor.Member{ID: m.Client, Client: m.Client, Host: m.Addr})
		for _, sub := range m.Subs {
			topics = append(topics, sub.Topic)
		}
	}
	g.MemberCount = len(g.Members)
	slices.Sort(topics)
	for _, topic := range slices.Compact(topics) {
		for _, p := range s.Places(topic) {
			if q := s.queue(&p); q != nil {
				if at, known := s.o.Offsets.Committed(name, q); known {
					p.Offset = &at
				}
			}
			g.Partitions = append(g.Partitions, p)
		}
	}
	return g
}

// ResolveOffset implements monitor.OffsetResolver.
func (s Survey) ResolveOffset(ctx context.Context, group string, p *monitor.Progress) (core.Offset, error) {
	q := s.queue(p)
	if q == nil {
		return *p.Offset, nil
	}
	return front.Await(ctx, func(done func(core.Offset, error)) {
		s.o.Offsets.Resolve(group, q, func(at core.Offset, _ bool, err error) { done(at, err) })
	})
}

// queue finds the queue that is meant.
func (s Survey) queue(p *monitor.Progress) *topology.Queue {
	for _, q := range s.queues(p.Topic, p.Broker) {
		if q.ID == p.Partition {
			return q
		}
	}
	return nil
}

// Homes gives all nodes: each tells the members that are connected to it.
func (s Survey) Homes(string) (all []core.NodeID) {
	for _, n := range s.core.Cluster().Nodes() {
		if n.Self || n.Reachable() && !n.Witness {
			all = append(all, n.Node)
		}
	}
	return all
}

// Places gives a topic's queues.
func (s Survey) Places(topic string) (all []monitor.Progress) {
	t := s.view.Topic([]byte(topic))
	if t == nil {
		return nil
	}
	for _, part := range t.Parts {
		for _, q := range part.Queues {
			if st := q.Stream.Load(); st != nil {
				all = append(all, monitor.Progress{Topic: topic, Partition: q.ID, Broker: q.Group, Stream: st.ID})
			}
		}
	}
	return all
}

// SetOffsets has a group go on from there, and tells its members that are connected here.
func (s Survey) SetOffsets(ctx context.Context, name string, at []monitor.Progress) error {
	if !topology.NamesGroup([]byte(name)) {
		return &core.Error{Op: "set offsets for group", Name: name, Kind: core.Invalid, Detail: "not a valid group name"}
	}
	var ps []offsets.Place
	told := map[string][]ends{}
	for i := range at {
		q := s.queue(&at[i])
		if q == nil {
			return &core.Error{Op: "set offsets for group", Name: fmt.Sprint(at[i].Topic, "/", at[i].Partition), Kind: core.NotExist}
		}
		ps = append(ps, offsets.Place{Queue: q, At: *at[i].Offset})
		told[q.Topic] = append(told[q.Topic], ends{queue: q, at: *at[i].Offset})
	}
	if err := front.AwaitDone(ctx, func(done func(error)) { s.seek(name, ps, true, done) }); err != nil {
		return err
	}
	for topic, es := range told {
		s.tellReset(topic, name, es, true)
	}
	return nil
}

// DeleteGroup forgets a group without members: its settings, and how far it was.
func (s Survey) DeleteGroup(ctx context.Context, name string) error {
	fail := func(k core.Kind, why string) error {
		return &core.Error{Op: "delete group", Name: name, Kind: k, Detail: why}
	}
	if !topology.NamesGroup([]byte(name)) {
		return fail(core.Invalid, "not a valid group name")
	}
	if n := len(s.o.Members.Members(name)); n > 0 {
		return fail(core.Conflict, fmt.Sprintf("the group has active members (%d); stop them first", n))
	}
	if err := front.AwaitDone(ctx, s.o.Offsets.Sync); err != nil {
		return err
	}
	if err := front.AwaitDone(ctx, func(done func(error)) { s.forget(name, done) }); err != nil {
		return err
	}
	return front.AwaitDone(ctx, func(done func(error)) { s.removeGroup(name, done) })
}
