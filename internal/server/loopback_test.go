package server

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// onBoth listens on localhost, at a port that both loopback addresses have free.
func onBoth(t *testing.T, log *slog.Logger) (l net.Listener, port string) {
	t.Helper()
	l, err := listen("amqp", "localhost:0", log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return l, port
}

func needIPv6(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no IPv6 loopback address: ", err)
	}
	l.Close()
}

func TestLocalhostAcceptsOnBothLoopbackAddresses(t *testing.T) {
	needIPv6(t)
	l, port := onBoth(t, slog.New(slog.DiscardHandler))
	for _, host := range []string{"127.0.0.1", "::1"} {
		client, err := net.Dial("tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if got := server.LocalAddr().(*net.TCPAddr).IP.String(); got != host {
			t.Errorf("accepted on %s, called %s", got, host)
		}
		server.Close()
	}
	waiting, err := net.Dial("tcp", net.JoinHostPort("::1", port))
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	waiting.SetReadDeadline(time.Now().Add(30 * time.Second))
	if _, err := waiting.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a connection that nobody accepted stays open after Close")
	}
	if c, err := net.Dial("tcp", net.JoinHostPort("::1", port)); err == nil {
		c.Close()
		t.Error("the second address still accepts after Close")
	}
}

func TestBusySecondLoopbackAddressIsLoggedAndDoneWithout(t *testing.T) {
	needIPv6(t)
	taken, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	var said bytes.Buffer
	l, err := listen("kafka", "localhost:"+port, slog.New(slog.NewTextHandler(&said, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if !strings.Contains(said.String(), "address=[::1]:"+port) {
		t.Errorf("logged: %q", said.String())
	}
	client, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
}

// TestLocalhostNeedsNoResolver: small systems have no file that says what the name means.
func TestLocalhostNeedsNoResolver(t *testing.T) {
	for at, want := range map[string]string{"localhost:5672": "127.0.0.1:5672", "example:1": "example:1", "off": "off"} {
		if got := byNumber(at); got != want {
			t.Errorf("%s is %s, should be %s", at, got, want)
		}
	}
}
