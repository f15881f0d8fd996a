//go:build full

package web

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"trine/tests/security/oauth/provider"
)

const callbackPath = "/js/oidc-oauth/login-callback.html"

// console returns a client that sends the headers of the console.
func console(t *testing.T, host string) *client {
	return newClient(t, host, "X-Trine-Console", "1", "Origin", "http://"+host+":15672")
}

func (c *client) location(request string) string {
	c.t.Helper()
	var r struct{ Location string }
	if err := json.Unmarshal([]byte(c.must(request)), &r); err != nil {
		c.t.Fatal(err)
	}
	return r.Location
}

// authorize starts single sign-on and logs in at the provider. It returns the callback URL without requesting it.
func (c *client) authorize(user string) string {
	c.t.Helper()
	next := c.location("POST /api/login/sso url=" + url.QueryEscape(c.home+"/#/queues"))
	for !strings.HasPrefix(next, c.home) {
		request := "GET " + next
		if strings.Contains(next, "/interaction/") {
			request = "POST " + next + " username=" + user + "&password=" + provider.Secret
		}
		r := c.do(request)
		location, err := r.Location()
		if err != nil {
			c.t.Fatalf("%s: %s %s", request, r.Status, r.body)
		}
		next = location.String()
	}
	return next
}

// finish sends the last request of a login, and returns the error for the login page, if any.
func (c *client) finish(request string) string {
	c.t.Helper()
	r := c.do(request)
	if location, err := r.Location(); err != nil || !strings.HasPrefix(location.String()+"#", c.home+"/#") {
		c.t.Errorf("%.100s: %s does not redirect to the console, but to %v", request, r.Status, location)
	}
	for _, cookie := range r.Cookies() {
		if len(cookie.String()) > 4096 {
			c.t.Errorf("cookie %s has %d bytes", cookie.Name, len(cookie.String()))
		}
		if cookie.Name == "trine-login-error" {
			reason, _ := url.PathUnescape(cookie.Value)
			return reason
		}
	}
	return ""
}

func signOn(t *testing.T, host, user string) *client {
	t.Helper()
	c := console(t, host)
	if reason := c.finish("GET " + c.authorize(user)); reason != "" {
		t.Fatal(reason)
	}
	return c
}

// cookies returns the value of the Cookie header that c sends to its node.
func (c *client) cookies() string {
	u, _ := url.Parse(c.home)
	var all []string
	for _, cookie := range c.http.Jar.Cookies(u) {
		all = append(all, cookie.String())
	}
	return strings.Join(all, "; ")
}

// randomScopes returns the management tag and n scopes that compress badly.
func randomScopes(n int) []string {
	scopes := []string{"rabbitmq.tag:management"}
	for range n {
		scopes = append(scopes, "rabbitmq.read:*/"+rand.Text())
	}
	return scopes
}

