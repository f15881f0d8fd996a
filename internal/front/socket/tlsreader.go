package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
)

// tryReader is a connection that can be read without waiting. TryRead returns 0 if no data is available, and leaves
// errors to the next Read.
type tryReader interface{ TryRead(b []byte) int }

// tlsTransport is the connection below a tls.Conn. Only the goroutine that reads the tls.Conn uses its fields.
type tlsTransport struct {
	net.Conn
	noWait   bool // Read fails with a timeout instead of waiting, from which a tls.Conn recovers
	drained  bool // the last Read has emptied the socket
	received bool // some Read has returned data

	afterRead func() // during the handshake, called when data has arrived
}

func newTLSServer(nc net.Conn, config *tls.Config) *tls.Conn {
	return tls.Server(&tlsTransport{Conn: nc}, config)
}

func (t *tlsTransport) Read(b []byte) (n int, err error) {
	if !t.noWait {
		n, err = t.Conn.Read(b)
	} else if r, ok := t.Conn.(tryReader); ok && !t.drained {
		n = r.TryRead(b)
	}
	if t.received = t.received || n > 0; n > 0 && t.afterRead != nil {
		t.afterRead()
	}
	if t.drained = n < len(b); t.noWait && n == 0 {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// readAvailable waits for data, and returns as much as has arrived. A tls.Conn returns only one record for each Read,
// and many clients write a record for each message.
func readAvailable(nc net.Conn, b []byte) (int, error) {
	n, err := nc.Read(b)
	conn, ok := nc.(*tls.Conn)
	if !ok || err != nil {
		return n, err
	}
	t := conn.NetConn().(*tlsTransport)
	t.noWait = true
	for more := 0; n < len(b) && err == nil; n += more {
		more, err = conn.Read(b[n:])
	}
	if t.noWait = false; errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	return n, err
}

// withoutTLS returns the connection that carries nc.
func withoutTLS(nc net.Conn) net.Conn {
	if conn, ok := nc.(*tls.Conn); ok {
		return conn.NetConn().(*tlsTransport).Conn
	}
	return nc
}
