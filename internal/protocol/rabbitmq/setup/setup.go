package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/core"
	"trine/internal/front/replicas"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/amqp10"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/management"
	"trine/internal/protocol/rabbitmq/metrics"
	"trine/internal/protocol/rabbitmq/migration"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/util/textfile"
)

const port = 5672

// Protocol is AMQP 0-9-1.
var Protocol = protocol.Protocol{Idiom: &interop.AMQP, Settings: func(at func(port int) string) protocol.Settings {
	c := &Settings{Listen: at(port), ListenTLS: protocol.Off, Loopback: []string{"guest"},
		LoginFrom: string(acl.DistinguishedName)}
	for _, p := range c.pluginTable()[1:] { // the default of --mqtt depends on --amqp
		*p.at = protocol.Off
	}
	if address := at(streamPort); address != onHostOf(c.Listen, streamPort) { // several nodes share the host
		c.Stream = address
	}
	return c
}}

// Settings are those of AMQP's front end.
type Settings struct {
	Listen    string   `toml:"listen"`
	ListenTLS string   `toml:"listen-tls"`
	Loopback  []string `toml:"loopback-users"` // who may come from this machine only
	LoginFrom string   `toml:"login-from"`     // the name of a certificate that is the user's

	Stream        string `toml:"stream-listen"`     // "": on the host of Listen, if the port is free
	StreamTLS     string `toml:"stream-listen-tls"` // "": likewise on the host of ListenTLS
	StreamHost    string `toml:"stream-advertised-host"`
	StreamPort    int    `toml:"stream-advertised-port"`
	StreamHostTLS string `toml:"stream-advertised-tls-host"`
	StreamPortTLS int    `toml:"stream-advertised-tls-port"`

	MQTT        string `toml:"mqtt-listen"` // "": see pluginListeners
	MQTTTLS     string `toml:"mqtt-listen-tls"`
	WebMQTT     string `toml:"web-mqtt-listen"`
	WebMQTTTLS  string `toml:"web-mqtt-listen-tls"`
	STOMP       string `toml:"stomp-listen"`
	STOMPTLS    string `toml:"stomp-listen-tls"`
	WebSTOMP    string `toml:"web-stomp-listen"`
	WebSTOMPTLS string `toml:"web-stomp-listen-tls"`

	DefaultPassFile string `toml:"default-pass-file"` // its first line is default_pass

	Definitions string            `toml:"definitions"` // RabbitMQ's definitions.json, imported at startup if it has changed
	Autostart   bool              `toml:"definitions-autostart"`
	Settings    protocol.Borrowed `toml:"settings"` // of RabbitMQ, by their names in rabbitmq.conf

	witnessDefinitions string // the value of Definitions before Off
	defaultHost        string // see SetDefaultHost
}

// Flags lets f change c.
func (c *Settings) Flags(f *pflag.FlagSet) {
	f.StringVar(&c.Listen, "amqp", c.Listen, "listen address (host:port) for AMQP 0-9-1 and 1.0 clients, or off")
	f.StringVar(&c.ListenTLS, "amqps", c.ListenTLS,
		"listen address (host:port) for AMQP 0-9-1 and 1.0 over TLS (conventionally port 5671), or off")
	c.streamFlags(f)
	c.pluginFlags(f)
	f.StringSliceVar(&c.Loopback, "loopback-users", c.Loopback,
		"users that can connect only from localhost, or none")
	f.StringVar(&c.Definitions, "definitions", c.Definitions,
		"RabbitMQ definitions file (JSON) to import at startup, unless the cluster has already imported it")
	f.BoolVar(&c.Autostart, "definitions-autostart", c.Autostart,
		"start the shovels and federation upstreams in --definitions, with all permissions")
	f.Var(&c.Settings, "amqp-settings",
		"RabbitMQ settings as named in rabbitmq.conf, for example heartbeat=30,max_message_size=1MB")
	f.StringVar(&c.LoginFrom, "login-from", c.LoginFrom, "client certificate field to use as the username: "+
		"distinguished_name, common_name, subject_alternative_name, or none to disable certificate authentication")
	f.StringVar(&c.DefaultPassFile, "default-pass-file", c.DefaultPassFile,
		"file whose first line is the password of a new cluster's first administrator (default_user); overrides default_pass")
}

// UserWithoutPassword returns default_user if it is not guest and no password is configured.
func (c *Settings) UserWithoutPassword() string {
	if o, err := c.options(); err == nil && o.amqp.First.Password == "" && o.amqp.First.Name != "guest" {
		return o.amqp.First.Name
	}
	return ""
}

// FirstUserName returns the name of the configured first administrator, or "" if there is none.
func (c *Settings) FirstUserName() string {
	if o, err := c.options(); err == nil && o.amqp.First.Password != "" {
		return cmp.Or(o.amqp.First.Name, "guest")
	}
	return ""
}

// PasswordFileHasSpaces reports whether the password in --default-pass-file starts or ends with a space.
func (c *Settings) PasswordFileHasSpaces() bool {
	o, err := c.options()
	return err == nil && c.DefaultPassFile != "" && o.amqp.First.Password != strings.TrimSpace(o.amqp.First.Password)
}

