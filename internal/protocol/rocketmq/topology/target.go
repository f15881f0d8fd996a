package topology

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
)

// ownQueue returns the queue that a stream stores, and its topic. Both are nil unless the topic is RocketMQ's own.
func (v *View) ownQueue(s *core.Stream) (*Queue, *Topic) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	q := v.queues[s.Name]
	if q == nil || q.Shared || v.topics[q.Topic] == nil {
		return nil, nil
	}
	return q, v.topics[q.Topic]
}

// Target returns what the broker's mode and settings, and the topic's attributes, specify for a stream.
func (v *View) Target(s *core.Stream) reconcile.Target {
	q, t := v.ownQueue(s)
	if q == nil {
		return reconcile.Target{}
	}
	g := v.Group(q.Group)
	if t.Name == TimerTopic {
		return reconcile.Target{Mode: g.mode(t.Name), Policy: g.timerPolicy()}
	}
	target := v.retentionTarget(g, t)
	target.Mode, target.Policy = g.mode(t.Name), g.Policy()
	target.FlushesByDefault = g.flushesByDefault()
	if g.HasDefaultMode && g.Mode == ModeDLedger {
		single := g.withMode(ModeSingle)
		target.Unreplicated.Mode, target.Unreplicated.Policy = reconcile.ModeOf(single.Policy()), single.Policy()
		target.Gradual = true
	}
	target.Nodes = func() []core.NodeID { return g.Places(v.core.Cluster().Nodes(), s.At...) }
	return target
}

// retentionTarget returns the part of Target that specifies the retention of a group's queues of a topic.
func (v *View) retentionTarget(g *Group, t *Topic) reconcile.Target {
	keep := g.Settings.keep(t.Name, &t.Doc, v.core.Cluster().Version())
	return reconcile.Target{Keep: &keep, Inherited: !t.Doc.Compacted() && t.Doc.reservedHours() == 0}
}

// mode identifies the replication of the group's queues of a topic. It leaves out the group's nodes, which only
// restores and standby links set.
func (g *Group) mode(topic string) reconcile.Mode {
	if topic == TimerTopic {
		return reconcile.ModeOf(g.timerPolicy())
	}
	return reconcile.ModeOf(g.Policy())
}

// Sources returns the keys of the documents that Target depends on.
func (v *View) Sources(s *core.Stream) []string {
	q, _ := v.ownQueue(s)
	if q == nil {
		return nil
	}
	return []string{topicPrefix + q.Topic, groupPrefix + q.Group, settingsPrefix + q.Group, replicas.Key}
}

// Review lets r compare the streams that changed documents apply to. Call it after DocumentsChanged.
func (v *View) Review(r *reconcile.Reconciler, changed []core.Document) {
	if slices.ContainsFunc(changed, func(d core.Document) bool {
		return strings.HasPrefix(d.Key, groupPrefix) || strings.HasPrefix(d.Key, settingsPrefix) || d.Key == replicas.Key
	}) {
		r.ReviewAll()
		return
	}
	for _, d := range changed {
		name, isTopic := strings.CutPrefix(d.Key, topicPrefix)
		if t := v.Topic([]byte(name)); isTopic && t != nil {
			for _, p := range t.Parts {
				for _, q := range p.Queues {
					r.Review(q.Stream.Load())
				}
			}
		}
	}
}
