package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"trine/internal/core"
	"trine/internal/node/secret"
	wire "trine/internal/peerwire"
)

// A connection between nodes begins with a Hello, or with TLS and a Hello in it. Its first
// byte tells the two apart, so a node can say to one that speaks the other what is wrong,
// and take both while a cluster is given its secret.

// tlsRecord is the first byte of a connection over TLS.
const tlsRecord = 22

var (
	errNoTLSHere = errors.New("the peer uses a cluster secret or certificate, but this node has neither; " +
		"set --secret-file or --tls-ca")
	errNotTrusted = errors.New("the peer does not trust this node; check that both use the same cluster secret " +
		"or certificate authority")
)

const (
	wantsTLS   = "peers must present the cluster secret, or a certificate if --tls-ca is set"
	hintSecret = "this node does not have the cluster secret; print it with `trine secret` on a cluster node, " +
		"save it to a file, and pass that file with --secret-file"
)

// begun is a connection of which the first bytes have been read.
type begun struct {
	net.Conn
	first []byte
}

// NetConn returns the underlying connection, as tls.Conn does.
func (b *begun) NetConn() net.Conn { return b.Conn }

func (b *begun) Read(p []byte) (int, error) {
	if len(b.first) == 0 {
		return b.Conn.Read(p)
	}
	n := copy(p, b.first)
	b.first = b.first[n:]
	return n, nil
}

// hear reads the Hello of a caller. The connection that it gives is the caller's, or over
// it; secured says that the caller has proved to be a node.
func (n *Node) hear(c net.Conn) (to net.Conn, h wire.Hello, secured bool, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c, first); err != nil {
		return c, h, false, err
	}
	over := &begun{c, first}
	if first[0] != tlsRecord {
		h, err = readHello(over)
		return c, h, false, err
	}
	if n.cfg.ServerTLS == nil {
		return c, h, false, errNoTLSHere
	}
	t := tls.Server(over, n.cfg.ServerTLS)
	if err := t.Handshake(); err != nil {
		var alert *net.OpError
		if errors.As(err, &alert) && alert.Op == "remote error" {
			err = errNotTrusted
		}
		return t, h, false, err
	}
	h, err = readHello(t)
	return t, h, true, err
}

// unproved is the answer to a caller that has not proved to be a node. It says little of
// this one.
func (n *Node) unproved(h wire.Hello) wire.Hello {
	back := n.hello(h.Purpose)
	back.Cluster, back.Address = 0, ""
	back.Refusal, back.Text = wire.WrongCluster, wantsTLS
	return back
}

// reach opens a connection on a route, over TLS where cfg is not nil. Its deadline is
// set.
func (n *Node) reach(to route, id core.NodeID, cfg *tls.Config) (net.Conn, error) {
	c, err := n.resolver.dial(cmp.Or(to.via, to.address), n.handshakeTimeout()/2)
	if err != nil {
		return nil, err
	}
	tune(c, n.failureTimeout())
	c.SetDeadline(time.Now().Add(n.handshakeTimeout()))
	if cfg == nil {
		return c, nil
	}
	defer context.AfterFunc(n.ctx, func() { c.Close() })()
	cfg = cfg.Clone()
	cfg.ServerName, _, _ = net.SplitHostPort(to.address)
	if n.cfg.Roots != nil {
		cfg.RootCAs = n.cfg.Roots()
	}
	t := tls.Client(c, cfg)
	err = t.Handshake()
	if err == nil {
		return t, nil
	}
	c.Close()
	untrusted := (*tls.CertificateVerificationError)(nil)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, fmt.Errorf("%w: %w", errTLSTimeout, err)
	case errors.Is(err, secret.ErrOther):
		return nil, &refused{by: id, text: err.Error(), hint: hintSecret}
	case errors.As(err, &untrusted):
		return nil, &refused{by: id, text: err.Error(), soft: true}
	}
	return nil, &refused{by: id, text: "TLS handshake failed (the peer may have no cluster secret or certificate): " +
		err.Error(), soft: true}
}
