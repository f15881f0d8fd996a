package model

import (
	"context"
	"errors"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// loginWithBackends logs in a client with a password or a certificate. If a backend is unavailable, the error has the
// code wire.ConnectionForced, because clients do not retry after wire.AccessRefused.
func (c *Client) loginWithBackends(credentials auth.Credentials, done func(error)) {
	c.authenticate(credentials, func(p auth.Principal, err error) {
		switch {
		case err == nil:
			c.user, c.identity, c.authn = p.User, p.Identity, p.Authn
			done(nil)
		case errors.Is(err, auth.ErrBackendUnavailable):
			socket.RefuseLogin(c.wire, credentials.User, err)
			e := wire.Errorf(wire.ConnectionForced, "%v", auth.ErrBackendUnavailable)
			e.Cause = err
			done(e)
		default:
			done(c.refuseLogin(credentials.User, err))
		}
	})
}

// IsRetriableLogin reports whether Login has failed because a backend is unavailable. Login has recorded the reason.
func IsRetriableLogin(e *wire.Error) bool {
	return e.Code == wire.ConnectionForced && errors.Is(e.Cause, auth.ErrBackendUnavailable)
}

func (c *Client) reauthenticateWithBackends(password string, done func(error)) {
	c.authenticate(auth.Credentials{User: c.user, Password: password}, func(p auth.Principal, err error) {
		done(c.replaceSecret(p, err))
	})
}

// authenticate checks a password without the lock, because that may wait for a backend.
func (c *Client) authenticate(credentials auth.Credentials, done func(auth.Principal, error)) {
	resume, info, vhost := c.suspend(), c.wire.Info(), c.vhost
	go func() {
		defer socket.CloseOnPanic(c.wire)
		p, err := c.broker.opts.Gate.Authenticate(context.Background(), credentials, info)
		if p = p.ForClient(credentials.ClientID); err == nil && vhost != "" { // replaceSecret needs this decision
			c.broker.opts.Gate.MayEnter(p.Blocking(context.Background()), vhost)
		}
		resume(func() { done(p, err) })
	}()
}
