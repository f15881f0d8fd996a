package setup

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream"
	"trine/internal/protocol/rabbitmq/stream/coordinator"
)

// The default ports of the stream protocol.
const (
	streamPort    = 5552
	streamPortTLS = 5551
)

func (c *Settings) streamFlags(f *pflag.FlagSet) {
	f.StringVar(&c.Stream, "stream", c.Stream, "listen address (host:port) for RabbitMQ stream clients, or off "+
		"(default: port 5552 on the --amqp host, if available)")
	f.StringVar(&c.StreamTLS, "stream-tls", c.StreamTLS, "listen address (host:port) for RabbitMQ stream clients "+
		"over TLS, or off (default: port 5551 on the --amqps host, if available)")
	f.StringVar(&c.StreamHost, "stream-advertised-host", c.StreamHost,
		"host name advertised to stream clients (default: --load-balancer or --advertise)")
	f.IntVar(&c.StreamPort, "stream-advertised-port", c.StreamPort,
		"port advertised to stream clients (default: the port of --stream)")
	f.StringVar(&c.StreamHostTLS, "stream-advertised-tls-host", c.StreamHostTLS,
		"host name advertised to stream clients that use TLS (default: --stream-advertised-host)")
	f.IntVar(&c.StreamPortTLS, "stream-advertised-tls-port", c.StreamPortTLS,
		"port advertised to stream clients that use TLS (default: the port of --stream-tls)")
}

// checkStreams validates the advertised addresses.
func (c *Settings) checkStreams() error {
	for _, a := range []struct {
		flag, host string
		port       int
	}{{"stream-advertised", c.StreamHost, c.StreamPort}, {"stream-advertised-tls", c.StreamHostTLS, c.StreamPortTLS}} {
		if strings.ContainsAny(a.host, ":/[] ") && net.ParseIP(a.host) == nil {
			return fmt.Errorf("invalid --%s-host %q: expected a host name or IP address without a port", a.flag, a.host)
		}
		if a.port < 0 || a.port > 65535 {
			return fmt.Errorf("invalid --%s-port %d: expected a number from 1 to 65535", a.flag, a.port)
		}
	}
	return nil
}

// streamListeners returns the stream protocol's listeners without and with TLS. Each one follows the corresponding
// AMQP listener unless it is configured, so that it never exposes the node to more clients than that one does.
func (c *Settings) streamListeners(n *protocol.Node) []protocol.Listener {
	plain := protocol.Listener{Flag: "stream", At: &c.Stream, Title: "RabbitMQ stream", Key: stream.AddressName}
	if c.Stream == "" {
		plain.At, plain.Optional = new(onHostOf(c.Listen, streamPort)), true
	}
	plain.Told = advertised(n, *plain.At, c.StreamHost, c.StreamPort)

	secure := protocol.Listener{Flag: "stream-tls", At: &c.StreamTLS, Title: "RabbitMQ stream over TLS",
		Key: stream.AddressNameTLS, Secured: true}
	if c.StreamTLS == "" {
		secure.At, secure.Optional = new(onHostOf(c.ListenTLS, streamPortTLS)), true
	}
	secure.Told = advertised(n, *secure.At, cmp.Or(c.StreamHostTLS, c.StreamHost), c.StreamPortTLS)
	return []protocol.Listener{plain, secure}
}

// onHostOf returns the address of another port on a listener's host, or protocol.Off if the listener is off or
// uses that port itself.
func onHostOf(listener string, port int) string {
	host, used, err := net.SplitHostPort(listener)
	if err != nil || used == strconv.Itoa(port) {
		return protocol.Off
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// advertised returns the address that clients are given for a listener. host and port override it if they are set.
func advertised(n *protocol.Node, listener, host string, port int) string {
	defaultHost, portText, err := net.SplitHostPort(n.Balanced(listener))
	if err != nil {
		return ""
	}
	if port != 0 {
		portText = strconv.Itoa(port)
	}
	return net.JoinHostPort(cmp.Or(host, defaultHost), portText)
}

// streamService is the stream protocol on one node.
type streamService struct {
	*stream.Server
	listening sync.Map // the address of each open listener, by its key
}

func newStreamService(h *protocol.Host, b *model.Broker, o model.Options) *streamService {
	groups := coordinator.New(h.Core, h.Log)
	h.Closing(groups.Close)
	return &streamService{Server: stream.NewServer(b, stream.Options{Coordinator: groups, Budget: h.Budget,
		FrameMax: o.StreamFrameMax, Heartbeat: o.StreamHeartbeat})}
}

// listenAddress returns the address of the listener with a key, or "" if it is not open.
func (s *streamService) listenAddress(key string) string {
	value, _ := s.listening.Load(key)
	address, _ := value.(string)
	return address
}

// serveStreams opens the stream protocol's listeners. The node starts without one that was not configured and whose
// port is in use.
func (c *Settings) serveStreams(h *protocol.Host, server *streamService, o model.Options) error {
	for _, l := range c.streamListeners(&h.Node) {
		options := server.ListenerOptions()
		if options.Handshake = o.Handshake; l.Secured {
			options.TLS = h.ClientTLS
		}
		switch err := h.Open(l.Flag, *l.At, options); {
		case err != nil && !l.Optional:
			return err
		case err != nil:
			h.Log.Warn("failed to listen for RabbitMQ stream clients; starting without this listener", "err", err)
		case *l.At != protocol.Off:
			server.listening.Store(l.Key, *l.At)
			if l.Optional { // the node's own list of listeners omits it
				h.Log.Info("listening for RabbitMQ stream clients", "address", *l.At, "tls", l.Secured)
			}
		}
	}
	return nil
}
