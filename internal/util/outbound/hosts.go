package outbound

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const anyHost = "*"

// rule is one entry of --outbound-hosts. It has either a name or a network.
type rule struct {
	name    string // a host name, *.domain or *
	network netip.Prefix
	port    uint16 // 0 matches every port
}

var namePattern = regexp.MustCompile(`^(\*|(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*)$`)

func parseRules(entries []string) ([]rule, error) {
	if len(entries) == 1 && entries[0] == "none" {
		return nil, nil
	}
	var rules []rule
	for _, entry := range entries {
		r, ok := parseRule(strings.TrimSpace(entry))
		if !ok {
			return nil, fmt.Errorf("invalid --outbound-hosts %q (use entries such as mq.example.com:5671, "+
				"*.example.com or 10.0.0.0/8, or only none)", entry)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func parseRule(entry string) (r rule, ok bool) {
	if host, port, err := net.SplitHostPort(entry); err == nil {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return r, false
		}
		entry, r.port = host, uint16(n)
	}
	if addr, err := netip.ParseAddr(entry); err == nil {
		addr = addr.Unmap()
		r.network = netip.PrefixFrom(addr, addr.BitLen())
		return r, true
	}
	if network, err := netip.ParsePrefix(entry); err == nil {
		r.network = network
		return r, true
	}
	r.name = canonicalName(entry)
	return r, r.name != "none" && namePattern.MatchString(r.name)
}

func canonicalName(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

func (r rule) matchesPort(port uint16) bool { return r.port == 0 || r.port == port }

func (r rule) matchesName(host string) bool {
	if suffix, ok := strings.CutPrefix(r.name, "*"); ok {
		return strings.HasSuffix(host, suffix)
	}
	return r.name == host
}

// metadataNetwork contains the IPv6 addresses of EC2's instance services, which are not link-local.
var metadataNetwork = netip.MustParsePrefix("fd00:ec2::/32")

// allows reports whether the rule permits a connection to addr, to which host resolved.
func (r rule) allows(host string, addr netip.AddrPort) bool {
	ip := addr.Addr().Unmap().WithZone("")
	switch {
	case !r.matchesPort(addr.Port()) || ip.IsUnspecified() || ip.IsMulticast():
		return false
	case ip.IsLinkLocalUnicast() || metadataNetwork.Contains(ip):
		// Cloud providers serve credentials there, so neither a name nor a wider network is sufficient.
		first := r.network.Addr()
		return r.network.Contains(ip) && (first.IsLinkLocalUnicast() || metadataNetwork.Contains(first))
	case r.name == "":
		return r.network.Contains(ip)
	case r.name == anyHost:
		return true
	case ip.IsLoopback() && r.name != "localhost":
		return false // whoever controls the name's DNS record must not reach this machine
	}
	_, err := netip.ParseAddr(host)
	return err != nil && r.matchesName(host)
}

// mayResolve reports whether any address of host could be allowed. Other names are not even sent to the resolver.
func (p *Policy) mayResolve(host string, port uint16) bool {
	return slices.ContainsFunc(p.rules, func(r rule) bool {
		return r.matchesPort(port) && (r.name == "" || r.matchesName(host))
	})
}
