package login

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// Delay is how long a protocol keeps a refused connection open, which slows down password guessing.
const Delay = core.Second

// Counter counts login attempts. It is safe for concurrent use.
type Counter struct {
	Succeeded, Failed atomic.Uint64
}

// Count records the result of a login.
func (l *Counter) Count(err error) {
	if err != nil {
		l.Failed.Add(1)
	} else {
		l.Succeeded.Add(1)
	}
}

// Service is what the sessions of a node share.
type Service struct {
	Gate    acl.Gate
	From    acl.From // the certificate field with the username
	Cluster front.Cluster
	Log     *slog.Logger
}

// Session is who is logged in on one connection. The lock of its socket.Wire guards it.
type Session struct {
	service *Service
	wire    socket.Wire
	counter *Counter

	user, mechanism string
	token           *oauth.Token   // nil for a local user
	identity        *auth.Identity // set if an external backend provides the rights
	authn           *auth.Identity // see auth.Principal.Authn
	unrestricted    bool           // exempt from permission checks

	waiting   bool   // for the result of a step
	abandoned bool   // that result is discarded
	resume    func() // continues the step in the next Tick
}

// NewSession returns a session without a user.
func (service *Service) NewSession(w socket.Wire) Session { return Session{service: service, wire: w} }

// SetCounter selects the counter of Login. It must be called first.
func (s *Session) SetCounter(counter *Counter) { s.counter = counter }

// User returns the name of the user who is logged in.
func (s *Session) User() string { return s.user }

// Mechanism returns the SASL mechanism of the last login.
func (s *Session) Mechanism() string { return s.mechanism }

// Token returns the user's OAuth token, or nil.
func (s *Session) Token() *oauth.Token { return s.token }

// Mechanisms returns the SASL mechanisms that Login accepts, separated by spaces.
func (s *Session) Mechanisms() string {
	return acl.Mechanisms(s.wire.Info().TLS, s.service.From)
}

// CertificateUser returns the user that the mechanism EXTERNAL would log in, or "" if there is none.
func (s *Session) CertificateUser() string {
	return acl.CertificateName(s.wire.Info().TLS, s.service.From)
}

// Login authenticates the client with a password, a certificate or an OAuth token. Invalid credentials are logged,
// and reported with the code wire.AccessRefused and a text that does not reveal the reason.
func (s *Session) Login(mechanism string, response []byte, done func(error)) {
	s.LoginWithClientID(mechanism, response, "", "", done)
}

// LoginWithClientID is like Login for an MQTT client. An external backend may also consider its ID and virtual host.
func (s *Session) LoginWithClientID(mechanism string, response []byte, vhost, clientID string, finished func(error)) {
	done := func(err error) {
		s.counter.Count(err)
		finished(err)
	}
	s.mechanism, response = mechanism, slices.Clone(response)
	token, isToken := acl.Token(mechanism, response)
	if gate := s.service.Gate; gate.HasBackends() && (!isToken || gate.OAuth() == nil) {
		if credentials, ok := acl.Credentials(mechanism, response, s.wire.Info().TLS, s.service.From); ok {
			credentials.VHost, credentials.ClientID = vhost, clientID
			s.loginWithBackends(credentials, done)
			return
		}
	}
	if isToken {
		s.loginWithToken(token, response, done)
		return
	}
	revision := s.service.Gate.Revision()
	err := s.loginLocalUser(response)
	if err == nil || errors.As(err, new(*wire.Error)) {
		s.AuditLogin(err)
		done(err)
		return
	}
	s.AfterSync(func() {
		if s.service.Gate.Revision() != revision { // the user may just have been created
			err = s.loginLocalUser(response)
		}
		if err != nil && !errors.As(err, new(*wire.Error)) {
			s.service.Log.Info("login refused", "front", "amqp", "client", s.wire.Info().Remote, "err", err)
			err = s.refuseLogin(acl.Named(mechanism, response), err)
		}
		done(err)
	})
}

// LoginTrusted logs in an in-process connection without credentials. An empty user has every permission.
func (s *Session) LoginTrusted(mechanism, user string) {
	s.mechanism, s.user, s.unrestricted = mechanism, user, user == ""
}

// Adopt logs in a principal that was authenticated elsewhere.
func (s *Session) Adopt(p auth.Principal) {
	s.user, s.token, s.identity, s.authn = p.User, p.Token, p.ForClient("").Identity, p.Authn
}

