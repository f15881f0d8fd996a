package sasl

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// Session is whom a connection speaks for. Who needs no name is anonymous until it logs
// in; others can do nothing before.
type Session struct {
	Who auth.Principal

	gate     *auth.Gate // nil: everybody may do everything
	info     socket.Info
	max      core.Time // how long a login is good; 0: for ever
	by       string    // the mechanism that the client logged in with
	known    bool      // by a login or a certificate
	free     bool      // no name is needed from there
	exchange *Exchange // a login that is under way
	headless bool      // its tokens come without a request around them
	began    core.Time // when the client logged in last
	account  string    // see auth.Snapshot.AccountID

	unmapped error // why the client's certificate has no name; the client must then log in with SASL

	announced core.Time // the lifetime of the last login, as sent to the client; 0: no limit
	enforced  core.Time // the lifetime after which requests close the connection; 0: no limit
}

// NewSession returns the session of a new connection, which a client certificate authenticates. mapping may be nil.
func NewSession(g *auth.Gate, i socket.Info, max core.Time, mapping *Mapping) *Session {
	s := &Session{Who: auth.Principal{Addr: auth.Addr(i)}, gate: g, info: i, max: max}
	if g != nil {
		s.Who.User, s.unmapped = certificateUser(i.TLS, mapping)
		s.known = s.Who.User != ""
		s.Who.Shown = s.known
	}
	return s
}

// Enter lets in who has logged in elsewhere.
func (s *Session) Enter(who auth.Principal) { s.Who, s.known = who, true }

// Admitted says whether the client may send other requests than those of a login.
func (s *Session) Admitted() bool {
	if !s.known && !s.free {
		s.free = !s.NeedsLogin()
	}
	return s.known || s.free
}

// NeedsLogin reports whether the current rules require the client to log in. Unlike Admitted, it grants nothing.
func (s *Session) NeedsLogin() bool {
	if s.known || s.gate == nil {
		return false
	}
	_, err := s.gate.Anonymous(s.info)
	return err != nil || s.unmapped != nil
}

// Tried gives the name that the client tried to log in with, and why it was refused if the
// client was not told that.
func (s *Session) Tried() (user string, why error) {
	if s.exchange == nil {
		return "", nil
	}
	return s.exchange.Tried()
}

// Bare says whether what comes next is a token without a request around it, which is
// how clients log in that begin with version 0 of SaslHandshake.
func (s *Session) Bare() bool { return s.exchange != nil && s.headless }

// Sizes gives how short and how long a frame may be, of which usually least and most are.
func (s *Session) Sizes(least int32, most int) (int32, int) {
	loginMax := TokenBytesMax
	if s.exchange != nil && s.exchange.Mechanism == oauthBearer {
		loginMax = bearerBytesMax
	}
	switch {
	case s.Bare():
		return 1, loginMax
	case s.exchange != nil || !s.Admitted():
		return least, min(most, loginMax)
	}
	return least, most
}

// Untimely says why a request cannot come now, or "".
func (s *Session) Untimely(key kmsg.Key, now core.Time) string {
	switch {
	case s.exchange != nil && key != kmsg.SASLAuthenticate:
		return "request is not allowed during SASL authentication"
	case s.gate != nil && s.gate.Blocked(s.Who.AuditBackend(), s.Who.User): // a certificate needs no login
		return string(auth.IsBlocked)
	case s.userReplaced():
		return "the user was deleted and created again; the client must reconnect"
	case key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate || key == kmsg.ApiVersions:
		return ""
	case !s.known && s.unmapped != nil:
		return "authentication required: " + s.unmapped.Error()
	case !s.Admitted():
		return "authentication required: the client address is not in --anonymous-from"
	case s.enforced > 0 && now-s.began >= s.enforced, s.tokenExpired():
		return "SASL session expired; the client must reauthenticate"
	}
	return ""
}

// userReplaced reports whether a new user has the name with which the client has logged in.
func (s *Session) userReplaced() bool {
	if s.by == "" || !s.Who.Local() {
		return false
	}
	current := s.gate.Snapshot().AccountID(s.Who.User)
	return current != "" && current != s.account
}

// Handshake begins a login. An error ends the connection, after the answer.
func (s *Session) Handshake(now core.Time, q *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	a := q.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if s.gate == nil || s.by != "" && !s.mayReauthenticate(now) {
		a.ErrorCode = errcode.IllegalSaslState
		return a, nil
	}
	a.SupportedMechanisms = Enabled(s.gate)
	if !slices.Contains(a.SupportedMechanisms, q.Mechanism) {
		a.ErrorCode = errcode.UnsupportedSaslMechanism
		return a, Refusal("Unsupported SASL mechanism " + q.Mechanism)
	}
	x, err := Begin(s.gate, q.Mechanism, s.info)
	if err != nil {
		return nil, err
	}
	s.exchange, s.headless = x, q.Version == 0
	return a, nil
}

// mayReauthenticate reports whether a client that has logged in may do so again. Passwords are expensive to check, so
// they are accepted once per second. An OAuth token may have less than a second left.
func (s *Session) mayReauthenticate(now core.Time) bool {
	return s.by == oauthBearer || s.max > 0 && now-s.began >= core.Second
}

// Authenticate takes a token. An error ends the connection, after the answer if there is
// one.
func (s *Session) Authenticate(now core.Time, q *kmsg.SASLAuthenticateRequest) (kmsg.Response, error) {
	a := q.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	if s.exchange == nil {
		a.ErrorCode, a.ErrorMessage = errcode.IllegalSaslState,
			kmsg.StringPtr("SaslAuthenticate request received after successful authentication")
		return a, nil
	}
	token, err := s.Token(now, q.SASLAuthBytes)
	var told Refusal
	if errors.As(err, &told) {
		a.ErrorCode, a.ErrorMessage = errcode.SaslAuthenticationFailed, kmsg.StringPtr(string(told))
		return a, err
	}
	if err != nil {
		return nil, err
	}
	a.SASLAuthBytes = append([]byte{}, token...)
	if s.exchange == nil {
		a.SessionLifetimeMillis = int64(s.announced / core.Millisecond)
	}
	return a, nil
}

// Token takes a client's token and gives the answer to it; the last one ends the login.
func (s *Session) Token(now core.Time, token []byte) ([]byte, error) {
	x := s.exchange
	if s.by != "" && s.by != x.Mechanism {
		return nil, fmt.Errorf("cannot change SASL mechanism from %s to %s during reauthentication", s.by, x.Mechanism)
	}
	answer, err := x.Step(token)
	who, over := x.Principal()
	if err != nil || !over {
		return answer, err
	}
	if s.by != "" && !s.Who.Is(who.AuditBackend(), who.User) {
		return nil, Refusal("Cannot change principals during re-authentication from User." +
			s.Who.User + ": User." + who.User)
	}
	s.Who, s.known, s.by, s.exchange, s.began = who, true, x.Mechanism, nil, now
	s.account = s.gate.Snapshot().AccountID(who.User)
	s.announced, s.enforced = s.max, s.max
	if t := x.verified.principal.Token; t != nil {
		s.announced, s.enforced = tokenLifetime(t, s.gate.TokenTime())
		if s.max > 0 {
			s.announced, s.enforced = min(s.announced, s.max), min(s.enforced, s.max)
		}
	}
	return answer, nil
}
