package topology

import (
	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// SharedGroup has the queues of topics that other protocols share. Any living node speaks for
// it, since their logs are kept as their owners say. It is there while such a topic is, and has
// the port that no other group has: that of index 0.
const SharedGroup = interop.SharedGroup

// Shared takes a change of another protocol's logs that clients may use: a topic with a queue
// for each.
func (v *View) Shared(s *sharing.View, gone bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	old := v.topics[s.Name]
	if old != nil && old.Shared == nil {
		return // made at the same moment, by who did not know of this one
	}
	if gone {
		v.dropTopic(old)
		v.putTopicLocked(s.Name, nil)
		return
	}
	n := len(s.Logs)
	p := &Part{PartDoc: PartDoc{Group: SharedGroup, Read: n, Write: n, Perm: wire.PermRead | wire.PermWrite}}
	for id := range s.Logs {
		l := &s.Logs[id]
		q := v.numbers[l.Number]
		if q == nil {
			q = &Queue{Topic: s.Name, TopicBytes: []byte(s.Name), Group: SharedGroup, ID: id, Number: l.Number,
				Name: l.Name, Shared: true}
			v.numbers[l.Number] = q
		}
		q.Stream.Store(l.Stream)
		p.Queues, p.Numbers = append(p.Queues, q), append(p.Numbers, l.Number)
	}
	t := &Topic{Name: s.Name, Parts: []*Part{p}, Shared: s}
	t.Doc.Parts = []PartDoc{p.PartDoc}
	v.putTopicLocked(s.Name, t)
}

// Retries wishes a queue of a retry topic at every group from which its consumers have messages,
// since they give them back there.
func (v *View) Retries() []Wish {
	ws := v.Everywhere(1, 1, wire.PermRead|wire.PermWrite)
	v.mu.RLock()
	defer v.mu.RUnlock()
	if len(v.toShared) > 0 {
		ws = append(ws, Wish{SharedGroup, 1, 1, wire.PermRead | wire.PermWrite})
	}
	return ws
}

// refuseShared keeps clients from changing a topic that another protocol shares.
func (v *View) refuseShared(topic string) error {
	if t := v.Topic([]byte(topic)); t != nil && t.Shared != nil {
		return &core.Error{Op: "change topic", Name: topic, Kind: core.Denied, Detail: t.Shared.Refusal()}
	}
	return nil
}
