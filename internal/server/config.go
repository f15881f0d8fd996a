package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/node"
	"trine/internal/protocol"
	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/server/configimport"
	"trine/internal/service/auth/oauth"
	"trine/internal/util/outbound"
	"trine/internal/util/textfile"
)

// config is what a node is told, by a TOML file and by flags, which win.
type config struct {
	Roles     []string `toml:"roles"` // node; or witness, or nameserver alone
	Node      int      `toml:"node"`
	Data      string   `toml:"data"`
	Bind      string   `toml:"bind"`      // the host of listeners that have none
	Listen    string   `toml:"listen"`    // for the other nodes
	Advertise string   `toml:"advertise"` // the host that others are told
	Peers     []string `toml:"peers"`     // "2=host:port", of the other nodes
	Rack      string   `toml:"rack"`
	LogLevel  string   `toml:"log-level"`
	Pprof     string   `toml:"pprof"` // loopback address for profiles; none if empty
	MemoryMax string   `toml:"memory-max"`

	Replicas        int `toml:"replicas"`         // 0: not set
	InitialReplicas int `toml:"initial-replicas"` // likewise

	EventLoops int `toml:"event-loops"` // 0: by the number of cores

	SchedulerPlaceholder bool `toml:"scheduler-placeholder"` // see package rawsys

	AnonymousFrom []string `toml:"anonymous-from"` // where clients of Kafka and RocketMQ need no name

	LoadBalancer      string   `toml:"load-balancer"`       // the host that all nodes share
	ProxyProtocolFrom []string `toml:"proxy-protocol-from"` // networks of trusted load balancers

	AwaitPorts bool `toml:"await-ports"` // see publishedports.go

	SecretFile     string `toml:"secret-file"`     // by which the nodes know each other
	SecretOptional bool   `toml:"secret-optional"` // nodes without it may join

	PreviousSecretFile string `toml:"previous-secret-file"` // also accepted during a rotation

	IgnoreVariables []string `toml:"ignore-variables"` // of other brokers' images, which would stop the start

	HTTP httpConfig `toml:"http"`
	TLS  tlsConfig  `toml:"tls"`
	Tier tierConfig `toml:"tier"`

	Audit auditConfig `toml:"audit"`

	OAuth    oauth.Settings    `toml:"oauth"`
	Outbound outbound.Settings `toml:"outbound"`

	protocols []protocol.Settings // in the order of protocols; in the file each has a table of its own

	adopted      []*configimport.Line // what became of the variables of other brokers' images
	bound        map[string]bool      // keys of the addresses whose host comes from Bind
	chosen       [][2]string          // the name and the address of each listener whose port was 0
	published    map[string]string    // the result of AwaitPorts; see protocol.Node.Published
	inImage      bool                 // the node runs in Trine's container image
	unused       []string             // keys of settings without an effect in this role
	oauthRemarks []*configimport.Line // OAuth settings of other brokers that have no effect, or a different one
	emptyFile    bool                 // the configuration file contains no settings
	volatile     bool                 // the drill's: what is not flushed is lost with the process
	faultFile    string               // for drills: the file that stalls or slows the disk
	clockFile    string               // for drills: the file that steps the clock
}

// The roles that a process may have.
const (
	roleNode       = "node"       // a member of a cluster, with all protocols: a NameServer too
	roleNameServer = "nameserver" // without the other: a NameServer that shares nothing with anybody
)

// alone says that a process is a NameServer and nothing else.
func (c *config) alone() bool { return !slices.Contains(c.Roles, roleNode) && !c.witness() }

type httpConfig struct {
	Listen    string `toml:"listen"`
	ListenTLS string `toml:"listen-tls"`
	Metrics   string `toml:"metrics"`          // for Prometheus alone
	Kafka     string `toml:"metrics-kafka"`    // in place of kafka_exporter
	RocketMQ  string `toml:"metrics-rocketmq"` // in place of rocketmq-exporter

	AnonymousMetrics bool   `toml:"metrics-anonymous"`
	PathPrefix       string `toml:"path-prefix"`
}

// The standard ports of a node. Protocols have theirs.
const (
	portPeers = 7400
	portHTTP  = 15672
)

// preset gives the configuration of a node that is told nothing: all protocols on their
// standard ports, on both loopback addresses, and other nodes on one.
func preset() config {
	c := standard(localhost, 0)
	c.Listen = net.JoinHostPort(loopback4, strconv.Itoa(portPeers))
	return c
}

