package auth

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
)

// KeepAdministrator returns an error if the changes would delete, disable or demote the last administrator, because
// users could then no longer be managed. It allows that with OAuth, where a token can have the administrator tag.
func (g *Gate) KeepAdministrator(changes []core.Change) error {
	if user := g.removesLast(changes, (*account).activeAdministrator); user != "" {
		return fmt.Errorf("user %q is the last administrator; give the administrator tag to another user first", user)
	}
	return nil
}

// KeepAdministratorPassword is like KeepAdministrator, but counts only administrators that have a password.
func (g *Gate) KeepAdministratorPassword(changes []core.Change) error {
	if user := g.removesLast(changes, func(a *account) bool { return a.activeAdministrator() && a.hasPassword() }); user != "" {
		return fmt.Errorf("user %q is the last administrator with a password; create another administrator first", user)
	}
	return nil
}

// removesLast returns the user that the changes would remove as the last one that counts. It returns "" if one
// remains, or if OAuth is enabled.
func (g *Gate) removesLast(changes []core.Change, counts func(*account) bool) string {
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
		if counts(users[name]) {
			demoted = name
		}
		users[name] = nil
		if next := new(account); json.Unmarshal(c.Value, next) == nil {
			users[name] = next
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(users)), counts) {
		return ""
	}
	return demoted
}

// LacksAdministrator reports whether neither a local user nor a token can manage users.
func (g *Gate) LacksAdministrator() bool {
	return g.verifier == nil && g.Ready() &&
		!slices.ContainsFunc(slices.Collect(maps.Values(g.Snapshot().users)), (*account).activeAdministrator)
}

func (a *account) activeAdministrator() bool { return a.administers() && !a.Disabled }

func (a *account) hasPassword() bool { return a.SHA256 != nil || a.SHA512 != nil || a.Hash != nil }
