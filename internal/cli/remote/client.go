package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"trine/internal/cli/term"
)

// Client asks a node over HTTP.
type Client struct {
	At   string // host:port, or https://host:port; several with commas between, until one is chosen
	HTTP http.Client

	any     string // all of them, where there are several
	options options
	tls     tlsFiles
	uploads *http.Transport // see Uploader
	login   *credentials    // nil for guest
	context string          // the name of the context that applies, if any
	skipped string          // the name of the current context, if it does not list the address

	localCertificate string // see UseLocalTLS
}

// As returns a client that asks the same node as another user.
func (c *Client) As(name, password string) *Client {
	other := &Client{At: c.At, options: c.options, tls: c.tls, HTTP: http.Client{Timeout: c.HTTP.Timeout}}
	other.options.user, other.options.token, other.options.tokenFile = name+":"+password, "", ""
	other.login = &credentials{Login: Login{User: name, Password: password}, source: "--user"}
	return other
}

// Call asks the node; body and answer are JSON, or nil. See Send for the path.
func (c *Client) Call(method, path string, q url.Values, body, answer any) error {
	_, err := c.CallStatus(method, path, q, body, answer)
	return err
}

// CallStatus is like Call, but also returns the HTTP status of a successful request.
func (c *Client) CallStatus(method, path string, q url.Values, body, answer any) (int, error) {
	return c.call(context.Background(), &c.HTTP, method, path, q, body, answer)
}

func (c *Client) call(ctx context.Context, h *http.Client, method, path string, q url.Values, body, answer any) (int, error) {
	var b io.Reader
	if body != nil {
		j, err := json.Marshal(body)
		if err != nil {
			return 0, err
		}
		b = bytes.NewReader(j)
	}
	if err := c.resolve(); err != nil {
		return 0, err
	}
	if method == http.MethodGet { // a filter that the user has not set
		q = maps.Clone(q)
		maps.DeleteFunc(q, func(name string, values []string) bool { return slices.Equal(values, []string{""}) })
	}
	defer term.Waiting("waiting for the node at " + c.At)()
	resp, err := c.Send(ctx, h, method, path, q, b)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if answer == nil || resp.StatusCode == http.StatusNoContent {
		return resp.StatusCode, nil
	}
	return resp.StatusCode, json.NewDecoder(resp.Body).Decode(answer)
}

// Rabbit returns the path of a resource in RabbitMQ's API, whose parts may have any character.
func Rabbit(parts ...string) string {
	path := "/api"
	for _, p := range parts {
		path += "/" + Segment(p)
	}
	return path
}

// Segment escapes a name for use as one segment of a path. Servers resolve "." and ".." unless they are escaped, too.
func Segment(name string) string {
	if name == "." || name == ".." {
		return strings.Repeat("%2E", len(name))
	}
	return url.PathEscape(name)
}

