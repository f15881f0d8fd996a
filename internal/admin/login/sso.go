package login

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/service/auth"
	"trine/internal/service/auth/grant"
	"trine/internal/service/auth/oauth"
)

// Single sign-on uses the authorization code flow with PKCE. The node exchanges the code, so scripts never see a token.
// The state of a login is in an encrypted cookie, so each step can reach a different node.
//
//	POST /api/login/sso   sets that cookie, and returns the provider's URL
//	GET  callbackPath     exchanges the code, sets the session cookies, and redirects to the console
//	POST /login           accepts a token from a portal instead (IdP-initiated logon)

const (
	// callbackPath is the redirect path of RabbitMQ's management UI, which users have registered with their providers.
	callbackPath = "js/oidc-oauth/login-callback.html"

	attemptCookie  = "trine-login"
	attemptTimeout = 15 * time.Minute
	// errorCookie passes an error to the login page. Unlike a query parameter, a link cannot set it.
	errorCookie = "trine-login-error"
)

// loginAttempt is the content of attemptCookie.
type loginAttempt struct {
	State, Verifier      string
	ConsoleURL, Fragment string
	Expires              time.Time
}

func loginRefused(format string, args ...any) error {
	return core.Fail("log in", core.Denied, format, args...)
}

// providerFailure returns the error for a failed request to the identity provider.
func providerFailure(err error) error {
	if _, refused := errors.AsType[*grant.Error](err); refused {
		return loginRefused("%v", err)
	}
	return core.Fail("log in", core.Unavailable, "the identity provider is unavailable: %v", err)
}

// loginEndpoint responds with the result of fn as JSON. It requires no login.
func (h Handler) loginEndpoint(fn func(*Sessions, http.ResponseWriter, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
		defer cancel()
		s, err := h.Sessions()
		if err == nil && r.Method == http.MethodPost && r.Header.Get(auth.ConsoleHeader) == "" {
			err = auth.ErrNoHeader
		}
		var result any
		if err == nil {
			result, err = fn(s, w, r.WithContext(ctx))
		}
		if err != nil {
			notLoggedIn(w, err)
			return
		}
		write(w, http.StatusOK, result)
	}
}

// loginRedirect runs the last step of a login, and redirects to the console with the fragment that fn returns.
// The location is relative, so it works behind a path prefix and cannot lead to another site.
func (h Handler) loginRedirect(console string, fn func(*Sessions, http.ResponseWriter, *http.Request) (string, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
		defer cancel()
		s, err := h.Sessions()
		var fragment string
		if err == nil {
			fragment, err = fn(s, w, r.WithContext(ctx))
		}
		if err != nil {
			reason := fmt.Sprintf("%.400s", events.Why(err))
			auth.Refused(r, "", "single sign-on failed: "+reason)
			http.SetCookie(w, &http.Cookie{Name: errorCookie, Value: url.PathEscape(reason), Path: "/", MaxAge: 60,
				SameSite: http.SameSiteLaxMode})
		}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Referrer-Policy", "no-referrer")
		w.Header().Set("Location", console+fragment)
		w.WriteHeader(http.StatusSeeOther)
	}
}

// describeLogins tells the login page what to offer. GET /api/auth has the same response, but requires AMQP.
func describeLogins(s *Sessions, _ http.ResponseWriter, _ *http.Request) (any, error) {
	return s.gate.OAuthSettings().DescribeLogins(), nil
}

// beginCodeFlow returns the URL at which the user logs in.
func beginCodeFlow(s *Sessions, w http.ResponseWriter, r *http.Request) (any, error) {
	o := s.gate.OAuthSettings()
	if o.ConsoleClientID == "" {
		return nil, loginRefused("single sign-on is not enabled: --oauth-console-client-id is not set")
	}
	if err := parseLoginForm(w, r, formMax); err != nil {
		return nil, loginRefused("%v", err)
	}
	attempt, err := newAttempt(r, s.gate.Now())
	if err != nil {
		return nil, err
	}
	provider, err := s.gate.OAuth().Discover(r.Context())
	if err != nil {
		return nil, providerFailure(err)
	}
	challenge := sha256.Sum256([]byte(attempt.Verifier))
	query := oauth.WithParams(url.Values{
		"response_type": {"code"}, "client_id": {o.ConsoleClientID}, "scope": {o.ConsoleScopes},
		"redirect_uri": {attempt.ConsoleURL + callbackPath}, "state": {attempt.State},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}, o.ConsoleAuthorizationParams)
	if r.PostForm.Has("reauthenticate") { // after a refusal, the user may want to use another account
		query.Set("prompt", "login")
	}
	location, err := providerURL(o, provider.AuthorizationEndpoint, query)
	if err != nil {
		return nil, providerFailure(fmt.Errorf("invalid authorization_endpoint: %w", err))
	}
	sealed, err := s.gate.Seal(r.Context(), attemptCookie, attempt)
	if err != nil {
		return nil, err
	}
	setAttemptCookie(w, attempt, sealed, int(attemptTimeout/time.Second))
	return redirect{location}, nil
}

