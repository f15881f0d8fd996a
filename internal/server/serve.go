package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/console"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/front/socket"
	"trine/internal/journal/vfs"
	"trine/internal/node"
	"trine/internal/protocol"
	"trine/internal/service/auditlog"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/tier"
	"trine/internal/standby"
	"trine/internal/util/panics"
)

// ServeCommand returns trine serve. The node reports release as its version to clients and to other nodes.
func ServeCommand(release string) *cobra.Command {
	var from source
	var temporary bool
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: "Run a node. By default, it forms a single-node cluster, stores its data in ./trine-data, and serves\n" +
			"RabbitMQ, MQTT, Kafka and RocketMQ clients on their standard ports on localhost. A listener with port 0\n" +
			"gets a free port, which the node logs and advertises.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if !temporary {
				return configureAndServe(&from, release, nil)
			}
			dir, err := newTemporaryDir()
			if err != nil {
				return err
			}
			defer dir.remove()
			if err := from.makeTemporary(dir); err != nil {
				return err
			}
			stopWithParent()
			return configureAndServe(&from, release, dir)
		},
	}
	from.flags(cmd)
	temporaryFlag(cmd, &temporary)
	return cmd
}

// configureAndServe reads the configuration and runs a node. temporary is nil without --temporary.
func configureAndServe(from *source, release string, temporary *temporaryDir) error {
	var ports portReservations
	defer ports.release()
	read := func() (config, error) {
		c, err := from.read()
		if err != nil {
			return c, err
		}
		c.unused = c.unusedSettings()
		if err = errors.Join(c.asWitness(), c.check()); err == nil {
			err = ports.assign(&c, c.nodeIDs())
		}
		return c, err
	}
	c, err := read()
	if err != nil {
		return err
	}
	ports.admitListeners()
	var onReady []func() error
	if temporary != nil {
		onReady = append(onReady, func() error { return printAddresses(temporary.path, c) })
	}
	return serve(c, read, release, onReady)
}

// serve runs a node until a signal or its own failure ends it. read reads the configuration again. The functions
// in onReady are called once, when the node first passes its readiness probe.
func serve(c config, read func() (config, error), release string, onReady []func() error) error {
	output := &logWriter{out: term.Stderr}
	defer output.flush(logFlushMax)
	log, level, err := newLog(c.LogLevel, output)
	if err != nil {
		return err
	}
	c.logAdopted(log)
	c.warnMisplacedVolume(log)
	c.warnUnused(log)
	c.logProxies(log)
	for name, like := range misspelled(os.Environ()) {
		log.Warn("ignoring unknown environment variable", "variable", name, "meant", like)
	}
	c.TLS.loaded = &[]reloader{}
	l := newLive(c, read, level, log)
	ctx := l.untilSignal()
	defer paceCollector()()
	if c.Pprof == "" {
		runtime.MemProfileRate = 0 // with large messages, almost every allocation would be sampled
	}
	l.manager.starting()
	if err := c.checkDataAccess(); err != nil {
		return l.ended(ctx, err, true)
	}
	if c.alone() {
		return l.ended(ctx, serveNames(ctx, &c, l, onReady), true)
	}
	// An invalid key file must be found before the node creates a cluster in its data directory.
	if _, err := oauth.New(c.OAuth, slog.New(slog.DiscardHandler)); err != nil {
		return l.ended(ctx, err, true)
	}
	chain, err := c.authChain()
	if err != nil {
		return l.ended(ctx, err, true)
	}
	c.warnFirstUser(log, &chain)
	tierOptions, err := c.tierOptions()
	if err != nil {
		return l.ended(ctx, err, true)
	}
	if c.AwaitPorts {
		confirm, err := c.awaitPorts(ctx, log)
		if err != nil {
			return l.ended(ctx, err, true)
		}
		onReady = append(onReady, confirm)
	}
	s := &server{config: c, release: release, log: log}
	return s.run(ctx, l, tierOptions, onReady)
}

// run starts the node, serves until ctx ends or the node fails, and stops it.
func (s *server) run(ctx context.Context, l *live, tierOptions tier.Options, onReady []func() error) error {
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s.fail = fail
	err := s.start(ctx, l, tierOptions)
	if err == nil {
		go s.announceReadiness(running, onReady) // ends with running
		l.await(running, s.node.Done(), s.node.Turn)
		err = s.node.Err()
		// Another node may have sent the error, so only its text identifies it.
		if err != nil && strings.Contains(err.Error(), core.RemovedDisk(core.NodeID(s.config.Node))) {
			s.admin.ReportRemoval()
		}
	}
	clean := s.end(err == nil, stopMax)
	if err == nil && ctx.Err() == nil {
		err = context.Cause(running)
	}
	return l.ended(ctx, err, clean)
}

// readyPoll is the time between two checks of a starting node.
const readyPoll = 10 * time.Millisecond

