package amqp

import (
	"trine/internal/protocol/amqp/acl"
)

// InProcessAddr is the server's address of a connection that a shovel or federation link opened inside this process.
// No socket can have such an address.
type InProcessAddr struct {
	Name string

	// LoggedIn is set if the connection's credentials are not checked. It then belongs to User, or has every
	// permission if User is empty.
	LoggedIn bool
	User     string
}

// Network implements net.Addr.
func (*InProcessAddr) Network() string { return "in-process" }

func (a *InProcessAddr) String() string { return a.Name }

// presetLogin returns the user of an in-process connection that needs no login.
func (c *conn) presetLogin() (user string, ok bool) {
	if a, is := c.w.Info().Local.(*InProcessAddr); is && a.LoggedIn {
		return a.User, true
	}
	return "", false
}

// unrestricted reports whether the connection is exempt from permission checks.
func (c *conn) unrestricted() bool {
	user, ok := c.presetLogin()
	return ok && user == ""
}

// gate returns what decides the connection's permissions.
func (c *conn) gate() acl.Gate {
	if c.unrestricted() {
		return acl.Guest{}
	}
	return c.f.o.Gate
}
