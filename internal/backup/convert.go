package backup

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
)

// Some documents name what is another in this cluster: streams by their ids, nodes,
// revisions. Here they are changed; fields that are not looked at stay as they are.

// documents converts an archive's documents to changes of the catalog.
type documents struct {
	*restoring
	revision  core.Revision                   // that the changes are expected to get
	exact     bool                            // a change refers to revision
	ids       map[core.StreamID]core.StreamID // of streams: what they were, and are now
	topics    map[string]kafkaTopic           // by their ids in the archive
	exchanges map[string]bool                 // the keys of those that are created
	numbers   *numbers
	bound     []core.Change // bindings, without the revisions of their ends
	notes     []string
}

// kafkaTopic is the name and id of a restored topic.
type kafkaTopic struct{ name, id string }

// convert returns the changes for all documents except bindings.
func (d *documents) convert() (cs []core.Change) {
	for _, doc := range d.docs {
		if d.isOrphanedPermission(doc.Key) {
			continue
		}
		ch := core.Change{Key: doc.Key, Value: doc.Value}
		old, there := d.s.c.Cluster().Get(doc.Key)
		switch kind, name, _ := cut2(doc.Key); kind {
		case "kafka/topic":
			if d.gathers() && positions("kafka/"+name+"/") {
				continue // groups are kept here as they are
			}
			id := make([]byte, 16)
			_, _ = rand.Read(id)
			ch.Value = interop.Edit(doc.Value, func(f interop.Fields) { // its epochs begin anew
				d.topics[f.Text("id")] = kafkaTopic{cmp.Or(d.wish.As, name), hex.EncodeToString(id)}
				f.Set("id", hex.EncodeToString(id))
			})
			ch = d.named(ch)
		case "rocket/topic":
			ch.Value = interop.Edit(doc.Value, d.numbers.give)
			ch = d.named(ch)
		case "rocket/settings":
			target := &interop.Target{Whole: true, Document: d.s.c.Cluster().Get}
			ch.Value, _ = interop.Find(rocketMQ).Standby.Convert(doc.Key, doc.Value, target) // it refers to nothing
		case "kafka/producers": // below this all were given out
			n, _ := strconv.ParseUint(string(doc.Value), 10, 64)
			if m, _ := strconv.ParseUint(string(old.Value), 10, 64); n <= m {
				continue
			}
			ch.Expect = cmp.Or(old.Revision, core.NoRevision)
		case "rocket/numbers", "rocket/group": // see rocketmq.go
			continue
		case "amqp/v":
			if there { // another ID would mean that the virtual host was deleted
				var id string
				interop.Edit(old.Value, func(f interop.Fields) { id = f.Text("id") })
				ch.Value = interop.Edit(doc.Value, func(f interop.Fields) {
					if delete(f, "id"); id != "" {
						f.Set("id", id)
					}
				})
			}
		case "amqp/b":
			d.bound = append(d.bound, ch)
			continue
		case "amqp/x":
			if there { // existing bindings refer to its revision
				continue
			}
			ch.Expect, d.exchanges[doc.Key] = core.NoRevision, true
		default:
			if view, is := viewOf(doc.Key); is {
				ch.Value = interop.Edit(doc.Value, func(f interop.Fields) { d.shared(view, f); d.numbers.giveLogs(f) })
			} else if _, is := described(doc.Key); is {
				ch = d.named(ch)
			}
		}
		cs = append(cs, ch)
	}
	return slices.Concat(cs, d.numbers.change(), d.groups())
}

// viewOf returns the topic that a document describes if that topic is shared from another protocol.
func viewOf(key string) (thing, bool) {
	kind, name, _ := cut2(key)
	with, is := strings.CutPrefix(kind, "share/")
	return thing{sharing.Protocol(with), "topic", "", name}, is
}

// cut2 cuts a key behind its second part.
func cut2(key string) (kind, rest string, ok bool) {
	a, rest, _ := strings.Cut(key, "/")
	b, rest, ok := strings.Cut(rest, "/")
	return a + "/" + b, rest, ok
}

func (d *documents) named(ch core.Change) core.Change {
	if d.wish.As != "" {
		ch.Key = renamedKey(ch.Key, d.wish.As)
	}
	return ch
}

// shared makes a view refer to the restored streams.
func (d *documents) shared(view thing, f interop.Fields) {
	before, after := sharing.Relink(f, d.restoredID)
	if view.protocol == kafka && before != 0 {
		was, is := sharing.TopicID(view.name, before), sharing.TopicID(view.name, after)
		d.topics[hex.EncodeToString(was[:])] = kafkaTopic{view.name, hex.EncodeToString(is[:])}
	}
}

func (d *documents) restoredID(old core.StreamID) core.StreamID { return d.ids[old] }

// bindings returns the changes for the bindings. Call it after convert.
func (d *documents) bindings() (cs []core.Change) {
	for _, ch := range d.bound {
		if d.wish.As != "" {
			continue // the queue that it is of has its messages already
		}
		missing := ""
		revision := func(key, exchange string, _ core.Revision) core.Revision {
			if d.exchanges[key] {
				d.exact = true
				return d.revision
			}
			if doc, there := d.s.c.Cluster().Get(key); there {
				return doc.Revision
			}
			if exchange != "" && !strings.HasPrefix(exchange, "amq.") {
				missing = exchange
			}
			return 0
		}
		t, _ := described(ch.Key)
		ch.Value = interop.Find(amqp).Backup.Rebind(ch.Key, ch.Value, revision, d.restoredID)
		if missing != "" {
			d.notes = append(d.notes, fmt.Sprintf("the binding of %s to exchange %s was not restored because the exchange does not exist", t, missing))
			continue
		}
		cs = append(cs, ch)
	}
	return cs
}
