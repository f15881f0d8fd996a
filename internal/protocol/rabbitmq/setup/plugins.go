package setup

import (
	"cmp"
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/pflag"

	"trine/internal/front/socket"
	"trine/internal/front/socket/websocket"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/model"
)

// SetDefaultHost tells c that the AMQP listener has its default address, but on host instead of localhost. The default
// MQTT listener moves with it.
func (c *Settings) SetDefaultHost(host string) { c.defaultHost = host }

// defaultAddress returns the address of a port on the host of listeners that are not configured.
func (c *Settings) defaultAddress(port int) string {
	return net.JoinHostPort(cmp.Or(c.defaultHost, "localhost"), strconv.Itoa(port))
}

// pluginListener is a listener of one of RabbitMQ's plugins for MQTT and STOMP.
type pluginListener struct {
	flag   string // also its key in core.NodeInfo.Addresses
	title  string
	port   int
	at     *string
	stomp  bool // instead of MQTT
	web    bool
	secure bool
}

func (c *Settings) pluginTable() []pluginListener {
	return []pluginListener{
		{flag: "mqtt", title: "MQTT", port: 1883, at: &c.MQTT},
		{flag: "mqtts", title: "MQTT over TLS", port: 8883, at: &c.MQTTTLS, secure: true},
		{flag: "web-mqtt", title: "MQTT over WebSocket", port: 15675, at: &c.WebMQTT, web: true},
		{flag: "web-mqtts", title: "MQTT over WebSocket and TLS", port: 15676, at: &c.WebMQTTTLS, web: true, secure: true},
		{flag: "stomp", title: "STOMP", port: 61613, at: &c.STOMP, stomp: true},
		{flag: "stomps", title: "STOMP over TLS", port: 61614, at: &c.STOMPTLS, stomp: true, secure: true},
		{flag: "web-stomp", title: "STOMP over WebSocket", port: 15674, at: &c.WebSTOMP, stomp: true, web: true},
		{flag: "web-stomps", title: "STOMP over WebSocket and TLS", port: 15673, at: &c.WebSTOMPTLS, stomp: true, web: true, secure: true},
	}
}

func (c *Settings) pluginFlags(f *pflag.FlagSet) {
	for _, p := range c.pluginTable() {
		usage := fmt.Sprintf("listen address (host:port) for %s (conventionally port %d), or off", p.title, p.port)
		if p.at == &c.MQTT {
			usage = "listen address (host:port) for MQTT clients, or off (default for a new node: port 1883 on the --bind host " +
				"if --amqp has its default, otherwise off)"
		}
		f.StringVar(p.at, p.flag, *p.at, usage)
	}
}

// pluginListeners returns the listeners in the order of pluginTable. They are off unless they are configured, except
// that a new node with the default AMQP listener serves MQTT clients on the same host.
func (c *Settings) pluginListeners(n *protocol.Node) (all []protocol.Listener) {
	for _, p := range c.pluginTable() {
		l := protocol.Listener{Flag: p.flag, At: p.at, Title: p.title, Key: p.flag, Secured: p.secure, OnRequest: p.port}
		if p.at == &c.MQTT && c.MQTT == "" {
			if l.At = new(protocol.Off); c.Listen == c.defaultAddress(port) && n.NewDefaults {
				l.At, l.Optional = new(c.defaultAddress(p.port)), true
			}
		}
		all = append(all, l)
	}
	return all
}

// servePlugins opens the listeners of MQTT and STOMP.
func (c *Settings) servePlugins(h *protocol.Host, b *model.Broker, s *services, o *options) error {
	table, forSTOMP := c.pluginTable(), stompListener(b, o.stomp)
	forMQTT := socket.Options{Open: s.mqtt.Open, Handshake: o.mqttLoginTimeout, TakeMax: model.SendTimeout}
	for i, l := range c.pluginListeners(&h.Node) {
		listener, web := forMQTT, o.webMQTT
		if table[i].stomp {
			listener, web = forSTOMP, o.webSTOMP
		}
		if table[i].web {
			listener.Open = websocket.Open(web, listener.Open)
		}
		if l.Secured {
			listener.TLS = h.ClientTLS
		}
		if err := openListener(h, l, listener); err != nil {
			return err
		}
	}
	return nil
}

// openListener opens a listener. The node starts without an optional one whose port is in use.
func openListener(h *protocol.Host, l protocol.Listener, o socket.Options) error {
	switch err := h.Open(l.Flag, *l.At, o); {
	case !l.Optional:
		return err
	case err != nil:
		h.Log.Warn("failed to listen for MQTT clients; starting without this listener", "err", err)
	default: // the node's own list of listeners omits it
		h.Log.Info("listening for MQTT clients", "address", *l.At)
	}
	return nil
}
