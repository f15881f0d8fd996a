package outbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"trine/internal/util/textfile"
)

const (
	connectTimeout = 5 * time.Second // for one address
	tlsFileMax     = 1 << 20
)

// Policy enforces the outbound settings of one node. It is safe for concurrent use.
type Policy struct {
	// Lookup and Connect access the network. Tests replace them.
	Lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Connect func(ctx context.Context, network, address string) (net.Conn, error)

	rules  []rule
	tlsDir string
	rate   int64 // bytes per second; 0 is unlimited

	mu       sync.Mutex
	nextSend time.Time
}

// Dial opens a TCP connection to the first allowed address of host that accepts it. It connects to the address that
// it checked, so a DNS record that changes in between has no effect.
func (p *Policy) Dial(ctx context.Context, host string, port uint16) (net.Conn, error) {
	host = canonicalName(host)
	target := net.JoinHostPort(host, strconv.Itoa(int(port)))
	if !p.mayResolve(host, port) {
		return nil, fmt.Errorf("%s is not allowed by --outbound-hosts", target)
	}
	addrs, err := p.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	var failure error
	for _, ip := range addrs {
		addr := netip.AddrPortFrom(ip.Unmap(), port)
		if !slices.ContainsFunc(p.rules, func(r rule) bool { return r.allows(host, addr) }) {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, connectTimeout)
		conn, err := p.Connect(attempt, "tcp", addr.String())
		cancel()
		if err == nil {
			return conn, nil
		}
		failure = Cause(err)
	}
	if failure != nil {
		return nil, failure
	}
	return nil, fmt.Errorf("%s (address %s) is not allowed by --outbound-hosts", target, addrs[0].Unmap())
}

// resolve returns at least one address, or an error.
func (p *Policy) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	addrs, err := p.Lookup(ctx, "ip", host)
	var dns *net.DNSError
	switch {
	case err == nil && len(addrs) > 0:
		return addrs, nil
	case err == nil || errors.As(err, &dns) && dns.IsNotFound:
		return nil, fmt.Errorf("host %q not found", host)
	}
	return nil, fmt.Errorf("failed to resolve %q: the DNS server is unreachable or returned an error", host)
}

// Cause returns a network error without its addresses. The local port differs between attempts, which would make
// every repetition of a failure look new.
func Cause(err error) error {
	var call *os.SyscallError
	var op *net.OpError
	switch {
	case errors.As(err, &call):
		return call.Err
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

// ReadTLSFile reads a certificate or key. The path must be inside --outbound-tls-dir, or relative to it.
func (p *Policy) ReadTLSFile(path string) ([]byte, error) {
	if p.tlsDir == "" {
		return nil, fmt.Errorf("cannot read %q: --outbound-tls-dir is not set", path)
	}
	name := path
	if dir, err := filepath.Abs(p.tlsDir); err == nil && filepath.IsAbs(path) {
		name, _ = filepath.Rel(dir, path) // an empty result is refused below
	}
	if !filepath.IsLocal(name) {
		return nil, fmt.Errorf("cannot read %q: it is outside --outbound-tls-dir", path)
	}
	f, err := os.OpenInRoot(p.tlsDir, name) // also refuses symbolic links that leave the directory
	if err != nil {
		return nil, fmt.Errorf("cannot read %q in --outbound-tls-dir: %w", path, errors.Unwrap(err))
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, tlsFileMax))
	return textfile.Decode(b), err
}

// burst is how much unused time a transfer may make up for.
const burst = 100 * time.Millisecond

// Reserve counts size bytes against the rate limit, and returns how long the caller must wait before it sends them.
func (p *Policy) Reserve(size int) time.Duration {
	if p.rate == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if earliest := now.Add(-burst); p.nextSend.Before(earliest) {
		p.nextSend = earliest
	}
	wait := p.nextSend.Sub(now)
	p.nextSend = p.nextSend.Add(time.Duration(int64(size) * int64(time.Second) / p.rate))
	return max(wait, 0)
}
