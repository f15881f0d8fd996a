package backup

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// missingHosts returns the changes that create the virtual hosts of selected queues. Without them, the queues would
// count as the remains of a deleted virtual host, and be removed when one with that name is created.
func (d *documents) missingHosts() (changes []core.Change) {
	if d.wish.All() {
		return nil
	}
	seen := map[string]bool{}
	for _, st := range d.order {
		queue := owner(st.to)
		if queue.kind != "queue" || seen[queue.host] {
			continue
		}
		seen[queue.host] = true
		keys, _ := interop.Find(queue.protocol).Standby.Requires(st.to)
		for _, key := range keys {
			if _, exists := d.s.c.Cluster().Get(key); !exists {
				changes = append(changes, core.Change{Key: key, Value: []byte("{}"), Expect: core.NoRevision})
				d.notes = append(d.notes, fmt.Sprintf("created virtual host %q; to allow access, run trine user grant", queue.host))
			}
		}
	}
	return changes
}
