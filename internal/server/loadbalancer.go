package server

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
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

// serveBalancer opens the socket from which HAProxy's follower and keepalived learn the node's state, whichever HTTP
// listeners and users it has. Only a node that systemd has given a runtime directory has this socket.
func (s *server) serveBalancer() {
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	if dir == "" || s.config.LoadBalancer == "" {
		return
	}
	path := filepath.Join(dir, admin.BalancerSocket)
	_ = os.Remove(path) // a killed process leaves it behind
	l, err := net.Listen("unix", path)
	if err == nil {
		if err = os.Chmod(path, 0o600); err != nil {
			l.Close()
		}
	}
	if err != nil { // the variable may have been inherited from another service
		s.log.Warn("failed to open the socket for HAProxy and keepalived", "err", err)
		return
	}
	s.http = append(s.http, serveNodes(l, s.admin.ForBalancer(), s.log))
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