// standard gives the configuration of a node with all its listeners on one host, so far
// above the standard ports.
func standard(host string, shift int) config {
	at := func(port int) string { return net.JoinHostPort(host, strconv.Itoa(port+shift)) }
	c := config{Roles: []string{roleNode}, Node: 1, Data: "trine-data", Listen: at(portPeers), LogLevel: "info",
		MemoryMax:     memoryShare,
		OAuth:         oauth.DefaultSettings(),
		Outbound:      outbound.DefaultSettings(),
		Tier:          defaultTierConfig(),
		AnonymousFrom: []string{"127.0.0.0/8", "::1/128"},
		HTTP:          httpConfig{Listen: at(portHTTP), ListenTLS: off, Metrics: off, Kafka: off, RocketMQ: off}}
	c.SchedulerPlaceholder, c.Audit = true, defaultAuditConfig()
	for _, p := range protocol.All() {
		c.protocols = append(c.protocols, p.Settings(at))
	}
	return c
}

// flags lets f change c.
func (c *config) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&c.Roles, "roles", c.Roles, "role of this process: node, witness (votes but stores no messages) "+
		"or nameserver (a standalone RocketMQ NameServer)")
	f.IntVar(&c.Node, "node", c.Node, "node ID: a positive number that is unique in the cluster")
	f.StringVar(&c.Data, "data", c.Data, "data directory")
	f.StringVar(&c.Bind, "bind", c.Bind, "host of all enabled listeners that have no address, or only a port such as :5671, "+
		"including --listen; it grants no access (default: localhost)")
	f.StringVar(&c.Listen, "listen", c.Listen, "listen address (host:port) for connections from other nodes")
	f.StringVar(&c.Advertise, "advertise", c.Advertise,
		"host name or IP address advertised to clients and other nodes (default: the address connected to, or the listen address)")
	f.StringSliceVar(&c.Peers, "peers", c.Peers, "IDs and addresses of the other nodes, such as 2=host:port,3=host:port")
	f.IntVar(&c.Replicas, "replicas", c.Replicas, replicasFlagHelp)
	f.IntVar(&c.InitialReplicas, "initial-replicas", c.InitialReplicas, initialReplicasFlagHelp)
	f.StringVar(&c.SecretFile, "secret-file", c.SecretFile,
		"file with the cluster secret, which authenticates nodes to each other (see trine secret)")
	f.StringVar(&c.PreviousSecretFile, "previous-secret-file", c.PreviousSecretFile,
		"file with the previous cluster secret, which is also accepted during a rotation")
	f.BoolVar(&c.SecretOptional, "secret-optional", c.SecretOptional,
		"also accept nodes without the secret; use it only while adding a secret to a running cluster")
	f.StringVar(&c.Rack, "rack", c.Rack, "failure zone of this node; replicas and voters are spread across zones")
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "log level: debug, info, warn or error")
	f.StringVar(&c.Pprof, "pprof", c.Pprof, "loopback address (host:port) for Go's pprof profiler (default: disabled)")
	c.memoryFlag(f)
	c.eventLoopsFlag(f)
	f.BoolVar(&c.SchedulerPlaceholder, "scheduler-placeholder", c.SchedulerPlaceholder,
		"save CPU time on small, frequent disk operations by keeping a processor of the Go scheduler occupied; "+
			"turn it off only to diagnose latency")
	f.StringSliceVar(&c.AnonymousFrom, "anonymous-from", c.AnonymousFrom,
		"networks (CIDR) from which Kafka and RocketMQ clients may connect without authentication; none; "+
			"or "+likeGuest+" for wherever and as long as guest:guest can log in")
	f.StringVar(&c.LoadBalancer, "load-balancer", c.LoadBalancer,
		"host name or IP address of a load balancer to advertise to Kafka, RocketMQ and stream clients (see trine config haproxy)")
	f.StringSliceVar(&c.ProxyProtocolFrom, "proxy-protocol-from", c.ProxyProtocolFrom,
		"networks (CIDR) of load balancers that must send a PROXY protocol header on all client listeners (default: none)")
	f.BoolVar(&c.AwaitPorts, "await-ports", c.AwaitPorts,
		"wait at startup until trine node advertise has set the published ports; for containers with randomly mapped ports")
	f.StringSliceVar(&c.IgnoreVariables, "ignore-variables", c.IgnoreVariables,
		"unsupported environment variables and files of other brokers' container images to ignore at startup; * matches any characters")
	for _, p := range c.protocols {
		p.Flags(f)
	}
	f.StringVar(&c.HTTP.Listen, "http", c.HTTP.Listen, "listen address (host:port) for the console, HTTP API, health checks and metrics, or off")
	f.StringVar(&c.HTTP.ListenTLS, "https", c.HTTP.ListenTLS,
		"listen address for the console and HTTP API over TLS (conventionally port 15671), or off")
	f.StringVar(&c.HTTP.PathPrefix, "http-path-prefix", c.HTTP.PathPrefix, "further path below which the console and HTTP API are served, such as /rabbitmq")
	f.StringVar(&c.HTTP.Metrics, "metrics", c.HTTP.Metrics,
		"listen address for Prometheus metrics (conventionally port 15692), or off")
	f.BoolVar(&c.HTTP.AnonymousMetrics, "metrics-anonymous", c.HTTP.AnonymousMetrics,
		"let every client of the metrics ports read the paths with names of queues, topics and groups without a login")
	f.StringVar(&c.HTTP.Kafka, "metrics-kafka", c.HTTP.Kafka,
		"listen address for kafka_exporter-compatible metrics without authentication (conventionally port 9308), or off")
	f.StringVar(&c.HTTP.RocketMQ, "metrics-rocketmq", c.HTTP.RocketMQ,
		"listen address for rocketmq-exporter-compatible metrics without authentication (conventionally port 5557), or off")
	c.tlsFlags(f)
	c.OAuth.Flags(f)
	c.Outbound.Flags(f)
	c.Tier.flags(f)
	c.Audit.flags(f)
	f.BoolVar(&c.volatile, "unsafe-volatile-writes", c.volatile,
		"keep writes in memory until they are flushed, so that killing the process simulates a power failure")
	_ = f.MarkHidden("unsafe-volatile-writes") // it is there
	f.StringVar(&c.faultFile, "unsafe-disk-faults", c.faultFile, "control file for injecting disk stalls and delays")
	_ = f.MarkHidden("unsafe-disk-faults") // defined above
	f.StringVar(&c.clockFile, "unsafe-clock-offset", c.clockFile, "control file with a duration to add to the system clock")
	_ = f.MarkHidden("unsafe-clock-offset") // defined above
}