func TestCodeFlow(t *testing.T) {
	p := provider.Start(t)
	secretFile := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte(provider.Secret+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := startCluster(t, p, "127.0.178.1", 2, "CONSOLE_CLIENT_ID=console", "CONSOLE_CLIENT_SECRET_FILE="+secretFile,
		"CONSOLE_AUTHORIZATION_ENDPOINT_PARAMS=audience=trine")
	node := cluster.Hosts[0]
	app := provider.App{Redirects: []string{"http://" + node + ":15672" + callbackPath}, Confidential: true, Refresh: true}
	p.SetApp("console", app)
	manager := provider.Identity{Scopes: []string{"rabbitmq.tag:management"}}
	p.SetUser("guest", manager)

	t.Run("the settings are public, except for the secret", func(t *testing.T) {
		c := console(t, node)
		c.expect("GET /api/auth", http.StatusOK, `{"oauth_client_id":"console","oauth_disable_basic_auth":true,"oauth_enabled":true,`)
		location := c.location("POST /api/login/sso url=" + c.home)
		if strings.Contains(c.must("GET /api/auth")+location, provider.Secret) || !strings.Contains(location, "audience=trine") {
			t.Errorf("unexpected authorization URL %s", location)
		}
	})
	t.Run("a session has the token's rights on every node", func(t *testing.T) {
		cookies := signOn(t, node, "guest").cookies()
		other := newClient(t, cluster.Hosts[1], "Cookie", cookies)
		other.expect("GET /api/whoami", http.StatusOK, `{"is_internal_user":false,"name":"guest","tags":["management"]}`)
		other.expect("GET /api/users", http.StatusUnauthorized, "Not administrator user")
		other.expect("POST /api/trine/v1/purge {}", http.StatusUnauthorized, "X-Trine-Console")
		middle := len(cookies) / 2
		altered := cookies[:middle] + "AAAAAAAA" + cookies[middle+8:]
		newClient(t, node, "Cookie", altered).expect("GET /api/whoami", http.StatusUnauthorized, "session expired")
	})
	t.Run("a code is accepted once, in the browser that asked for it", func(t *testing.T) {
		c, victim := console(t, node), console(t, node)
		callback := c.authorize("guest")
		check := func(c *client, callback, want string) {
			t.Helper()
			if got := c.finish("GET " + callback); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("got error %q, want %q", got, want)
			}
		}
		check(victim, callback, "started elsewhere")
		own, _ := url.Parse(victim.location("POST /api/login/sso url=" + c.home))
		check(victim, callback, "started elsewhere")
		stolen, _ := url.Parse(callback)
		check(victim, callbackPath+"?code="+stolen.Query().Get("code")+"&state="+own.Query().Get("state"), "invalid_grant") // by PKCE
		victim.expect("GET /api/whoami", http.StatusUnauthorized, "")
		callback = c.authorize("guest")
		check(c, callback, "")
		check(c, callback, "started elsewhere")
	})
	t.Run("a login cannot return to another site", func(t *testing.T) {
		for _, target := range []string{"http://127.0.178.9/", "//127.0.178.9/", "http://" + node + ":15672@127.0.178.9/", ""} {
			console(t, node).expect("POST /api/login/sso url="+url.QueryEscape(target), http.StatusUnauthorized, "Origin")
		}
	})
	t.Run("a large token is split or refused", func(t *testing.T) {
		p.SetUser("large", provider.Identity{Scopes: randomScopes(350)})
		c := signOn(t, node, "large")
		c.must("GET /api/whoami")
		if !strings.Contains(c.cookies(), "trine-session-2") {
			t.Errorf("the session has only %d bytes", len(c.cookies()))
		}
		if c.must("DELETE /api/login"); c.cookies() != "" {
			t.Errorf("cookies remain after the logout: %.100s", c.cookies())
		}
		p.SetUser("huge", provider.Identity{Scopes: randomScopes(700)})
		c = console(t, node)
		if reason := c.finish("GET " + c.authorize("huge")); !strings.Contains(reason, "too many scopes") {
			t.Errorf("got error %q", reason)
		}
	})
	t.Run("renewal", func(t *testing.T) {
		short := provider.Identity{Scopes: manager.Scopes, Lifetime: 4 * time.Second}
		sessions := map[string]*client{}
		for _, user := range []string{"promoted", "demoted", "deleted", "left", "once"} {
			app.Refresh = user != "once"
			p.SetApp("console", app)
			p.SetUser(user, short)
			sessions[user] = signOn(t, node, user)
		}
		app.Refresh = true
		p.SetApp("console", app)
		p.SetUser("promoted", provider.Identity{Scopes: []string{"rabbitmq.tag:monitoring"}})
		p.SetUser("demoted", provider.Identity{})
		p.DeleteUser("deleted")
		stolen := newClient(t, node, "Cookie", sessions["left"].cookies(), "X-Trine-Console", "1")
		revocations := p.Revocations()
		if location := sessions["left"].location("DELETE /api/login"); !strings.HasPrefix(location, p.Issuer+"/session/end?") {
			t.Errorf("the logout leads to %s", location)
		}
		if n := p.Revocations() - revocations; n != 1 {
			t.Errorf("the logout has revoked %d refresh tokens, want 1", n)
		}
		stolen.expect("GET /api/whoami", http.StatusUnauthorized, "session expired")
		waitUntil(t, "the last token expires", func() bool { return sessions["once"].do("GET /api/whoami").refused() })

		const renew = "POST /api/login/renew"
		p.SetOutage(provider.Unavailable)
		sessions["promoted"].expect(renew, http.StatusServiceUnavailable, "identity provider is unavailable")
		p.SetOutage(provider.Available)
		sessions["promoted"].expect(renew, http.StatusOK, `"tags":["monitoring"]`)
		sessions["promoted"].must("GET /api/trine/v1/nodes")
		sessions["demoted"].expect(renew, http.StatusUnauthorized, "Not management user")
		sessions["deleted"].expect(renew, http.StatusUnauthorized, "invalid_grant")
		sessions["once"].expect(renew, http.StatusUnauthorized, "session expired")
		stolen.expect(renew, http.StatusUnauthorized, "session expired")
	})
	t.Run("a posted token is refused without a portal", func(t *testing.T) {
		if reason := console(t, node).finish("POST /login access_token=" + token(p, "a", "tag:management")); !strings.Contains(reason, "not enabled") {
			t.Errorf("got error %q", reason)
		}
	})
}

func TestPortalLoginWithoutPasswords(t *testing.T) {
	const portal = "https://127.0.174.9"
	p := provider.Start(t)
	t.Setenv("TRINE_AUDIT_FILE", "audit.log")
	node := startCluster(t, p, "127.0.174.1", 1, "CONSOLE_PORTAL_URL="+portal+":443/apps", "DISABLE_BASIC_AUTH=true").Hosts[0]
	valid := token(p, "alice", "tag:management")
	for _, c := range []struct{ origin, token, reason string }{
		{"https://127.0.174.8", valid, "not posted by the portal"},
		{"null", valid, "not posted by the portal"},
		{portal, token(p, "guest"), "cannot use the console"},
		{portal, "x", "not a signed JWT"},
		{portal, valid, ""},
	} {
		browser := newClient(t, node, "Origin", c.origin, "Sec-Fetch-Site", "cross-site")
		reason := browser.finish("POST /login access_token=" + c.token)
		if refused := browser.do("GET /api/whoami").refused(); !strings.Contains(reason, c.reason) || refused != (c.reason != "") {
			t.Errorf("from %s: refused is %t with %q, want %q", c.origin, refused, reason, c.reason)
		}
	}
	basic(t, node, "guest", "guest").expect("GET /api/overview", http.StatusUnauthorized, "passwords are disabled")
	basic(t, node, "guest", "guest").expect("GET /api/trine/v1/nodes", http.StatusUnauthorized, "passwords are disabled")
	newClient(t, node).expect("POST /api/login username=guest&password=guest", http.StatusUnauthorized, "passwords are disabled")
	newClient(t, node).expect("GET /api/auth", http.StatusOK, `"oauth_initiated_logon_type":"idp_initiated"`)
	bearer(t, node, valid).must("GET /api/overview")

	auditor := bearer(t, node, token(p, "auditor", "tag:administrator"))
	for query, want := range map[string]string{"user=oauth:alice&operation=console.login": `"method":"sso"`,
		"user=guest&operation=login": "cannot use the console"} {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			if got := auditor.must("GET /api/trine/v1/audit/export?" + query); strings.Contains(got, want) {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("the audit records for %s lack %s: %s", query, want, got)
			}
		}
	}
}
