package backup

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// RocketMQ's queues have numbers, by which messages are known, and belong to broker groups, which have
// nodes of their own.

const (
	numbersKey  = "rocket/numbers"
	groupPrefix = "rocket/group/"
)

// numbers gives queues theirs: those that they had, unless others may have them here.
type numbers struct {
	keep        bool
	first, next uint64
	expect      core.Revision
	shared      map[string]string // new numbers of the queues of shared topics, by their old ones
}

func (r *restoring) numbers() *numbers {
	n := &numbers{keep: r.bare, first: 1, expect: core.NoRevision, shared: map[string]string{}}
	if doc, there := r.s.c.Cluster().Get(numbersKey); there {
		n.first, _ = strconv.ParseUint(string(doc.Value), 10, 32)
		n.expect = doc.Revision
	}
	n.next = n.first
	for _, doc := range r.docs {
		if v, err := strconv.ParseUint(string(doc.Value), 10, 32); doc.Key == numbersKey && err == nil && n.keep {
			n.next = max(n.next, v)
		}
	}
	return n
}

func (n *numbers) take() uint32 {
	n.next++
	return uint32(n.next - 1)
}

// give numbers a topic's queues.
func (n *numbers) give(topic interop.Fields) {
	var parts []interop.Fields
	if n.keep || json.Unmarshal(topic["parts"], &parts) != nil {
		return
	}
	for _, p := range parts {
		var of []uint32
		_ = json.Unmarshal(p["numbers"], &of)
		for i := range of {
			of[i] = n.take()
		}
		p.Set("numbers", of)
	}
	topic.Set("parts", parts)
}

// giveLogs numbers what others share with RocketMQ.
func (n *numbers) giveLogs(view interop.Fields) {
	var logs []interop.Fields
	if n.keep || json.Unmarshal(view["logs"], &logs) != nil {
		return
	}
	for _, l := range logs {
		if old := l.Number("number"); old != 0 {
			l.Set("number", n.take())
			n.shared[strconv.FormatInt(old, 10)] = string(l["number"])
		}
	}
	view.Set("logs", logs)
}

// change notes which numbers were given out.
func (n *numbers) change() []core.Change {
	if n.next == n.first {
		return nil
	}
	return []core.Change{{Key: numbersKey, Value: strconv.AppendUint(nil, n.next, 10), Expect: n.expect}}
}

// groupOf gives the broker group whose queue a stream is, or "".
func groupOf(stream string) string {
	if p := strings.Split(stream, "/"); len(p) == 4 && p[0] == "rocket" {
		return p[2]
	}
	return ""
}

// groups gives the broker groups that queues need, on nodes that there are.
func (d *documents) groups() (cs []core.Change) {
	policies := map[string]core.Policy{}
	docs := map[string][]byte{}
	for _, doc := range d.docs {
		if name, ok := strings.CutPrefix(doc.Key, groupPrefix); ok {
			docs[name] = doc.Value
			policies[name] = core.Policy{}
		}
	}
	for _, st := range d.order {
		if g := groupOf(st.Name); g != "" && st.Definition.Queue == nil {
			policies[g] = st.Policy
		}
	}
	for _, name := range slices.Sorted(maps.Keys(policies)) {
		old, known := docs[name]
		if _, there := d.s.c.Cluster().Get(groupPrefix + name); there && !d.wish.All() {
			continue
		}
		if !known {
			old = []byte("{}")
		}
		next := interop.Edit(old, func(f interop.Fields) {
			if home := interop.Find(rocketMQ).Backup.PlaceBroker(f, name, policies[name], d.here); home != 0 {
				d.back[name] = home
			}
		})
		if known || string(next) != "{}" {
			cs = append(cs, core.Change{Key: groupPrefix + name, Value: next})
		}
	}
	return cs
}
