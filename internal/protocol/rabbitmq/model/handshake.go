package model

import (
	"errors"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// OpenVHost completes the handshake after Auth.Login. It checks the access to the virtual host and
// the connection limits, and calls Wire.Ready on success.
func (c *Client) OpenVHost(vhost string, done func(error)) {
	if c.publishesEvents() {
		c.broker.events.publishLogin(c.info())
	}
	finish := func() { done(c.openVHost(vhost)) }
	if err := c.refuseReturning(vhost); err != nil {
		done(err)
	} else if err := c.checkAccess(vhost); err == nil {
		finish()
	} else if c.Auth.Principal().Delegated() {
		c.Auth.AwaitDecision(vhost, func(err error) {
			switch {
			case err != nil:
				done(err)
			case c.broker.view.HasHost(vhost):
				finish()
			default:
				c.Auth.AfterSync(finish)
			}
		})
	} else {
		c.Auth.AfterSync(finish)
	}
}

func notAllowed(format string, args ...any) *wire.Error {
	return wire.Errorf(wire.NotAllowed, format, args...)
}

// ErrConnectionLimit is the cause of an error of OpenVHost if the node, the virtual host or the user has too many connections.
var ErrConnectionLimit = errors.New("connection limit is reached")

func connectionLimitError(format string, args ...any) *wire.Error {
	e := notAllowed(format, args...)
	e.Cause = ErrConnectionLimit
	return e
}

func (c *Client) checkAccess(vhost string) error {
	b := c.broker
	if !b.view.HasHost(vhost) {
		return notAllowed("vhost %s not found", vhost)
	}
	if !c.Auth.Gate().MayEnter(c.Auth.Principal(), vhost) {
		e := notAllowed("access to vhost '%s' refused for user '%s'", vhost, c.User())
		e.Cause = b.opts.Gate.Check(c.Auth.Principal(), auth.VHostAccess(vhost))
		return e
	}
	return nil
}

func (c *Client) openVHost(vhost string) error {
	b := c.broker
	if n, limit := b.ConnectionUsage(); limit >= 0 && n > limit {
		return connectionLimitError("connection refused: node connection limit (%d) is reached", limit)
	}
	if err := c.checkAccess(vhost); err != nil {
		c.Auditor().recordVHostRefusal(vhost, err)
		return err
	}
	vhostLimit, userLimit := b.view.Limit(vhost, topology.ConnectionsMax), b.userLimit(c.Auth.LocalUser(), auth.ConnectionsMax)
	switch b.usage.addConnection(vhost, c.Auth.LocalUser(), vhostLimit, userLimit) {
	case vhostLimitReached:
		return connectionLimitError("access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			vhost, c.User(), vhostLimit)
	case userLimitReached:
		return connectionLimitError("connection refused for user '%s': user connection limit (%d) is reached", c.User(), userLimit)
	}
	c.counted = true
	b.publishUsage()
	c.enter(vhost)
	c.wire.Ready()
	b.churn.ConnectionsOpened.Add(1)
	if c.publishesEvents() {
		b.events.publishConnection("connection.created", c.info(), c.Properties)
	}
	if c.Auth.Token() != nil {
		c.wire.TickAt(c.openedAt) // to schedule its expiry
	}
	return nil
}

func (c *Client) enter(vhost string) {
	now := c.wire.Now()
	c.state, c.vhost, c.since, c.openedAt = open, vhost, now.Wall, now.Mono
	c.rights = acl.Rights{Gate: c.Auth.Gate(), Principal: c.Auth.Principal(), VHost: vhost, MQTTExchange: c.broker.view.MQTTExchange()}
}

// releaseUsage stops counting the connection toward the limits.
func (c *Client) releaseUsage() {
	if c.counted {
		c.counted = false
		c.broker.usage.removeConnection(c.vhost, c.Auth.LocalUser())
		c.broker.publishUsageNow() // the client may reconnect to another node
	}
}

// UpdateSecret replaces the token of an open connection with one for the same user, and cancels the consumers that
// lose access. A local user's rights do not depend on a secret, so any secret is accepted and ignored, as in RabbitMQ.
func (c *Client) UpdateSecret(secret string, done func(error)) { c.renew(secret, false, done) }

// Reauthenticate is like UpdateSecret, but a local user must send the current password.
func (c *Client) Reauthenticate(secret string, done func(error)) { c.renew(secret, true, done) }

func (c *Client) renew(secret string, checkPassword bool, done func(error)) {
	c.Auth.Renew(secret, c.vhost, checkPassword, func(err error) {
		if err == nil {
			p := c.Auth.Principal()
			c.rights.Token, c.rights.Identity, c.rights.Authn = p.Token, p.Identity, p.Authn
			for _, ch := range c.channels {
				ch.writes = acl.Writes{}
				for _, p := range ch.publishers {
					p.authorized = false
				}
			}
			c.cancelUnauthorized()
		}
		done(err)
	})
}
