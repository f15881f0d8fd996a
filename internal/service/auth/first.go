package auth

import (
	"io"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// SetFirstUserPending makes the gate admit no client while the default user, guest, waits to be replaced by the
// configured users. It has no effect in a cluster that has other users.
func (g *Gate) SetFirstUserPending(pending bool) {
	g.pending.Store(pending)
	g.defaultPassword.recheck()
}

// onlyDefaultUser reports whether guest is the only user and was never changed.
func (s *Snapshot) onlyDefaultUser() bool {
	guest := s.users[guestName]
	return len(s.users) == 1 && guest != nil && guest.revision == 0
}

// FirstUser returns the changes that put an administrator in the place of the user that is there as
// installed, who may do everything in a tenant. There are none once that one was changed or has company.
func (s *Snapshot) FirstUser(name, password, tenant string, random io.Reader) ([]core.Change, error) {
	if !s.onlyDefaultUser() || name == guestName && password == guestName && tenant == installedTenant {
		return nil, nil
	}
	user, err := PutUser(Account{Name: name, Tags: []string{AdministratorTag}}, password, s.hashCost, random)
	if err != nil {
		return nil, err
	}
	may, err := Permit(name, tenant, Permission{".*", ".*", ".*"})
	if err != nil {
		return nil, err
	}
	if name == guestName {
		return []core.Change{user, may}, nil
	}
	return []core.Change{RemoveUser(guestName), Forbid(guestName, installedTenant), user, may}, nil
}

// ReplaceDefaultUser replaces guest and its permissions with the users that create returns, which may include another
// guest. It does nothing if guest was changed or is not the only user. There can be very many of them, and none has a
// predecessor, so they get no IDs.
func (s *Snapshot) ReplaceDefaultUser(tx *front.Tx, create func() ([]core.Change, error)) error {
	if !s.onlyDefaultUser() {
		return nil
	}
	users, err := create()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(users, func(c core.Change) bool { return c.Key == userPrefix+guestName }) {
		tx.Apply(RemoveUser(guestName))
	}
	for _, u := range users {
		tx.Apply(append(s.removeOrphans(strings.TrimPrefix(u.Key, userPrefix)), u)...)
	}
	tx.Apply(Forbid(guestName, installedTenant))
	return nil
}
