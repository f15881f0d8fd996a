// Package provider runs a real OpenID Connect provider, npm's oidc-provider, on the loopback interface.
// tests/install installs it, so only tests with the build tag full can use this package.
package provider

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

const (
	// Secret is the secret of every client and the password of every user.
	Secret = "provider-secret"
	// Audience is the default audience of access tokens.
	Audience = "rabbitmq"
)

//go:embed server.mjs
var script []byte

// Identity describes the access tokens of a client or a user.
type Identity struct {
	Scopes   []string       // a client that requests scopes gets only those among these
	Lifetime time.Duration  // whole seconds; the default is one hour
	Audience string         // the default is [Audience]
	Claims   map[string]any // added last, so they can replace sub or scope
}

// App is a client that uses the authorization code flow. PKCE is required.
type App struct {
	Redirects    []string `json:"redirects"`
	Logout       []string `json:"logout,omitempty"` // where a browser may go after a logout
	Confidential bool     `json:"confidential"`     // it authenticates with [Secret]
	Refresh      bool     `json:"refresh"`          // it gets refresh tokens
}

// Outage is a way in which the provider fails.
type Outage int32

const (
	Available   Outage = iota
	Unavailable        // every request gets status 503
	Hanging            // requests get no response until the outage ends
)

// Provider is a running identity provider. Its methods are safe for concurrent use.
type Provider struct {
	Issuer   string
	TokenURL string
	JWKSURL  string
	CAFile   string       // the certificate in PEM format; empty without TLS
	HTTP     *http.Client // trusts that certificate

	t          testing.TB
	backend    *url.URL // the Node.js process; clients reach it through ServeHTTP
	outage     atomic.Int32
	keyFetches atomic.Int64
	revoked    atomic.Int64

	mu             sync.Mutex
	keys           []key // the first one signs
	clients, users map[string]any
	apps           map[string]App
}

// Start runs a provider with an HTTP issuer until the test ends.
func Start(t testing.TB) *Provider { return start(t, (*httptest.Server).Start) }

// StartTLS runs a provider with an HTTPS issuer until the test ends.
func StartTLS(t testing.TB) *Provider { return start(t, (*httptest.Server).StartTLS) }

func start(t testing.TB, listen func(*httptest.Server)) *Provider {
	t.Helper()
	p := &Provider{t: t, clients: map[string]any{}, users: map[string]any{}, apps: map[string]App{}}
	dir := t.TempDir()
	file := filepath.Join(dir, "server.mjs")
	p.check(os.WriteFile(file, script, 0o600))
	process, err := nodes.StartOther(filepath.Join(dir, "log"), "node", file, nodes.Installed("provider"))
	p.check(err)
	t.Cleanup(process.Stop)
	p.check(process.Await(" ready\n"))
	address := regexp.MustCompile(`listening on (\S+)`).FindStringSubmatch(process.Output())[1]
	p.backend = &url.URL{Scheme: "http", Host: address}

	server := httptest.NewUnstartedServer(p)
	listen(server)
	t.Cleanup(func() {
		p.SetOutage(Available)
		server.Close()
	})
	p.Issuer, p.TokenURL, p.JWKSURL, p.HTTP = server.URL, server.URL+"/token", server.URL+"/jwks", server.Client()
	if cert := server.Certificate(); cert != nil {
		p.CAFile = filepath.Join(dir, "ca.pem")
		p.check(os.WriteFile(p.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), 0o600))
	}
	p.Rotate()
	return p
}

func (p *Provider) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("identity provider: %v", err)
	}
}

// ServeHTTP forwards a request to the Node.js process, unless there is an outage.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/jwks" {
		p.keyFetches.Add(1)
	}
	for Outage(p.outage.Load()) == Hanging && r.Context().Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	if Outage(p.outage.Load()) != Available {
		http.Error(w, "simulated outage", http.StatusServiceUnavailable)
		return
	}
	proxy := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(p.backend)
		r.SetXForwarded()
	}, ModifyResponse: func(r *http.Response) error {
		if r.Header.Get("X-Revoked") != "" {
			p.revoked.Add(1)
		}
		return nil
	}}
	proxy.ServeHTTP(w, r)
}

// SetOutage starts or ends an outage.
func (p *Provider) SetOutage(o Outage) { p.outage.Store(int32(o)) }

// Revocations returns the number of valid refresh tokens that clients have revoked.
func (p *Provider) Revocations() int { return int(p.revoked.Load()) }

// KeyFetches returns the number of requests for the key set, including those during an outage.
func (p *Provider) KeyFetches() int { return int(p.keyFetches.Load()) }

// SetClient adds or replaces a client of the client credentials grant. Its ID is the subject of its tokens.
func (p *Provider) SetClient(id string, i Identity) {
	p.update(func() { p.clients[id] = i.settings() })
}

// SetUser adds or replaces a user of the login form. The name is the subject of the user's tokens.
func (p *Provider) SetUser(name string, i Identity) {
	p.update(func() { p.users[name] = i.settings() })
}

// DeleteUser deletes a user, whose refresh tokens stop working.
func (p *Provider) DeleteUser(name string) { p.update(func() { delete(p.users, name) }) }

// SetApp adds or replaces a client of the authorization code flow.
func (p *Provider) SetApp(id string, a App) { p.update(func() { p.apps[id] = a }) }

func (i Identity) settings() map[string]any {
	return map[string]any{
		"scopes":   append([]string{}, i.Scopes...),
		"lifetime": int(cmp.Or(i.Lifetime, time.Hour).Seconds()),
		"audience": cmp.Or(i.Audience, Audience),
		"claims":   i.Claims,
	}
}

// update applies a change and sends all settings to the Node.js process.
func (p *Provider) update(change func()) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	body, err := json.Marshal(map[string]any{
		"issuer": p.Issuer, "secret": Secret, "keys": p.keys, "clients": p.clients, "users": p.users, "apps": p.apps,
	})
	p.check(err)
	request, err := http.NewRequest(http.MethodPut, p.backend.JoinPath("settings").String(), bytes.NewReader(body))
	p.check(err)
	p.do(request)
}

// Token returns an access token from the client credentials grant. Without scopes, it has all of the client's.
func (p *Provider) Token(client string, scopes ...string) string {
	p.t.Helper()
	form := url.Values{"grant_type": {"client_credentials"}, "scope": {strings.Join(scopes, " ")}}
	request, err := http.NewRequest(http.MethodPost, p.TokenURL, strings.NewReader(form.Encode()))
	p.check(err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth(url.QueryEscape(client), Secret)
	var response struct {
		AccessToken string `json:"access_token"`
	}
	p.check(json.Unmarshal(p.do(request), &response))
	return response.AccessToken
}

// do returns the body of a successful response.
func (p *Provider) do(request *http.Request) []byte {
	p.t.Helper()
	response, err := p.HTTP.Do(request)
	p.check(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	p.check(err)
	if response.StatusCode != http.StatusOK {
		p.t.Fatalf("identity provider: %s: %s: %s", request.URL, response.Status, body)
	}
	return body
}
