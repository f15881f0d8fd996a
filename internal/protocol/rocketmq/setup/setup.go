package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/core"
	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/bulkapi"
	"trine/internal/protocol/rocketmq/httpapi"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/proxy"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/service/auth"
)

// The standard ports.
const (
	portNameServer = 9876
	portBroker     = 10911
	portGRPC       = 8081
)

// liteShare is the divisor of --memory-max that gives the memory for the indexes of lite topics.
const liteShare = 4

// Protocol is RocketMQ's.
var Protocol = protocol.Protocol{Idiom: &interop.RocketMQ, Settings: func(at func(port int) string) protocol.Settings {
	c := &Settings{NameServer: at(portNameServer), Broker: at(portBroker)}
	if grpc := at(portGRPC); grpc != c.beside() {
		c.GRPC = grpc
	}
	return c
}, TopicForms: topicForms, GroupsEndpoint: "trine/v1/rocketmq/groups", BrokersEndpoint: "trine/v1/rocketmq/brokers",
	BrokerMode: topology.BrokerMode, TagHeader: "TAGS"}

// Settings are those of NameServer, broker and gRPC.
type Settings struct {
	NameServer string `toml:"nameserver"`
	Broker     string `toml:"broker"`
	GRPC       string `toml:"grpc"`      // "": on the broker's host, if the port is free
	Advertise  string `toml:"advertise"` // the broker's host in routes; "": the node's

	Mode    string `toml:"mode"` // of the node's own broker; "": unchanged
	Promote bool   `toml:"promote"`
	Flush   string `toml:"flush"` // "": unchanged

	Elsewhere []string          `toml:"nameservers"` // of others, which are to know the broker
	Settings  protocol.Borrowed `toml:"settings"`    // of NameServer and broker, by their names in RocketMQ
}

// Flags lets f change c.
func (c *Settings) Flags(f *pflag.FlagSet) {
	f.StringVar(&c.NameServer, "nameserver", c.NameServer,
		"listen address (host:port) for the RocketMQ NameServer, or off")
	f.StringVar(&c.Broker, "broker", c.Broker,
		"listen address (host:port) for the RocketMQ broker, or off")
	f.StringVar(&c.GRPC, "rocketmq-grpc", c.GRPC, "listen address (host:port) for RocketMQ gRPC clients, or off "+
		"(default: port 8081 on the --broker host, if available)")
	f.StringVar(&c.Advertise, "rocketmq-advertise", c.Advertise,
		"host name or IP address of the broker that is advertised to RocketMQ clients; overrides --advertise")
	f.StringVar(&c.Mode, "rocketmq-mode", c.Mode, "replication mode of this node's RocketMQ broker: single, async, sync, "+
		"strict or dledger (default: the broker keeps its mode; see trine broker alter)")
	f.BoolVar(&c.Promote, "rocketmq-promote", c.Promote,
		"promote a slave when this node's RocketMQ broker fails; requires --rocketmq-mode sync or strict")
	f.StringVar(&c.Flush, "rocketmq-flush", c.Flush, "flush policy of this node's RocketMQ broker: sync (before messages are "+
		"acknowledged) or async (default: the broker keeps its policy, initially sync)")
	f.StringSliceVar(&c.Elsewhere, "rocketmq-nameservers", c.Elsewhere,
		"external NameServers to register this cluster's brokers with (host:port,host:port)")
	f.Var(&c.Settings, "rocketmq-settings",
		"RocketMQ NameServer and broker settings, for example fileReservedTime=24")
}

