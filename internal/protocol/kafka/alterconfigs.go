package kafka

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// alteration is a change of one resource's settings.
type alteration struct {
	kind kmsg.ConfigResourceType
	name string
	edit func(old map[string]string) (map[string]string, error)
}

// alter changes settings, each resource by itself.
func (c *Conn) alter(as []alteration, validateOnly bool, ended func(i int, err error), all func()) {
	parts := newCountdown(all)
	parts.add(len(as))
	end := func(i int, err error) {
		ended(i, err)
		parts.done()
	}
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	times := map[resource]int{}
	for i := range as {
		times[resource{as[i].kind, as[i].name}]++
	}
	c.certain(len(as) == 0, func(unsure error) {
		for i := range as {
			if times[resource{as[i].kind, as[i].name}] > 1 {
				end(i, faultf(errcode.InvalidRequest, "Each resource must appear at most once."))
				continue
			}
			c.update(func() ([]core.Change, error) {
				cs, err := c.f.planAlteration(&as[i], unsure)
				if validateOnly {
					return nil, err
				}
				return cs, err
			}, func(err error) { end(i, err) })
		}
		parts.done()
	})
}

func (f *Front) planAlteration(a *alteration, unsure error) ([]core.Change, error) {
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		return f.planTopicAlteration(a, unsure)
	case kmsg.ConfigResourceTypeBroker:
		if unsure != nil {
			return nil, unsure
		}
		return f.planBrokers(a)
	case kmsg.ConfigResourceTypeGroupConfig:
		if unsure != nil {
			return nil, unsure
		}
		return f.groupBook.Plan(a.name, a.edit, f.cfg.Groups.Shown(), f.core.Cluster().Version())
	case kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return nil, faultf(errcode.InvalidRequest, "Configuration of resource type %v is not supported.", a.kind)
	}
	return nil, faultf(errcode.InvalidRequest, "Unknown resource type %d", a.kind)
}

