package auth

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth/oauth"
)

// ErrNoLogin says that a request bears no login.
var ErrNoLogin = failure("log in", "", core.Denied, "username and password are required")

// ErrPasswordsDisabled refuses a password, or a session that began with one.
var ErrPasswordsDisabled = failure("log in", "", core.Denied,
	"passwords are disabled by --oauth-disable-basic-auth; log in with a token")

// InfoOf gives what is known of the connection that a request came on.
func InfoOf(r *http.Request) socket.Info {
	i := socket.Info{Local: &net.TCPAddr{}, Remote: &net.TCPAddr{}, TLS: r.TLS, Proxied: socket.Proxied(r),
		Effects: audit.EffectsOf(r.Context())}
	if a, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		i.Remote = net.TCPAddrFromAddrPort(a)
	}
	return i
}

// eventsKey is the context's key of the events that a request's refusal is added to.
type eventsKey struct{}

// Remembered gives a request whose refusals are remembered.
func Remembered(r *http.Request, e *events.Events) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), eventsKey{}, e))
}

// Refused remembers why a request was refused to a user, where Remembered gave it.
func Refused(r *http.Request, user, why string) {
	noteRefusal(r.Context(), user, why)
	if e, ok := r.Context().Value(eventsKey{}).(*events.Events); ok {
		e.Refuse(events.Event{Protocol: HTTPName, Client: r.RemoteAddr, User: user,
			Asked: r.Method + " " + RedactPath(r.URL.EscapedPath()), Text: why})
	}
}

// logins is the part of a Gate that Caller needs.
type logins interface {
	Login(user, password string, i socket.Info) error
	Revision() uint64
}

// Caller authenticates a request by its OAuth token, its password or its session. Before it refuses a local user, it
// waits for the latest metadata, because the user may be new.
//
// Checks of the principal may wait for a backend; see [Principal.Blocking].
func Caller(r *http.Request, g logins, c front.Cluster) (Principal, error) {
	p, err := authenticateRequest(r, g, c)
	if gate, ok := g.(*Gate); ok && err == nil {
		err = gate.trackCaller(r.Context(), p)
	}
	if err == nil {
		noteCaller(r.Context(), p)
	} else if err != ErrNoLogin {
		user, _, _ := r.BasicAuth()
		NoteFailedLogin(r, user, err)
	}
	return p.ForClient("").Blocking(r.Context()), err
}

func authenticateRequest(r *http.Request, g logins, c front.Cluster) (Principal, error) {
	user, password, given := r.BasicAuth()
	if gate, ok := g.(*Gate); ok {
		if token, cookie := tokenOf(r); token != "" && !cookie && !sessionSyntax.MatchString(token) {
			return gate.byToken(r, token)
		}
		if given && gate.verifier != nil && oauth.IsJWT(password) { // as in RabbitMQ, the username is ignored
			return gate.byTokenAsPassword(r, user, password)
		}
	}
	if given {
		return LogIn(r, user, password, g, c)
	}
	known := g.Revision()
	p, err := bySession(r, g)
	if err != nil && err != ErrNoLogin && syncMetadata(r.Context(), c, loginSyncMax) == nil && g.Revision() != known {
		p, err = bySession(r, g)
	}
	if errors.Is(err, ErrSessionEnded) {
		if user, reason := events.LoginFailure("", err); user != "" { // a session that has only expired is not an event
			Refused(r, user, reason)
		}
	}
	return p, err
}

// byToken authenticates a request by an OAuth token, and records a refusal.
func (g *Gate) byToken(r *http.Request, token string) (Principal, error) {
	p, err := g.LoginToken(r.Context(), token, InfoOf(r))
	if err != nil {
		Refused(r, "", events.Why(err))
	}
	return p, err
}

// byTokenAsPassword is byToken for a password that looks like a token. It may still be a local user's password.
func (g *Gate) byTokenAsPassword(r *http.Request, user, password string) (Principal, error) {
	i := InfoOf(r)
	p, err := g.LoginToken(r.Context(), password, i)
	if err == nil {
		return p, nil
	}
	if !g.OAuthSettings().DisableBasicAuth && g.Login(user, password, i) == nil {
		return Principal{User: user, Addr: Addr(i)}, nil
	}
	Refused(r, user, events.Why(err))
	return p, err
}

// LogIn authenticates a user by a password. It does not accept tokens.
func LogIn(r *http.Request, user, password string, g logins, c front.Cluster) (Principal, error) {
	if gate, ok := g.(*Gate); ok && gate.OAuthSettings().DisableBasicAuth {
		Refused(r, user, events.Why(ErrPasswordsDisabled))
		return Principal{}, ErrPasswordsDisabled
	}
	i, known := InfoOf(r), g.Revision()
	if gate, ok := g.(*Gate); ok && gate.HasBackends() {
		p, err := gate.Authenticate(r.Context(), Credentials{User: user, Password: password}, i)
		if err != nil {
			user, reason := events.LoginFailure(user, err)
			Refused(r, user, reason)
		}
		return p, err
	}
	err := g.Login(user, password, i)
	if err != nil && syncMetadata(r.Context(), c, loginSyncMax) == nil && g.Revision() != known {
		err = g.Login(user, password, i)
	}
	if core.KindOf(err) == core.Denied {
		Refused(r, user, events.Why(err))
	}
	return Principal{User: user, Addr: Addr(i)}, err
}

// loginSyncMax is how long a failed login waits for newer metadata, which may have its user.
const loginSyncMax = time.Second

// syncMetadata waits until this node has the latest metadata.
func syncMetadata(ctx context.Context, c front.Cluster, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return front.AwaitDone(ctx, c.Sync)
}
