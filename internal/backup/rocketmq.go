package backup

import (
	"encoding/binary"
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
	queueHeader = "trine.queue" // of an offset: the number of its queue
)

// numbers gives queues theirs: those that they had, unless others may have them here.
type numbers struct {
	keep        bool
	first, next uint64
	expect      core.Revision
	shared      map[string]string // new numbers of the queues of shared topics, by their old ones
	restored    map[uint32]bool   // the old numbers of all restored queues
}

func (r *restoring) numbers() *numbers {
	n := &numbers{keep: r.bare, first: 1, expect: core.NoRevision, shared: map[string]string{}, restored: map[uint32]bool{}}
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

// renumber returns the number of a restored queue in this cluster.
func (n *numbers) renumber(old uint32) uint32 {
	n.restored[old] = true
	if n.keep {
		return old
	}
	n.next++
	return uint32(n.next - 1)
}

// rocketCommit is a group's offset in a queue.
type rocketCommit struct {
	value []byte
	queue uint32 // its old number, or 0 if that was not recorded
}

func parseRocketCommit(r *core.Record) rocketCommit {
	c := rocketCommit{value: slices.Clone(r.Value)}
	for _, h := range r.Headers {
		if h.Key == queueHeader && len(h.Value) == 4 {
			c.queue = binary.BigEndian.Uint32(h.Value)
		}
	}
	return c
}

// give numbers a topic's queues.
func (n *numbers) give(topic interop.Fields) {
	var parts []interop.Fields
	if json.Unmarshal(topic["parts"], &parts) != nil {
		return
	}
	for _, p := range parts {
		var of []uint32
		_ = json.Unmarshal(p["numbers"], &of)
		for i := range of {
			of[i] = n.renumber(of[i])
		}
		p.Set("numbers", of)
	}
	if !n.keep {
		topic.Set("parts", parts)
	}
}

// giveLogs numbers what others share with RocketMQ.
func (n *numbers) giveLogs(view interop.Fields) {
	var logs []interop.Fields
	if json.Unmarshal(view["logs"], &logs) != nil {
		return
	}
	for _, l := range logs {
		if old := l.Number("number"); old != 0 {
			l.Set("number", n.renumber(uint32(old)))
			n.shared[strconv.FormatInt(old, 10)] = string(l["number"])
		}
	}
	if !n.keep {
		view.Set("logs", logs)
	}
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
			if home := interop.Find(rocketMQ).Backup.PlaceBroker(f, name, policies[name], true, d.here); home != 0 {
				d.back[name] = home
			}
		})
		if known || string(next) != "{}" {
			cs = append(cs, core.Change{Key: groupPrefix + name, Value: next})
		}
	}
	return cs
}
