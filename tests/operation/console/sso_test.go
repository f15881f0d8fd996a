//go:build full

package console

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

// balancer returns the URL of a proxy that serves the console below a path prefix, and sends each request to the
// next running node. It is on another site than the identity provider, so the browser applies its SameSite rules.
func balancer(t *testing.T, c *nodes.Cluster) string {
	var requests atomic.Int64
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		next := int(requests.Add(1))
		for i := range c.Hosts {
			address := c.Hosts[(next+i)%len(c.Hosts)] + ":15672"
			if conn, err := net.Dial("tcp", address); err == nil {
				conn.Close()
				r.SetURL(&url.URL{Scheme: "http", Host: address})
				return
			}
		}
	}}
	listener, err := net.Listen("tcp", "127.0.21.9:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.StripPrefix("/trine", proxy)}}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL + "/trine/"
}

func TestSingleSignOn(t *testing.T) {
	p := provider.Start(t)
	for name, value := range map[string]string{"ISSUER": p.Issuer, "RESOURCE_SERVER_ID": provider.Audience, "CLOCK_SKEW": "2s",
		"CONSOLE_CLIENT_ID": "console", "CONSOLE_PASSWORD_FORM": "true"} {
		t.Setenv("TRINE_OAUTH_"+name, value)
	}
	c, err := nodes.DevAt("127.0.21.1", t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	home := balancer(t, c)
	p.SetApp("console", provider.App{Redirects: []string{home + "js/oidc-oauth/login-callback.html"}, Logout: []string{home}, Refresh: true})
	p.SetUser("alice", provider.Identity{Scopes: []string{"rabbitmq.tag:administrator", "rabbitmq.configure:*/*"}, Lifetime: 5 * time.Second})
	p.SetUser("bob", provider.Identity{Scopes: []string{"rabbitmq.tag:monitoring"}, Lifetime: time.Hour})
	p.SetUser("guest", provider.Identity{Scopes: []string{"rabbitmq.read:*/*"}})
	runStories(t, c, "sso.mjs", "CONSOLE_AT="+home, "CONSOLE_PROVIDER="+p.Issuer, "CONSOLE_PASSWORD="+provider.Secret)
}