// Send asks the node and returns its answer, whose body is the caller's to close, if that is a success.
// The path is escaped; one without a slash before it is below /api/trine/v1/.
func (c *Client) Send(ctx context.Context, h *http.Client, method, path string, q url.Values, b io.Reader) (
	*http.Response, error) {
	u, err := c.Base()
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(path, "/") {
		path = "/api/trine/v1/" + path
	}
	if strings.Contains(path, "//") { // the node would redirect to the path without it, which is another object's
		return nil, errors.New("name must not be empty")
	}
	if u.Path, err = url.PathUnescape(path); err != nil {
		return nil, err
	}
	u.RawPath, u.RawQuery = path, q.Encode()
	r, err := http.NewRequestWithContext(ctx, method, u.String(), b)
	if err != nil {
		return nil, err
	}
	if c.login == nil {
		r.SetBasicAuth("guest", "guest")
	} else if err := c.login.authorize(r); err != nil {
		return nil, err
	}
	if _, upload := h.Transport.(uploadTransport); !upload {
		h.Transport = c.HTTP.Transport // Base has made it
	}
	resp, err := h.Do(r)
	if err != nil {
		if hint := portAdvice(&u, err); hint != "" {
			return nil, fmt.Errorf("cannot connect to %s: %w%s", c.At, errors.Unwrap(err), hint)
		}
		if errors.Is(err, syscall.ECONNREFUSED) && c.context != "" && c.context != LocalContext {
			return nil, fmt.Errorf("cannot connect to %s of context %q: %w; to list the contexts, "+
				"run trine context list", c.At, c.context, syscall.ECONNREFUSED)
		}
		if errors.Is(err, syscall.ECONNREFUSED) && c.At == defaultAddress {
			return nil, fmt.Errorf("cannot connect to %s: %w; if this node is down, ask another one, such as --http %s "+
				"for node 2 of trine dev; otherwise, start a node with trine serve or trine dev", c.At, syscall.ECONNREFUSED, secondDevNode())
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil, fmt.Errorf("cannot connect to %s: %w; start a node with trine serve or trine dev, "+
				"or ask another node with --http", c.At, syscall.ECONNREFUSED)
		}
		if strings.Contains(err.Error(), "malformed HTTP") { // net/http has no type for this error
			return nil, fmt.Errorf("%s is not Trine's HTTP port (default %s); specify that port with --http", c.At, defaultPort)
		}
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && h.Timeout > 0 {
			err = responseTimeout(h.Timeout)
		}
		return nil, fmt.Errorf("request to node at %s failed: %w%s", c.At, err, c.advice(&u, err))
	}
	if resp.StatusCode/100 != 2 {
		defer resp.Body.Close()
		return nil, c.refusal(&u, resp)
	}
	return resp, nil
}

// responseTimeout replaces the error of net/http for a request that has exceeded its time limit.
type responseTimeout time.Duration

func (e responseTimeout) Error() string {
	return fmt.Sprintf("no response within %v", time.Duration(e))
}
func (responseTimeout) Timeout() bool { return true }
func (responseTimeout) Unwrap() error { return context.DeadlineExceeded }

// secondDevNode returns the default HTTP address of node 2 in a development cluster.
func secondDevNode() string {
	if runtime.GOOS == "darwin" { // it has only one loopback address
		return "127.0.0.1:15772"
	}
	return "127.0.0.2:" + defaultPort
}

// The ports for an address that has neither a port nor a scheme.
const (
	defaultPort    = "15672"
	defaultTLSPort = "15671"
)

// parseAddress returns the URL of a node. secure selects the scheme of an address that has none.
func parseAddress(address string, secure bool) (url.URL, error) {
	scheme, host, given := strings.Cut(address, "://")
	switch {
	case !given && secure:
		scheme, host = "https", address
	case !given:
		scheme, host = "http", address
	}
	u := url.URL{Scheme: scheme, Host: strings.TrimSuffix(host, "/")}
	if strings.Contains(u.Host, "@") {
		return u, errors.New("invalid --http: an address cannot contain credentials; specify them with --user")
	}
	if scheme != "http" && scheme != "https" || u.Host == "" || strings.ContainsAny(u.Host, "/?#, ") {
		return u, fmt.Errorf("invalid --http %q (expected host:port or https://host:port)", address)
	}
	if _, _, err := net.SplitHostPort(u.Host); err != nil && !given { // a URL keeps its standard port, for proxies
		port := defaultPort
		if scheme == "https" {
			port = defaultTLSPort
		}
		u.Host = net.JoinHostPort(strings.Trim(u.Host, "[]"), port)
	}
	return u, nil
}

