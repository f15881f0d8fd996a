package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

// probe says at once which port is busy: the listeners open only when the node
// serves, which may take until the other nodes are there.
func (c *config) probe() error {
	for _, l := range c.listeners() {
		if *l.At == off || l.Optional {
			continue
		}
		if err := bound(byNumber(*l.At)); err != nil {
			return listenError(l.Flag, *l.At, err)
		}
	}
	return nil
}

var errBound = errors.New("bound")

// bound binds a port and gives it back. It does not listen: whom a client dialled in that
// moment would be gone with its first request, or let it wait a second for a new try.
func bound(at string) error {
	return withSocket(at, func(fd int, address syscall.Sockaddr) error {
		return os.NewSyscallError("bind", syscall.Bind(fd, address))
	})
}

// withSocket calls use with an unbound socket that has the options of a listener at an address, and then closes it.
func withSocket(at string, use func(fd int, address syscall.Sockaddr) error) error {
	try := net.ListenConfig{Control: func(network, address string, c syscall.RawConn) error {
		a, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return err
		}
		six := &syscall.SockaddrInet6{Port: a.Port}
		if !a.IP.IsUnspecified() { // else every address, of both kinds
			copy(six.Addr[:], a.IP.To16())
		}
		to := syscall.Sockaddr(six)
		if network == "tcp4" {
			four := &syscall.SockaddrInet4{Port: a.Port}
			copy(four.Addr[:], a.IP.To4())
			to = four
		}
		if e := c.Control(func(fd uintptr) { err = use(int(fd), to) }); e != nil || err != nil {
			return cmp.Or(e, err)
		}
		return errBound
	}}
	try.SetMultipathTCP(false) // otherwise an error causes a second attempt with plain TCP
	_, err := try.Listen(context.Background(), "tcp", at)
	if errors.Is(err, errBound) {
		return nil
	}
	return err
}

// busyError says that somebody else listens where a listener is wanted.
type busyError struct{ at, flag string }

func (e *busyError) Error() string {
	s := e.stop() + ", or choose another port with --" + e.flag
	if e.flag != "listen" {
		s += ", or disable the listener with --" + e.flag + " off"
	}
	return s
}

// stop is the part of the error that holds for every command.
func (e *busyError) stop() string {
	return fmt.Sprintf("listen on %s: address already in use; stop the process that uses the port", e.at)
}

func listenError(flag, at string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return &busyError{at, flag}
	}
	return fmt.Errorf("listen on %s (--%s): %w", at, flag, err)
}
