package auth

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// idPrefix is followed by a user's name. The ID is a separate document, because earlier releases refuse a user with an
// unknown field. Users that were created by those releases or by a restore have the empty ID.
const idPrefix = "gate/id/"

// Ref identifies a local user. Anything that acts for a user after the request has ended must store a Ref, because a new
// user can have the same name.
type Ref struct{ Name, ID string }

// RefTo returns the reference to the user who currently has a name.
func (g *Gate) RefTo(name string) Ref { return Ref{name, g.Snapshot().ids[name]} }

// RefAt returns the reference for a name that an earlier release has stored at the given revision.
func RefAt(c front.Cluster, name string, stored core.Revision) Ref {
	if id, _ := c.Get(idPrefix + name); id.Revision < stored {
		return Ref{name, string(id.Value)}
	}
	return Ref{Name: name}
}

// Resolve returns a user, or false if that user was deleted.
func (g *Gate) Resolve(r Ref) (Account, bool) {
	s := g.Snapshot()
	if s.ids[r.Name] != r.ID {
		return Account{}, false
	}
	return s.Account(r.Name)
}

// AccountID distinguishes a user from earlier ones with the same name, or is empty if the user does not exist. It is valid
// only in this process. Unlike a [Ref], it also changes if this node has seen an earlier release replace the user.
func (s *Snapshot) AccountID(user string) string {
	if a := s.users[user]; a != nil {
		return fmt.Sprint(s.ids[user], "@", a.firstSeen)
	}
	return ""
}

// apply is like read, but also handles IDs.
func (b *book) apply(d core.Document) error {
	if name, isID := strings.CutPrefix(d.Key, idPrefix); isID {
		if b.ids[name] = string(d.Value); d.Value == nil {
			delete(b.ids, name)
		}
		return nil
	}
	name, isUser := strings.CutPrefix(d.Key, userPrefix)
	if !isUser {
		return b.read(d)
	}
	old := b.users[name]
	if old == nil && name == guestName {
		old = b.guest
	}
	err := b.read(d)
	if a := b.users[name]; a != nil && old != nil && !old.Removed {
		a.firstSeen = old.firstSeen
	}
	return err
}
