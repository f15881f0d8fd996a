package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol"
)

// modeNotes returns a note for each broker whose mode differs from that of a restored topic. Such topics are not
// converted automatically, because that could remove replicas. The exception is a topic with one replica on a broker that
// follows a higher default.
func (r *restoring) modeNotes() (notes []string) {
	for _, p := range protocol.All() {
		if p.BrokerMode == nil {
			continue
		}
		byBroker := map[string][]*staged{}
		for _, st := range r.order {
			if broker := groupOf(st.to); broker != "" && st.Queue == nil && owner(st.to).protocol == p.Protocol {
				byBroker[broker] = append(byBroker[broker], st)
			}
		}
		for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
			mode, policy, isDefault := p.BrokerMode(r.s.c.Cluster(), broker)
			topics := map[string]bool{}
			for _, st := range byBroker[broker] {
				if converted := isDefault && policy.Copies > 1 && st.Policy.Copies == 1; st.Policy != policy && !converted {
					topics[owner(st.to).name] = true
				}
			}
			if len(topics) == 0 {
				continue
			}
			note := fmt.Sprintf("these topics keep their replication from the backup, which differs from mode %s of %s: %s",
				mode, broker, strings.Join(slices.Sorted(maps.Keys(topics)), ", "))
			if r.mostReplicas(broker) > policy.Copies {
				note += "; that mode has fewer replicas than some of the broker's topics, and applies only to new topics"
			} else {
				note += fmt.Sprintf("; to convert them, run trine broker alter %s --mode %s", broker, mode)
			}
			notes = append(notes, note)
		}
	}
	return notes
}

// mostReplicas returns the highest replication factor of a broker's topics, whether they were restored or not.
func (r *restoring) mostReplicas(broker string) (most int) {
	for _, st := range r.order {
		if st.Queue == nil && groupOf(st.to) == broker {
			most = max(most, st.Policy.Copies)
		}
	}
	for _, s := range r.s.c.Streams().List("rocket/") {
		if s.Queue == nil && groupOf(s.Name) == broker {
			most = max(most, s.Policy.Copies)
		}
	}
	return most
}

// shareNotes returns a note for each share that ends because changes replace its topic without restoring the share.
func (r *restoring) shareNotes(changes []core.Change) (notes []string) {
	replaced, restored := map[core.StreamID]bool{}, map[string]bool{}
	for _, c := range changes {
		replaced[c.IfID], restored[c.Key] = true, true
	}
	for _, doc := range r.s.c.Documents("share/") {
		var v sharing.View
		view, ok := viewOf(doc.Key)
		if !ok || restored[doc.Key] || json.Unmarshal(doc.Value, &v) != nil || len(v.Logs) == 0 || !replaced[v.Logs[0].ID] {
			continue
		}
		notes = append(notes, fmt.Sprintf("%s is no longer shared with %s as %s, because that share was not restored from the "+
			"backup; to share it again, use trine stream share", owner(v.Logs[0].Name), view.protocol, view.name))
	}
	return notes
}
