package topology

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
)

// TopicsInOtherMode returns the sorted names of the topics whose queues on a broker are not replicated as the broker's
// mode specifies: those that are being converted, and those that are not, such as topics restored from a backup.
func (v *View) TopicsInOtherMode(g *Group) (converting, unconverted []string) {
	policy := g.Policy()
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || name == TimerTopic || t.Part(g.Name) == nil {
			continue
		}
		var changing, differs bool
		for _, q := range t.Part(g.Name).Queues {
			if s := q.Stream.Load(); s != nil && s.Policy != policy {
				inProgress := s.Changing || reconcile.InInterimMode(s)
				changing, differs = changing || inProgress, differs || !inProgress
			}
		}
		if differs {
			unconverted = append(unconverted, name)
		} else if changing {
			converting = append(converting, name)
		}
	}
	return converting, unconverted
}

// ConversionRemovesReplicas reports whether a queue on a broker has more replicas than the broker's mode specifies.
func (v *View) ConversionRemovesReplicas(g *Group) bool {
	return slices.ContainsFunc(v.Topics(), func(name string) bool {
		t := v.Topic([]byte(name))
		return t != nil && name != TimerTopic && t.Part(g.Name) != nil && slices.ContainsFunc(t.Part(g.Name).Queues, func(q *Queue) bool {
			s := q.Stream.Load()
			return s != nil && s.Policy.Copies > g.Policy().Copies
		})
	})
}

// BrokerMode returns a broker's replication mode, and the policy that it specifies for the broker's queues.
// isDefault reports whether the mode follows the cluster's default number of replicas.
func BrokerMode(c front.Cluster, broker string) (mode string, policy core.Policy, isDefault bool) {
	d, _ := c.Get(groupPrefix + broker)
	doc, err := decodeGroup(d.Value)
	conf := doc.GroupConf
	if err != nil || conf.Mode == "" {
		n, _ := replicas.Get(c)
		conf, isDefault = conf.withMode(defaultMode(n, ModeSingle)), true
	}
	conf.safeDefaults = c.Version() >= core.SafeDefaultsVersion
	return string(conf.Mode), conf.Policy(), isDefault
}
