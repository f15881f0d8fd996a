package httpauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"trine/internal/service/auth"
	"trine/internal/util/outbound"
)

const (
	// decisionCallsMax limits the concurrent requests about permissions. The gate has its own limit for logins.
	decisionCallsMax = 64
	bodyBytesMax     = 4 << 10
	headerBytesMax   = 32 << 10
)

// Options describe the backend's place in the chain.
type Options struct {
	Authorizes bool          // some users get their permissions from the backend
	CacheTTL   time.Duration // how long clients share a decision; 0 if they do not
}

// Backend implements auth.Backend and auth.Decider.
type Backend struct {
	settings  *settings
	dialer    net.Dialer
	transport *http.Transport // unlike a client, it follows no redirects
	decisions *auth.DecisionCache
	slots     chan struct{}
}

// New validates the settings, whose names lack the Prefix. It does not contact the service.
func New(values map[string]string, o Options) (*Backend, error) {
	s, err := parseSettings(values, o.Authorizes)
	if err != nil {
		return nil, err
	}
	b := &Backend{settings: s, slots: make(chan struct{}, decisionCallsMax)}
	b.dialer.Timeout = cmp.Or(s.connectionTimeout, s.requestTimeout) // a dial can outlast its request
	b.transport = &http.Transport{DialContext: b.dialer.DialContext, DialTLSContext: b.dialTLS,
		MaxIdleConnsPerHost: decisionCallsMax, IdleConnTimeout: time.Minute,
		MaxResponseHeaderBytes: headerBytesMax, DisableCompression: true}
	b.decisions = auth.NewDecisionCache(b, o.CacheTTL)
	return b, nil
}

// dialTLS connects to the service. The timeout applies to the connection, and again to the handshake.
func (b *Backend) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	socket, err := b.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := b.settings.tls.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // the dialer has accepted it
	}
	outbound.AcceptCommonName(config)
	ctx, cancel := context.WithTimeout(ctx, b.dialer.Timeout)
	defer cancel()
	secured := tls.Client(socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, fmt.Errorf("TLS handshake failed: %w", err)
	}
	return secured, nil
}

// ChainOptions returns the backend's entry for an auth.Chain.
func (b *Backend) ChainOptions() auth.BackendOptions {
	return auth.BackendOptions{Backend: b, UsesClientID: true, RelaysCredentials: true, Decisions: b.decisions}
}

// Authenticate implements auth.Backend. Only the request for a client with a certificate has no password parameter.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	form := url.Values{}
	if !c.Certificate {
		form.Set("password", c.Password)
	}
	if c.ClientID != "" {
		form.Set("vhost", c.VHost)
		form.Set("client_id", c.ClientID)
	}
	return b.identify(ctx, c.User, form)
}

// Lookup implements auth.Backend. The request has no password, as for a client with a certificate in RabbitMQ.
func (b *Backend) Lookup(ctx context.Context, user string) (*auth.Identity, error) {
	return b.identify(ctx, user, url.Values{})
}

// sentName returns a username as the client has sent it.
func sentName(user string) string {
	if user == auth.UnnamedUser {
		return ""
	}
	return user
}

func (b *Backend) identify(ctx context.Context, user string, form url.Values) (*auth.Identity, error) {
	form.Set("username", sentName(user))
	ctx, cancel := context.WithTimeout(ctx, b.settings.requestTimeout)
	defer cancel()
	allowed, rest, err := b.ask(ctx, userPath, form)
	switch {
	case err != nil:
		return nil, err
	case !allowed && rest != "":
		return nil, auth.Refusal(fmt.Sprintf("denied by the HTTP service: %.200q", rest))
	case !allowed:
		return nil, auth.Refusal("denied by the HTTP service")
	}
	return &auth.Identity{Name: user, Tags: strings.Fields(strings.ToLower(rest))}, nil
}

