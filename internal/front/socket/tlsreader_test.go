package socket

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"trine/internal/node/rawsys"
)

// corked collects writes, so that a test can send several TLS records in one segment.
type corked struct {
	net.Conn
	on   bool
	held []byte
}

func (c *corked) Write(b []byte) (int, error) {
	if !c.on {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func TestOneReadReturnsAllCompleteTLSRecords(t *testing.T) {
	check := func(_ int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(0, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	check(0, err)
	defer dialed.Close()
	accepted, err := rawsys.Listener{Listener: l}.Accept()
	check(0, err)
	defer accepted.Close()
	check(0, accepted.SetDeadline(time.Now().Add(time.Minute)))

	transport := &corked{Conn: dialed}
	client, server := tls.Client(transport, &tls.Config{InsecureSkipVerify: true}), newTLSServer(accepted, selfSigned(t))
	handshake := make(chan error, 1)
	go func() { handshake <- server.Handshake() }()
	check(0, client.Handshake())
	check(0, <-handshake)

	transport.on = true
	record := strings.Repeat("x", 100)
	for range 80 { // more than a tls.Conn buffers
		check(client.Write([]byte(record)))
	}
	check(client.Write([]byte("last")))
	split := len(transport.held) - 5
	buf := make([]byte, readBytesMax)
	for _, step := range []struct {
		sent []byte
		want string
	}{{transport.held[:split], strings.Repeat(record, 80)}, {transport.held[split:], "last"}} {
		check(dialed.Write(step.sent))
		if n, err := readAvailable(server, buf); err != nil || string(buf[:n]) != step.want {
			t.Fatalf("read %d bytes and error %v, want %d bytes", n, err, len(step.want))
		}
	}
	transport.on = false
	check(0, client.CloseWrite())
	if n, err := readAvailable(server, buf); n != 0 || err != io.EOF {
		t.Fatalf("after the client has closed, read %d bytes and error %v", n, err)
	}
}
