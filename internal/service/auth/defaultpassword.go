package auth

import (
	"context"
	"sync"

	"github.com/xdg-go/scram"
)

// DefaultPasswordRemedy tells an operator what to do if a node ExposesDefaultPassword.
const DefaultPasswordRemedy = "change the password with trine user set-password guest, delete the user, or add it to --loopback-users"

// defaultPassword tracks whether guest has the password guest.
type defaultPassword struct {
	remote  bool          // Options.RemoteClients
	changed chan struct{} // wakes WarnOfDefaultPassword

	mu      sync.Mutex
	checked *account // hashing is slow, so the result is kept until the account changes
	matches bool
}

func (d *defaultPassword) recheck() {
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

func (d *defaultPassword) isPasswordOf(a *account) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.checked != a {
		d.checked = a
		d.matches = a.Hash != nil && a.Hash.is(guestName) ||
			a.SHA256 != nil && a.SHA256.is(scram.SHA256, guestName) ||
			a.SHA512 != nil && a.SHA512.is(scram.SHA512, guestName)
	}
	return d.matches
}

// ExposesDefaultPassword reports whether a client on another machine can log in to this node as guest with the password
// guest. It may hash a password, so do not call it on an event loop.
func (g *Gate) ExposesDefaultPassword() bool {
	if !g.defaultPassword.remote || g.waits("log in") != nil {
		return false
	}
	s := g.Snapshot()
	remote := Principal{User: guestName} // without an address, it does not count as local
	return g.admitLocalPassword(s, remote) == nil && g.defaultPassword.isPasswordOf(s.users[guestName])
}

// WarnOfDefaultPassword logs a warning whenever ExposesDefaultPassword becomes true, until ctx ends.
func (g *Gate) WarnOfDefaultPassword(ctx context.Context) {
	warned := false
	for {
		exposed := g.ExposesDefaultPassword()
		if exposed && !warned {
			g.log.Warn("default password is accepted from the network", "user", guestName, "remedy", DefaultPasswordRemedy)
		}
		warned = exposed
		select {
		case <-g.defaultPassword.changed:
		case <-ctx.Done():
			return
		}
	}
}
