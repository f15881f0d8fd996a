package admin

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// The methods in this file are the blocking forms of mqadmin's requests, for the HTTP API. They validate and store
// in the same way, but leave the permission checks to the caller.

// View returns the topics and brokers that this node knows.
func (s *Service) View() *topology.View { return s.view }

// ClusterName returns the name of the cluster that RocketMQ clients see.
func (s *Service) ClusterName() string { return s.o.Cluster }

// PutTopic creates or changes a topic at the brokers of wishes. An attribute whose name starts with "-" is removed.
// Only the differences between base and wishes are applied, which preserves concurrent changes.
func (s *Service) PutTopic(ctx context.Context, base *topology.Topic, wishes []topology.Wish, attributes map[string]string) error {
	name := base.Name
	t := settings{Name: name, Attributes: attributes}
	if _, why := t.validate(); why != "" {
		return &core.Error{Op: "configure topic", Name: name, Kind: core.Invalid, Detail: why}
	}
	rebased := slices.Clone(wishes)
	change := &topology.Change{Topic: name, Wishes: rebased, Alter: func(d *topology.TopicDoc) {
		for i, w := range wishes {
			rebased[i] = rebase(w, base.Doc.Part(w.Group), d.Part(w.Group))
		}
		d.Attributes = alterAttributes(d.Attributes, attributes)
	}}
	return front.AwaitDone(ctx, func(done func(error)) {
		s.putTopic(change, audited(audit.EffectsOf(ctx), done, s.topicRecord(name, wishes, attributes)))
	})
}

// rebase returns w with the current values in the fields in which it equals base.
func rebase(w topology.Wish, base, current *topology.PartDoc) topology.Wish {
	if base == nil || current == nil {
		return w
	}
	if w.Read == base.Read {
		w.Read = current.Read
	}
	if w.Write == base.Write {
		w.Write = current.Write
	}
	if w.Perm == base.Perm {
		w.Perm = current.Perm
	}
	return w
}

// RemoveTopic deletes a topic's queues at one broker, and the offsets of all groups in them.
func (s *Service) RemoveTopic(ctx context.Context, name, broker string) error {
	return front.AwaitDone(ctx, func(done func(error)) { s.removeTopic(name, broker, done) })
}

// Group returns a copy of a consumer group's settings, and whether they were set explicitly. The caller must not
// modify its attributes.
func (s *Service) Group(name string) (g Group, configured bool) {
	return *s.groups.Of(name), s.groups.Configured(name)
}

// DefaultGroup returns the settings of a consumer group that was not configured.
func DefaultGroup() Group { return *newGroup("") }

// GroupExists reports whether a consumer group has settings, members or offsets.
func (s *Service) GroupExists(ctx context.Context, name string) (bool, error) {
	if s.groups.Configured(name) {
		return true, nil
	}
	err := front.AwaitDone(ctx, s.host.Current)
	return s.exists(name), err
}

// ChangeGroup calls edit with the results of Group, and stores the edited settings. It starts again after a concurrent
// change. The attributes are initially empty, and are a change, as in PutTopic.
func (s *Service) ChangeGroup(ctx context.Context, name string, edit func(g *Group, configured bool) error) error {
	if err := front.AwaitDone(ctx, s.core.Cluster().Sync); err != nil {
		return err
	}
	return front.AwaitUpdate(ctx, s.auditedCluster(audit.EffectsOf(ctx)), func(tx *front.Tx) error {
		g, configured := s.Group(name)
		g.Name, g.Attributes = name, map[string]string{}
		if err := edit(&g, configured); err != nil {
			return err
		}
		put, err := s.groupAsked(wire.Encode(&g))
		if err != nil {
			return &core.Error{Op: "configure group", Name: g.Name, Kind: core.Invalid, Detail: err.Error()}
		}
		tx.Apply(put)
		return nil
	})
}

// ConfigureBroker applies KEY=VALUE lines to a broker, in order.
func (s *Service) ConfigureBroker(ctx context.Context, name string, lines []string) error {
	x, err := s.parseConfig(name, lines, nil)
	if err != nil {
		return &core.Error{Op: "configure broker", Name: name, Kind: core.Invalid, Detail: events.Why(err)}
	}
	return front.AwaitDone(ctx, func(done func(error)) {
		s.applyConfig(name, x, s.core.Cluster().Now().Wall, audited(audit.EffectsOf(ctx), done, brokerRecord(name, lines)))
	})
}
