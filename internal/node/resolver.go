package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// lookupWait is how long a connection attempt waits for a lookup.
const lookupWait = 500 * time.Millisecond

// lookupInterval is the minimum time between two lookups of one host name.
const lookupInterval = time.Second

// network opens the connections between nodes.
type network interface {
	listen(address string) (net.Listener, error)
	dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error)
}

// tcpNetwork is the machine's network.
type tcpNetwork struct{}

func (tcpNetwork) listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func (tcpNetwork) dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
}

// resolver connects to peers by host name. Lookups run in the background, because a name server may take
// much longer than a connection attempt is allowed to. Until one succeeds, the last known addresses are used.
type resolver struct {
	ctx     context.Context // ends all lookups
	log     *slog.Logger
	network network
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)

	mu      sync.Mutex
	hosts   map[string]*resolvedHost
	closed  bool
	lookups sync.WaitGroup
}

// resolvedHost is the state of one host name. It is guarded by resolver.mu.
type resolvedHost struct {
	addresses []netip.Addr
	preferred netip.Addr    // accepted the last connection
	err       error         // of the last lookup
	running   chan struct{} // closed when the current lookup ends; nil if there is none
	finished  time.Time
	logged    time.Time
}

// dial connects to host:port. It returns the error of the first address if none accepts the connection.
func (r *resolver) dial(address string, timeout time.Duration) (net.Conn, error) {
	host, port, named := splitHostName(address)
	if !named {
		return r.network.dial(r.ctx, address, timeout)
	}
	addresses, current, err := r.resolve(host)
	for _, a := range addresses {
		c, failed := r.network.dial(r.ctx, net.JoinHostPort(a.String(), port), timeout)
		if failed == nil {
			r.mu.Lock()
			r.hosts[host].preferred = a
			r.mu.Unlock()
			return c, nil
		}
		if !current {
			// Not wrapped: a refusal at an outdated address is no evidence that the peer's process has ended.
			failed = fmt.Errorf("last known address of %s: %v", host, failed)
		}
		err = cmp.Or(err, failed)
	}
	return nil, err
}

// splitHostName splits host:port, and reports whether the host is a name rather than an IP address.
func splitHostName(address string) (host, port string, named bool) {
	host, port, _ = net.SplitHostPort(address)
	_, err := netip.ParseAddr(host)
	return host, port, host != "" && err != nil
}

// resolve returns at least one address of a host, or an error. current is false if the addresses are from
// before a lookup that failed or is still running. It waits for a lookup for lookupWait at most, and only if it
// started the lookup or knows no address.
func (r *resolver) resolve(host string) (addresses []netip.Addr, current bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hosts[host]
	if h == nil {
		h = &resolvedHost{}
		r.hosts[host] = h
	}
	start := h.running == nil && uptime.Since(h.finished) >= lookupInterval && !r.closed
	if start {
		h.running = make(chan struct{})
		r.lookups.Go(func() { r.refresh(host, h) })
	}
	if running := h.running; running != nil && (start || len(h.addresses) == 0) {
		r.mu.Unlock()
		select {
		case <-running:
		case <-time.After(lookupWait):
		}
		r.mu.Lock()
	}
	if len(h.addresses) == 0 {
		return nil, false, cmp.Or(h.err, fmt.Errorf("lookup %s: no response from the DNS server yet", host))
	}
	addresses = slices.Clone(h.addresses)
	if i := slices.Index(addresses, h.preferred); i > 0 {
		addresses[0], addresses[i] = addresses[i], addresses[0]
	}
	return addresses, h.running == nil && h.err == nil, nil
}

// refresh looks up a host name, and logs a lookup that fails or is slow.
func (r *resolver) refresh(host string, h *resolvedHost) {
	start := uptime.Now()
	addresses, err := r.lookup(r.ctx, "ip", host)
	for i := range addresses {
		addresses[i] = addresses[i].Unmap()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if h.err = err; err == nil {
		h.addresses = addresses
	}
	close(h.running)
	h.running, h.finished = nil, uptime.Now()
	switch took := uptime.Since(start); {
	case r.ctx.Err() != nil || uptime.Since(h.logged) < refusalAgain:
	case err != nil:
		h.logged = h.finished
		r.log.Warn("failed to resolve a peer's host name", "host", host, "err", err, "last_addresses", h.addresses)
	case took > lookupWait:
		h.logged = h.finished
		r.log.Warn("slow DNS lookup; check the DNS servers in /etc/resolv.conf", "host", host, "took", took)
	}
}

// close waits for the lookups, whose context has ended.
func (r *resolver) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.lookups.Wait()
}