// redirect tells the console to open a page of the provider.
type redirect struct {
	Location string `json:"location"`
}

// newAttempt reads the console's URL from the form, because a node behind a proxy does not know it.
func newAttempt(r *http.Request, now time.Time) (*loginAttempt, error) {
	const bytesMax = 1024 // of the URL and of the fragment; together they must fit into a cookie
	u, err := url.Parse(r.PostForm.Get("url"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Scheme+"://"+u.Host != r.Header.Get("Origin") ||
		len(u.EscapedPath())+len(u.Host) > bytesMax {
		return nil, loginRefused("the console's URL does not match the Origin header")
	}
	attempt := &loginAttempt{State: rand.Text(), Verifier: rand.Text() + rand.Text(), Expires: now.Add(attemptTimeout),
		ConsoleURL: u.Scheme + "://" + u.Host + strings.TrimSuffix(u.EscapedPath(), "/") + "/"}
	if fragment := u.EscapedFragment(); fragment != "" && len(fragment) <= bytesMax {
		attempt.Fragment = "#" + fragment
	}
	return attempt, nil
}

// setAttemptCookie uses SameSite=Lax, because the browser must send the cookie when it returns from the provider.
func setAttemptCookie(w http.ResponseWriter, attempt *loginAttempt, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: attemptCookie, Value: value, MaxAge: seconds, Path: "/", HttpOnly: true,
		Secure: strings.HasPrefix(attempt.ConsoleURL, "https:"), SameSite: http.SameSiteLaxMode})
}

// providerURL adds a query to an endpoint from the discovery document.
func providerURL(o *oauth.Settings, endpoint string, query url.Values) (string, error) {
	if err := o.CheckURL(endpoint); err != nil {
		return "", err
	}
	u, _ := url.Parse(endpoint) // checked above
	all := u.Query()
	maps.Copy(all, query)
	u.RawQuery = all.Encode()
	return u.String(), nil
}

// finishCodeFlow handles the browser's return from the provider.
func finishCodeFlow(s *Sessions, w http.ResponseWriter, r *http.Request) (fragment string, err error) {
	o, query := s.gate.OAuthSettings(), r.URL.Query()
	var attempt loginAttempt
	cookie, err := r.Cookie(attemptCookie)
	if err != nil || s.gate.Unseal(r.Context(), attemptCookie, cookie.Value, &attempt) != nil || s.gate.Now().After(attempt.Expires) ||
		subtle.ConstantTimeCompare([]byte(attempt.State), []byte(query.Get("state"))) != 1 {
		return "", loginRefused("the login has expired or was started elsewhere; try again")
	}
	setAttemptCookie(w, &attempt, "", -1)
	if query.Has("iss") && query.Get("iss") != o.Issuer {
		return attempt.Fragment, loginRefused("the response is not from the issuer %q", o.Issuer)
	}
	if query.Has("error") {
		return attempt.Fragment, providerFailure(&grant.Error{Code: query.Get("error"), Description: query.Get("error_description")})
	}
	tokens, err := s.requestTokens(r.Context(), attempt.ConsoleURL, url.Values{"grant_type": {"authorization_code"}, "code": {query.Get("code")},
		"redirect_uri": {attempt.ConsoleURL + callbackPath}, "code_verifier": {attempt.Verifier}})
	if err == nil {
		session := &auth.TokenSession{ConsoleURL: attempt.ConsoleURL}
		_, err = s.storeSession(w, r, session, tokens, "")
	}
	return attempt.Fragment, err
}

// acceptPortalToken starts a session with the token that a portal posts. This is the only request that may come from
// another site, so the portal's origin is checked here.
func acceptPortalToken(s *Sessions, w http.ResponseWriter, r *http.Request) (fragment string, err error) {
	portal, _ := url.Parse(s.gate.OAuthSettings().ConsolePortalURL) // checked at startup
	if portal.Host == "" {
		return "", loginRefused("IdP-initiated logon is not enabled: --oauth-console-portal-url is not set")
	}
	origin := portal.Scheme + "://" + strings.TrimSuffix(portal.Host, map[string]string{"http": ":80", "https": ":443"}[portal.Scheme])
	if got := r.Header.Get("Origin"); got != "" && !strings.EqualFold(got, origin) {
		return "", loginRefused("the token was not posted by the portal at %s", origin)
	}
	if err := parseLoginForm(w, r, oauth.TokenBytesMax+formMax); err != nil {
		return "", loginRefused("%v", err)
	}
	_, err = s.storeSession(w, r, &auth.TokenSession{}, grant.Response{AccessToken: r.PostForm.Get("access_token")}, "")
	return "", err
}
