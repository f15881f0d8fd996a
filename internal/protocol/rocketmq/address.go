package rocketmq

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// Messages and their ids name a broker by an IP address, where clients ask for them later. It is
// the advertised one, RocketMQ's brokerIP1, else the one that the client dialled. An advertised
// host name is looked up beside everything else.

const (
	lookupFirst = time.Second      // how long a start waits for the first lookup
	lookupEvery = 30 * time.Second // a container's address may change under its name
	lookupRetry = 2 * time.Second
)

// advertised is a host name and what it last was looked up as.
type advertised struct {
	name string
	ip   netip.Addr
}

// address gives what clients are told of the broker behind a connection.
func (f *Front) address(dialled wire.Host, c *remoting.Conn, group string) wire.Host {
	told, ok := f.own.Address(f.view.Group(group), c.W.Info().Local.String())
	host, port, err := net.SplitHostPort(told)
	number, err2 := strconv.Atoi(port)
	if !ok || err != nil || err2 != nil {
		return dialled
	}
	ip, err := netip.ParseAddr(host)
	if known := f.advertised.Load(); err != nil && known != nil && known.name == host {
		ip = known.ip
	}
	if !ip.IsValid() {
		ip = remoting.AddrOf(dialled).Addr()
	}
	return remoting.HostOf(ip, number)
}

// portOverrides reports whether a send goes to the broker of its port although it specifies another one. The Java
// client retries an asynchronous send on another broker with the original request, which has the failed broker's name.
func (c *Conn) portOverrides(h *sendHeader) bool {
	if c.port == noPort || len(h.broker) == 0 || string(h.broker) == c.group {
		return false
	}
	if c.port == brokerPort && c.f.own.BrokerPortIsAmbiguous() {
		return false
	}
	t := c.f.view.Topic(h.topic)
	if t == nil {
		return false
	}
	p := t.Part(c.group)
	return p != nil && int(h.queue) < len(p.Queues)
}

// lookUp finds out the address of the advertised host name, if there is one, until stop is closed.
// first is closed after the first try.
func (s *Service) lookUp(first chan<- struct{}) {
	failed := false
	for {
		wait := lookupEvery
		if name := s.advertisedName(); name != "" {
			ctx, cancel := context.WithTimeout(context.Background(), lookupRetry)
			ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
			cancel()
			if ip := preferred(ips); ip.IsValid() {
				s.advertised.Store(&advertised{name, ip})
				failed = false
			} else {
				if !failed {
					s.l.Log.Warn("failed to resolve advertised host; message IDs will use the address that clients connect to",
						"front", "rocket", "host", name, "err", err)
				}
				failed, wait = true, lookupRetry
			}
		}
		if first != nil {
			close(first)
			first = nil
		}
		select {
		case <-s.stop:
			return
		case <-time.After(wait):
		}
	}
}

// advertisedName gives the host name that this node is known by, "" where that is an address.
func (f *Front) advertisedName() string {
	for _, n := range f.core.Cluster().Nodes() {
		host, _, err := net.SplitHostPort(n.Addresses[topology.AddressName])
		if _, wrong := netip.ParseAddr(host); n.Self && err == nil && wrong != nil {
			return host
		}
	}
	return ""
}

// preferred gives an IPv4 address if there is one: ids with others are longer, which old clients
// cannot read.
func preferred(ips []netip.Addr) (ip netip.Addr) {
	for _, ip = range ips {
		if ip = ip.Unmap(); ip.Is4() {
			return ip
		}
	}
	return ip
}
