package haproxy

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

const globalSection = `
global
    log stdout format short daemon
    # The connection limit follows from the number of open files.
    fd-hard-limit 200000
`

const unprivileged = `    uid 65534
    gid 65534
`

const defaultsSection = `
defaults
    mode tcp
    balance roundrobin
    timeout connect 500ms
    retries 6
    option redispatch 1
    # Idle connections stay open for as long as HAProxy allows. TCP keepalives detect peers that have failed.
    timeout client 24d
    timeout server 24d
    timeout client-fin 30s
    timeout server-fin 30s
    option tcpka
    clitcpka-idle 60s
    clitcpka-intvl 10s
    srvtcpka-idle 60s
    srvtcpka-intvl 10s
    # A failed machine does not accept a check within 300 ms. A busy one accepts it, and has this long to respond.
    timeout check 2s
    # A stopping node gets no new clients, but closes the existing connections itself, after it has answered their requests.
    # HAProxy requires these options also in the sections that only use the results of a check.
    option httpchk
    http-check disable-on-404
`

const resolversSection = `
resolvers dns
    parse-resolv-conf
    accepted_payload_size 8192
    hold valid 1s
    hold nx 10s
    # The nodes keep their last addresses while the DNS server is unavailable.
    hold timeout 24d
    hold refused 24d
    hold other 24d
`

// String returns the configuration file.
func (p *plan) String() string {
	var b strings.Builder
	b.WriteString(p.requirements() + globalSection)
	if !p.container {
		b.WriteString(unprivileged)
	}
	b.WriteString(defaultsSection)
	if p.container {
		b.WriteString(resolversSection)
	}
	for _, c := range checks {
		uses := func(s server) bool { return s.check == c }
		if slices.ContainsFunc(p.frontends, func(f frontend) bool { return slices.ContainsFunc(f.servers, uses) }) {
			p.writeCheck(&b, c)
		}
	}
	for _, f := range p.frontends {
		p.writeFrontend(&b, f)
	}
	if p.followed {
		p.writeReachable(&b)
	}
	return b.String()
}

// writeCheck writes a backend that only checks the nodes. It has no source address, so that its checks also work on a
// machine that does not hold the shared address.
func (p *plan) writeCheck(b *strings.Builder, c check) {
	fmt.Fprintf(b, "\nbackend %s\n    log global\n    option httpchk GET %s\n", c.name, c.path)
	b.WriteString("    default-server check inter 300ms fastinter 100ms fall 2 rise 5\n")
	for _, n := range p.nodes {
		fmt.Fprintf(b, "    server %s %s%s", nodeName(n.Node), n.probe, p.resolution(n.probe))
		if n.probeTLS {
			b.WriteString(" check-ssl verify none")
		}
		b.WriteString("\n")
	}
}

const reachableSection = `
# The service trine-haproxy marks a node as down as soon as its machine accepts no connections.
defaults
    mode tcp
    timeout connect 500ms
    timeout server 2s

backend ` + reachableBackend + `
    default-server check inter 300ms fastinter 100ms fall 2 rise 1
`

// writeReachable writes the backend that machines reads. It must come last, because it replaces the defaults.
func (p *plan) writeReachable(b *strings.Builder) {
	b.WriteString(reachableSection)
	for _, n := range p.nodes {
		fmt.Fprintf(b, "    server %s %s\n", nodeName(n.Node), n.probe)
	}
}

var invalidInName = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

func (p *plan) writeFrontend(b *strings.Builder, f frontend) {
	section := fmt.Sprintf("%s-%d", invalidInName.ReplaceAllString(f.name, "-"), f.port)
	fmt.Fprintf(b, "\nlisten %s\n    bind %s", section, endpoint{p.bind, f.port})
	if !p.container {
		// With transparent, HAProxy starts on a machine that does not hold the address. When the address moves, its new
		// machine resets the nodes' old connections, because they come from it.
		fmt.Fprintf(b, " transparent\n    source %s", endpoint{p.bind, 0})
	}
	b.WriteString("\n")
	if isKafka(f.name) {
		// After a reset, franz-go tries another broker. After an orderly close, it suspects TLS and waits for 5 s.
		fmt.Fprintf(b, "    tcp-request connection reject if { nbsrv(%s) eq 0 }\n", section)
	}
	if f.sticky {
		b.WriteString("    balance source\n    hash-type consistent\n")
	}
	for _, s := range f.servers {
		name := nodeName(s.node.Node)
		if s.check == live {
			name += "-" + live.name
		}
		fmt.Fprintf(b, "    server %s %s%s track %s/%s on-marked-down shutdown-sessions", name, s.to, p.resolution(s.to),
			s.check.name, nodeName(s.node.Node))
		if s.node.proxyHeader {
			b.WriteString(" send-proxy-v2")
		}
		if s.backup {
			b.WriteString(" backup")
		}
		b.WriteString("\n")
	}
}

// resolution returns the options of a server whose address may change.
func (p *plan) resolution(e endpoint) string {
	if !p.container || net.ParseIP(e.host) != nil {
		return ""
	}
	family := "ipv4"
	if strings.Contains(p.bind, ":") {
		family = "ipv6"
	}
	return " resolvers dns init-addr none resolve-prefer " + family + " resolve-opts allow-dup-ip"
}
