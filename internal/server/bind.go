package server

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"

	amqp "trine/internal/protocol/rabbitmq/setup"
)

// bindHost returns the host of --bind, without the brackets of an IPv6 address.
func (c *config) bindHost() string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(c.Bind), "["), "]")
}

// checkBind validates --bind.
func (c *config) checkBind() error {
	host := c.bindHost()
	if _, err := netip.ParseAddr(host); err == nil || c.Bind == "" {
		return nil
	}
	if host == "" || host == off || strings.ContainsAny(host, ":/[],* ") {
		return fmt.Errorf("invalid --bind %q: expected one host name or IP address without a port, such as 10.0.0.1 or 0.0.0.0", c.Bind)
	}
	return nil
}

// applyBind moves the listeners that have no host of their own to the host of --bind. read applies all sources of
// settings to the defaults that it is given. Reading them again on other defaults reveals which addresses were
// specified, even if they equal the usual defaults.
func (c *config) applyBind(read func(defaults config) (config, error)) error {
	if err := c.checkBind(); err != nil || c.Bind == "" {
		return err
	}
	host, unbound := c.bindHost(), c.values()
	defaults := standard(host, 0)
	defaults.Listen = byNumber(defaults.Listen)
	next, err := read(defaults)
	if err != nil {
		return err
	}
	if s := of[*amqp.Settings](&next); s.Listen != of[*amqp.Settings](c).Listen {
		s.SetDefaultHost(host)
	}
	*c = next
	c.rewriteAddresses(func(_, address string) string {
		if given, port, err := net.SplitHostPort(address); err == nil && given == "" {
			return net.JoinHostPort(host, port)
		}
		return address
	})
	c.bound = map[string]bool{}
	for key, value := range c.values() {
		if value != unbound[key] {
			c.bound[key] = true
		}
	}
	return nil
}

// localConsole returns the loopback address on which the console also listens, or "" if there is none. --bind must not
// lock out local commands, nor guest, who creates the first users.
func (c *config) localConsole() string {
	host, port, err := net.SplitHostPort(c.HTTP.Listen)
	if err != nil || !c.bound["http.listen"] || net.ParseIP(host).IsUnspecified() || loopback(byNumber(c.HTTP.Listen)) {
		return ""
	}
	return net.JoinHostPort(localhost, port)
}

// addLocalConsole returns a listener that accepts the connections of l and those of localConsole. Another node on the
// same machine may have the loopback port, so the node starts without it.
func (c *config) addLocalConsole(l net.Listener, log *slog.Logger) net.Listener {
	address := c.localConsole()
	if address == "" {
		return l
	}
	local, err := listen("http", address, log)
	if err != nil {
		log.Warn("failed to open the console on localhost; commands for this node require --http and a user other than guest",
			"http", c.HTTP.Listen, "err", err)
		return l
	}
	return joinListeners(l, local)
}
