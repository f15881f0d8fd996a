package server

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"trine/internal/admin"
	"trine/internal/cli/haproxy"
	"trine/internal/protocol"
)

// checkLoadBalancer validates --load-balancer.
func (c *config) checkLoadBalancer() error {
	if c.LoadBalancer != "" && !haproxy.IsHost(c.LoadBalancer) {
		return fmt.Errorf("invalid --load-balancer %q: expected the load balancer's host name or IP address, without a port", c.LoadBalancer)
	}
	return nil
}

// listenerSettings returns the source of GET /listeners. Call it after the protocols have opened their listeners.
// opened has the flags of those, because an optional listener stays closed if its port is in use.
func (c *config) listenerSettings(h *protocol.Host, opened map[string]bool) func() *admin.ListenerSettings {
	fixed := admin.ListenerSettings{ProxyProtocolFrom: c.proxies(), RequireClientCert: c.TLS.RequireClientCert}
	fixed.AnonymousFrom, _ = c.anonymousFrom() // checked before
	for _, l := range c.listeners() {
		if *l.At == off || l.Flag == "listen" || strings.HasPrefix(l.Flag, "metrics") || l.Optional && !opened[l.Flag] {
			continue
		}
		host, _, _ := net.SplitHostPort(c.about().Told(*l.At)) // likewise
		fixed.Listeners = append(fixed.Listeners,
			admin.Listener{Name: cmp.Or(l.Key, l.Flag), Flag: l.Flag, Address: byNumber(*l.At), Host: host})
	}
	return func() *admin.ListenerSettings {
		current := fixed
		if h.BrokerPorts != nil {
			current.BrokerPorts = h.BrokerPorts()
		}
		return &current
	}
}