// Check refuses what cannot work.
func (c *Settings) Check(*protocol.Node) error {
	o, err := c.options()
	if err != nil {
		return err
	}
	if acl.From(c.LoginFrom) == acl.NoName && (o.mqtt.CertLogin || o.stomp.CertLogin) {
		return errors.New("mqtt.ssl_cert_login and stomp.ssl_cert_login cannot be used with --login-from none: " +
			"choose the certificate field that contains the username")
	}
	if err := c.checkStreams(); err != nil {
		return err
	}
	switch acl.From(c.LoginFrom) {
	case acl.DistinguishedName, acl.CommonName, acl.AlternativeName, acl.NoName:
		return nil
	}
	return fmt.Errorf("invalid --login-from %q (use distinguished_name, common_name, "+
		"subject_alternative_name or none)", c.LoginFrom)
}

// CheckFiles validates the definitions file and its entries, as far as that is possible without a cluster.
func (c *Settings) CheckFiles() error {
	file, err := readDefinitions(c.Definitions)
	if err != nil || file == nil {
		return err
	}
	if err := schema.CheckEntries(file); err != nil {
		return fmt.Errorf("--definitions %q: %w", c.Definitions, err)
	}
	return nil
}

// readDefinitions reads and validates a definitions file. It returns nil if path is empty.
func readDefinitions(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	file, err := textfile.Read(path, textfile.LargeMax)
	if err == nil {
		err = schema.CheckDefinitions(file)
	}
	if err != nil {
		return nil, fmt.Errorf("--definitions %q: %w", path, err)
	}
	return file, nil
}

// Listeners returns those of AMQP, the stream protocol, MQTT and STOMP, each without and with TLS.
func (c *Settings) Listeners(n *protocol.Node) []protocol.Listener {
	return slices.Concat([]protocol.Listener{{Flag: "amqp", At: &c.Listen, Title: "AMQP", Key: model.AddressName},
		{Flag: "amqps", At: &c.ListenTLS, Title: "AMQP over TLS", Key: "amqps", Secured: true}},
		c.streamListeners(n), c.pluginListeners(n))
}

// Off turns all listeners off, and imports no definitions. Their users still replace guest in a new cluster, because a
// witness accepts logins over HTTP.
func (c *Settings) Off() {
	c.witnessDefinitions = cmp.Or(c.Definitions, c.witnessDefinitions)
	c.Listen, c.ListenTLS, c.Stream, c.StreamTLS, c.Definitions = protocol.Off, protocol.Off, protocol.Off, protocol.Off, ""
	for _, p := range c.pluginTable() {
		*p.at = protocol.Off
	}
}

// LoopbackUsers are those who may come from this machine only, under every protocol.
func (c *Settings) LoopbackUsers() []string {
	if len(c.Loopback) == 1 && c.Loopback[0] == "none" {
		return nil
	}
	return c.Loopback
}

// Serve opens AMQP's listeners. Without any its front end is there too: the node may lead queues,
// whose dead letters it routes.
func (c *Settings) Serve(h *protocol.Host) error {
	o, err := c.options()
	if err != nil {
		return err
	}
	a, s, err := c.front(h, o)
	if err != nil {
		return err
	}
	plain := socket.Options{Open: openByHeader(a), Handshake: o.amqp.Handshake, TakeMax: model.SendTimeout, Widen: true}
	secure := plain
	secure.TLS = h.ClientTLS
	return errors.Join(h.Open("amqp", c.Listen, plain), h.Open("amqps", c.ListenTLS, secure),
		c.serveStreams(h, s.streams, o.amqp), c.servePlugins(h, a.Broker, s, o))
}

// openByHeader serves AMQP 1.0 and AMQP 0-9-1 on one port. The latter also answers unknown protocol headers.
func openByHeader(a *amqp091.Front) func(socket.Wire) socket.Conn {
	return socket.ByHeader(wire.ProtocolHeaderSize, func(w socket.Wire, header []byte) socket.Conn {
		if amqp10.IsHeader(header) {
			return amqp10.Open(a.Broker, w)
		}
		return a.Open(w)
	})
}

// userRoutes are the parts of RabbitMQ's API with which trine user and the console manage users. A node without an
// AMQP listener serves them too, because Kafka and RocketMQ clients log in as the same users.
var userRoutes = []string{"/api/users", "/api/users/", "/api/permissions", "/api/permissions/", "/api/topic-permissions",
	"/api/topic-permissions/", "GET /api/vhosts", "GET /api/definitions"}

// disabled answers the other requests to RabbitMQ's API on such a node.
func disabled(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/api/trine/") {
		http.NotFound(w, r)
		return
	}
	httpjson.WriteProblem(w, http.StatusNotFound, core.NotExist,
		errors.New("AMQP is disabled on this node; send the request to another node"))
}

// services are the servers of the other protocols that the management API needs.
type services struct {
	streams *streamService
	mqtt    *mqtt.Server
}

