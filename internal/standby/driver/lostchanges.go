package driver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/standby"
)

// LostChanges lists the changes of queues, topics, users and topology that were lost in one promotion. It has values
// only for queues and topics, because the others can contain credentials.
type LostChanges struct {
	Term    int64        `json:"term"`
	At      core.Stamp   `json:"at"`
	Count   int          `json:"count"` // can exceed the length of Changes
	Changes []LostChange `json:"changes"`
}

// LostChange is one of LostChanges. Unless Deleted or Differs is set, its subject was created or changed.
type LostChange struct {
	Description string `json:"description"`
	Deleted     bool   `json:"deleted,omitempty"`
	// Differs reports that the new primary has the queue or topic with other settings. Either cluster may have
	// changed them.
	Differs  bool           `json:"differs,omitempty"`
	Settings map[string]any `json:"settings,omitempty"` // of a queue or topic, as this cluster had them
}

// describeChanges lists the changes as users know them. Queues and topics come first, because bindings need them.
func describeChanges(c standby.LostChanges) LostChanges {
	type group struct { // of partitions with the same change
		object           interop.Object
		deleted, differs bool
	}
	var groups []group
	parts, values := map[group][]string{}, map[group][]byte{}
	var documents []LostChange
	for _, change := range c.Changes {
		if !change.Stream {
			if text, known := describeDocument(change.Key); known && !describesInternalTopic(change.Key) {
				documents = append(documents, LostChange{Description: text, Deleted: change.Deleted})
			}
			continue
		}
		stream := core.Stream{Definition: core.Definition{Name: change.Key}}
		if change.Queue {
			stream.Queue = &core.QueueSettings{}
		}
		o := sharing.ObjectOf(&stream)
		if o.Internal || o.Kind == "" || o.Kind == "exchange" {
			continue
		}
		g := group{o, change.Deleted, change.Differs}
		if g.object.Part = ""; parts[g] == nil {
			groups, values[g] = append(groups, g), change.Value
		}
		parts[g] = append(parts[g], o.Part)
	}
	listed := LostChanges{Term: c.Term, At: c.At}
	for _, g := range groups {
		listed.Changes = append(listed.Changes,
			LostChange{describeParts(g.object, parts[g]), g.deleted, g.differs, describeSettings(g.object, values[g])})
	}
	listed.Changes = append(listed.Changes, documents...)
	listed.Count = len(listed.Changes) + c.Count - len(c.Changes)
	return listed
}

// describesInternalTopic reports whether a document belongs to a topic that a broker creates when it needs it.
func describesInternalTopic(key string) bool {
	topic, found := strings.CutPrefix(key, "rocket/topic/")
	return found && sharing.ObjectOf(&core.Stream{Definition: core.Definition{Name: "rocket/" + topic + "/0"}}).Internal
}

// describeParts returns a name such as "kafka topic orders, partition 0 to 11 (12 in total)".
func describeParts(o interop.Object, parts []string) string {
	slices.SortFunc(parts, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	if o.Part = parts[0]; len(parts) > 1 {
		o.Part += fmt.Sprintf(" to %s (%d in total)", parts[len(parts)-1], len(parts))
	}
	return describeObject(o)
}

// describeSettings converts an encoded standby.StreamSettings. It returns nil if value is empty.
func describeSettings(o interop.Object, value []byte) map[string]any {
	var s standby.StreamSettings
	if json.Unmarshal(value, &s) != nil {
		return nil
	}
	settings := map[string]any{"replicas": s.Policy.Copies}
	if s.Policy.MinInSync > 1 {
		settings["min_in_sync"] = s.Policy.MinInSync
	}
	if s.MsMax > 0 {
		settings["retention_ms"] = s.MsMax
	}
	if s.BytesMax > 0 {
		settings["retention_bytes"] = s.BytesMax
	}
	if s.Compact {
		settings["compact"] = true
	}
	if i := interop.Find(o.Protocol); i != nil && i.Standby.Declaration != nil {
		i.Standby.Declaration(s.Labels, settings)
		return settings
	}
	settings["mode"] = sharing.ModeName(o.Protocol, s.Policy)
	return settings
}
