package login

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth"
)

const (
	consoleURL      = consoleOrigin + "/trine/"
	managementScope = "tag:management"
	invalidAttempt  = "the login has expired or was started elsewhere"
	ended           = `401 {"error":"not_authorized","reason":"session expired; log in again"}`
)

func codeFlow(s *oauth.Settings) {
	s.ConsoleClientID, s.ConsoleAuthorizationParams, s.ConsoleTokenParams = "console", []string{"audience=a"}, []string{"resource=r"}
}

// begin starts a login, and returns the query of the provider's page.
func (b *browser) begin(console string) url.Values {
	return authtest.Must(url.Parse(b.send("POST", "/api/login/sso", "url="+url.QueryEscape(console)).field("location"))).Query()
}

func (b *browser) finish(query string) *reply {
	return b.send("GET", "/"+callbackPath+"?code=c&"+query, "")
}

func (b *browser) signOn(refreshToken, idToken string) {
	b.t.Helper()
	b.issue("ann", managementScope, refreshToken, idToken)
	b.expectRedirect(b.finish("state="+b.begin(consoleURL).Get("state")), "../../", "")
	clear(b.received)
}

func TestCodeFlowProvesThatItBeganTheLogin(t *testing.T) {
	withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
		query := b.begin(consoleOrigin + "/trine?x=1#/queues")
		state, challenge := query.Get("state"), query.Get("code_challenge")
		authtest.Equal(t, "authorization request", query, url.Values{"tenant": {"t"}, "audience": {"a"}, "response_type": {"code"}, "client_id": {"console"},
			"scope": {"openid profile"}, "redirect_uri": {consoleURL + callbackPath}, "state": {state}, "code_challenge": {challenge},
			"code_challenge_method": {"S256"}})
		attempt := b.cookies[attemptCookie]
		authtest.Equal(t, "cookie", attempt.Secure && attempt.HttpOnly && attempt.MaxAge == 900, true)

		b.issue("ann", managementScope, "", "")
		time.Sleep(attemptTimeout)
		b.expectRedirect(b.finish("state="+state+"&iss="+providerAddress), "../../#/queues", "")
		b.expectUser("ann")
		authtest.Equal(t, "the session is secure, and the attempt is over", b.cookies[auth.SessionCookie].Secure && b.cookies[attemptCookie] == nil, true)
		form := authtest.Must(url.ParseQuery(b.received["/token"][0]))
		authtest.Equal(t, "token request", form, url.Values{"grant_type": {"authorization_code"}, "code": {"c"}, "client_id": {"console"}, "resource": {"r"},
			"redirect_uri": {consoleURL + callbackPath}, "code_verifier": form["code_verifier"]})
		sum := sha256.Sum256([]byte(form.Get("code_verifier")))
		authtest.Equal(t, "challenge", challenge, base64.RawURLEncoding.EncodeToString(sum[:]))
		b.expect(b.send("POST", "/api/login/sso", "reauthenticate&url="+consoleURL), "prompt=login")
	})
}

func TestCodeFlowBeginsOnlyForTheConsolesOwnPage(t *testing.T) {
	withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
		const mismatch, started = "does not match the Origin header", `200 {"location":"` + providerAddress + "/authorize?"
		begin := func(console string) *reply { return b.send("POST", "/api/login/sso", "url="+url.QueryEscape(console)) }
		b.meta.PutErr = &core.Error{Op: "store", Kind: core.NoLeader}
		discovery := b.discovery
		b.discovery = oauth.Metadata{}
		b.expect(begin(consoleURL), "connection refused")
		b.discovery = discovery
		b.expect(begin(consoleURL), "503")
		b.meta.PutErr = nil

		longest := consoleOrigin + "/" + strings.Repeat("x", 1024-len("console.invalid/"))
		for _, c := range []struct{ origin, console, want string }{
			{consoleOrigin, longest, started}, {consoleOrigin, longest + "x", mismatch}, {consoleOrigin, "https://other.invalid/", mismatch},
			{consoleOrigin, ":", mismatch}, {"http://console.invalid", "http://console.invalid", started},
			{"ftp://console.invalid", "ftp://console.invalid", mismatch}, {consoleOrigin, strings.Repeat("x", formMax), "too large"},
		} {
			b.header.Set("Origin", c.origin)
			b.expect(begin(c.console), c.want)
		}
		for fragment, kept := range map[string]bool{"#" + strings.Repeat("x", 1024): true, "#" + strings.Repeat("x", 1025): false} {
			r := b.finish("error=x&state=" + b.begin(consoleURL+fragment).Get("state"))
			b.expectRedirect(r, "../../"+map[bool]string{true: fragment}[kept], "refused the request")
		}
		b.expectRedirect(b.send("POST", "/login", "access_token="+b.issuer.Token("ann", time.Hour, managementScope)), "./", "logon is not enabled")
	})
	withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
		b.discovery.AuthorizationEndpoint = "javascript:alert()"
		b.expect(b.send("POST", "/api/login/sso", "url="+consoleURL), "invalid authorization_endpoint")
	})
}

