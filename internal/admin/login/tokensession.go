package login

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"trine/internal/service/auth"
	"trine/internal/service/auth/grant"
	"trine/internal/service/auth/oauth"
)

// consoleClient returns the console's OAuth client and the provider's endpoints.
func (s *Sessions) consoleClient(ctx context.Context, consoleURL string) (grant.Client, oauth.Metadata, error) {
	o := s.gate.OAuthSettings()
	secret, err := o.ConsoleSecret()
	if err != nil {
		return grant.Client{}, oauth.Metadata{}, err
	}
	client := grant.Client{HTTP: s.gate.OAuth().Client(), ID: o.ConsoleClientID, Secret: secret, SinglePage: &s.singlePageClient}
	if u, err := url.Parse(consoleURL); err == nil {
		client.Origin = u.Scheme + "://" + u.Host
	}
	provider, err := s.gate.OAuth().Discover(ctx)
	return client, provider, err
}

// requestTokens exchanges a code or a refresh token.
func (s *Sessions) requestTokens(ctx context.Context, consoleURL string, form url.Values) (tokens grant.Response, err error) {
	client, provider, err := s.consoleClient(ctx, consoleURL)
	if err == nil {
		tokens, err = client.Request(ctx, provider.TokenEndpoint, oauth.WithParams(form, s.gate.OAuthSettings().ConsoleTokenParams))
	}
	if err != nil {
		return tokens, providerFailure(err)
	}
	return tokens, nil
}

// storeSession verifies the access token, adds the tokens to the session, and sets its cookies.
// For a renewal, name is the user that the token must belong to.
func (s *Sessions) storeSession(w http.ResponseWriter, r *http.Request, session *auth.TokenSession, tokens grant.Response,
	name string) (*oauth.Token, error) {
	p, err := s.gate.LoginToken(r.Context(), tokens.AccessToken, auth.InfoOf(r))
	if err != nil {
		return nil, err
	}
	if name != "" && p.User != name {
		return nil, loginRefused("the renewed token belongs to user %q instead of %q", p.User, name)
	}
	// A renewal also stores a token without tags, so that the session loses its earlier permissions.
	if _, err := s.managing(p); err != nil && name == "" {
		auth.NoteFailedLogin(r, p.User, err)
		return nil, loginRefused("user %q cannot use the console: the token has no scope for the management, policymaker, "+
			"monitoring or administrator tag", p.User)
	}
	if name == "" {
		session.ID = s.gate.NewSessionID()
		session.Ends = s.gate.SessionStart(p, s.gate.Now()).Add(auth.SessionMax)
	}
	session.Token = p.Token.Encode()
	session.RenewAt = s.gate.Now().Add(p.Token.NominalExpiry().Sub(s.gate.TokenTime()) * 3 / 4)
	session.RefreshToken = cmp.Or(tokens.RefreshToken, session.RefreshToken)
	session.IDToken = cmp.Or(tokens.IDToken, session.IDToken)
	parts, err := s.gate.SealSession(r.Context(), session)
	if err != nil {
		return nil, err
	}
	auth.SetSessionCookies(w, r, r.TLS != nil || strings.HasPrefix(session.ConsoleURL, "https:"), parts...)
	if name == "" {
		auth.NoteLogin(r, p, "sso")
	}
	return p.Token, nil
}

// renewal tells the console when to renew its session. The durations are in seconds.
type renewal struct {
	User      user     `json:"user"`
	RenewIn   *float64 `json:"renew_in"` // null if the session cannot be renewed
	ExpiresIn float64  `json:"expires_in"`
}

// renewSession replaces the session's token if it is due. The console requests this explicitly and one at a time,
// because many providers revoke a refresh token that is used twice.
func renewSession(s *Sessions, w http.ResponseWriter, r *http.Request) (any, error) {
	session, t, err := s.gate.SessionOf(r)
	if err != nil {
		return nil, err
	}
	if session.RefreshToken != "" && s.gate.Now().After(session.RenewAt) {
		tokens, err := s.requestTokens(r.Context(), session.ConsoleURL,
			url.Values{"grant_type": {"refresh_token"}, "refresh_token": {session.RefreshToken}})
		if err == nil {
			t, err = s.storeSession(w, r, session, tokens, t.Name)
		}
		if err != nil {
			return nil, err
		}
	}
	if t.Expired(s.gate.TokenTime()) {
		return nil, auth.ErrSessionEnded
	}
	result := renewal{ExpiresIn: t.NominalExpiry().Sub(s.gate.TokenTime()).Seconds()}
	if session.RefreshToken != "" {
		result.RenewIn = new(session.RenewAt.Sub(s.gate.Now()).Seconds())
	}
	result.User, err = s.managing(auth.Principal{User: t.Name, Token: t})
	return result, err
}

// revokeTimeout limits how long a logout waits for the provider.
const revokeTimeout = 3 * time.Second

// endTokenSession revokes the refresh token of a single sign-on session. It returns the URL at which the user also
// logs out of the provider, or "" if there is none.
func (s *Sessions) endTokenSession(r *http.Request, session *auth.TokenSession) string {
	if session == nil || session.ConsoleURL == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(r.Context(), revokeTimeout)
	defer cancel()
	client, provider, err := s.consoleClient(ctx, session.ConsoleURL)
	if err == nil && session.RefreshToken != "" && provider.RevocationEndpoint != "" {
		_, err = client.Post(ctx, provider.RevocationEndpoint, url.Values{"token": {session.RefreshToken}, "token_type_hint": {"refresh_token"}})
	}
	if err != nil {
		s.log.Warn("failed to revoke a refresh token at logout", "err", err)
		if _, refused := errors.AsType[*grant.Error](err); !refused {
			return "" // the provider is unavailable
		}
	}
	query := url.Values{"client_id": {client.ID}, "post_logout_redirect_uri": {session.ConsoleURL}}
	if session.IDToken != "" {
		query.Set("id_token_hint", session.IDToken)
	}
	location, _ := providerURL(s.gate.OAuthSettings(), provider.EndSessionEndpoint, query) // the endpoint is optional
	return location
}
