package kafka

import (
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/settings"
)

// shared takes in what another protocol's owner shares: a topic like others to those who read
// and write, with the settings of its owner. On the node's loop.
func (ts *topics) shared(v *sharing.View, gone bool) {
	if had := ts.get(v.Name); gone && had != nil && had.shared != nil {
		defer ts.f.groupsForget(v.Name)
	}
	defer func() {
		for i := range v.Logs {
			if s := v.Logs[i].Stream; s != nil {
				ts.f.shares.Led(s, gone)
			}
		}
	}()
	ts.mu.Lock()
	defer ts.mu.Unlock()
	old := ts.byName[v.Name]
	if old != nil && old.shared == nil {
		return // made at the same moment, by a client who did not know of this one
	}
	if old != nil {
		delete(ts.byID, old.id)
		delete(ts.byName, v.Name)
	}
	if gone {
		return
	}
	t := &topic{name: v.Name, id: settings.SharedID(v), revision: v.Revision, shared: v}
	var err error
	if t.settings, err = ts.f.brokers.Now().Topic(settings.Shared(v)); err != nil {
		ts.f.log.Error("invalid settings for shared topic; using broker defaults", "topic", v.Name, "err", err)
	}
	for i := range v.Logs {
		p := old.part(int32(i))
		if p == nil {
			p = &partition{topic: v.Name, index: int32(i)}
		}
		p.stream.Store(v.Logs[i].Stream)
		t.parts = append(t.parts, p)
	}
	ts.byName[t.name], ts.byID[t.id] = t, t
}