// announceReadiness waits until the node is ready, and then calls the functions in onReady.
func (s *server) announceReadiness(ctx context.Context, onReady []func() error) {
	if len(onReady) == 0 && !s.config.inImage {
		return
	}
	for wait := readyPoll; s.admin.Ready(ctx) != nil; wait = min(2*wait, time.Second) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
	if s.config.inImage {
		s.log.Info("Server startup complete") // Testcontainers' modules for RabbitMQ wait for this text
	}
	for _, f := range onReady {
		if err := f(); err != nil {
			s.fail(err)
		}
	}
}

func newLog(level string, output io.Writer) (*slog.Logger, *slog.LevelVar, error) {
	l := &slog.LevelVar{}
	if err := setLevel(l, level); err != nil {
		return nil, nil, err
	}
	log := slog.New(slog.NewTextHandler(output, &slog.HandlerOptions{Level: l}))
	slog.SetDefault(log)
	panics.Contain(os.Getenv("GOTRACEBACK") != "crash")
	return log, l, nil
}

func setLevel(l *slog.LevelVar, level string) error {
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return fmt.Errorf("invalid --log-level %q (use debug, info, warn or error)", level)
	}
	return nil
}

// server is a node with its front ends.
type server struct {
	config  config
	release string
	log     *slog.Logger
	node    *node.Node
	admin   *admin.Admin
	audit   *auditlog.Store // nil if the audit log is off
	http    []*http.Server
	pprof   *http.Server   // nil: not asked for
	budget  *socket.Budget // of clients' requests
	fail    func(error)    // stops the node with an error
	host    *protocol.Host // nil: no protocol is served yet

	seam        seam // the broker API of the front ends
	tier        *tier.Service
	tierRuntime *tier.SystemRuntime // nil: not started yet

	hashCost auth.HashCost // only tests set it
}

// startNode starts the node and waits until the cluster has taken it up. Where its data directory was
// put back from an older copy, it starts again: with a disk that the others fill.
func (s *server) startNode(ctx context.Context, c node.Config) error {
	if err := s.config.recordDefaults(); err != nil {
		return err
	}
	offset, err := followClockOffset(ctx, s.config.clockFile, s.log)
	if err != nil {
		return err
	}
	c.ClockOffset = offset
	for {
		n, err := node.Start(ctx, c)
		if err != nil {
			return err
		}
		s.node = n
		err = n.AwaitUpgrade(ctx)
		if err == nil {
			awaitMember(ctx, seam{n, n.Log()}, n.Done())
		}
		if !errors.Is(n.Err(), node.ErrForgot) {
			return err
		}
		n.Close()
	}
}

func (s *server) start(ctx context.Context, l *live, tierOptions tier.Options) error {
	c := &s.config
	if err := c.probe(); err != nil {
		return err
	}
	guard, err := c.guard(s.log)
	if err != nil {
		return err
	}
	forClients, err := c.TLS.clients(s.log)
	if err != nil {
		return err
	}
	if c.Pprof != "" {
		if s.pprof, err = servePprof(c.Pprof); err != nil {
			return err
		}
	}
	s.admin = admin.New(s.log)
	s.admin.Handle("/", console.Handler())
	files := limitFiles(s.log)
	if s.http, err = serveHTTP(c, s.admin, forClients, files.http, s.admin.Events(), s.log); err != nil {
		return err
	}
	if err := s.serveMetrics(files.http); err != nil {
		return err
	}
	peers, err := c.peers()
	if err != nil {
		return err
	}
	memory := l.limitMemory()
	disk, err := c.fileSystem(s.log)
	if err != nil {
		return err
	}
	s.budget = socket.NewBudget(memory.budget)
	memory.applyTo(s.budget)
	cfg := s.nodeConfig(guard)
	cfg.Journal.MemoryBytes, cfg.Options.TailsBytes, cfg.Options.StatesBytes = memory.process, memory.tails, memory.stateLimit(s.budget)
	cfg.FS, cfg.Peers, cfg.Journal.FilesMax, cfg.Account = disk, peers, files.idle, s.budget.Account()
	if err = s.startNode(ctx, cfg); err == nil {
		err = guard.keep(c.Data)
	}
	if err != nil {
		return err
	}
	diskRoom(c.Data) // so that there is a value to report if the disk hangs later
	s.exposeNodeMetrics()
	if err := s.node.Err(); err != nil {
		return err
	}
	s.budget.Count(s.node.Memory)
	s.connectAccount()
	s.budget.Limit(files.clients)
	l.limits(s.budget)
	s.startTier(tierOptions)
	if err := s.startAudit(); err != nil {
		return err
	}
	if err := s.serveProtocols(l, &memory, forClients); err != nil {
		return err
	}
	s.startAdmin()
	s.serveBackups()
	s.runLinks()
	s.serveInternalAPIs()
	c.logServing(s.log)
	return nil
}

// serveInternalAPIs answers the other nodes, and the load balancer on this machine.
func (s *server) serveInternalAPIs() {
	s.http = append(s.http, serveNodes(s.node.Queries(), s.admin.ForNodes(), s.log))
	s.serveBalancer()
}

