package amqp

import (
	"trine/internal/front"
	"trine/internal/protocol/amqp/wire"
)

// updateSecret answers connection.update-secret. The only secrets that Trine knows are passwords, so the new
// secret must be the user's current password. Any other secret closes the connection.
func (c *conn) updateSecret(m *wire.ConnectionUpdateSecret) {
	secret := string(m.Secret)
	c.sure(func() error { // the password may just have been changed on another node
		if err := c.f.o.Gate.Login(c.user, secret, c.w.Info()); err != nil {
			front.RefuseLogin(c.w, c.user, err)
			return &wire.Error{Code: wire.NotAllowed, ID: wire.IDConnectionUpdateSecret,
				Text: "New secret was refused by one of the backends"}
		}
		c.send(0, &wire.ConnectionUpdateSecretOk{})
		return nil
	})
}