func (f *Front) planTopicAlteration(a *alteration, unsure error) ([]core.Change, error) {
	t := f.topics.get(a.name)
	var old map[string]string
	if t != nil {
		old = maps.Clone(t.settings.Written)
	}
	written, err := a.edit(old)
	if err != nil {
		return nil, err
	}
	s, err := f.brokers.Now().Topic(written)
	switch {
	case err != nil:
		return nil, err
	case t == nil && unsure != nil:
		return nil, unsure
	case t == nil:
		return nil, faultf(errcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", a.name)
	case t.unchangeable() != nil && !settings.EqualExceptThrottles(written, t.settings.Written):
		return nil, t.unchangeable()
	case t.shared != nil || t.readOnly():
		return nil, nil // another protocol or cluster owns the settings, and the lists of throttled replicas have no effect
	}
	if err := f.checkSettings(&s, &t.settings); err != nil {
		return nil, err
	}
	if first := t.parts[0].stream.Load(); first != nil {
		if err := f.checkMinZones(&s, t.settings.Written, first.Policy.Copies); err != nil {
			return nil, err
		}
	}
	return append([]core.Change{{Key: topicKey(t.name), Value: encodeTopic(t.id, len(t.parts), written),
		Expect: t.revision}}, t.conform(&s, f.findConflict(f.brokers.Now()))...), nil
}

// planBrokers gives the changes that tell a broker, or all, its settings: with them the streams
// of the topics that take theirs from there.
func (f *Front) planBrokers(a *alteration) ([]core.Change, error) {
	cs, with, err := f.brokers.Plan(a.name, a.edit)
	if err != nil || with == nil {
		return cs, err
	}
	if err := settings.CheckVersion(with.All, f.core.Cluster().Version()); err != nil {
		return nil, err
	}
	if err := with.Defaults().CheckChange(f.brokers.Now().Defaults()); err != nil {
		return nil, err
	}
	conflict := f.findConflict(with)
	for _, t := range f.topics.all() {
		s, err := with.Topic(t.settings.Written)
		if err != nil {
			return nil, err
		}
		if err := with.CheckTiering(&s, &t.settings, f.core.Cluster().Version()); err != nil && t.shared == nil {
			return nil, faultf(errcode.InvalidConfig, "Topic '%s' uses tiered storage: %v", t.name, err)
		}
		cs = append(cs, t.conform(&s, conflict)...)
	}
	return cs, nil
}

// conform gives the changes that make a topic's streams what other settings say. What was
// made of a stream beside its topic's settings stays, where these are as before.
func (t *topic) conform(to *settings.Topic, conflict *defaultsConflict) []core.Change {
	longest, _, _ := conflict.resolve(to)
	var cs []core.Change
	for _, p := range t.parts {
		s := p.stream.Load()
		if s == nil || t.shared != nil || s.Role != core.RoleOwn {
			continue
		}
		change := core.Alteration{}
		if policy := to.Policy(s.Policy.Copies); policy != t.settings.Policy(s.Policy.Copies) {
			change.Policy, change.Labels = &policy, modeOf(to).Applied(s)
		}
		actual := t.withNewOverrides(s.Keep, to)
		keep := reconcile.ChangeRetention(actual, t.settings.Keep, longest)
		// Only turning tiered storage off deletes remote data. Later changes keep the request, which may be pending.
		keep.Tier.Discard = !to.Tiered && (t.settings.Tiered || s.Keep.Tier.Discard)
		if to.Keep != t.settings.Keep || actual != s.Keep || keep.Tier.Discard != s.Keep.Tier.Discard {
			change.Keep = &keep
		}
		if change.Policy != nil || change.Keep != nil {
			cs = append(cs, core.Change{Stream: s.Name, Alter: &change, IfID: s.ID})
		}
	}
	return cs
}

// withNewOverrides returns a partition's retention with the limits that a change sets on the topic itself. Unlike a
// raised default, they replace a longer retention that the partition has kept after a restore.
func (t *topic) withNewOverrides(keep core.Keep, to *settings.Topic) core.Keep {
	for name, value := range to.Written {
		if value == t.settings.Written[name] {
			continue
		}
		switch name {
		case "retention.ms":
			keep.MsMax = to.Keep.MsMax
		case "retention.bytes":
			keep.BytesMax = to.Keep.BytesMax
		case "cleanup.policy":
			keep.Compact = to.Keep.Compact
		case "delete.retention.ms":
			keep.TombstoneMs = to.Keep.TombstoneMs
		case "min.compaction.lag.ms":
			keep.CompactLagMs = to.Keep.CompactLagMs
		}
	}
	return keep
}

func (c *Conn) incrementalAlterConfigs(r *request, q *kmsg.IncrementalAlterConfigsRequest) {
	a := answerTo[*kmsg.IncrementalAlterConfigsResponse](q)
	var as []alteration
	for i := range q.Resources {
		x := &q.Resources[i]
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = x.ResourceType, x.ResourceName
		a.Resources = append(a.Resources, out)
		as = append(as, alteration{x.ResourceType, x.ResourceName,
			func(old map[string]string) (map[string]string, error) {
				return settings.Edited(old, x.Configs, x.ResourceType == kmsg.ConfigResourceTypeBroker)
			}})
	}
	c.alter(as, q.ValidateOnly, func(i int, err error) {
		a.Resources[i].ErrorCode, a.Resources[i].ErrorMessage = adminFault(err)
	}, func() { r.reply(a) })
}

// alterConfigs replaces all settings of a resource.
func (c *Conn) alterConfigs(r *request, q *kmsg.AlterConfigsRequest) {
	a := answerTo[*kmsg.AlterConfigsResponse](q)
	var as []alteration
	for i := range q.Resources {
		x := &q.Resources[i]
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = x.ResourceType, x.ResourceName
		a.Resources = append(a.Resources, out)
		as = append(as, alteration{x.ResourceType, x.ResourceName,
			func(map[string]string) (map[string]string, error) {
				return settings.Replaced(x.Configs)
			}})
	}
	c.alter(as, q.ValidateOnly, func(i int, err error) {
		a.Resources[i].ErrorCode, a.Resources[i].ErrorMessage = adminFault(err)
	}, func() { r.reply(a) })
}
