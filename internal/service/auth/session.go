package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// SessionMax is how long a session lasts.
const SessionMax = 8 * time.Hour

// A session's token comes in a cookie or, as of RabbitMQ's login, in "Authorization: Bearer".
// A browser sends the cookie with whatever a page asks for, so a change by cookie also needs
// ConsoleHeader, which only a page of the same origin can set.
const (
	SessionCookie = "trine-session"
	ConsoleHeader = "X-Trine-Console"
)

// sessionSyntax distinguishes a session's token, which starts with its expiry, from an OAuth token.
var sessionSyntax = regexp.MustCompile(`^\d+\.`)

// ErrNoHeader refuses a change that a page elsewhere might have asked for.
var ErrNoHeader = failure("log in", "", core.Denied, "write requests that use a session cookie require the header "+ConsoleHeader)

// ErrSessionEnded refuses a session that is invalid or has expired.
var ErrSessionEnded = failure("log in", "", core.Denied, "session expired; log in again")

// NewSession returns a token with which a user, who has just logged in, may come to every
// node of the cluster until SessionMax has passed or the user's password is another one.
func (g *Gate) NewSession(ctx context.Context, user string, now time.Time) (string, error) {
	a := g.Snapshot().users[user]
	if a == nil {
		return "", failure("log in", user, core.Denied, string(NoUser))
	}
	secret, err := (&Nodes{cluster: g.cluster}).secret(ctx)
	if err != nil {
		return "", err
	}
	ends := g.SessionStart(Principal{User: user}, now).Add(SessionMax)
	said := strconv.FormatInt(ends.Unix(), 10) + "." + encodePart([]byte(user))
	if id := g.NewSessionID(); id != "" {
		said += "." + id
	}
	return said + "." + encodePart(signSession(secret, said, a)), nil
}

// resume returns whose session a token is: Denied where it is none, or none any more.
func (g *Gate) resume(ctx context.Context, token string, i socket.Info, now time.Time) (Principal, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	if strings.HasPrefix(token, backendSessionPrefix) {
		return g.resumeBackendSession(ctx, token, i, now)
	}
	s, err := g.verifyLocalSession(ctx, token, now)
	if err != nil {
		return Principal{}, err
	}
	if g.hasEnded(s.id) {
		return Principal{}, ErrSessionEnded
	}
	if err := g.Snapshot().checkSession(s.user, Internal, "", s.ends.Add(-SessionMax)); err != nil {
		return Principal{}, err
	}
	p := Principal{User: s.user, Addr: Addr(i)}
	return p, g.admitLocalPassword(g.Snapshot(), p)
}

// localSession is the content of a token from NewSession.
type localSession struct {
	user, id string
	ends     time.Time
}

// verifyLocalSession checks the signature and the expiry of a token from NewSession.
func (g *Gate) verifyLocalSession(ctx context.Context, token string, now time.Time) (localSession, error) {
	signed, last, _ := strings.CutLast(token, ".")
	until, rest, _ := strings.Cut(signed, ".")
	name, id, _ := strings.Cut(rest, ".")
	unix, err := strconv.ParseInt(until, 10, 64)
	user, errName := base64.RawURLEncoding.DecodeString(name)
	signature, errSignature := base64.RawURLEncoding.DecodeString(last)
	a := g.Snapshot().users[string(user)]
	if err != nil || errName != nil || errSignature != nil || a == nil || !now.Before(time.Unix(unix, 0)) {
		return localSession{}, ErrSessionEnded
	}
	secret, err := (&Nodes{cluster: g.cluster}).drawn(ctx)
	if err != nil && core.KindOf(err) != core.NotExist {
		return localSession{}, err
	}
	if err != nil || !hmac.Equal(signSession(secret, signed, a), signature) {
		return localSession{}, ErrSessionEnded
	}
	return localSession{string(user), id, time.Unix(unix, 0)}, nil
}

func encodePart(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// signSession signs what a token says together with what is kept of the user's password, so
// that another password ends all sessions. Of the user that is there as installed each node
// keeps another salt.
func signSession(secret []byte, said string, a *account) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte("session\n" + said + "\n"))
	if a.revision != 0 {
		if a.SHA256 != nil {
			h.Write(a.SHA256.Stored)
		}
		if a.SHA512 != nil {
			h.Write(a.SHA512.Stored)
		}
		if a.Hash != nil {
			h.Write(a.Hash.Salted)
		}
	}
	return h.Sum(nil)
}

// tokenOf returns the token that a request bears, and whether it came in a cookie.
func tokenOf(r *http.Request) (token string, cookie bool) {
	if kind, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(kind, "Bearer") {
		return strings.TrimSpace(token), false
	}
	if c, err := r.Cookie(SessionCookie); err == nil {
		return c.Value, true
	}
	return "", false
}

// bySession returns who sends a request that bears a session's token.
func bySession(r *http.Request, g logins) (Principal, error) {
	token, cookie := tokenOf(r)
	keeper, ok := g.(*Gate)
	if token == "" || !ok {
		return Principal{}, ErrNoLogin
	}
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if cookie && !reads && r.Header.Get(ConsoleHeader) == "" {
		return Principal{}, ErrNoHeader
	}
	if cookie && strings.HasPrefix(token, tokenSessionPrefix) {
		return keeper.resumeTokenSession(r)
	}
	if keeper.OAuthSettings().DisableBasicAuth {
		return Principal{}, ErrPasswordsDisabled
	}
	return keeper.resume(r.Context(), token, InfoOf(r), keeper.Now())
}
