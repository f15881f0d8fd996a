package conn

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"time"

	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Messages and their IDs contain the IP address of their broker, where clients can query them later. It is the advertised
// address (RocketMQ's brokerIP1), or else the one that the client has connected to. An advertised host name is resolved in
// the background.
const (
	resolveInterval = 30 * time.Second // a container can get another address under the same name
	resolveRetry    = 2 * time.Second
)

// resolvedHost is the advertised host name with its last known address.
type resolvedHost struct {
	name string
	ip   netip.Addr
}

// storeHost returns the address of a new connection's broker.
func (s *Server) storeHost(c *Conn) wire.Host {
	advertised, ok := s.Routes.Address(s.Node.View.Group(c.Broker), c.W.Info().Local.String())
	host, portText, splitErr := net.SplitHostPort(advertised)
	port, portErr := strconv.Atoi(portText)
	if !ok || splitErr != nil || portErr != nil {
		return c.Local
	}
	ip, err := netip.ParseAddr(host)
	if resolved := s.resolved.Load(); err != nil && resolved != nil && resolved.name == host {
		ip = resolved.ip
	}
	if !ip.IsValid() {
		ip = remoting.AddrOf(c.Local).Addr()
	}
	return remoting.HostOf(ip, port)
}

// ResolveHost regularly resolves the node's advertised host name, if it has one, until stop is closed. It calls tried after
// each attempt.
func (s *Server) ResolveHost(stop <-chan struct{}, log *slog.Logger, tried func()) {
	for warned := false; ; {
		wait := resolveInterval
		if name := s.advertisedName(); name != "" {
			ctx, cancel := context.WithTimeout(context.Background(), resolveRetry)
			ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
			cancel()
			if ip := preferIPv4(ips); ip.IsValid() {
				s.resolved.Store(&resolvedHost{name, ip})
				warned = false
			} else {
				if !warned {
					log.Warn("failed to resolve advertised host; message IDs will use the address that clients connect to",
						"front", "rocket", "host", name, "err", err)
				}
				warned, wait = true, resolveRetry
			}
		}
		tried()
		select {
		case <-stop:
			return
		case <-time.After(wait):
		}
	}
}

// advertisedName returns the host name that this node advertises, or "" if it advertises an IP address.
func (s *Server) advertisedName() string {
	for _, n := range s.Node.Cluster().Nodes() {
		host, _, err := net.SplitHostPort(n.Addresses[topology.AddressName])
		if _, notIP := netip.ParseAddr(host); n.Self && err == nil && notIP != nil {
			return host
		}
	}
	return ""
}

// preferIPv4 returns an IPv4 address if there is one, because old clients cannot parse the longer message IDs of IPv6.
func preferIPv4(ips []netip.Addr) (ip netip.Addr) {
	for _, ip = range ips {
		if ip = ip.Unmap(); ip.Is4() {
			return ip
		}
	}
	return ip
}
