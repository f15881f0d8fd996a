package auth

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// KeepAdministrator returns an error if the changes would delete, disable or demote the last administrator, because
// users could then no longer be managed. It allows that with OAuth, where a token can have the administrator tag.
func (g *Gate) KeepAdministrator(tx *front.Tx, changes []core.Change) error {
	if user := g.removesLast(tx, changes, (*account).activeAdministrator); user != "" {
		return fmt.Errorf("user %q is the last administrator; give the administrator tag to another user first", user)
	}
	return nil
}

// KeepAdministratorPassword is like KeepAdministrator, but counts only administrators that have a password.
func (g *Gate) KeepAdministratorPassword(tx *front.Tx, changes []core.Change) error {
	if user := g.removesLast(tx, changes, func(a *account) bool { return a.activeAdministrator() && a.hasPassword() }); user != "" {
		return fmt.Errorf("user %q is the last administrator with a password; create another administrator first", user)
	}
	return nil
}

// removesLast returns the user that the changes would remove as the last one that counts. It returns "" if one
// remains, or if OAuth is enabled. The transaction then depends on the remaining one.
func (g *Gate) removesLast(tx *front.Tx, changes []core.Change, counts func(*account) bool) string {
	if g.verifier != nil {
		return ""
	}
	s := g.Snapshot()
	users := maps.Clone(s.users)
	maps.DeleteFunc(users, func(name string, _ *account) bool { return s.Blocked(Internal, name) })
	var demoted string
	for _, c := range changes {
		name, ok := strings.CutPrefix(c.Key, userPrefix)
		if !ok || s.Blocked(Internal, name) {
			continue
		}
		next := accountIn(c)
		if counts(users[name]) && !counts(next) {
			demoted = name
		}
		users[name] = next
	}
	if demoted == "" {
		return ""
	}
	for name, a := range users {
		if counts(a) {
			readStanding(tx, name)
			return ""
		}
	}
	return demoted
}

// readStanding makes a transaction fail if a user is changed or blocked.
func readStanding(tx *front.Tx, user string) {
	tx.Depend(userPrefix + user)
	tx.List(blockPrefix)
}

// LacksAdministrator reports whether neither a local user nor a token can manage users.
func (g *Gate) LacksAdministrator() bool {
	return g.verifier == nil && g.Ready() &&
		!slices.ContainsFunc(slices.Collect(maps.Values(g.Snapshot().users)), (*account).activeAdministrator)
}

func (a *account) activeAdministrator() bool { return a.administers() && !a.Disabled }

func (a *account) hasPassword() bool { return a.SHA256 != nil || a.SHA512 != nil || a.Hash != nil }
