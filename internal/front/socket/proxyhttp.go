package socket

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
)

// AcceptProxies prepares an HTTP server for the PROXY protocol, and returns the listener that it must serve instead of
// l. Refusals are recorded in e under the given protocol name.
//
// A trusted address that sends no header is served only the paths in probes, which must need no login. A kubelet
// cannot send a header, and often shares a network with the load balancer.
func (p Proxies) AcceptProxies(s *http.Server, l net.Listener, e *events.Events, protocol string, probes ...string) net.Listener {
	if len(p) == 0 {
		return l
	}
	s.ConnContext = HTTPContext
	next, isProbe := s.Handler, map[string]bool{}
	for _, path := range probes {
		isProbe[path] = true
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(httpConnKey{}).(*httpConn)
		if c.headerMissing && (r.Method != http.MethodGet && r.Method != http.MethodHead || !isProbe[r.URL.EscapedPath()]) {
			c.refuse(errProxyHeaderMissing)
			w.Header().Set("Connection", "close")
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			// This is an httpjson.Problem, but that package depends on this one. Encoding fails only if the client is gone.
			_ = json.NewEncoder(w).Encode(map[string]string{"error": errProxyHeaderMissing.Error(), "kind": core.Invalid.String()})
			return
		}
		next.ServeHTTP(w, r)
	})
	return &httpListener{Listener: l, proxies: p, timeout: s.ReadHeaderTimeout, events: e, protocol: protocol}
}

// Proxied reports whether a request may have come through a proxy. It is Info.Proxied for HTTP.
func Proxied(r *http.Request) bool {
	if c, ok := r.Context().Value(httpConnKey{}).(*httpConn); ok && c.trusted {
		return true
	}
	// By default, nginx adds no header and replaces Host, but it uses HTTP/1.0.
	return !IsLocalHost(r.Host) || !r.ProtoAtLeast(1, 1) ||
		slices.ContainsFunc(ForwardingHeaders, func(name string) bool { return r.Header[name] != nil })
}

type httpConnKey struct{}

type httpListener struct {
	net.Listener
	proxies  Proxies
	timeout  time.Duration
	events   *events.Events
	protocol string
}

func (l *httpListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: nc, l: l, client: nc.RemoteAddr(), trusted: l.proxies.Trusts(nc.RemoteAddr())}, nil
}

// httpConn reads the header in its first call of RemoteAddr. net/http makes that call on the connection's own
// goroutine, before it sets a deadline or starts TLS.
type httpConn struct {
	net.Conn
	l       *httpListener
	trusted bool

	once          sync.Once // sets the following fields
	client        net.Addr
	headerMissing bool
	consumed      []byte // bytes that turned out not to be a header
	err           error

	begun bool // Read has returned data
}

func (c *httpConn) readHeader() {
	if !c.trusted {
		return
	}
	switch client, consumed, err := readProxyHeader(c.Conn, time.Now().Add(c.l.timeout)); {
	case err == nil:
		c.client = client
	case errors.Is(err, errProxyHeaderMissing):
		c.headerMissing, c.consumed = true, consumed
	default:
		if c.err = io.EOF; err != io.EOF {
			c.refuse(err)
		}
	}
}

func (c *httpConn) RemoteAddr() net.Addr {
	c.once.Do(c.readHeader)
	return c.client
}

func (c *httpConn) Read(b []byte) (int, error) {
	if c.once.Do(c.readHeader); c.err != nil {
		return 0, c.err
	}
	if len(c.consumed) > 0 {
		n := copy(b, c.consumed)
		c.consumed = c.consumed[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	if !c.begun && !c.trusted && isProxyHeader(b[:n]) {
		c.refuse(errProxyHeaderUntrusted)
		c.err = io.EOF
		return 0, c.err
	}
	c.begun = c.begun || n > 0
	return n, err
}

// CloseWrite lets net/http end a connection without discarding its last response.
func (c *httpConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

func (c *httpConn) refuse(err error) {
	refusal := events.Refusal{Asked: proxyRequest, Text: err.Error()}
	c.l.events.Refuse(refusal.Event(c.l.protocol, c.Conn.RemoteAddr().String()))
}