// AuditLogin adds a login to the audit log that failed before any credentials were checked, for example because of an
// unknown mechanism. It does nothing if err is nil.
func (s *Session) AuditLogin(err error) {
	if err != nil {
		socket.AuditLogin(s.wire, s.user, err)
	}
}

// loginWithBackends logs in a client with a password or a certificate. If a backend is unavailable, the error has the
// code wire.ConnectionForced, because clients do not retry after wire.AccessRefused.
func (s *Session) loginWithBackends(credentials auth.Credentials, done func(error)) {
	s.authenticate(credentials, "", func(p auth.Principal, err error) {
		switch {
		case err == nil:
			s.user, s.identity, s.authn = p.User, p.Identity, p.Authn
			done(nil)
		case errors.Is(err, auth.ErrBackendUnavailable):
			socket.RefuseLogin(s.wire, credentials.User, err)
			e := wire.Errorf(wire.ConnectionForced, "%v", auth.ErrBackendUnavailable)
			e.Cause = err
			done(e)
		default:
			done(s.refuseLogin(credentials.User, err))
		}
	})
}

// IsRetriable reports whether Login has failed because a backend is unavailable. Login has recorded the reason.
func IsRetriable(e *wire.Error) bool {
	return e.Code == wire.ConnectionForced && errors.Is(e.Cause, auth.ErrBackendUnavailable)
}

func (s *Session) loginLocalUser(response []byte) error {
	user, err := acl.Login(s.service.Gate, s.mechanism, response, s.wire.Info(), s.service.From)
	if err == nil {
		s.user = user
	}
	return err
}

// loginWithToken logs in a client whose password looks like a token. As in RabbitMQ, the username is ignored.
func (s *Session) loginWithToken(token string, response []byte, done func(error)) {
	s.verifyToken(token, func(p auth.Principal, err error) {
		switch {
		case err == nil:
			s.user, s.token = p.User, p.Token
			done(nil)
		case s.loginLocalUser(response) == nil: // a local user's password may look like a token
			done(nil)
		default:
			done(s.refuseLogin("", err))
		}
	})
}

func (s *Session) refuseLogin(user string, reason error) error {
	socket.RefuseLogin(s.wire, user, reason)
	e := wire.Errorf(wire.AccessRefused, "Login was refused using authentication mechanism %s. "+
		"For details see the broker logfile.", s.mechanism)
	e.Cause = reason
	return e
}

// Waiting reports whether a step is in progress: a login, the check of a virtual host, or a renewal.
func (s *Session) Waiting() bool { return s.waiting }

// Abandon discards the result of the step in progress. Call it when the connection is closed.
func (s *Session) Abandon() { s.abandoned = true }

// Tick continues a step whose result has arrived.
func (s *Session) Tick() {
	if resume := s.resume; resume != nil {
		s.resume, s.waiting = nil, false
		if !s.abandoned {
			resume()
		}
	}
}

// suspend returns a function, to be called without the lock, that runs then in the next Tick.
func (s *Session) suspend() (resume func(then func())) {
	s.waiting, s.abandoned = true, false
	return func(then func()) {
		s.wire.Lock()
		defer s.wire.Unlock()
		s.resume = then
		s.wire.TickAt(s.wire.Now().Mono)
	}
}

// AfterSync runs then once this node's metadata is up to date, which must precede a refusal.
func (s *Session) AfterSync(then func()) {
	resume := s.suspend()
	s.service.Cluster.Sync(func(error) { resume(then) })
}

// inBackground runs a check without the lock, because it may wait for a token provider or a backend.
func (s *Session) inBackground(check func(socket.Info) (auth.Principal, error), done func(auth.Principal, error)) {
	resume, info := s.suspend(), s.wire.Info()
	go func() {
		defer socket.CloseOnPanic(s.wire)
		p, err := check(info)
		resume(func() { done(p, err) })
	}()
}

func (s *Session) verifyToken(token string, done func(auth.Principal, error)) {
	s.inBackground(func(info socket.Info) (auth.Principal, error) {
		return s.service.Gate.LoginToken(context.Background(), token, info)
	}, done)
}

