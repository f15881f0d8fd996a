package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// LoginDelay is how long a protocol keeps a refused connection open, which slows down password guessing.
const LoginDelay = core.Second

// Mechanisms returns the SASL mechanisms that Login accepts, separated by spaces.
func (c *Client) Mechanisms() string {
	return acl.Mechanisms(c.wire.Info().TLS, c.broker.opts.LoginFrom)
}

// CertificateUser returns the user that the mechanism EXTERNAL would log in, or "" if there is none.
func (c *Client) CertificateUser() string {
	return acl.CertificateName(c.wire.Info().TLS, c.broker.opts.LoginFrom)
}

// Login authenticates the client with a password, a certificate or an OAuth token. Invalid credentials are logged,
// and reported with the code wire.AccessRefused and a text that does not reveal the reason.
func (c *Client) Login(mechanism string, response []byte, done func(error)) {
	c.LoginWithClientID(mechanism, response, "", "", done)
}

// LoginWithClientID is like Login for an MQTT client. An external backend may also consider its ID and virtual host.
func (c *Client) LoginWithClientID(mechanism string, response []byte, vhost, clientID string, finished func(error)) {
	done := func(err error) {
		c.broker.Logins(c.protocol).Count(err)
		finished(err)
	}
	c.mechanism, response = mechanism, slices.Clone(response)
	token, isToken := acl.Token(mechanism, response)
	if gate := c.broker.opts.Gate; gate.HasBackends() && (!isToken || gate.OAuth() == nil) {
		if credentials, ok := acl.Credentials(mechanism, response, c.wire.Info().TLS, c.broker.opts.LoginFrom); ok {
			credentials.VHost, credentials.ClientID = vhost, clientID
			c.loginWithBackends(credentials, done)
			return
		}
	}
	if isToken {
		c.loginWithToken(token, response, done)
		return
	}
	revision := c.broker.opts.Gate.Revision()
	err := c.loginLocalUser(response)
	if err == nil || errors.As(err, new(*wire.Error)) {
		c.AuditLogin(err)
		done(err)
		return
	}
	c.afterSync(func() {
		if c.broker.opts.Gate.Revision() != revision { // the user may just have been created
			err = c.loginLocalUser(response)
		}
		if err != nil && !errors.As(err, new(*wire.Error)) {
			c.broker.log.Info("login refused", "front", "amqp", "client", c.wire.Info().Remote, "err", err)
			err = c.refuseLogin(acl.Named(mechanism, response), err)
		}
		done(err)
	})
}

// LoginTrusted logs in an in-process connection without credentials. An empty user has every permission.
func (c *Client) LoginTrusted(mechanism, user string) {
	c.mechanism, c.user, c.unrestricted = mechanism, user, user == ""
}

func (c *Client) loginLocalUser(response []byte) error {
	user, err := acl.Login(c.broker.opts.Gate, c.mechanism, response, c.wire.Info(), c.broker.opts.LoginFrom)
	if err == nil {
		c.user = user
	}
	return err
}

// loginWithToken logs in a client whose password looks like a token. As in RabbitMQ, the username is ignored.
func (c *Client) loginWithToken(token string, response []byte, done func(error)) {
	c.verifyToken(token, func(p auth.Principal, err error) {
		switch {
		case err == nil:
			c.user, c.token = p.User, p.Token
			done(nil)
		case c.loginLocalUser(response) == nil: // a local user's password may look like a token
			done(nil)
		default:
			done(c.refuseLogin("", err))
		}
	})
}

func (c *Client) refuseLogin(user string, reason error) error {
	socket.RefuseLogin(c.wire, user, reason)
	e := wire.Errorf(wire.AccessRefused, "Login was refused using authentication mechanism %s. "+
		"For details see the broker logfile.", c.mechanism)
	e.Cause = reason
	return e
}

// Waiting reports whether Login, OpenVHost, UpdateSecret or Reauthenticate is in progress. Only one may be at a time.
func (c *Client) Waiting() bool { return c.waiting }

