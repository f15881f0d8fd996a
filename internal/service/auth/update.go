package auth

import (
	"crypto/rand"
	"encoding/json"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// separateReadsMax is the number of changes from which they depend on whole prefixes, which needs fewer conditions.
const separateReadsMax = 1000

// Apply adds changes of users, permissions and rules to a transaction, with everything that they depend on. They must
// have been derived from s during that attempt. A new user gets an ID, and no permissions of an earlier one.
func (s *Snapshot) Apply(tx *front.Tx, changes ...core.Change) {
	bulk := len(changes) > separateReadsMax
	if bulk {
		tx.List(userPrefix)
		tx.List(permissionPrefix)
		tx.List(topicPrefix)
	}
	for _, c := range changes {
		name, isUser := strings.CutPrefix(c.Key, userPrefix)
		if !isUser {
			if user, isPermission := granteeOf(c.Key); isPermission && !bulk {
				s.readUser(tx, user)
			}
			continue
		}
		switch current, next := s.readUser(tx, name), accountIn(c); {
		case next != nil && current == nil:
			tx.Apply(s.removeOrphans(name)...)
			tx.Put(idPrefix+name, []byte(rand.Text()))
		case next == nil && s.ids[name] != "":
			tx.Delete(idPrefix + name)
			fallthrough
		case next == nil:
			if !bulk {
				tx.List(permissionPrefix + escaper.Replace(name) + "/")
				tx.List(topicPrefix + escaper.Replace(name) + "/")
			}
		}
	}
	for _, c := range changes {
		if _, isPermission := granteeOf(c.Key); isPermission { // it replaces the previous one
			tx.Overwrite(c)
		} else {
			tx.Apply(c)
		}
	}
}

// accountIn returns the user that a change stores, or nil for a deletion.
func accountIn(c core.Change) *account {
	a := new(account)
	if json.Unmarshal(c.Value, a) != nil || a.Removed {
		return nil
	}
	return a
}

// granteeOf returns the user in the key of a permission or a topic permission.
func granteeOf(key string) (user string, ok bool) {
	rest, ok := strings.CutPrefix(key, permissionPrefix)
	if !ok {
		rest, ok = strings.CutPrefix(key, topicPrefix)
	}
	user, _, _ = strings.Cut(rest, "/")
	return unescaper.Replace(user), ok
}

// removeOrphans returns the changes that remove the permissions of a user who does not exist. Earlier releases could grant
// them while the user was being deleted.
func (s *Snapshot) removeOrphans(name string) (changes []core.Change) {
	for _, g := range s.orphans {
		if g.User == name {
			changes = append(changes, Forbid(g.User, g.Tenant))
		}
	}
	for _, t := range s.orphanedTopics {
		if t.User == name {
			changes = append(changes, ForbidTopic(t.User, t.Tenant, t.Exchange))
		}
	}
	return changes
}

// readUser returns a user's account, or nil, and makes a transaction depend on the result.
func (s *Snapshot) readUser(tx *front.Tx, name string) *account {
	tx.Depend(userPrefix + name)
	return s.users[name]
}

// DependOnPermission makes a transaction depend on the permission with a key, as s has it.
func (s *Snapshot) DependOnPermission(tx *front.Tx, key string) { tx.Depend(key) }