// Check refuses what cannot work.
func (c *Settings) Check(*protocol.Node) error {
	if _, _, err := c.Split(); err != nil {
		return err
	}
	for _, at := range c.Elsewhere {
		if _, _, err := net.SplitHostPort(at); err != nil {
			return fmt.Errorf("--rocketmq-nameservers %q: %w", at, err)
		}
	}
	if strings.ContainsAny(c.Advertise, ":/ ") && net.ParseIP(c.Advertise) == nil {
		return fmt.Errorf("invalid --rocketmq-advertise %q: expected a host name or IP address without a port", c.Advertise)
	}
	if c.Broker == protocol.Off && c.configured() != (topology.Configured{}) {
		return errors.New("--rocketmq-mode, --rocketmq-promote and --rocketmq-flush apply to this node's broker, but --broker is off")
	}
	return cmp.Or(c.configured().Check(), c.checkClientTLS())
}

// configured returns the mode and the flush policy of the node's broker.
func (c *Settings) configured() topology.Configured {
	return topology.Configured{Mode: topology.Mode(c.Mode), Promote: c.Promote, Flush: c.Flush}
}

// Listeners are the NameServer's, the broker's and that for gRPC.
func (c *Settings) Listeners(n *protocol.Node) []protocol.Listener {
	broker := protocol.Listener{Flag: "broker", At: &c.Broker, Title: "RocketMQ broker", Key: "rocket", Told: n.Balanced(c.Broker)}
	if _, port, err := net.SplitHostPort(c.Broker); err == nil && c.Advertise != "" {
		broker.Told = net.JoinHostPort(c.Advertise, port)
	}
	grpc := protocol.Listener{Flag: "rocketmq-grpc", At: &c.GRPC, Title: "RocketMQ gRPC"}
	if c.GRPC == "" {
		at := c.beside()
		grpc.At, grpc.Optional = &at, true
	}
	all := []protocol.Listener{{Flag: "nameserver", At: &c.NameServer, Title: "RocketMQ NameServer"}, broker, grpc}
	for i := range all {
		all[i].Secured = c.RequiresTLS()
		all[i].Either = !c.RequiresTLS() && c.setting(settingMode) != modeDisabled
	}
	return all
}

// Off turns all listeners off. The node then has no broker to which a mode could apply.
func (c *Settings) Off() {
	c.NameServer, c.Broker, c.GRPC = protocol.Off, protocol.Off, protocol.Off
	c.Mode, c.Promote, c.Flush = "", false, ""
}

// Split gives the settings of the NameServer, and those with which the broker starts: RocketMQ's names tell
// them apart.
func (c *Settings) Split() (names route.Settings, broker map[string]string, err error) {
	broker = map[string]string{}
	accepted := slices.Concat(route.SettingNames(), topology.SettingNames(), tlsSettingNames, []string{settingClusterName})
	err = c.Settings.Each("rocketmq", func(name, value string) error {
		if !slices.Contains(accepted, name) {
			return protocol.UnknownSetting(name, accepted, "docs/rocketmq/COMPATIBILITY.md")
		}
		if slices.Contains(tlsSettingNames, name) {
			return checkTLSSetting(name, value)
		}
		if name == settingClusterName {
			return c.checkClusterName(value)
		}
		if !topology.IsSetting(name) {
			return names.Set(name, value)
		}
		if c.Broker == protocol.Off {
			return fmt.Errorf("%s is a broker setting, but --broker is off", name)
		}
		broker[name] = value
		return topology.CheckSetting(name, value)
	})
	return names, broker, err
}