// suspend returns a function, to be called without the lock, that runs then in the next Tick. Password hashing
// therefore never delays the event loop. Nothing runs if the connection is closed meanwhile.
func (c *Client) suspend() (resume func(then func())) {
	c.waiting = true
	state := c.state
	return func(then func()) {
		c.wire.Lock()
		defer c.wire.Unlock()
		c.resume = func() {
			// A renewal also finishes while the connection drains, because earlier frames may wait for it.
			if c.waiting = false; c.state == state || state == open && c.state == draining {
				then()
			}
		}
		c.wire.TickAt(c.wire.Now().Mono)
	}
}

// afterSync runs then once this node's metadata is up to date, which must precede a refusal.
func (c *Client) afterSync(then func()) {
	resume := c.suspend()
	c.broker.core.Cluster().Sync(func(error) { resume(then) })
}

// verifyToken verifies a token without the lock, because that may wait for the provider.
func (c *Client) verifyToken(token string, done func(auth.Principal, error)) {
	resume, info := c.suspend(), c.wire.Info()
	go func() {
		defer socket.CloseOnPanic(c.wire)
		p, err := c.broker.opts.Gate.LoginToken(context.Background(), token, info)
		resume(func() { done(p, err) })
	}()
}

// Principal returns who is logged in.
func (c *Client) Principal() auth.Principal {
	return auth.Principal{User: c.user, Addr: auth.Addr(c.wire.Info()), Token: c.token, Identity: c.identity, Authn: c.authn}
}

// localUser returns the name of the local user who is logged in, or "" for a token or an identity. Those are not
// subject to the limits of a local user with the same name, and do not count toward them.
func (c *Client) localUser() string {
	if c.token != nil || c.identity != nil {
		return ""
	}
	return c.user
}

func (c *Client) gate() acl.Gate {
	if c.unrestricted {
		return acl.Guest{}
	}
	return c.broker.opts.Gate
}