func (c *config) tlsFlags(f *pflag.FlagSet) {
	f.StringVar(&c.TLS.Cert, "tls-cert", c.TLS.Cert,
		"certificate file (PEM) for --amqps, --kafka-tls, --https and the RocketMQ ports; with --tls-ca, also used between nodes")
	f.StringVar(&c.TLS.Key, "tls-key", c.TLS.Key, "private key file (PEM) for --tls-cert")
	f.StringVar(&c.TLS.CA, "tls-ca", c.TLS.CA,
		"CA file (PEM) for verifying other nodes; without it, nodes use TLS based on the cluster secret, if they have one")
	f.StringVar(&c.TLS.ClientsCA, "tls-clients-ca", c.TLS.ClientsCA,
		"CA file (PEM) for verifying client certificates; enables authentication by certificate")
	f.BoolVar(&c.TLS.RequireClientCert, "tls-require-client-cert", c.TLS.RequireClientCert,
		"reject TLS clients without a certificate signed by --tls-clients-ca")
	f.StringVar(&c.TLS.MinVersion, "tls-min-version", c.TLS.MinVersion, "minimum TLS version for clients: 1.2 or 1.3 (default: 1.2)")
}

// load reads the file, the environment and the given flags into c, in that order. An empty name skips the file.
func (c *config) load(name string, given *pflag.FlagSet) (err error) {
	var text []byte
	if name != "" {
		if text, err = textfile.ReadSyntax(name, textfile.SmallMax, textfile.TOML); err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}
	}
	ignore := c.IgnoreVariables
	read := func(fresh config) (config, error) {
		var err error
		if name != "" {
			err = fresh.applyFile(name, text, ignore)
		}
		err = errors.Join(err, fresh.environment(os.Environ()), fresh.applyFlags(given))
		return fresh, err
	}
	loaded, err := read(preset())
	if err == nil {
		err = loaded.applyBind(read)
	}
	if err == nil {
		*c = loaded
	}
	return err
}

// applyFile applies a configuration file, and in the container image the settings for other brokers' images, except
// for those in ignore.
func (c *config) applyFile(name string, text []byte, ignore []string) error {
	readFile := func() error { return c.decodeFile(name, text) }
	if err := readFile(); err != nil {
		return err
	}
	container := configimport.Container{Environment: os.Environ(), Root: "/", Ignore: ignore}
	if len(container.Ignore) == 0 { // neither a flag nor a variable overrides the file
		container.Ignore = c.IgnoreVariables
	}
	return c.adoptImages(container, readFile)
}

// applyFlags applies the flags that were set on the command line.
func (c *config) applyFlags(given *pflag.FlagSet) (err error) {
	again := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(again)
	given.Visit(func(f *pflag.Flag) {
		to := again.Lookup(f.Name)
		if to == nil || err != nil {
			return
		}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			err = to.Value.(pflag.SliceValue).Replace(slices.Clone(list.GetSlice()))
			return
		}
		err = to.Value.Set(f.Value.String())
	})
	return err
}