// front makes the front end, with its HTTP API.
func (c *Settings) front(h *protocol.Host, parsed *options) (*amqp091.Front, *services, error) {
	o := parsed.amqp
	o.Limits = h.Limits
	o.Gate, o.LoginFrom, o.Log, o.Traffic = h.Gate, acl.From(c.LoginFrom), h.Log, h.Traffic
	o.ClusterID, o.Budget, o.Audit, o.Clock = h.ClusterID, h.Budget, h.HTTP.Events().Audit(), h.Clock
	a := amqp091.New(h.Core, o)
	h.Replicas.Add(replicas.Subject{Name: "classic queues", Source: a.View().ReplicaSource, Target: a.View().Target})
	h.Closing(a.Close)
	streams := newStreamService(h, a.Broker, o)
	s := &services{streams, startMQTT(h, a.Broker, parsed.mqtt)}
	h.Names(a.ClusterName)
	all := make([]management.Secured, len(h.Secured))
	for i, secured := range h.Secured {
		all[i] = management.Secured(secured)
		for _, l := range c.Listeners(&h.Node) {
			if *l.At == secured.At {
				all[i].Protocol = management.ListenerProtocol(l.Key)
			}
		}
	}
	transfers := startTransfers(h, a, c.LoopbackUsers())
	service := &operations.Service{Front: a, Log: h.Log, Transfers: transfers, Activity: h.Activity, HasBucket: h.Tier.Configured(), Autostart: c.Autostart}
	h.HTTP.Define(schema.Provider{Service: service})
	tools := management.New(a, management.Options{Dir: h.Data, TLS: all, Log: h.Log, Call: h.Call, Disk: h.Room, Short: memoryAlarm(h),
		Survey: h.HTTP.Survey, Operations: service, StreamAddress: streams.listenAddress, DisconnectUser: h.HTTP.DisconnectUser})
	h.HTTP.ListJobs(func(user string) []protocol.Job { return transfer.JobsOf(h.Core.Cluster(), a.View(), user) })
	h.Closing(tools.Close)
	h.Links.Register(links.RabbitMQ, &migration.Driver{Front: a, Operations: service, Transfers: transfers, Links: h.Links,
		Budget: h.Budget, Log: h.Log})
	if !slices.ContainsFunc(c.Listeners(&h.Node), func(l protocol.Listener) bool { return *l.At != protocol.Off }) {
		h.HTTP.Handle("GET /api/whoami", h.HTTP.WhoAmI())
		for _, pattern := range userRoutes {
			h.HTTP.Handle(pattern, tools)
		}
		h.HTTP.Handle("/api/", http.HandlerFunc(disabled))
	} else {
		live(h, a)
		expose(h, a, transfers, s, parsed.perObjectMetrics)
		h.HTTP.Handle("/api/", tools)
		h.HTTP.Operate(tools)
		h.HTTP.ServeBulk(h.Protocol, management.Bulk{Front: a})
	}
	return a, s, c.begin(h, service, o.First) // users apply to all protocols, so also without an AMQP listener
}

// live lets the limits of clients change.
func live(h *protocol.Host, a *amqp091.Front) {
	for _, name := range model.LiveSettings() {
		h.Live("settings."+name, func(now, next protocol.Settings) {
			to, from := now.(*Settings), next.(*Settings)
			if o, err := from.options(); err == nil { // it was checked
				a.SetLimits(o.amqp)
			}
			changed := maps.Clone(to.Settings)
			if changed == nil {
				changed = protocol.Borrowed{}
			}
			delete(changed, name)
			if v, ok := from.Settings[name]; ok {
				changed[name] = v
			}
			to.Settings = changed
		})
	}
}

// expose shows RabbitMQ's users what their boards ask for.
func expose(h *protocol.Host, a *amqp091.Front, transfers *transfer.Supervisor, s *services, perObject bool) {
	m := metrics.New(a, metrics.Options{Release: h.Release, Led: h.Led, Traffic: h.Traffic, Short: memoryAlarm(h),
		Cluster: h.ClusterID, Disk: h.Room, Transfers: transfers, StreamErrors: s.streams.Errors, MQTT: s.mqtt.Stats})
	h.ClusterID()  // generates the ID before the first request needs it
	if perObject { // as in RabbitMQ, the management port does not show names without a login
		h.HTTP.Expose("metrics port", m.PerObject)
		h.HTTP.Expose("HTTP port", m.Sums)
	} else {
		h.HTTP.Expose("/metrics", m.Sums)
	}
	h.HTTP.Expose("/metrics/per-object", m.PerObject)
	h.HTTP.Expose("/metrics/detailed", m.Detailed)
	h.HTTP.Expose("/metrics/memory-breakdown", m.Memory)
}

// memoryAlarm returns a function that reports whether publishers are blocked because this node is low on memory.
func memoryAlarm(h *protocol.Host) func() bool {
	return func() bool {
		return h.Budget.Short() ||
			slices.ContainsFunc(h.Core.Cluster().Nodes(), func(n core.NodeInfo) bool { return n.Self && len(n.Health.LargeStates) > 0 })
	}
}