// Ping implements auth.Pinger. It only connects, because the service has no request that is not about a user.
func (b *Backend) Ping(ctx context.Context) error {
	u := b.settings.urls[userPath]
	dial := b.dialer.DialContext
	if u.Scheme == "https" {
		dial = b.dialTLS
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme)))
	if err != nil {
		return fmt.Errorf("%s%s: %w", Prefix, userPath, err)
	}
	_ = conn.Close() // the service has accepted the connection
	return nil
}

// Close closes the idle connections to the service. The gate calls it after the last request.
func (b *Backend) Close() { b.transport.CloseIdleConnections() }

// Authorize implements auth.Backend.
func (b *Backend) Authorize(id *auth.Identity) { id.Authorizer = b.decisions.Delegate(id.Tags) }

// Allows implements auth.Decider. The time that it waits for other requests counts toward request_timeout.
func (b *Backend) Allows(ctx context.Context, q auth.Question) (allowed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.settings.requestTimeout)
	defer cancel()
	path, form := formOf(q)
	select {
	case b.slots <- struct{}{}:
		allowed, _, err = b.ask(ctx, path, form)
		<-b.slots
	case <-ctx.Done():
		err = fmt.Errorf("%s%s: timed out waiting for %d other requests", Prefix, path, decisionCallsMax)
	}
	return allowed, err
}

// formOf returns the setting with the URL for a question, and RabbitMQ's parameters.
func formOf(q auth.Question) (path string, form url.Values) {
	form = url.Values{"username": {sentName(q.User)}, "vhost": {q.VHost}, "tags": {q.Tags}}
	clientID := "client_id"
	if q.Resource == "" {
		path = vhostPath
		form.Set("ip", q.IP)
	} else {
		path = resourcePath
		form.Set("resource", q.Resource)
		form.Set("name", q.Name)
		form.Set("permission", q.Permission)
	}
	if q.Resource == "topic" {
		path, clientID = topicPath, "variable_map.client_id"
		form.Set("routing_key", q.RoutingKey)
		form.Set("variable_map.username", sentName(q.User))
		form.Set("variable_map.vhost", q.VHost)
	}
	if q.ClientID != "" {
		form.Set(clientID, q.ClientID)
	}
	return path, form
}

// ask sends a request. It returns whether the response is "allow", and the text after its first word.
func (b *Backend) ask(ctx context.Context, path string, form url.Values) (allowed bool, rest string, err error) {
	body, err := b.send(ctx, path, form)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		err = fmt.Errorf("no response within %v", b.settings.requestTimeout)
	}
	if err == nil {
		word, rest, _ := strings.Cut(strings.TrimSpace(body), " ")
		if word = strings.ToLower(word); word == "deny" || word == "allow" && (rest == "" || path == userPath) {
			return word == "allow", rest, nil
		}
		err = errors.New(`the response is neither "allow" nor "deny"`) // it may repeat the password
	}
	return false, "", fmt.Errorf("%s%s: %w", Prefix, path, err)
}

// send returns the body of a successful response. Its errors do not contain the URL, which may include a password.
func (b *Backend) send(ctx context.Context, path string, form url.Values) (string, error) {
	if b.settings.urls[path] == nil {
		return "", errors.New("it is not set")
	}
	u := *b.settings.urls[path]
	var content io.Reader
	if b.settings.method == http.MethodPost {
		content = strings.NewReader(form.Encode())
	} else {
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+form.Encode(), "&")
	}
	r, err := http.NewRequestWithContext(ctx, b.settings.method, u.String(), content)
	if err != nil {
		return "", errors.New("invalid URL")
	}
	if content != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header["Idempotency-Key"] = nil // not sent, but allows a retry if the service has closed an idle connection
	}
	if u.User != nil {
		password, _ := u.User.Password()
		r.SetBasicAuth(u.User.Username(), password)
	}
	response, err := b.transport.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if code := response.StatusCode; code != http.StatusOK && code != http.StatusCreated {
		return "", fmt.Errorf("HTTP status %d instead of 200 or 201", code)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, bodyBytesMax+1))
	if err == nil && len(body) > bodyBytesMax {
		err = fmt.Errorf("the response exceeds %d bytes", bodyBytesMax)
	}
	return string(body), err
}