// peers gives the other nodes' addresses.
func (c *config) peers() (map[core.NodeID]string, error) {
	if len(c.Peers) == 0 {
		return nil, nil
	}
	all := map[core.NodeID]string{}
	for _, p := range c.Peers {
		id, address, ok := strings.Cut(strings.TrimSpace(p), "=")
		n, err := strconv.Atoi(id)
		if !ok || err != nil || n < 1 {
			return nil, fmt.Errorf("invalid peer %q in --peers: expected ID=HOST:PORT", p)
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			return nil, fmt.Errorf("invalid peer %q in --peers: %w", p, err)
		}
		if _, twice := all[core.NodeID(n)]; twice {
			return nil, fmt.Errorf("node %d is listed twice in --peers", n)
		}
		if n != c.Node {
			all[core.NodeID(n)] = address
		}
	}
	return all, nil
}

// likeGuest is the value of --anonymous-from that admits anonymous clients only while guest:guest can log in.
const likeGuest = "like-guest"

var allNetworks = []string{"0.0.0.0/0", "::/0"}

func (c *config) anonymousLikeGuest() bool { return slices.Equal(c.AnonymousFrom, []string{likeGuest}) }

// anonymousFrom gives the networks from where no name is needed.
func (c *config) anonymousFrom() ([]netip.Prefix, error) {
	if c.anonymousLikeGuest() {
		return parseNetworks("anonymous-from", allNetworks)
	}
	return parseNetworks("anonymous-from", c.AnonymousFrom)
}

func (c *config) checkRoles() error {
	for _, r := range c.Roles {
		if r != roleNode && r != roleNameServer && r != roleWitness {
			return fmt.Errorf("invalid --roles %q (use %s, %s or %s)", r, roleNode, roleWitness, roleNameServer)
		}
	}
	if len(c.Roles) == 0 {
		return fmt.Errorf("--roles must not be empty (use %s, %s or %s)", roleNode, roleWitness, roleNameServer)
	}
	return nil
}

// check refuses what cannot work, before anything is touched.
func (c *config) check() error {
	if err := errors.Join(c.checkAdopted(), c.checkVolumes(), checkPathPrefix(c.HTTP.PathPrefix)); err != nil {
		return err
	}
	if c.Node < 1 || c.Node > 1<<20 {
		return fmt.Errorf("invalid --node %d: must be between 1 and %d", c.Node, 1<<20)
	}
	if err := c.checkRoles(); err != nil {
		return err
	}
	if c.Data == "" {
		return errors.New("--data must not be empty: specify a data directory")
	}
	if err := setLevel(&slog.LevelVar{}, c.LogLevel); err != nil {
		return err
	}
	if err := cmp.Or(c.checkEventLoops(), checkReplicas("replicas", c.Replicas), checkReplicas("initial-replicas", c.InitialReplicas)); err != nil {
		return err
	}
	if _, err := c.memoryMax(); err != nil {
		return err
	}
	for _, l := range c.listeners() {
		if _, _, err := net.SplitHostPort(*l.At); err != nil && *l.At != off {
			return fmt.Errorf("invalid --%s %q: %w", l.Flag, *l.At, err)
		}
	}
	if c.Listen == off {
		return errors.New("--listen cannot be off: other nodes need this port, including nodes that join later")
	}
	if err := c.checkProtocols(); err != nil {
		return err
	}
	if err := c.checkMetrics(); err != nil {
		return err
	}
	if c.TLS.CA != "" && (c.SecretFile != "" || c.PreviousSecretFile != "" || c.SecretOptional) {
		return errors.New("--secret-file, --previous-secret-file and --secret-optional cannot be used with --tls-ca: " +
			"nodes then authenticate with certificates instead of the secret")
	}
	if err := c.TLS.check(slices.ContainsFunc(c.listeners(), func(l protocol.Listener) bool { return l.Secured && *l.At != off })); err != nil {
		return err
	}
	if _, err := c.anonymousFrom(); err != nil {
		return err
	}
	if err := cmp.Or(c.checkProxies(), c.checkLoadBalancer()); err != nil {
		return err
	}
	if err := c.OAuth.Check(); err != nil {
		return err
	}
	if _, err := c.Outbound.Policy(term.ParseSize); err != nil {
		return err
	}
	if _, err := c.Tier.options(); err != nil {
		return err
	}
	_, err := c.peers()
	return cmp.Or(err, c.Audit.check(), c.checkFirstUser())
}

// checkFirstUser refuses to create an administrator with the default password under another name. A node that already
// belongs to a cluster starts, and leaves the cluster's users unchanged.
func (c *config) checkFirstUser() error {
	user := of[*amqp.Settings](c).UserWithoutPassword()
	if user == "" || c.alone() || c.witness() || node.Formed(c.Data) {
		return nil
	}
	return fmt.Errorf("default_user %q has no password: set --default-pass-file or default_pass "+
		"(in a container, RABBITMQ_DEFAULT_PASS or RABBITMQ_PASSWORD)", user)
}
