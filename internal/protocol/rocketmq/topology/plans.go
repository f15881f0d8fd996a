package topology

import (
	"encoding/json"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// PreviewTopic returns a topic's document after a change, and what Ensure and RetainTopics would commit. It returns
// neither if the topic already is as requested.
func (v *View) PreviewTopic(c *Change) (*TopicDoc, []core.Change, error) {
	puts, err := front.Preview(v.core.Cluster(), func(tx *front.Tx) error { return v.planTopics(tx, c) })
	i := slices.IndexFunc(puts, func(put core.Change) bool { return put.Key == topicPrefix+c.Topic })
	if err != nil || i < 0 {
		return nil, nil, err
	}
	next := &Topic{Name: c.Topic}
	_ = json.Unmarshal(puts[i].Value, &next.Doc) // topicPuts has encoded it
	if t := v.Topic([]byte(c.Topic)); t != nil {
		for _, p := range t.Parts {
			puts = v.appendRetention(puts, v.Group(p.Group), next, p)
		}
	}
	return &next.Doc, puts, nil
}

// PreviewGroup returns a broker group with another replication, and the changes that SetGroup would make to its queues.
func (v *View) PreviewGroup(name string, conf GroupConf) (*Group, []core.Change, error) {
	g := *v.Group(name)
	g.GroupConf, g.HasDefaultMode = conf, false
	return &g, v.queueAlters(&g), v.checkGroup(&g)
}

// PreviewSettings returns a broker group with other settings, and the changes that Set would make to its queues.
func (v *View) PreviewSettings(name string, values map[string]string) (*Group, []core.Change, error) {
	g := *v.Group(name)
	g.Settings = new(*g.Settings)
	for name, value := range values {
		if err := g.Settings.set(name, value); err != nil {
			return nil, nil, err
		}
	}
	return &g, v.retentionAlters(&g), nil
}

// checkGroup validates the new replication of a broker group.
func (v *View) checkGroup(g *Group) error {
	if err := g.Check(); err != nil || g.Policy().MinZones <= v.Group(g.Name).MinZones {
		return err
	}
	return core.LayoutOf(v.core.Cluster().Nodes()).CheckMinZones(g.MinZones).OrNil()
}

// PlanRemoval adds the deletion of a topic's queues at some broker groups to a transaction. The topic is deleted with its last queue.
func (v *View) PlanRemoval(tx *front.Tx, name string, groups []string) error {
	if err := v.refuseShared(name); err != nil {
		return err
	}
	d, _ := tx.Get(topicPrefix + name)
	var doc TopicDoc
	_ = json.Unmarshal(d.Value, &doc) // a missing topic has no parts
	var kept []PartDoc
	for _, p := range doc.Parts {
		if !slices.Contains(groups, p.Group) {
			kept = append(kept, p)
			continue
		}
		for id := range p.Numbers {
			tx.Apply(core.Change{Stream: streamName(name, p.Group, id)})
		}
	}
	if len(kept) == len(doc.Parts) {
		return nil
	}
	if doc.Parts = kept; len(kept) > 0 {
		tx.Put(d.Key, wire.Encode(&doc))
		return nil
	}
	if tx.StreamID(interop.LiteState+name) != 0 {
		tx.Apply(core.Change{Stream: interop.LiteState + name})
	}
	tx.Delete(d.Key)
	return nil
}