// OpenVHost completes the handshake after Login. It checks the cluster version, the access to the virtual host and
// the connection limits, and calls Wire.Ready on success.
func (c *Client) OpenVHost(vhost string, done func(error)) {
	c.publishLogin()
	if err := c.refuseReturning(vhost); err != nil {
		done(err)
	} else if err := c.checkAccess(vhost); err == nil {
		done(c.openVHost(vhost))
	} else if c.Principal().Delegated() {
		c.openVHostAfterDecision(vhost, done)
	} else {
		c.afterSync(func() { done(c.openVHost(vhost)) })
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
	var e *wire.Error
	switch {
	case b.core.Cluster().Version() < protocolTraits[c.protocol].clusterVersion:
		cause := core.NeedsVersion(protocolTraits[c.protocol].title, protocolTraits[c.protocol].clusterVersion)
		e = notAllowed("%s %s", cause.Op, cause.Detail)
		e.Cause = cause
	case !b.view.HasHost(vhost):
		e = notAllowed("vhost %s not found", vhost)
	case !c.gate().MayEnter(c.Principal(), vhost):
		e = notAllowed("access to vhost '%s' refused for user '%s'", vhost, c.user)
		e.Cause = b.opts.Gate.Check(c.Principal(), auth.VHostAccess(vhost))
	default:
		return nil
	}
	return e
}

func (c *Client) openVHost(vhost string) error {
	b := c.broker
	if n, limit := b.ConnectionUsage(); limit >= 0 && n > limit {
		return connectionLimitError("connection refused: node connection limit (%d) is reached", limit)
	}
	if err := c.checkAccess(vhost); err != nil {
		c.auditVHostRefusal(vhost, err)
		return err
	}
	vhostLimit, userLimit := b.view.Limit(vhost, topology.ConnectionsMax), b.userLimit(c.localUser(), auth.ConnectionsMax)
	switch b.usage.addConnection(vhost, c.localUser(), vhostLimit, userLimit) {
	case vhostLimitReached:
		return connectionLimitError("access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			vhost, c.user, vhostLimit)
	case userLimitReached:
		return connectionLimitError("connection refused for user '%s': user connection limit (%d) is reached", c.user, userLimit)
	}
	c.counted = true
	b.publishUsage()
	c.enter(vhost)
	c.wire.Ready()
	b.churn.ConnectionsOpened.Add(1)
	c.publishConnection("connection.created")
	if c.token != nil {
		c.wire.TickAt(c.openedAt) // to schedule its expiry
	}
	return nil
}

func (c *Client) enter(vhost string) {
	now := c.wire.Now()
	c.state, c.vhost, c.since, c.openedAt = open, vhost, now.Wall, now.Mono
	c.rights = acl.Rights{Gate: c.gate(), Principal: c.Principal(), VHost: vhost, MQTTExchange: c.broker.view.MQTTExchange()}
}

// releaseUsage stops counting the connection toward the limits.
func (c *Client) releaseUsage() {
	if c.counted {
		c.counted = false
		c.broker.usage.removeConnection(c.vhost, c.localUser())
		c.broker.publishUsageNow() // the client may reconnect to another node
	}
}

// UpdateSecret replaces the token of an open connection with one for the same user, and cancels the consumers that
// lose access. A local user's rights do not depend on a secret, so any secret is accepted and ignored, as in RabbitMQ.
func (c *Client) UpdateSecret(secret string, done func(error)) {
	if c.token != nil {
		c.verifyToken(secret, func(p auth.Principal, err error) { done(c.replaceSecret(p, err)) })
		return
	}
	c.afterSync(func() { done(c.replaceSecret(c.Principal(), nil)) })
}

// Reauthenticate is like UpdateSecret, but a local user must send the current password.
func (c *Client) Reauthenticate(secret string, done func(error)) {
	if c.token != nil {
		c.UpdateSecret(secret, done)
		return
	}
	if c.broker.opts.Gate.HasBackends() {
		c.reauthenticateWithBackends(secret, done)
		return
	}
	c.afterSync(func() { // the password may just have been changed on another node
		done(c.replaceSecret(c.Principal(), c.broker.opts.Gate.Login(c.user, secret, c.wire.Info())))
	})
}

// ErrUserChanged is the cause of an error of UpdateSecret if the token is for another user.
var ErrUserChanged = errors.New("the user of a connection cannot change")

func (c *Client) replaceSecret(p auth.Principal, err error) error {
	e := notAllowed("New secret was refused by one of the backends")
	switch {
	case err != nil:
	case p.User != c.user:
		err = fmt.Errorf("the new token is for user %q, but the connection belongs to user %q", p.User, c.user)
		e.Cause = ErrUserChanged
	case p.Authority() != c.Principal().Authority():
		err = errors.New("the new password belongs to a user of another authentication backend")
		e.Cause = ErrUserChanged
	case !c.broker.opts.Gate.MayEnter(p, c.vhost):
		err = fmt.Errorf("the new secret gives no access to virtual host %q", c.vhost)
	}
	if err != nil {
		c.broker.log.Info("new secret refused", "front", "amqp", "client", c.wire.Info().Remote, "user", c.user,
			"reason", events.Why(err))
		socket.RefuseLogin(c.wire, c.user, err)
		return e
	}
	c.token, c.rights.Token = p.Token, p.Token
	c.identity, c.rights.Identity = p.Identity, p.Identity
	c.authn, c.rights.Authn = p.Authn, p.Authn
	for _, ch := range c.channels {
		ch.writes = acl.Writes{}
		for _, p := range ch.publishers {
			p.authorized = false
		}
	}
	c.cancelUnauthorized()
	return nil
}

// CheckUserID returns an error unless the client may publish a message with this user-id property.
func (c *Client) CheckUserID(id []byte) error {
	if string(id) == c.user || c.unrestricted {
		return nil
	}
	if a, _ := c.broker.opts.Gate.AccountOf(c.Principal()); slices.Contains(a.Tags, "impersonator") {
		return nil
	}
	return wire.Errorf(wire.PreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'", id, c.user)
}