func TestFailedCallbackStartsNoSession(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	authtest.Error(t, "write", os.WriteFile(secret, []byte("secret"), 0o600), "")
	withBrowser(t, func(s *oauth.Settings) {
		codeFlow(s)
		s.ConsoleSecretFile = secret
	}, func(t *testing.T, b *browser) {
		var scopes []string
		for range 1000 {
			scopes = append(scopes, rand.Text())
		}
		for _, c := range []struct {
			query  string
			change func()
			want   string
		}{
			{"state=other", func() {}, invalidAttempt},
			{"state=STATE", func() { delete(b.cookies, attemptCookie) }, invalidAttempt},
			{"state=", func() { b.cookies[attemptCookie].Value += "AAAA" }, invalidAttempt},
			{"state=STATE", func() { time.Sleep(attemptTimeout + time.Millisecond) }, invalidAttempt},
			{"state=STATE&iss=other", func() {}, "not from the issuer"},
			{"state=STATE&error=access_denied&error_description=no", func() {}, `refused the request: "access_denied": "no"`},
			{"state=STATE", func() { b.responses["/token"] = `400 {"error":"invalid_grant"}` }, "invalid_grant"},
			{"state=STATE", func() { b.responses["/token"] = "500 " }, "the identity provider is unavailable"},
			{"state=STATE", func() { b.responses["/token"] = `200 {"access_token":"opaque"}` }, "not a signed JWT"},
			{"state=STATE", func() { b.issue("ann", "tag:other", "", "") }, `user "ann" cannot use the console`},
			{"state=STATE", func() { b.issue("ann", managementScope+" "+strings.Join(scopes, " "), "", "") }, "too many scopes"},
			{"state=STATE", func() { authtest.Error(t, "remove", os.Remove(secret), "") }, "read --oauth-console-client-secret-file"},
		} {
			b.issue("ann", managementScope, "", "")
			state := b.begin(consoleURL).Get("state")
			c.change()
			r := b.finish(strings.Replace(c.query, "STATE", state, 1))
			b.expectRedirect(r, "../../", c.want)
			authtest.Equal(t, "noted user", r.notes.User == "ann", strings.Contains(c.want, "ann"))
			b.expectUser("")
		}
	})
}

func TestSinglePageClientSendsTheOriginOfTheConsole(t *testing.T) {
	withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
		b.responses["/token"] = `400 {"error":"invalid_request","error_description":"AADSTS9002327"}`
		b.finish("state=" + b.begin(consoleURL).Get("state"))
		authtest.Equal(t, "second request", b.received["/token"][1], b.received["/token"][0]+" "+consoleOrigin)
	})
}

func TestTokenIsAcceptedOnlyFromThePortal(t *testing.T) {
	withBrowser(t, func(s *oauth.Settings) { s.ConsolePortalURL = "https://portal.invalid:443/apps" }, func(t *testing.T, b *browser) {
		largest := "access_token=" + b.issuer.Token("ann", time.Hour, managementScope) + "&"
		largest += strings.Repeat("x", oauth.TokenBytesMax+formMax-len(largest))
		for _, c := range []struct{ scheme, origin, form, want string }{
			{"http", "", largest, ""}, {"https", "https://PORTAL.invalid", largest, ""}, {"http", consoleOrigin, largest, "not posted by the portal"},
			{"http", "", largest + "x", "too large"}, {"http", "", "access_token=x", "not a signed JWT"},
		} {
			b.scheme = c.scheme
			b.header.Set("Origin", c.origin)
			b.expectRedirect(b.send("POST", "/login", c.form), "./", c.want)
			if c.want == "" {
				b.expectUser("ann")
				authtest.Equal(t, "secure cookie", b.cookies[auth.SessionCookie].Secure, c.scheme == "https")
				authtest.Equal(t, "logout", b.send("DELETE", "/api/login", "").String(), "204")
			}
			b.expectUser("")
		}
		b.expect(b.send("POST", "/api/login/sso", "url="+consoleURL), "--oauth-console-client-id is not set")
	})
}

