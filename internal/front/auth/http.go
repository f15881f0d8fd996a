package auth

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// ErrNoLogin says that a request bears no login.
var ErrNoLogin = failure("log in", "", core.Denied, "username and password are required")

// InfoOf gives what is known of the connection that a request came on.
func InfoOf(r *http.Request) front.Info {
	i := front.Info{Local: &net.TCPAddr{}, Remote: &net.TCPAddr{}, TLS: r.TLS}
	if a, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		i.Remote = net.TCPAddrFromAddrPort(a)
	}
	return i
}

// eventsKey is the context's key of the events that a request's refusal is added to.
type eventsKey struct{}

// Remembered gives a request whose refusals are remembered.
func Remembered(r *http.Request, e *front.Events) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), eventsKey{}, e))
}

// Refused remembers why a request was refused to a user, where Remembered gave it.
func Refused(r *http.Request, user, why string) {
	if e, ok := r.Context().Value(eventsKey{}).(*front.Events); ok {
		e.Refuse(front.Event{Protocol: HTTPName, Client: r.RemoteAddr, User: user, Asked: r.Method + " " + r.URL.Path, Text: why})
	}
}

// logins is the part of a Gate that Caller needs.
type logins interface {
	Login(user, password string, i front.Info) error
	Revision() uint64
}

// Caller says who sends a request, by its basic login or the token of a session. A user who
// is refused may be one of those that this node has not heard of yet, so it asks the cluster before.
func Caller(r *http.Request, g logins, c front.Cluster) (Principal, error) {
	user, password, given := r.BasicAuth()
	if given {
		return LogIn(r, user, password, g, c)
	}
	known := g.Revision()
	p, err := bySession(r, g)
	if err != nil && err != ErrNoLogin && synced(r.Context(), c) && g.Revision() != known {
		p, err = bySession(r, g)
	}
	return p, err
}

// LogIn is Caller where a request says the name and the password elsewhere.
func LogIn(r *http.Request, user, password string, g logins, c front.Cluster) (Principal, error) {
	i, known := InfoOf(r), g.Revision()
	err := g.Login(user, password, i)
	if err != nil && synced(r.Context(), c) && g.Revision() != known {
		err = g.Login(user, password, i)
	}
	if core.KindOf(err) == core.Denied {
		Refused(r, user, front.Why(err))
	}
	return Principal{User: user, Addr: Addr(i)}, err
}

// loginSyncMax is how long a failed login waits for newer metadata, which may have its user.
const loginSyncMax = time.Second

// synced waits until this node knows all that was agreed, but for loginSyncMax at most.
func synced(ctx context.Context, c front.Cluster) bool {
	ctx, cancel := context.WithTimeout(ctx, loginSyncMax)
	defer cancel()
	told := make(chan error, 1)
	c.Sync(func(err error) { told <- err })
	select {
	case err := <-told:
		return core.KindOf(err) == core.OK
	case <-ctx.Done():
		return false
	}
}
