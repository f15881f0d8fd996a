package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"syscall"

	"trine/internal/node/rawsys"
)

// localhost is the host that stands for both loopback addresses. Many clients try ::1 first
// where they are told this name.
const localhost = "localhost"

// The loopback addresses: the first must be free, the second need not be.
const (
	loopback4 = "127.0.0.1"
	loopback6 = "::1"
)

// byNumber returns an address on localhost with the first loopback address instead: a small system,
// or a container, may have nothing that knows the name.
func byNumber(at string) string {
	if host, port, err := net.SplitHostPort(at); err == nil && host == localhost {
		return net.JoinHostPort(loopback4, port)
	}
	return at
}

// listen opens a listener for clients. With the host localhost it accepts on both loopback
// addresses; where the second one cannot be had, it says so and does without.
func listen(flag, at string, log *slog.Logger) (net.Listener, error) {
	numeric := byNumber(at)
	first, err := net.Listen("tcp", numeric)
	if err != nil {
		return nil, listenError(flag, at, err)
	}
	if numeric == at {
		return rawsys.Listener{Listener: first}, nil
	}
	_, port, _ := net.SplitHostPort(first.Addr().String()) // where port 0 was asked for, the one it got
	at = net.JoinHostPort(loopback6, port)
	second, err := net.Listen("tcp", at)
	if err == nil {
		return rawsys.Listener{Listener: joinListeners(first, second)}, nil
	}
	level := slog.LevelWarn
	if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) {
		level = slog.LevelDebug // a machine without IPv6, where no client can call it either
	}
	log.Log(context.Background(), level, "failed to listen on the IPv6 loopback address; using IPv4 only", "flag", flag,
		"address", at, "err", err)
	return rawsys.Listener{Listener: first}, nil
}

// joined is two listeners as one. Its address is the first one's.
type joined struct {
	net.Listener
	second   net.Listener
	accepted chan acceptance
	closed   chan struct{}
	once     sync.Once // closes closed
}

type acceptance struct {
	conn net.Conn
	err  error
}

func joinListeners(first, second net.Listener) *joined {
	j := &joined{Listener: first, second: second, accepted: make(chan acceptance), closed: make(chan struct{})}
	go j.accept(first) // both end with Close
	go j.accept(second)
	return j
}

func (j *joined) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		select {
		case j.accepted <- acceptance{c, err}:
		case <-j.closed:
			if c != nil {
				c.Close()
			}
			return
		}
	}
}

func (j *joined) Accept() (net.Conn, error) {
	select {
	case a := <-j.accepted:
		return a.conn, a.err
	case <-j.closed:
		return nil, net.ErrClosed
	}
}

func (j *joined) Close() error {
	j.once.Do(func() { close(j.closed) })
	return errors.Join(j.Listener.Close(), j.second.Close())
}
