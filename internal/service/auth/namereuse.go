package auth

import (
	"reflect"
	"slices"
	"strings"

	"trine/internal/core"
)

// AccountID distinguishes a user from earlier ones with the same name. It is valid only in this process, and is 0 if
// the user does not exist.
func (s *Snapshot) AccountID(user string) core.Revision {
	if a := s.users[user]; a != nil {
		return a.id
	}
	return 0
}

// RemoveOrphans returns the changes that must accompany the creation of a user, or none if it exists. They remove the
// permissions that were granted while an earlier user with that name was being deleted.
func (s *Snapshot) RemoveOrphans(name string) []core.Change {
	var changes []core.Change
	for _, g := range s.orphans {
		if g.User == name {
			changes = append(changes, Forbid(g.User, g.Tenant))
		}
	}
	return changes
}

// skipsChanges reports whether documents come from a checkpoint, which also repeats the unchanged ones. A user who
// was deleted and created again then appears as changed.
func (b *book) skipsChanges(ds []core.Document) bool {
	return slices.ContainsFunc(ds, func(d core.Document) bool { return d.Value != nil && d.Revision <= b.revision })
}

// apply reads a document, and preserves the ID of a user who is only changed. After skipped changes, a user with other
// credentials counts as a new one.
func (b *book) apply(d core.Document, skipped bool) error {
	b.revision = max(b.revision, d.Revision)
	name, isUser := strings.CutPrefix(d.Key, userPrefix)
	if !isUser {
		return b.read(d)
	}
	old := b.users[name]
	if old == nil && name == guestName {
		old = b.guest
	}
	err := b.read(d)
	if a := b.users[name]; a != nil && old != nil && !old.Removed && (!skipped || a.sameCredentials(old)) {
		a.id = old.id
	}
	return err
}

func (a *account) sameCredentials(other *account) bool {
	return reflect.DeepEqual([]any{a.SHA256, a.SHA512, a.Hash}, []any{other.SHA256, other.SHA512, other.Hash})
}