func TestSessionIsRenewedWhenDueUntilItEnds(t *testing.T) {
	withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
		renew := func(after time.Duration, user, scope, refreshToken string) *reply {
			time.Sleep(after)
			b.issue(user, scope, refreshToken, "")
			r := b.send("POST", "/api/login/renew", "")
			authtest.Equal(t, "noted login", r.notes.Login, "")
			return r
		}
		renewal := func(tag, renewIn string, expiresIn int) string {
			return fmt.Sprintf(`200 {"user":{"name":"ann","tags":[%q],"is_internal_user":false},"renew_in":%s,"expires_in":%d}`, tag, renewIn, expiresIn)
		}
		b.expect(renew(0, "ann", managementScope, ""), ended)
		b.signOn("first", "")
		b.expect(renew(45*time.Minute, "ann", "tag:monitoring", "second"), renewal("management", "0", 900))
		b.expect(renew(time.Second, "ann", "tag:monitoring", "second"), renewal("monitoring", "2700", 3600))
		b.expect(renew(2*time.Hour, "bob", managementScope, ""), `belongs to user \"bob\" instead of \"ann\"`)
		b.expect(renew(0, "ann", managementScope, ""), renewal("management", "2700", 3600))
		b.expect(renew(46*time.Minute, "ann", "tag:other", ""), "Not management user")
		b.expectUser("")
		const form = "client_id=console&grant_type=refresh_token&refresh_token=%s&resource=r"
		second := fmt.Sprintf(form, "second")
		authtest.Equal(t, "requests", b.received["/token"], []string{fmt.Sprintf(form, "first"), second, second, second})
		time.Sleep(time.Hour)
		b.responses["/token"] = "503 "
		b.expect(b.send("POST", "/api/login/renew", ""), "the identity provider is unavailable")
		b.responses["/token"] = `400 {"error":"invalid_grant"}`
		b.expect(b.send("POST", "/api/login/renew", ""), "401")
		b.expect(renew(4*time.Hour, "ann", managementScope, ""), ended)

		b.signOn("", "")
		b.expect(renew(50*time.Minute, "ann", managementScope, ""), renewal("management", "null", 600))
		b.expect(renew(10*time.Minute, "ann", managementScope, ""), ended)
	})
}

func TestLogoutRevokesTheRefreshTokenAndLeavesTheProvider(t *testing.T) {
	const page, failed = providerAddress + "/logout?client_id=console&", "failed to revoke a refresh token at logout"
	back := "post_logout_redirect_uri=" + url.QueryEscape(consoleURL)
	for _, c := range []struct {
		refreshToken, idToken, response string // without a response, the provider has no endpoint for revocations
		location, log                   string
	}{
		{"r", "i", "200 ", page + "id_token_hint=i&" + back, ""},
		{"", "", "200 ", page + back, ""},
		{"r", "", "", page + back, ""},
		{"r", "", `400 {"error":"unsupported_token_type"}`, page + back, failed},
		{"r", "", "503 ", "<nil>", failed},
	} {
		withBrowser(t, codeFlow, func(t *testing.T, b *browser) {
			var revoked []string
			if b.responses["/revoke"] = c.response; c.response == "" {
				b.discovery.RevocationEndpoint = ""
			} else if c.refreshToken != "" {
				revoked = []string{"client_id=console&token=r&token_type_hint=refresh_token"}
			}
			b.signOn(c.refreshToken, c.idToken)
			authtest.Equal(t, "location", b.send("DELETE", "/api/login", "").field("location"), c.location)
			authtest.Equal(t, "revocation", b.received["/revoke"], revoked)
			authtest.Equal(t, "log", b.log.Messages(), c.log)
			b.expectUser("")
		})
	}
}