// Base returns the node's URL and sets up TLS. An address without a scheme uses HTTPS if there is a CA or a client
// certificate, and HTTP otherwise.
func (c *Client) Base() (url.URL, error) {
	if err := c.resolve(); err != nil {
		return url.URL{}, err
	}
	if strings.Contains(c.At, ",") {
		if err := c.choose(); err != nil {
			return url.URL{}, err
		}
	}
	u, err := parseAddress(c.At, c.tls.firstFlag() != "")
	if err != nil {
		return u, err
	}
	if !strings.Contains(c.At, "://") {
		c.At = u.Host
	}
	if c.tls.firstFlag() == "" || c.HTTP.Transport != nil {
		return u, nil
	}
	if u.Scheme == "http" {
		return u, fmt.Errorf("%s requires an https:// address, but --http is %s", c.tls.firstFlag(), c.At)
	}
	config, err := c.tls.config()
	if err != nil {
		return u, err
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig = config
	c.HTTP.Transport = t
	return u, nil
}

// chooseMax is how long one of several nodes is waited for, and chooseNext how long until the next is tried too.
const (
	chooseMax  = 2 * time.Second
	chooseNext = 250 * time.Millisecond
)

// probe is the answer of one of several nodes to GET /readyz.
type probe struct {
	client *Client
	ready  bool
	err    error
}

// choose finds among several addresses the first whose node serves, else the first whose node answers:
// that one knows at least how the cluster was. A node that hangs does not delay those after it for long.
func (c *Client) choose() error {
	c.any = c.At
	addresses := strings.Split(c.any, ",")
	probes, results := make([]probe, len(addresses)), make(chan *probe, len(addresses))
	for started, ended := 0, 0; ended < len(probes); {
		var next <-chan time.Time
		if started < len(probes) {
			p := &probes[started]
			p.client = &Client{At: strings.TrimSpace(addresses[started]), tls: c.tls, HTTP: http.Client{Timeout: chooseMax}}
			u, err := p.client.Base()
			if err != nil {
				return err
			}
			go func() { p.run(u); results <- p }() // ends within chooseMax
			started, next = started+1, time.After(chooseNext)
		}
		select {
		case <-next:
		case p := <-results:
			if ended++; p.ready {
				c.At, c.HTTP.Transport = p.client.At, p.client.HTTP.Transport
				return nil
			}
		}
	}
	var problems []error
	for _, p := range probes {
		if p.err == nil {
			c.At = p.client.At
			return nil
		}
		problems = append(problems, p.err)
	}
	return fmt.Errorf("no node responded: %w", errors.Join(problems...))
}

func (p *probe) run(u url.URL) {
	r, err := p.client.HTTP.Get(u.String() + "/readyz?drained=ok")
	if err != nil {
		p.err = fmt.Errorf("%w%s", err, p.client.advice(&u, err))
		return
	}
	r.Body.Close()
	p.ready = r.StatusCode == http.StatusOK
}

// Anew has the next call choose again.
func (c *Client) Anew() { c.At = cmp.Or(c.any, c.At) }

// portAdvice returns a hint if a connection failed and the URL has no port, or "" otherwise.
func portAdvice(u *url.URL, err error) string {
	op, ok := errors.AsType[*net.OpError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	if u.Port() != "" || unresolved || !os.IsTimeout(err) && (!ok || op.Op != "dial") {
		return ""
	}
	standard, own := "80", defaultPort
	if u.Scheme == "https" {
		standard, own = "443", defaultTLSPort
	}
	return fmt.Sprintf("; a URL without a port uses port %s, so specify %s://%s:%s for a node's default port", standard, u.Scheme, u.Host, own)
}

// advice returns the remedy for a failed request to u, or "" if none is known.
func (c *Client) advice(u *url.URL, err error) string {
	var unknown x509.UnknownAuthorityError
	switch {
	case portAdvice(u, err) != "":
		return portAdvice(u, err)
	case os.IsTimeout(err):
		return "; the node may be hung or unreachable, so try another one with --http"
	case errors.As(err, &unknown) && c.tls.ca != "":
		return fmt.Sprintf("; the node's certificate was issued by %q, and no CA in %s matches it", unknown.Cert.Issuer, c.tls.ca)
	case errors.As(err, &unknown):
		return "; specify the CA certificate with --ca"
	case certificateRejected(err):
		return "; specify a client certificate signed by the node's --tls-clients-ca with --cert and --key"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "; the node does not use TLS on this port, so omit https:// and --ca"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "; either the node has stopped, or this is not Trine's HTTP port (default " + defaultPort + ")"
	}
	return ""
}