// startAdmin connects the HTTP API to the running node.
func (s *server) startAdmin() {
	dir := s.config.Data
	s.admin.Disk(func() (total, free int64) { return diskRoom(dir) })
	s.admin.SetTier(s.tier.Status)
	if loaded := s.config.TLS.loaded; loaded != nil {
		files := *loaded // all listeners are open by now
		s.admin.SetCertificates(func() []health.Certificate { return certificatesInUse(files) })
	}
	s.admin.SetEventLoops(s.node.EventLoops())
	s.admin.SaveHistory(filepath.Join(dir, "history"))
	s.admin.SetLoopCheck(s.node.Turn)
	s.admin.SetScanner(s.node)
	s.admin.SetConnected(s.node.Connected)
	s.admin.Begin(s.seam, s.host.Gate, s.node.Call)
}

// nodeConfig returns the node's configuration, except for its disk, its peers and its resource limits.
func (s *server) nodeConfig(g guard) node.Config {
	c := &s.config
	return node.Config{Node: core.NodeID(c.Node), Witness: c.witness(), Dir: c.Data, Listen: c.Listen,
		Advertise: c.linkAddress(), Rack: c.Rack, Release: s.release, Addresses: c.addresses(), Log: s.log,
		ServerTLS: g.server, ClientTLS: g.client, Roots: g.roots, PlainToo: g.plain, NoCluster: g.noCluster,
		SharedSecret: g.fresh != "" || c.TLS.CA != "", ClientTraffic: socket.TotalTraffic,
		EventLoops: c.eventLoops(runtime.GOMAXPROCS(0)), NoPlaceholder: !c.SchedulerPlaceholder,
		Options: shard.Options{Return: c.returns(), Replaceable: c.replaceable(), PauseKey: standby.StateKey,
			PostponeRaiseKey: standby.VersionKey, ConsumerState: interop.IsConsumerState}}
}

// fileSystem returns a disk with the faults that a drill has requested. Without any it returns nil,
// which selects the node's own, faster file system.
func (c *config) fileSystem(log *slog.Logger) (vfs.FS, error) {
	if !c.volatile && c.faultFile == "" {
		return nil, nil
	}
	disk := vfs.OSFS()
	if c.volatile {
		log.Warn("volatile writes are enabled; use them only for drills")
		disk = vfs.VolatileFS(disk)
	}
	if c.faultFile == "" {
		return disk, nil
	}
	log.Warn("disk fault injection is enabled; use it only for drills", "file", c.faultFile)
	return vfs.ControlledFS(disk, c.faultFile)
}

// logServing logs the node's listeners and the URL of its console.
func (c *config) logServing(log *slog.Logger) {
	attrs := append([]any{"node", c.Node}, c.listenerAttrs()...)
	if url := admin.URL(c.addresses()); url != "" {
		attrs = append(attrs, "console", strings.Replace(url, "://:", "://localhost:", 1))
	}
	log.Info("serving", attrs...)
}

// listenerAttrs returns the flag and the address of each listener, as log attributes.
func (c *config) listenerAttrs() (attrs []any) {
	for _, l := range c.places() {
		if !l.Optional { // it may have found its port taken
			attrs = append(attrs, l.Flag, *l.At)
		}
	}
	for _, l := range c.chosen {
		if name, address := l[0], l[1]; !slices.Contains(attrs, any(name)) {
			attrs = append(attrs, name, address)
		}
	}
	return attrs
}

// serveHTTP opens the HTTP listeners, plain and over TLS. It gives those that are open also
// where one fails.
func serveHTTP(c *config, answers http.Handler, forClients *tls.Config, conns int, refusals *events.Events, log *slog.Logger) (
	open []*http.Server, err error) {
	places := &visitors{max: conns}
	if h := serveProbeSocket(answers, log); h != nil {
		open = append(open, h)
	}
	for _, one := range []struct {
		flag, at string
		tls      *tls.Config
	}{{"http", c.HTTP.Listen, nil}, {"https", c.HTTP.ListenTLS, forClients}} {
		if one.at == off {
			continue
		}
		l, err := listen(one.flag, one.at, log)
		if err != nil {
			return open, err
		}
		if one.flag == "http" {
			l = c.addLocalConsole(l, log)
		}
		h := newHTTPServer(withPathPrefix(c.HTTP.PathPrefix, answers), APIHeaderBytes, places, log)
		l = c.proxies().AcceptProxies(h, l, refusals, auth.HTTPName, "/livez", "/readyz")
		h.TLSConfig = one.tls.Clone() // net/http modifies it, and the protocols use it too
		open = append(open, h)
		if one.tls == nil {
			go h.Serve(l) // ends with endHTTP
		} else {
			go h.ServeTLS(l, "", "") // likewise
		}
	}
	return open, nil
}

// linkAddress is where other nodes call this one.
func (c *config) linkAddress() string {
	host, port, err := net.SplitHostPort(c.Listen)
	if err != nil || port == "0" {
		return ""
	}
	if c.Advertise != "" {
		host = c.Advertise
	} else if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if host, err = os.Hostname(); err != nil {
			return ""
		}
	}
	return net.JoinHostPort(host, port)
}

// connectAccount lets the memory account observe the node.
func (s *server) connectAccount() {
	s.budget.Account().ObserveState(s.node.StateBytes)
}
