package amqp

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/front/auth/oauth"
	"trine/internal/protocol/amqp/acl"
	"trine/internal/protocol/amqp/wire"
)

// principal returns who is logged in.
func (c *conn) principal() auth.Principal {
	return auth.Principal{User: c.user, Addr: auth.Addr(c.w.Info()), Token: c.token}
}

// localUser returns the name of the local user who is logged in, or "" for a token. A token is not subject to the
// limits of a local user with the same name, and does not count toward them.
func (c *conn) localUser() string {
	if c.token != nil {
		return ""
	}
	return c.user
}

// firstFrameMax returns the size of the largest frame before connection.tune. That frame may contain a token.
func (f *Front) firstFrameMax() int {
	if f.o.Gate.OAuth() != nil {
		return frameMaxFirst + oauth.TokenBytesMax
	}
	return frameMaxFirst
}

// verifyToken verifies a token without the connection's lock, because that may wait for the provider. It calls then
// with the lock held, unless the connection is closed meanwhile.
func (c *conn) verifyToken(token string, then func(auth.Principal, error) error) {
	resume, info := c.suspend(), c.w.Info()
	go func() {
		p, err := c.f.o.Gate.LoginToken(context.Background(), token, info)
		resume(func() error { return then(p, err) })
	}()
}

// loginWithToken logs in a client whose password looks like a token. As in RabbitMQ, the username is ignored.
func (c *conn) loginWithToken(token string, response []byte) {
	c.verifyToken(token, func(p auth.Principal, err error) error {
		if err == nil {
			c.token = p.Token
			c.loggedIn(p.User)
			return nil
		}
		if c.login(response) == nil { // a local user's password may look like a token
			return nil
		}
		return c.loginRefused("", err)
	})
}

// updateSecret answers connection.update-secret. A connection that logged in with a token must send a token for the
// same user; any other must send its user's current password. A refused secret closes the connection.
func (c *conn) updateSecret(m *wire.ConnectionUpdateSecret) {
	secret := string(m.Secret)
	if c.token != nil {
		c.verifyToken(secret, c.replaceSecret)
		return
	}
	c.sure(func() error { // the password may just have been changed on another node
		return c.replaceSecret(c.principal(), c.f.o.Gate.Login(c.user, secret, c.w.Info()))
	})
}

// replaceSecret completes connection.update-secret with the result of checking the new secret.
func (c *conn) replaceSecret(p auth.Principal, err error) error {
	switch {
	case err != nil:
	case p.User != c.user:
		err = fmt.Errorf("the new token is for user %q, but the connection belongs to user %q", p.User, c.user)
	case !c.f.o.Gate.MayEnter(p, c.vhost):
		err = fmt.Errorf("the new secret gives no access to virtual host %q", c.vhost)
	}
	if err != nil {
		c.f.log.Info("new secret refused", "front", "amqp", "client", c.w.Info().Remote, "user", c.user, "reason", front.Why(err))
		front.RefuseLogin(c.w, c.user, err)
		return &wire.Error{Code: wire.NotAllowed, ID: wire.IDConnectionUpdateSecret,
			Text: "New secret was refused by one of the backends"}
	}
	c.token, c.rights.Token = p.Token, p.Token
	for _, ch := range c.channels {
		ch.writes = acl.Writes{}
	}
	c.endConsumers(lostReadAccess)
	c.send(0, &wire.ConnectionUpdateSecretOk{})
	return nil
}

// lostReadAccess reports whether a consumer's user may no longer read its queue.
func lostReadAccess(cs *consumer) bool {
	err := cs.ch.c.rights.May(acl.Read, auth.Queue, cs.queue.Name)
	var e *wire.Error
	return cs.getting == nil && errors.As(err, &e) && e.Code == wire.AccessRefused
}

// expiryCheckMax limits the time between checks of a token's expiry, because the wall clock may be stepped.
const expiryCheckMax = time.Minute

// closeIfExpired closes a connection whose token has expired. It returns when to call it again, or 0 for never.
func (c *conn) closeIfExpired(now core.Time) core.Time {
	if c.token == nil || c.stage != running {
		return 0
	}
	if left := time.Until(c.token.Expires); left > 0 {
		return now + core.Time(min(left, expiryCheckMax))
	}
	front.Refuse(c.w, front.Refusal{User: c.user, Asked: "connection",
		Text: "OAuth token has expired; send a new one with connection.update-secret before that"})
	c.forced("OAuth token expired", "credential expired")
	return 0
}
