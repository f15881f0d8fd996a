package proxy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/util/memory"
)

// link is one connection of a client: the front's side of its socket, which gRPC speaks with.
type link struct {
	s        *Server
	wire     socket.Wire
	activity *activity

	authenticated atomic.Bool  // a call was; see screen
	refusedCalls  int          // before that; only the connection's reader uses it
	buffered      atomic.Int64 // its part of memory.buffered
	transit       quota        // of large requests that are being read

	// The Wire's lock guards these.
	nc       net.Conn
	received int       // bytes before a call was authenticated
	closeAt  core.Time // when the connection is closed because that was too much; 0: never
	expected int       // bytes of the large requests that are being read
	has      int       // of these, how many have arrived

	redirected bool
	uncount    func() // set once the connection counts toward the limit of its user

	mu    sync.Mutex
	last  *client // whose calls came by it last
	login string  // by which that was found out

	topics   []string // that its calls used
	consumes bool
}

func (s *Server) open(w socket.Wire) socket.Conn {
	return &link{s: s, wire: w, activity: &activity{}, transit: newQuota(connWindow)}
}

// Converse hands the socket to gRPC.
func (l *link) Converse(nc net.Conn) {
	l.wire.Lock()
	l.nc = nc
	_, refused := l.s.returning.Take(l.wire.Now().Mono, l.host(), l.s.gateway.Node.Cluster())
	l.wire.Unlock()
	if refused || !l.s.accepted.give(linkedConn{nc, l}) {
		_ = nc.Close()
	}
}

// Shut ends the connection: an operator's doing. The server's own end is gRPC's.
func (l *link) Shut(core.Now) {
	if nc := l.nc; nc != nil {
		go nc.Close() // it takes the Wire's lock
	}
}

// Heard stops reading from a client that sends much without a login, and counts what has arrived of large
// requests. Small requests that arrive meanwhile count too.
func (l *link) Heard(n int) {
	if !l.authenticated.Load() {
		if l.received += n; l.received > unauthenticatedBytesMax {
			l.closeAt = l.wire.Now().Mono + refusalGrace
			l.wire.TickAt(l.closeAt)
			l.wire.Hold(true)
		}
	}
	if l.expected > 0 {
		l.has = min(l.has+n, l.expected)
		l.wire.Gathered(l.has, l.expected)
	}
}

// Tick closes the connection that Heard has stopped reading.
func (l *link) Tick(now core.Now) core.Time {
	if l.closeAt == 0 || now.Mono < l.closeAt {
		return l.closeAt
	}
	l.Shut(now)
	return 0
}

// expect announces a large request of n bytes. A negative n says that it has arrived or will not arrive.
func (l *link) expect(n int) {
	l.wire.Lock()
	defer l.wire.Unlock()
	l.expected += n
	l.has = max(l.has+min(n, 0), 0)
	l.wire.Gathered(l.has, l.expected)
}

// buffer counts n bytes of a call's flow control window, or releases them if n is negative. It reports whether they
// fit: every connection may fill one window, and all share memory.bufferedMax beyond that.
func (l *link) buffer(n int) bool {
	l.s.o.Budget.Account().Add(memory.Connections, n)
	own, all := l.buffered.Add(int64(n)), l.s.memory.buffered.Add(int64(n))
	return own <= streamWindow || all <= l.s.memory.bufferedMax
}

// owe counts memory that a client's call needs until it is answered.
func (l *link) owe(n int) {
	l.wire.Lock()
	l.wire.Owe(n)
	l.wire.Unlock()
}

func (l *link) Feed(core.Now, []byte) error { return nil }
func (l *link) Drained(core.Now)            {}

// Closed records the end of the connection.
func (l *link) Closed(now core.Now, _ error) {
	l.activity.closedAt.Store(int64(now.Mono))
	if l.uncount != nil {
		l.uncount()
	}
}

// Tell tells operators of the client.
func (l *link) Tell(one *socket.Client) {
	l.mu.Lock()
	c := l.last
	l.mu.Unlock()
	if c != nil {
		c.tell(one)
	}
}

// linkedConn shows gRPC's handlers by which link a call came.
type linkedConn struct {
	net.Conn
	link *link
}

// linked are gRPC's credentials: TLS is agreed on before, by the socket.
type linked struct {
	credentials.TransportCredentials
}

func (linked) ServerHandshake(nc net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c, ok := nc.(linkedConn)
	if !ok {
		return nil, nil, fmt.Errorf("unexpected connection type %T", nc)
	}
	return nc, c.link, nil
}

func (linked) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "link"}
}

func (l linked) Clone() credentials.TransportCredentials { return l }

// AuthType makes a link gRPC's AuthInfo.
func (l *link) AuthType() string { return "link" }

// accepted is the listener that gRPC accepts from.
type accepted struct {
	addr   net.Addr
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func newAccepted(addr net.Addr) *accepted {
	return &accepted{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (a *accepted) give(c net.Conn) bool {
	select {
	case a.conns <- c:
		return true
	case <-a.closed:
		return false
	}
}

func (a *accepted) Accept() (net.Conn, error) {
	select {
	case c := <-a.conns:
		return c, nil
	case <-a.closed:
		return nil, net.ErrClosed
	}
}

func (a *accepted) Close() error {
	a.once.Do(func() { close(a.closed) })
	return nil
}

func (a *accepted) Addr() net.Addr { return a.addr }

// http2 is what clients and servers of gRPC agree on in TLS.
const http2 = "h2"

// secured returns the settings for clients that begin with TLS. Some do so unless told otherwise, and
// accept any certificate: without one of the operator's, the process makes one for itself.
func secured(given *tls.Config) (*tls.Config, error) {
	if given != nil {
		c := given.Clone()
		c.NextProtos = []string{http2}
		if each := given.GetConfigForClient; each != nil {
			c.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
				one, err := each(h)
				if one != nil && !slices.Contains(one.NextProtos, http2) {
					one = one.Clone()
					one.NextProtos = []string{http2}
				}
				return one, err
			}
		}
		return c, nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate certificate: %w", err)
	}
	// The system clock may be wrong, so the dates are fixed and package x509 chooses the serial number.
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "trine"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("generate certificate: %w", err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{http2},
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, nil
}

// linkOf returns the connection by which a call came.
func linkOf(ctx context.Context) *link {
	return authInfo(ctx).(*link)
}
