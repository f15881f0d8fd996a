package socket

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"time"
	"trine/internal/front/events"
	"trine/internal/util/uptime"
)

// tlsLogInterval is the minimum time between two failed handshakes that a listener logs at level info.
const tlsLogInterval = 10 * time.Second

// refuseTLS records why a TLS handshake failed. A client that only checks whether the port is open is ignored.
func (c *socket) refuseTLS(err error) {
	if record := (tls.RecordHeaderError{}); errors.As(err, &record) && c.refuseProxyHeader(record.RecordHeader[:]) {
		return
	}
	level, reason := slog.LevelDebug, explainHandshake(err)
	if !errors.Is(err, io.EOF) && !c.resetWithoutData(err) {
		c.refuse(events.Refusal{Asked: "TLS", Text: reason})
		last, now := c.s.tlsLogged.Load(), uptime.Now()
		if (last == nil || now.Sub(*last) >= tlsLogInterval) && c.s.tlsLogged.CompareAndSwap(last, &now) {
			level = slog.LevelInfo
		}
	}
	c.s.o.Log.Log(context.Background(), level, "TLS handshake failed", "front", c.s.o.Name, "client", c.info.Remote, "err", reason)
}

// resetWithoutData reports whether the client reset the connection before it sent any TLS data, as HAProxy's health
// checks do.
func (c *socket) resetWithoutData(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) && !c.nc.(*tls.Conn).NetConn().(*tlsTransport).received
}

// explainHandshake describes the common causes of a failed handshake, and what to do about them.
func explainHandshake(err error) string {
	const advice = "check that the client trusts the certificate's CA and connects to a name in the certificate"
	var header tls.RecordHeaderError
	var alert *net.OpError
	switch text := err.Error(); {
	case errors.As(err, &header) && header.Conn != nil: // Conn is set only for the first record
		return "client sent plaintext to a port that requires TLS; enable TLS in the client"
	case !errors.As(err, &alert):
		return text
	case alert.Op == "remote error" && strings.Contains(text, "certificate"):
		return "client rejected the server certificate; " + advice + " (" + text + ")"
	case alert.Op == "local error" && strings.Contains(text, "bad record MAC"):
		// In TLS 1.3, OpenSSL does not encrypt the alert with which it rejects a certificate.
		return "client probably rejected the server certificate; " + advice + " (" + text + ")"
	case alert.Op == "read" || alert.Op == "write":
		// The addresses in the error would make each connection a separate event.
		return "TLS handshake was not completed: " + alert.Err.Error()
	default:
		return text
	}
}
