package transfer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/service/auth"
)

// pipeListener is the listener for connections to the local cluster. The front end serves them like any others, so
// permissions, limits and the memory budget apply.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	count  atomic.Uint64
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &amqp091.InProcessAddr{Name: "in-process"} }

// pipeEnd is one end of a net.Pipe with meaningful addresses.
type pipeEnd struct {
	net.Conn
	local, remote net.Addr
}

func (p pipeEnd) LocalAddr() net.Addr  { return p.local }
func (p pipeEnd) RemoteAddr() net.Addr { return p.remote }

// connectLocal returns a connection to this node's front end. If u has no credentials, it is logged in as the author.
func (r *Run) connectLocal(ctx context.Context, u client.URI) (net.Conn, error) {
	s, spec := r.w.s, r.w.spec
	name := fmt.Sprintf("%s.%d.%d", spec.Kind, s.o.Core.Self().Node, s.listener.count.Add(1))
	server := &amqp091.InProcessAddr{Name: name, LoggedIn: !u.HasLogin(), Migrating: r.migrating, Envelopes: r.Envelopes}
	if !r.migrating { // a migrated message has only one target
		server.Refusing = &r.w.refusing
	}
	if server.LoggedIn && !spec.Author.Unrestricted {
		if err := s.checkAuthor(spec.Author); err != nil {
			return nil, err
		}
		server.User = spec.Author.User
	}
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	if spec.Author.Addr.IsValid() {
		from.IP = spec.Author.Addr.AsSlice()
	}
	near, far := net.Pipe()
	select {
	case s.listener.conns <- pipeEnd{far, server, from}:
		return pipeEnd{near, from, server}, nil
	case <-s.listener.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ErrTokenAuthor is returned for an author whose permissions end with an OAuth token or a directory login.
var ErrTokenAuthor = errors.New("an OAuth token or a directory user without the administrator tag cannot authorize " +
	"a lasting connection to the local cluster; log in as a local user, or use a URI such as amqp://USER:PASSWORD@/VHOST")

func (s *Supervisor) checkAuthor(a Author) error {
	if a.OAuth {
		return ErrTokenAuthor
	}
	account, exists := s.o.Gate.Resolve(a.ref())
	if _, nameInUse := s.o.Gate.Account(a.User); nameInUse && !exists {
		return fmt.Errorf("user %q, who started it, was deleted, and a new user has that name; start it again", a.User)
	}
	if !exists || account.Disabled || a.User == "" {
		return fmt.Errorf("user %q, who started it, was deleted or disabled; start it again as another user", a.User)
	}
	if s.o.Gate.Blocked("", a.User) {
		return fmt.Errorf("user %q, who started it, is blocked; start it again as another user", a.User)
	}
	return nil
}

// checkLoopbackLogin refuses a loopback connection that would log in as a loopback-only user, unless the author is
// that user or an administrator.
func (s *Supervisor) checkLoopbackLogin(socket net.Conn, u client.URI, a Author) error {
	if peer, ok := socket.RemoteAddr().(*net.TCPAddr); !ok || !peer.IP.IsLoopback() || a.Unrestricted {
		return nil
	}
	account, exists := s.o.Gate.Resolve(a.ref())
	if !a.OAuth && !account.Disabled && slices.Contains(account.Tags, auth.AdministratorTag) {
		return nil
	}
	for _, user := range s.o.LoopbackUsers {
		if u.MayLogInAs(user) && (a.OAuth || a.User != user || !exists) {
			return fmt.Errorf("user %q may not log in over loopback as %q, who is in --loopback-users; "+
				"specify another user and password in the URI, or have an administrator start it", a.User, user)
		}
	}
	return nil
}
