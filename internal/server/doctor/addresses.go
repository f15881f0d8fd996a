package doctor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
)

const ofAddresses = "addresses"

// addresses looks at who listens where the node is to, and whether clients reach what they are told.
func (e *examination) addresses() {
	e.sockets, e.known = sockets()
	taken := make([]*socket, len(e.Listeners))
	free := 0
	for i, l := range e.Listeners {
		if taken[i] = e.listens(l); taken[i] == nil {
			free++
		} else if taken[i].is("trine") {
			e.running = taken[i].process
		}
	}
	if e.running == 0 && free == 0 && taken[0].process == 0 {
		e.running = -1 // somebody else's processes cannot be looked at, and all ports are in use
	}
	e.waiting = free > 0 && free < len(e.Listeners) && e.waitsForPeers()
	for i, l := range e.Listeners {
		h := taken[i]
		switch {
		case h == nil:
		case h.process != 0 && !h.is("trine"):
			e.problem(ofAddresses, fmt.Sprintf("stop the process that uses the port, or choose another port with --%s", l.Flag), "%s (--%s) is in use by %s",
				l.At, l.Flag, h)
			continue
		case everywhere(l.At) && e.known && !h.everywhere():
			e.problem(ofAddresses, restart, "the node listens on %s only, not on %s (--%s)",
				net.JoinHostPort(h.ip.String(), strconv.Itoa(h.port)), l.At, l.Flag)
			continue
		default:
			e.ok(ofAddresses, "%s (--%s) is served by %s", l.At, l.Flag, h)
		}
		e.secondLoopback(l)
		e.told(l)
	}
	switch {
	case free == len(e.Listeners):
		e.warn(ofAddresses, "start the node with trine serve or systemctl start trine", "the node is not running; its %d ports are free", free)
	case free > 0 && e.serving():
		for i, l := range e.Listeners {
			if taken[i] == nil {
				e.problem(ofAddresses, restart, "the node is running but not listening on %s (--%s)", l.At, l.Flag)
			}
		}
	}
}

// optionalAddresses checks the listeners without which the node still starts.
func (e *examination) optionalAddresses() {
	for _, l := range e.Optional {
		switch h := e.listens(l); {
		case h == nil:
		case h.process != 0 && h.process != e.running:
			e.warn(ofAddresses, fmt.Sprintf("stop the process that uses the port, or set --%s to another address or to off", l.Flag),
				"%s (--%s) is in use by %s, so the node does not open this listener", l.At, l.Flag, h)
		default:
			e.ok(ofAddresses, "%s (--%s) is served by %s", l.At, l.Flag, h)
			e.told(l)
		}
	}
}

// restart is the remedy when the running node differs from the configuration that doctor was given.
const restart = "run trine doctor with the node's own configuration file and flags, or restart the node if its configuration has changed"

// everywhere reports whether an address is all of the machine's.
func everywhere(at string) bool {
	host, _, err := net.SplitHostPort(at)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}

// listens returns the socket on an address; nil: nobody listens there.
func (e *examination) listens(l Listener) *socket {
	host, text, err := net.SplitHostPort(l.At)
	port, bad := strconv.Atoi(text)
	if err != nil || bad != nil {
		return nil
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if e.known {
		return on(e.sockets, host, port)
	}
	if e.answers(here(host), text) != nil {
		return nil
	}
	return &socket{}
}

// here returns the host by which this machine calls itself where it listens.
func here(host string) string {
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "127.0.0.1"
	}
	return host
}

// answers opens a connection and closes it.
func (e *examination) answers(host, port string) error {
	d := net.Dialer{Timeout: dialMax}
	c, err := d.DialContext(e.ctx, "tcp", net.JoinHostPort(host, port))
	if err == nil {
		c.Close()
	}
	return err
}

// secondLoopback looks whether who calls localhost may reach another process: many try ::1 first.
func (e *examination) secondLoopback(l Listener) {
	host, port, _ := net.SplitHostPort(l.At)
	if host != "localhost" && host != "127.0.0.1" {
		return
	}
	number, _ := strconv.Atoi(port) // it was one before
	if h := on(e.sockets, "::1", number); h != nil && !h.is("trine") {
		e.problem(ofAddresses, "stop the process that listens on [::1], or connect clients to 127.0.0.1",
			"clients that connect to localhost may reach %s on [::1]:%s instead",
			h, port)
	}
}

// told looks at the address that clients are told.
func (e *examination) told(l Listener) {
	host, port, err := net.SplitHostPort(l.Told)
	if err != nil || host == "" {
		return // the one that they called
	}
	if e.onBalancer(l.Told) {
		return // see balancerPorts
	}
	listens, _, _ := net.SplitHostPort(l.At)
	all, err := net.DefaultResolver.LookupHost(e.ctx, host)
	if err != nil {
		e.problem(ofAddresses, "set --advertise to a host name that clients can resolve", "--%s is advertised as %s, which does not resolve: %v",
			l.Flag, l.Told, err)
		return
	}
	if ip := net.ParseIP(all[0]); ip != nil && ip.IsLoopback() && !loopback(listens) {
		e.problem(ofAddresses, "set --advertise to an address that other hosts can reach",
			"--%s is advertised as %s, a loopback address that other hosts cannot reach", l.Flag, l.Told)
		return
	}
	if !e.serving() {
		return
	}
	switch err := e.answers(host, port); {
	case err == nil:
		e.ok(ofAddresses, "--%s is advertised as %s, which is reachable", l.Flag, l.Told)
	case errors.Is(err, syscall.ECONNREFUSED), os.IsTimeout(err):
		e.warn(ofAddresses, "check --advertise, the firewall and the container's published ports",
			"--%s is advertised as %s, which is unreachable from this host", l.Flag, l.Told)
	default:
		e.warn(ofAddresses, "check --advertise", "--%s is advertised as %s, which is unreachable: %v", l.Flag, l.Told, err)
	}
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
