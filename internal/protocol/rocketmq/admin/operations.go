package admin

import (
	"cmp"
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/topology"
)

// The methods in this file let package httpapi plan and apply the same changes as mqadmin's requests. They leave the
// permission checks to the caller.

// View returns the topics and brokers that this node knows.
func (s *Service) View() *topology.View { return s.view }

// ClusterName returns the name of the cluster that RocketMQ clients see.
func (s *Service) ClusterName() string { return s.o.Cluster }

// GroupSettings returns the settings of the consumer groups.
func (s *Service) GroupSettings() *groupconfig.Store { return s.o.Groups }

// TopicChange returns the change that configures a topic at the brokers of wishes, and its audit record. base has no parts
// if the topic is new. Only the differences between base and wishes are applied, which preserves concurrent changes.
func (s *Service) TopicChange(base *topology.Topic, wishes []topology.Wish, attributes map[string]string, ordered *bool,
) (*topology.Change, audit.Record, error) {
	t := settings{Name: base.Name, Attributes: attributes}
	if _, why := t.validate(); why != "" {
		return nil, audit.Record{}, &core.Error{Op: "configure topic", Name: base.Name, Kind: core.Invalid, Detail: why}
	}
	rebased := slices.Clone(wishes)
	return &topology.Change{Topic: base.Name, Exists: new(len(base.Parts) > 0), Wishes: rebased, Alter: func(d *topology.TopicDoc) {
		for i, w := range wishes {
			rebased[i] = rebase(w, base.Doc.Part(w.Group), d.Part(w.Group))
		}
		d.Attributes, d.Order = topology.AlterAttributes(d.Attributes, attributes), *cmp.Or(ordered, &d.Order)
	}}, s.topicRecord(base.Name, wishes, attributes), nil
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

// GroupExists reports whether a consumer group has settings, members or offsets.
func (s *Service) GroupExists(ctx context.Context, name string) (bool, error) {
	if s.o.Groups.Configured(name) {
		return true, nil
	}
	err := front.AwaitDone(ctx, s.o.Offsets.Sync)
	return s.exists(name), err
}

// PreviewBroker validates KEY=VALUE lines, which change either the replication or the settings.
// It returns the broker with these lines applied, and the changes of its queues.
func (s *Service) PreviewBroker(name string, lines []string) (*topology.Group, []core.Change, error) {
	x, err := s.parseConfig(name, lines, nil)
	if err != nil {
		return nil, nil, &core.Error{Op: "configure broker", Name: name, Kind: core.Invalid, Detail: events.Why(err)}
	}
	if !x.moded {
		return s.view.PreviewSettings(name, x.settings)
	}
	return s.view.PreviewGroup(name, x.conf)
}

// ConfigureBroker applies the lines that PreviewBroker has accepted, in order.
func (s *Service) ConfigureBroker(ctx context.Context, name string, lines []string) error {
	x, err := s.parseConfig(name, lines, nil)
	if err != nil { // after a concurrent change of the mode
		return &core.Error{Op: "configure broker", Name: name, Kind: core.Conflict, Detail: events.Why(err)}
	}
	return front.AwaitDone(ctx, func(done func(error)) {
		s.applyConfig(name, x, s.core.Cluster().Now().Wall, audited(audit.EffectsOf(ctx), done, brokerRecord(name, lines)))
	})
}
