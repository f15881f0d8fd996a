package auth

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth/oauth"
)

// TokenSession is a console session that began with single sign-on. Nodes do not store it: the browser has it in
// encrypted cookies. It grants what its token grants, and has nothing to do with a local user of the same name.
type TokenSession struct {
	ID           string          `json:"id,omitempty"` // from [Gate.NewSessionID]; renewals keep it
	Token        json.RawMessage `json:"token"`        // a verified token, from [oauth.Token.Encode]
	RefreshToken string          `json:"refresh_token,omitempty"`
	IDToken      string          `json:"id_token,omitempty"` // only a hint for the provider's logout
	ConsoleURL   string          `json:"console_url"`
	RenewAt      time.Time       `json:"renew_at"`
	Ends         time.Time       `json:"ends"` // renewals do not extend it
}

// Browsers limit a cookie to 4,096 bytes, so a session is split into parts. All parts together must fit into the 16 KiB
// that nodes allow for request headers. The first part replaces a password session, and starts with "sso.COUNT.".
const (
	cookieBytesMax     = 3800
	cookiePartsMax     = 3
	tokenSessionPrefix = "sso."
)

const tokenSessionPurpose = "session"

func sessionCookieName(part int) string {
	if part == 0 {
		return SessionCookie
	}
	return SessionCookie + "-" + strconv.Itoa(part)
}

// SetSessionCookies stores the parts of a session in the browser, and deletes the other parts of an earlier session.
// Call it without parts to end the session.
func SetSessionCookies(w http.ResponseWriter, r *http.Request, secure bool, parts ...string) {
	for i := range cookiePartsMax {
		c := &http.Cookie{Name: sessionCookieName(i), MaxAge: -1, Path: "/", HttpOnly: true, Secure: secure,
			SameSite: http.SameSiteStrictMode}
		if i < len(parts) {
			c.Value, c.MaxAge = parts[i], int(SessionMax/time.Second)
		} else if _, err := r.Cookie(c.Name); err != nil && i > 0 {
			continue
		}
		http.SetCookie(w, c)
	}
}

// SealSession returns the parts of a session for [SetSessionCookies]. It omits the ID token, and then the refresh
// token, if the session is too large otherwise.
func (g *Gate) SealSession(ctx context.Context, s *TokenSession) ([]string, error) {
	const bytesMax = cookiePartsMax * cookieBytesMax
	text, err := g.Seal(ctx, tokenSessionPurpose, s)
	for _, optional := range []*string{&s.IDToken, &s.RefreshToken} {
		if err == nil && len(text) > bytesMax {
			*optional = ""
			text, err = g.Seal(ctx, tokenSessionPurpose, s)
		}
	}
	if err != nil {
		return nil, err
	}
	if len(text) > bytesMax {
		return nil, failure("log in", "", core.Denied, fmt.Sprintf(
			"the token has too many scopes for a session cookie: %d bytes after compression (maximum %d)", len(text), bytesMax))
	}
	var parts []string
	for ; text != ""; text = text[min(len(text), cookieBytesMax):] {
		parts = append(parts, text[:min(len(text), cookieBytesMax)])
	}
	parts[0] = fmt.Sprintf("%s%d.%s", tokenSessionPrefix, len(parts), parts[0])
	return parts, nil
}

// SessionOf returns the single sign-on session in a request's cookies, and its token, which may have expired.
// The error is Denied if there is no such session.
func (g *Gate) SessionOf(r *http.Request) (*TokenSession, *oauth.Token, error) {
	value := func(part int) string {
		if c, err := r.Cookie(sessionCookieName(part)); err == nil {
			return c.Value
		}
		return ""
	}
	first, ok := strings.CutPrefix(value(0), tokenSessionPrefix)
	count, text, _ := strings.Cut(first, ".")
	parts, err := strconv.Atoi(count)
	if !ok || err != nil || parts > cookiePartsMax || !g.OAuthSettings().SingleSignOn() {
		return nil, nil, ErrSessionEnded
	}
	for i := 1; i < parts; i++ {
		text += value(i)
	}
	s := &TokenSession{}
	if err := g.Unseal(r.Context(), tokenSessionPurpose, text, s); err != nil {
		return nil, nil, err
	}
	t, err := oauth.DecodeToken(s.Token)
	if err != nil || !g.Now().Before(s.Ends) || g.hasEnded(s.ID) {
		return nil, nil, ErrSessionEnded
	}
	if err := g.Snapshot().checkSession(t.Name, TokenBackend, "", s.Ends.Add(-SessionMax)); err != nil {
		return nil, nil, err
	}
	return s, t, nil
}

// resumeTokenSession returns the principal of the single sign-on session in a request's cookies.
func (g *Gate) resumeTokenSession(r *http.Request) (Principal, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	_, t, err := g.SessionOf(r)
	if err != nil {
		return Principal{}, err
	}
	if t.Expired(g.TokenTime()) {
		return Principal{}, ErrSessionEnded
	}
	return Principal{User: t.Name, Addr: Addr(InfoOf(r)), Token: t}, nil
}

// OAuthSettings returns the node's OAuth settings, which are empty if tokens are not accepted.
func (g *Gate) OAuthSettings() *oauth.Settings {
	if g.verifier == nil {
		return &oauth.Settings{}
	}
	s := g.verifier.Settings()
	return &s
}
