//go:build full

// Package web tests OAuth tokens and single sign-on in the HTTP API of real nodes, with a real identity provider.
// tests/operation/console tests single sign-on in a browser.
package web

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"testing"
	"time"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// startCluster starts n nodes that trust the provider. Each setting is a variable without its prefix TRINE_OAUTH_.
func startCluster(t *testing.T, p *provider.Provider, address string, n int, settings ...string) *nodes.Cluster {
	t.Helper()
	for _, setting := range append(settings, "ISSUER="+p.Issuer, "RESOURCE_SERVER_ID="+provider.Audience, "CLOCK_SKEW=0s", "CA_FILE="+p.CAFile) {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv("TRINE_OAUTH_"+name, value)
	}
	c, err := nodes.DevAt(address, t.TempDir(), n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	return c
}

// client sends requests to a node. It keeps cookies and does not follow redirects.
type client struct {
	t      *testing.T
	home   string // the node's URL, without a trailing slash
	header http.Header
	http   http.Client
}

func newClient(t *testing.T, host string, header ...string) *client {
	jar, _ := cookiejar.New(nil) // cannot fail without options
	c := &client{t: t, home: "http://" + host + ":15672", header: http.Header{}}
	c.http = http.Client{Jar: jar, Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for i := 0; i < len(header); i += 2 {
		c.header.Set(header[i], header[i+1])
	}
	return c
}

func bearer(t *testing.T, host, token string) *client {
	return newClient(t, host, "Authorization", "Bearer "+token)
}

func basic(t *testing.T, host, user, password string) *client {
	c := newClient(t, host)
	(&http.Request{Header: c.header}).SetBasicAuth(user, password)
	return c
}

// token returns a token with the scopes, which lack their prefix.
func token(p *provider.Provider, subject string, scopes ...string) string {
	var prefixed []string
	for _, s := range scopes {
		prefixed = append(prefixed, provider.Audience+"."+s)
	}
	return p.Sign(map[string]any{"sub": subject, "scope": strings.Join(prefixed, " ")})
}

type response struct {
	*http.Response
	body string
}

// do sends a request of the form "METHOD TARGET [BODY]". The body is JSON or a form, and the target a path or a URL.
func (c *client) do(request string) response {
	c.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	if strings.HasPrefix(words[1], "/") {
		words[1] = c.home + words[1]
	}
	r, err := http.NewRequest(words[0], words[1], strings.NewReader(words[2]))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header = c.header.Clone()
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(words[2], "{") {
		r.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	return response{resp, string(body)}
}

func (r response) refused() bool {
	return r.StatusCode == http.StatusUnauthorized || r.StatusCode == http.StatusForbidden
}

// must sends a request that has to succeed, and returns the response body.
func (c *client) must(request string) string {
	c.t.Helper()
	r := c.do(request)
	if r.StatusCode/100 != 2 {
		c.t.Fatalf("%s: %s: %s", request, r.Status, r.body)
	}
	return r.body
}

// expect checks the status of a response, and that its body contains text.
func (c *client) expect(request string, status int, text string) {
	c.t.Helper()
	if r := c.do(request); r.StatusCode != status || !strings.Contains(r.body, text) {
		c.t.Errorf("%.200s: got %s %s, want %d with %q", request, r.Status, r.body, status, text)
	}
}

var waitUntil = nodes.Poller{Timeout: time.Minute, Interval: 100 * time.Millisecond}.Until
