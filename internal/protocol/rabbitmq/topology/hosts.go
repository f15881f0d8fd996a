package topology

import (
	"encoding/json"
	"maps"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// FirstHost is the virtual host that is there as installed.
const FirstHost = "/"

// HostDoc is a virtual host's document.
type HostDoc struct {
	ID          string   `json:"id,omitempty"`      // random; empty if an earlier release has created or changed the virtual host
	Removed     bool     `json:"removed,omitempty"` // of FirstHost
	Description string   `json:"description,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	QueueType   string   `json:"default_queue_type,omitempty"`
	Tracing     bool     `json:"tracing,omitempty"`
	Protected   bool     `json:"protected_from_deletion,omitempty"` // older releases ignore it
}

// Host is a virtual host that clients may open.
type Host struct {
	Name string
	HostDoc
	Limits map[string]int // by name: less than 0 is none
}

// The limits that a virtual host may have.
const (
	QueuesMax      = "max-queues"
	ConnectionsMax = "max-connections"
)

func hostKey(name string) string  { return vhostPrefix + escape(name) }
func limitKey(name string) string { return limitPrefix + escape(name) }

// ReadHost returns a virtual host's document, and whether the virtual host exists. Every transaction that creates
// something in a virtual host must call it or HostExists, so that nothing is added during the deletion.
func ReadHost(tx *front.Tx, name string) (d HostDoc, exists bool) {
	stored, found := tx.Get(hostKey(name))
	if !found && name == FirstHost {
		return firstHostDoc, true
	}
	if _ = json.Unmarshal(stored.Value, &d); d.Removed { // one that cannot be decoded still exists
		return HostDoc{}, false
	}
	return d, found
}

// HostExists is like ReadHost, but avoids decoding the document.
func HostExists(tx *front.Tx, name string) bool {
	if name == FirstHost {
		_, exists := ReadHost(tx, name)
		return exists
	}
	_, found := tx.Get(hostKey(name))
	return found
}

var firstHostDoc = HostDoc{Description: "Default virtual host"}

// PutHost returns the change that creates or updates a virtual host.
func PutHost(name string, d HostDoc) core.Change {
	return core.Change{Key: hostKey(name), Value: jsonOf(d)}
}

func jsonOf(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode virtual host: %v", err)
	return b
}

// pruneHost forgets a deleted virtual host once nothing is left in it. The caller holds the write lock.
func (v *View) pruneHost(name string) {
	h := v.vhosts[name]
	if h != nil && !h.declared && h.limitRevision == 0 && len(h.exchanges) == len(predeclared) &&
		len(h.queues)+len(h.stores)+len(h.bindings) == 0 {
		delete(v.vhosts, name)
	}
}

// LimitHost changes limits of a virtual host. It removes those whose value is nil.
func LimitHost(tx *front.Tx, name string, changed map[string]*int) {
	var limits map[string]int
	if stored, _ := tx.Get(limitKey(name)); json.Unmarshal(stored.Value, &limits) != nil || limits == nil {
		limits = map[string]int{}
	}
	for limit, value := range changed {
		if delete(limits, limit); value != nil {
			limits[limit] = *value
		}
	}
	tx.Put(limitKey(name), jsonOf(limits))
}

// Hosts gives the virtual hosts that clients may open, by name.
func (v *View) Hosts() []Host {
	v.mu.RLock()
	defer v.mu.RUnlock()
	var all []Host
	v.each("", func(h *vhost) {
		if h.declared {
			all = append(all, h.info())
		}
	})
	return all
}

// Host gives one virtual host.
func (v *View) Host(name string) (Host, bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[name]
	if h == nil || !h.declared {
		return Host{}, false
	}
	return h.info(), true
}

// Tracing says whether a virtual host's messages are told of.
func (v *View) Tracing(host string) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[host]
	return h != nil && h.doc.Tracing
}

func (h *vhost) info() Host { return Host{Name: h.name, HostDoc: h.doc, Limits: maps.Clone(h.limits)} }

// Limit gives one limit of a virtual host; less than 0 is none.
func (v *View) Limit(host, limit string) int {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if h := v.vhosts[host]; h != nil {
		if n, ok := h.limits[limit]; ok {
			return n
		}
	}
	return -1
}

// QueueCount counts the queues of a virtual host.
func (v *View) QueueCount(host string) int {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[host]
	if h == nil {
		return 0
	}
	return len(h.queues) - h.replies
}

// countReply adds delta to the number of reply queues if q, which may be nil, is one.
func (h *vhost) countReply(q *Queue, delta int) {
	if q != nil && q.Reply {
		h.replies += delta
	}
}

// QueueType gives the kind of a virtual host's queues where a declaration names none,
// or "".
func (v *View) QueueType(host string) string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if h := v.vhosts[host]; h != nil {
		return h.doc.QueueType
	}
	return ""
}

// setHost takes a virtual host's document, and says whether it went by it.
func (v *View) setHost(name string, d core.Document) (gone bool) {
	var doc HostDoc
	there := d.Value != nil && v.decode(d, &doc) && !doc.Removed
	h := v.vhosts[name]
	if h == nil && !there {
		return false
	}
	h = v.host(name)
	gone = h.declared && (!there || doc.ID != "" && doc.ID != h.doc.ID) // a node that catches up can miss the deletion
	h.declared, h.doc = there, doc
	return gone
}

// setLimits takes the document of a virtual host's limits.
func (v *View) setLimits(name string, d core.Document) {
	h := v.host(name)
	h.limits, h.limitRevision = nil, d.Revision
	if d.Value == nil {
		h.limitRevision = 0
		return
	}
	if !v.decode(d, &h.limits) {
		h.limits = nil // a value of the wrong type would remain as a limit of 0
	}
}

// decode reports whether a document could be decoded, and logs why not. A newer release may have written it.
func (v *View) decode(d core.Document, to any) bool {
	err := json.Unmarshal(d.Value, to)
	if err != nil {
		v.Log.Error("failed to decode virtual host metadata; ignoring it", "key", d.Key, "revision", d.Revision, "err", err)
	}
	return err == nil
}

// hostOf gives the virtual host that a document describes or limits.
func hostOf(d core.Document) (name string, limits, ok bool) {
	if name, ok = strings.CutPrefix(d.Key, vhostPrefix); ok {
		return unescape(name), false, true
	}
	name, ok = strings.CutPrefix(d.Key, limitPrefix)
	return unescape(name), true, ok
}
