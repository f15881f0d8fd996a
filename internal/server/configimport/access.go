package configimport

import "slices"

// defaultPasswordFile is named in the output when the operator chose no file. A node does not start while the
// file is missing, so removing the unresolved entry alone cannot leave the default password in place.
const defaultPasswordFile = "/etc/trine/default-pass"

// firstAdministrator replaces the user guest on a new cluster. An empty password means that the source has none.
// The password itself never appears in the output.
func (c *converter) firstAdministrator(l *Line, user, password string) {
	c.result.NeedsPassword, c.result.Administrator, c.result.Password = true, user, password
	c.setString(l, `amqp.settings."default_user"`, user)
	if c.options.PasswordFile != "" {
		c.setString(l, "amqp.default-pass-file", c.options.PasswordFile)
		return
	}
	c.setString(l, "amqp.default-pass-file", defaultPasswordFile)
	l.fail("the initial administrator's password must be stored in a separate file; run the import with --password-file FILE")
}

// requireLogin records that the source serves no anonymous clients and has no user guest.
func (c *converter) requireLogin() { c.result.LoginRequired, c.result.GuestClosed = true, true }

// closeAccess turns off what a node allows by default on its own machine, if the source does not allow it.
func (c *converter) closeAccess() {
	if c.result.LoginRequired {
		l := c.implied("clients must authenticate")
		c.setList(l, "anonymous-from", "none")
	}
	if c.result.GuestClosed && !c.result.NeedsPassword {
		c.replaceGuest()
	}
}

// replaceGuest adds an administrator, unless the users of the definitions replace guest and no password was requested.
// The definitions would overwrite the password of a user with the same name, so it avoids their names.
func (c *converter) replaceGuest() {
	if len(c.definedUsers) > 0 && c.options.PasswordFile == "" {
		return
	}
	name := "admin"
	if c.definitionsUnread {
		name = "trine-admin"
	}
	for slices.Contains(c.definedUsers, name) {
		name = "trine-" + name
	}
	c.firstAdministrator(c.implied("default_pass"), name, "")
}

// warnAnonymous explains that an import never opens anonymous access to other machines.
func (c *converter) warnAnonymous() {
	if !c.inImage() && !c.result.LoginRequired {
		c.implied("anonymous-from").warn("the source broker accepts unauthenticated clients; Trine accepts them only from " +
			"localhost until you list their networks in anonymous-from")
	}
}

// warnLoopback explains that a listener that the source opens on all addresses by default stays on loopback.
func (c *converter) warnLoopback(name, key string) {
	if !c.inImage() && c.assigned[key] == "" {
		c.implied(name).warn("the source broker listens on all addresses by default, but Trine listens only on localhost " +
			"until you set " + key)
	}
}
