package backup

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/interop"
)

// missingHosts returns the changes that create the virtual hosts of selected queues. Without them, the queues would
// count as the remains of a deleted virtual host, and be removed when one with that name is created.
func (d *documents) missingHosts() (changes []core.Change) {
	if d.wish.All() {
		return nil
	}
	if d.wish.WholeHost {
		key := hostKey(d.wish.Host)
		if slices.ContainsFunc(d.docs, func(doc archive.Document) bool { return doc.Key == key }) {
			return nil
		}
		return []core.Change{{Key: key, Value: []byte("{}")}} // the default virtual host has no document until it changes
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

var (
	escapeName   = strings.NewReplacer("%", "%25", "/", "%2F").Replace
	unescapeName = strings.NewReplacer("%2F", "/", "%25", "%").Replace
)

func hostKey(host string) string { return "amqp/v/" + escapeName(host) }

// inHost reports whether a document is a virtual host, or one of its limits, exchanges, bindings, policies or parameters.
func inHost(key, host string) bool {
	kind, rest, _ := cut2(key)
	name, _, _ := strings.Cut(rest, "/")
	return name == escapeName(host) && slices.Contains([]string{"amqp/v", "amqp/l", "amqp/x", "amqp/b", "amqp/p", "amqp/o", "amqp/r"}, kind)
}

// grantee returns the user of a document that is a permission in a virtual host.
func grantee(key, host string) (user string, ok bool) {
	kind, rest, _ := cut2(key)
	user, rest, _ = strings.Cut(rest, "/")
	return unescapeName(user), kind == "gate/permission" && rest == host || kind == "gate/topic" && strings.HasPrefix(rest, escapeName(host)+"/")
}

// isOrphanedPermission reports whether the restore of a virtual host must omit a permission, because its user was
// deleted. A later user with that name would otherwise get it.
func (d *documents) isOrphanedPermission(key string) bool {
	user, isPermission := grantee(key, d.wish.Host)
	if !d.wish.WholeHost || !isPermission {
		return false
	}
	exists := d.s.o.HasUser(user)
	if !exists {
		d.notes = append(d.notes, fmt.Sprintf("the permissions of user %q were not restored, because that user does not exist", user))
	}
	return !exists
}

// checkWholeHost returns an error unless a request selects a virtual host that has been deleted.
func (s *Server) checkWholeHost(wish *Wish) error {
	if wish.Host == "" || !slices.Equal(wish.Queues, []string{"*"}) || len(wish.Topics) > 0 || wish.As != "" {
		return invalid("restore", "a whole virtual host cannot be restored together with a selection or under another name")
	}
	if _, deleting := s.c.Cluster().Get("cluster/deleted-vhosts/" + escapeName(wish.Host)); deleting {
		return core.Fail("restore", core.Unavailable, "virtual host %q is still being deleted; try again", wish.Host)
	}
	doc, exists := s.c.Cluster().Get(hostKey(wish.Host))
	var host struct{ Removed bool }
	if exists && json.Unmarshal(doc.Value, &host) == nil && host.Removed || !exists && wish.Host != "/" {
		return nil
	}
	return core.Fail("restore", core.Conflict, "virtual host %q exists; delete it first, or add --queue '*' to restore only its queues", wish.Host)
}
