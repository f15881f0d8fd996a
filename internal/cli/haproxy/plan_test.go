package haproxy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"trine/internal/admin"
	"trine/internal/core"
	"trine/internal/protocol"
)

const shared = "10.0.0.100"

func networks(cidr string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(cidr)} }

// cluster returns three nodes with the recommended settings. host is a format for the node ID.
func cluster(host string) (all []admin.NodeListeners) {
	for id := core.NodeID(1); id <= 3; id++ {
		own := fmt.Sprintf(host, id)
		settings := &admin.ListenerSettings{ProxyProtocolFrom: networks(shared + "/32"), AnonymousFrom: networks("127.0.0.0/8"),
			BrokerPorts: []protocol.BrokerPort{{Broker: "shared", Offset: 5}, {Broker: "broker-2", Home: 2, Offset: 20}}}
		for _, l := range [][2]string{{"amqp", "5672"}, {"mqtt", "1883"}, {"kafka", "9092"}, {"rocket", "10911"}, {"http", "15672"}} {
			settings.Listeners = append(settings.Listeners, admin.Listener{Name: l[0], Flag: l[0], Address: own + ":" + l[1], Host: own})
		}
		all = append(all, admin.NodeListeners{Node: id, Settings: settings, Addresses: map[string]string{"load-balancer": shared,
			"link": own + ":7400", "http": own + ":15672", "rocket": shared + ":10911", "kafka": fmt.Sprintf("%s:9%d92", shared, id)}})
	}
	return all
}

func TestPortsLeadToTheirNodes(t *testing.T) {
	nodes := cluster("10.0.0.%d")
	nodes[2].Settings = nil // a node that is down keeps its place
	p, err := newPlan(nodes, options{})
	if err != nil {
		t.Fatal(err)
	}
	for port, want := range map[int][]string{
		5672:  {"10.0.0.1:5672 ready", "10.0.0.2:5672 ready", "10.0.0.3:5672 ready"},
		1883:  {"10.0.0.1:1883 ready-for-mqtt", "10.0.0.2:1883 ready-for-mqtt", "10.0.0.3:1883 ready-for-mqtt"},
		9392:  {"10.0.0.3:9092 ready"},
		10916: {"10.0.0.1:10916 ready", "10.0.0.2:10916 ready", "10.0.0.3:10916 ready"},
		10931: {"10.0.0.2:10931 ready", "10.0.0.3:10931 ready backup", "10.0.0.1:10931 ready backup"},
		15672: {"10.0.0.1:15672 ready", "10.0.0.2:15672 ready", "10.0.0.3:15672 ready",
			"10.0.0.1:15672 live backup", "10.0.0.2:15672 live backup", "10.0.0.3:15672 live backup"},
	} {
		var got []string
		for _, f := range p.frontends {
			for _, s := range f.servers {
				if f.port == port {
					got = append(got, fmt.Sprint(s.to, " ", s.check.name, map[bool]string{true: " backup"}[s.backup]))
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("port %d: got %q, want %q", port, got, want)
		}
	}
}

func TestUnsuitableSettingsAreReported(t *testing.T) {
	type change func(n *admin.NodeListeners)
	listener := func(i int, address string) change {
		return func(n *admin.NodeListeners) { n.Settings.Listeners[i].Address = address }
	}
	advertise := func(key, address string) change { return func(n *admin.NodeListeners) { n.Addresses[key] = address } }
	noProxy := func(n *admin.NodeListeners) { n.Settings.ProxyProtocolFrom = nil }
	anonymous := func(n *admin.NodeListeners) { noProxy(n); n.Settings.AnonymousFrom = networks("10.0.0.0/24") }
	for name, c := range map[string]struct {
		options      options
		change       change // of node 2
		warning, err string
	}{
		"recommended settings":         {change: func(*admin.NodeListeners) {}},
		"without PROXY protocol":       {change: noProxy},
		"down":                         {change: func(n *admin.NodeListeners) { n.Settings = nil }, warning: "node 2 is down"},
		"no --load-balancer":           {change: advertise("load-balancer", ""), warning: "does not have --load-balancer " + shared},
		"own Kafka address":            {change: advertise("kafka", "other:9092"), warning: "remove --kafka-advertised-listeners"},
		"own RocketMQ address":         {change: advertise("rocket", "other:10911"), warning: "remove --rocketmq-advertise"},
		"local listener":               {change: listener(1, "127.0.0.1:1883"), warning: "only local connections: --mqtt"},
		"all addresses":                {change: listener(0, "0.0.0.0:5672"), warning: "HAProxy cannot run on its machine"},
		"anonymous":                    {change: anonymous, warning: "--anonymous-from 10.0.0.0/24 may admit"},
		"anonymous in a container":     {options: options{container: true}, change: anonymous, warning: "may admit"},
		"local HTTP":                   {change: listener(4, "127.0.0.1:15672"), err: "cannot check node 2"},
		"port conflict":                {change: advertise("kafka", shared+":9192"), err: "both need port 9192"},
		"loopback source":              {options: options{bind: "127.0.0.9"}, change: noProxy, err: "as local"},
		"IPv6 source":                  {options: options{bind: "fd00::1"}, change: noProxy, err: "same IP version"},
		"name without an address":      {options: options{address: "mq.onion"}, change: noProxy, err: "with --bind"}, // never sent to DNS
		"name of the loopback address": {options: options{address: "localhost"}, change: noProxy, err: "as local"},
		"shared --advertise":           {change: func(n *admin.NodeListeners) { n.Settings.Listeners[0].Host = shared }, err: "no address of its own"},
		"line break in a host":         {change: func(n *admin.NodeListeners) { n.Settings.Listeners[0].Host = "a\nb" }, err: "no address of its own"},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := cluster("10.0.0.%d")
			c.change(&nodes[1])
			p, err := newPlan(nodes, c.options)
			if (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("got error %v, want %q", err, c.err)
			}
			if err != nil {
				return
			}
			if got := strings.Join(p.warnings, "\n"); (got != "") != (c.warning != "") || !strings.Contains(got, c.warning) {
				t.Errorf("got warnings %q, want %q", got, c.warning)
			}
		})
	}
}

func TestOnlyNodesThatExpectItGetTheProxyHeader(t *testing.T) {
	nodes := cluster("trine-%d")
	nodes[1].Settings.ProxyProtocolFrom = nil
	p, err := newPlan(nodes, options{container: true})
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(p.String()) {
		if !strings.Contains(line, " track ") {
			continue
		}
		sends, expects := strings.Contains(line, "send-proxy-v2"), !strings.Contains(line, "trine-2:")
		if sends != expects || !strings.Contains(line, "resolvers dns") {
			t.Errorf("got %q, want a DNS resolver and a header = %v", line, expects)
		}
	}
}

func TestKafkaPortWithoutAServerResetsItsClients(t *testing.T) {
	p, err := newPlan(cluster("trine-%d"), options{container: true})
	if err != nil {
		t.Fatal(err)
	}
	const want = "tcp-request connection reject if { nbsrv(kafka-node2-9292) eq 0 }"
	if config := p.String(); !strings.Contains(config, want) {
		t.Errorf("the configuration lacks %q:\n%s", want, config)
	}
}
