package auth

import (
	"io"
	"slices"

	"trine/internal/core"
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
		user.Expect = core.NoRevision // another node may do the same
		return []core.Change{user, may}, nil
	}
	gone := RemoveUser(guestName)
	gone.Expect = core.NoRevision // likewise
	return []core.Change{gone, Forbid(guestName, installedTenant), user, may}, nil
}

// ReplaceDefaultUser returns the changes that replace guest and its permissions with the users that create returns,
// which may include another guest. It returns none if guest was changed or is not the only user.
func (s *Snapshot) ReplaceDefaultUser(create func() ([]core.Change, error)) ([]core.Change, error) {
	if !s.onlyDefaultUser() {
		return nil, nil
	}
	changes, err := create()
	if err != nil {
		return nil, err
	}
	guest := slices.IndexFunc(changes, func(c core.Change) bool { return c.Key == userPrefix+guestName })
	if guest < 0 {
		guest = len(changes)
		changes = append(changes, RemoveUser(guestName))
	}
	changes[guest].Expect = core.NoRevision // another node may do the same
	return append(changes, Forbid(guestName, installedTenant)), nil
}