// Serve opens RocketMQ's listeners. Without any the node may still lead queues, whose delayed
// messages it delivers.
func (c *Settings) Serve(h *protocol.Host) error {
	names, settings, err := c.Split()
	if err != nil {
		return err
	}
	if err := c.CheckFiles(); err != nil {
		return err
	}
	l := rocketmq.Listen{Elsewhere: c.Elsewhere, ElsewhereTLS: c.nameServerTLS(h.ClientTLS),
		TLS: c.ServerTLS(h.ClientTLS), RequireTLS: c.RequiresTLS(), Budget: h.Budget, Work: h.Work, Clock: h.Clock,
		Log: h.Log, Events: h.HTTP.Events(), Roster: h.HTTP.Roster(), Proxies: h.Proxies}
	for _, one := range []struct {
		flag, at string
		to       *net.Listener
	}{{"nameserver", c.NameServer, &l.NameServer}, {"broker", c.Broker, &l.Broker}} {
		if one.at == protocol.Off {
			continue
		}
		got, err := h.Listen(one.flag, one.at)
		if err != nil {
			if l.NameServer != nil {
				l.NameServer.Close()
			}
			return err
		}
		*one.to = got
	}
	nodes := auth.NewNodes(h.Core.Cluster(), h.Call)
	h.Closing(nodes.Close)
	f := rocketmq.New(h.Core, rocketmq.Options{Names: names, Settings: settings, Gate: h.Gate, Nodes: nodes, Log: h.Log,
		Limits:  h.Limits,
		Traffic: h.Traffic, Disk: h.Disk, Unflushed: h.Unflushed, Account: h.Budget.Account(), LiteBytes: h.MemoryMax / liteShare,
		HasBucket: h.Tier.Configured(), Configured: c.configured(), Cluster: c.Settings.Flat()[settingClusterName]})
	h.HTTP.Tell(f.Survey())
	h.Replicas.Add(f.Node.View.ReplicaSubject())
	h.HTTP.ServeBulk(h.Protocol, &bulkapi.Protocol{Gateway: f.Gateway, Clock: h.Clock})
	h.HTTP.Handle("POST "+transaction.CheckPath, http.HandlerFunc(f.Transactions.ServeCheck))
	operations := &httpapi.Operations{Core: h.Core, Admin: f.Admin}
	h.HTTP.Route(httpapi.Routes(operations)...)
	h.HTTP.Define(httpapi.Definitions{Operations: operations})
	h.HTTP.Expose("/metrics/rocketmq", f.Monitoring.Exporter(h.HTTP.Survey))
	h.Serving(f.Serve(l))
	h.BrokerPorts = f.BrokerPorts
	return c.serveGRPC(f, h)
}

// serveGRPC opens the listener for RocketMQ's clients of release 5. Where nobody asked for it, the node
// starts without it if the port is another program's.
func (c *Settings) serveGRPC(f *rocketmq.Front, h *protocol.Host) error {
	at, asked := c.GRPC, true
	if at == "" {
		at, asked = c.beside(), false
	}
	if at == protocol.Off {
		return nil
	}
	l, err := h.Listen("rocketmq-grpc", at)
	if err != nil {
		if asked {
			return err
		}
		h.Log.Warn("failed to listen for RocketMQ gRPC clients; set --rocketmq-grpc to another address or to off", "err", err)
		return nil
	}
	s, err := proxy.Serve(f.Gateway, l, proxy.Options{Limits: h.Limits, Gate: h.Gate, TLS: h.ClientTLS, Budget: h.Budget, Work: h.Work,
		RequireTLS: c.RequiresTLS(), DisableTLS: c.setting(settingMode) == modeDisabled,
		Clock: h.Clock, Log: h.Log, Events: h.HTTP.Events(), Roster: h.HTTP.Roster(), Proxies: h.Proxies})
	if err != nil {
		l.Close()
		return err
	}
	if !asked { // the node's list of addresses leaves out optional ones
		h.Log.Info("listening for RocketMQ gRPC clients", "address", at)
	}
	h.Serving(s)
	return nil
}

// beside returns where gRPC clients are served if nothing is said: on the host of the broker.
func (c *Settings) beside() string {
	host, _, err := net.SplitHostPort(c.Broker)
	if err != nil {
		return protocol.Off
	}
	return net.JoinHostPort(host, strconv.Itoa(portGRPC))
}

// Replaceable implements protocol.Placement.
func (*Settings) Replaceable(s *core.Stream, node core.NodeID, document func(string) (core.Document, bool)) bool {
	return topology.Replaceable(s, node, document)
}