// authenticate checks a password with the backends. Unless vhost is empty, it also gets their decision about that.
func (s *Session) authenticate(credentials auth.Credentials, vhost string, done func(auth.Principal, error)) {
	s.inBackground(func(info socket.Info) (auth.Principal, error) {
		p, err := s.service.Gate.Authenticate(context.Background(), credentials, info)
		if p = p.ForClient(credentials.ClientID); err == nil && vhost != "" {
			s.service.Gate.MayEnter(p.Blocking(context.Background()), vhost)
		}
		return p, err
	}, done)
}

// AwaitDecision calls done once a backend has decided whether the user may enter a virtual host. If the backend fails,
// the error has the code wire.ConnectionForced, after which clients retry. A denial is not an error.
func (s *Session) AwaitDecision(vhost string, done func(error)) {
	p := s.Principal().Blocking(context.Background())
	s.inBackground(func(socket.Info) (auth.Principal, error) {
		return p, s.service.Gate.Check(p, auth.VHostAccess(vhost))
	}, func(_ auth.Principal, err error) {
		if !acl.IsUndecided(err) {
			done(nil)
			return
		}
		e := wire.Errorf(wire.ConnectionForced, "access to vhost '%s' could not be checked for user '%s': %v",
			vhost, s.user, auth.ErrUndecided)
		e.Cause = err
		done(e)
	})
}

// Principal returns who is logged in.
func (s *Session) Principal() auth.Principal {
	return auth.Principal{User: s.user, Addr: auth.Addr(s.wire.Info()), Token: s.token, Identity: s.identity, Authn: s.authn}
}

// LocalUser returns the name of the local user who is logged in, or "" for a token or an identity. Those are not
// subject to the limits of a local user with the same name, and do not count toward them.
func (s *Session) LocalUser() string {
	if s.token != nil || s.identity != nil {
		return ""
	}
	return s.user
}

// Gate returns the source of the user's permissions.
func (s *Session) Gate() acl.Gate {
	if s.unrestricted {
		return acl.Guest{}
	}
	return s.service.Gate
}

// Renew replaces the token of a connection to vhost with one for the same user. For a user without a token, it checks the
// secret as a password if checkPassword is set, and otherwise ignores it.
func (s *Session) Renew(secret, vhost string, checkPassword bool, done func(error)) {
	replace := func(p auth.Principal, err error) { done(s.replaceSecret(p, vhost, err)) }
	switch gate := s.service.Gate; {
	case s.token != nil:
		s.verifyToken(secret, replace)
	case !checkPassword:
		s.AfterSync(func() { replace(s.Principal(), nil) })
	case gate.HasBackends():
		s.authenticate(auth.Credentials{User: s.user, Password: secret}, vhost, replace)
	default: // the password may just have been changed on another node
		s.AfterSync(func() { replace(s.Principal(), gate.Login(s.user, secret, s.wire.Info())) })
	}
}

// ErrUserChanged is the cause of an error of Renew if the token is for another user.
var ErrUserChanged = errors.New("the user of a connection cannot change")

func (s *Session) replaceSecret(p auth.Principal, vhost string, err error) error {
	e := wire.Errorf(wire.NotAllowed, "New secret was refused by one of the backends")
	switch {
	case err != nil:
	case p.User != s.user:
		err = fmt.Errorf("the new token is for user %q, but the connection belongs to user %q", p.User, s.user)
		e.Cause = ErrUserChanged
	case p.Authority() != s.Principal().Authority():
		err = errors.New("the new password belongs to a user of another authentication backend")
		e.Cause = ErrUserChanged
	case !s.service.Gate.MayEnter(p, vhost):
		err = fmt.Errorf("the new secret gives no access to virtual host %q", vhost)
	}
	if err != nil {
		s.service.Log.Info("new secret refused", "front", "amqp", "client", s.wire.Info().Remote, "user", s.user,
			"reason", events.Why(err))
		socket.RefuseLogin(s.wire, s.user, err)
		return e
	}
	s.token, s.identity, s.authn = p.Token, p.Identity, p.Authn
	return nil
}

// CheckUserID returns an error unless the client may publish a message with this user-id property.
func (s *Session) CheckUserID(id []byte) error {
	if string(id) == s.user || s.unrestricted {
		return nil
	}
	if a, _ := s.service.Gate.AccountOf(s.Principal()); slices.Contains(a.Tags, "impersonator") {
		return nil
	}
	return wire.Errorf(wire.PreconditionFailed, "user_id property set to '%s' but authenticated user was '%s'", id, s.user)
}
