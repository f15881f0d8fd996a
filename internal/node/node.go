package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/recovery"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
	"trine/internal/node/diskmon"
	"trine/internal/node/fanout"
	mem "trine/internal/util/memory"
	"trine/internal/util/uptime"
)

// Config is what a node starts with.
type Config struct {
	Node      core.NodeID
	Dir       string
	FS        vfs.FS // nil: the machine's
	Journal   journal.Options
	Listen    string                 // host:port for the other nodes
	Advertise string                 // where they call it; "": as Listen, with the port that was got
	Peers     map[core.NodeID]string // the nodes named beside it; empty: it forms a cluster alone
	Witness   bool                   // it votes, and keeps no messages
	Rack      string
	Release   string            // of this program, told to every node
	Addresses map[string]string // of its front ends, told to every node
	Options   shard.Options
	Log       *slog.Logger
	ServerTLS *tls.Config // nil: plain connections between nodes
	ClientTLS *tls.Config
	Roots     func() *x509.CertPool // nil: as ClientTLS says
	PlainToo  bool                  // nodes that speak no TLS are taken and called, too
	NoCluster error                 // why this node must not form a new cluster; nil: it may

	// SharedSecret reports whether the node was given its credentials, so that an existing cluster may have them too.
	SharedSecret bool

	// Account is the memory account of the process. If it is nil, every reservation is granted.
	Account *mem.Account

	// EventLoops is how many event loops and unsynced writers share the node's streams, up to
	// EventLoopsMax. 0 means 1. It may differ between nodes, and change with every start.
	EventLoops int

	// NoPlaceholder turns off the scheduler placeholder of package rawsys.
	NoPlaceholder bool

	// ClockOffset, if not nil, returns the milliseconds that a drill adds to the system clock.
	ClockOffset func() core.Stamp

	// ClientTraffic, if not nil, returns the bytes of the front ends' connections.
	ClientTraffic func() core.ClientTraffic

	// Tests replace the shard, the disk, the network and the name server.
	network  network
	lookup   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	newShard func(shard.Config) (shards, error)
	openDisk func() (disk, *core.DiskReport, error)

	handshakeTimeout time.Duration // replaces the default in tests that count connections
}

// disk is a journal.
type disk interface {
	store
	Bind(cluster uint64, node core.NodeID) error
	Clean(now core.Stamp, budget int64) error
	EnforceOverdue(now core.Stamp) error
	MarkRegistered() error // the cluster knows how its runs ended
	BeginRun() (core.DiskRuns, error)
	ReplaceDiskID(as core.DiskID) error
	Mark(version int) error // what a version of the cluster brought may be stored from then on
	NearlyFull() bool       // little more than the reserve is free
	Stats() journal.Stats
	Damage(s core.StreamID) string
	DamagedStreams() []core.StreamID
	BytesFrom(s core.StreamID, from core.Offset) (estimate, atLeast int64)
	Usage(s core.StreamID) core.DiskUsage
	Close() error
}

// Node is one run of a node. Close ends it and every goroutine that it started.
type Node struct {
	cfg  Config
	log  *slog.Logger
	self core.Peer

	diskVersion int // the format version of the data directory when it was opened

	disk     disk
	monitor  *diskmon.Monitor
	listener net.Listener
	resolver *resolver
	timeout  atomic.Int64 // see failureTimeout
	began    time.Time
	clocks   clocks

	coming atomic.Int32 // goroutines between Work.Begin and Work.End
	after  afterwards
	done   atomic.Int64 // requests of clients and turns of the loop
	memory memory

	greeting   atomic.Int32 // callers that have not said who they are
	pathChecks atomic.Int32 // in progress
	refusals   repeats      // of calls, as the log has them
	oversized  repeats      // messages that were too large for a peer
	queries    *queries
	view       *view
	forwards   handlers[forwarder]
	answers    handlers[answerer]
	peers      *peers
	disks      *disks
	loads      *loads
	fanouts    *fanout.Window
	loops      *loops

	cluster     atomic.Uint64                    // 0: none yet
	bornVersion atomic.Int64                     // found.born
	survived    atomic.Pointer[recovery.File]    // its last recovery; nil: none
	has         atomic.Pointer[[]byte]           // what its disk has, for other survivors: while it waits for them
	claimant    atomic.Pointer[core.NodeAddress] // see claim.go
	linked      atomic.Bool                      // some peer accepted this run
	runs        atomic.Pointer[core.DiskRuns]    // of its disk, as that knows them
	running     sync.Mutex                       // held while the disk begins a run
	forgetting  sync.Once
	mark        atomic.Int64 // the version that the disk must bear before the next write
	ctx         context.Context
	cancel      context.CancelFunc
	stop        chan struct{} // closed when the node stops

	mu    sync.Mutex
	found found
	err   error // why it stopped

	acceptWait sync.WaitGroup // the listener and the handshakes
	diskWait   sync.WaitGroup // roads, loaders and the cleaner
	loopDone   chan struct{}  // closed at the loop's end; nil before it runs
	closing    sync.Once
}

// Start opens the disk, listens, finds or forms the cluster, and starts the loop.
// It returns once the node serves, which may need the other nodes: ctx gives up.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if cfg.Node <= 0 {
		return nil, &core.Error{Op: "start node", Kind: core.Invalid, Detail: "node ID must be at least 1"}
	}
	n := newNode(cfg)
	report, err := n.open()
	if err == nil {
		err = n.checkClaimed()
	}
	if err == nil {
		err = n.listen()
	}
	if err == nil {
		err = n.begin(ctx, report)
	}
	if err != nil {
		n.fail(err)
		n.Close()
		return nil, err
	}
	return n, nil
}

// newNode returns a node that has no disk, listener or goroutines yet.
func newNode(cfg Config) *Node {
	cfg.EventLoops = min(max(cfg.EventLoops, 1), EventLoopsMax)
	cfg.ServerTLS, cfg.ClientTLS = withFullRecords(cfg.ServerTLS), withFullRecords(cfg.ClientTLS)
	n := &Node{cfg: cfg, log: cfg.Log, began: uptime.Now(), view: newView(), stop: make(chan struct{})}
	n.fanouts = n.newFanoutWindow()
	n.clocks.machine, n.clocks.unsaved = uptime.NewClock(), make(chan *clustertime.Saved, 1)
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	if cfg.network == nil {
		n.cfg.network = tcpNetwork{}
	}
	n.monitorDisk()
	n.loops = newLoops(n, cfg.EventLoops)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.resolver = &resolver{ctx: n.ctx, log: n.log, network: n.cfg.network, lookup: cfg.lookup, hosts: map[string]*resolvedHost{}}
	if cfg.lookup == nil {
		n.resolver.lookup = net.DefaultResolver.LookupNetIP
	}
	n.peers = &peers{n: n, all: map[core.NodeID]*peer{}}
	n.view.watchDocuments(documentWatcher{core.FailureTimeoutKey, n.followTimeout})
	n.queries = &queries{n: n, conns: make(chan net.Conn), closed: make(chan struct{})}
	return n
}

// open opens the disk and names this run.
func (n *Node) open() (*core.DiskReport, error) {
	open := n.cfg.openDisk
	if open == nil {
		open = n.openJournal
	}
	d, report, err := open()
	if err != nil {
		return nil, err
	}
	n.disk, n.diskVersion = d, report.Version
	n.runs.Store(&report.Runs)
	n.self = core.Peer{Node: n.cfg.Node, Disk: report.Disk, Incarnation: core.Incarnation(drawID())}
	if err := errors.Join(checkOwner(n.cfg.Dir, report, n.cfg.Node), n.checkRole(report)); err != nil {
		return nil, err
	}
	n.disks, n.loads = newDisks(n, d), newLoads(n, d)
	return report, nil
}

// reopen opens the disk again, which the meeting of survivors has changed.
func (n *Node) reopen() (*core.DiskReport, error) {
	if err := n.disk.Close(); err != nil {
		return nil, err
	}
	d, report, err := n.openJournal()
	if err != nil {
		return nil, err
	}
	n.disk, n.disks, n.loads = d, newDisks(n, d), newLoads(n, d)
	n.runs.Store(&report.Runs)
	return report, nil
}

func (n *Node) listen() error {
	l, err := n.cfg.network.listen(n.cfg.Listen)
	if errors.Is(err, syscall.EADDRINUSE) {
		return &core.Error{Op: "listen for peers", Name: n.cfg.Listen, Kind: core.Exist,
			Detail: "address is in use; check whether this node is already running, or choose another with --listen"}
	}
	if err != nil {
		return &core.Error{Op: "listen for peers", Name: n.cfg.Listen, Kind: core.Invalid, Err: err}
	}
	n.listener = l
	if n.cfg.Advertise == "" {
		n.cfg.Advertise = l.Addr().String()
	}
	n.acceptWait.Add(1)
	go n.accept() // Close waits
	return nil
}

// begin joins or forms the cluster, binds the disk to it, and starts the loop.
func (n *Node) begin(ctx context.Context, report *core.DiskReport) error {
	again, err := n.meet(ctx)
	if again && err == nil {
		report, err = n.reopen()
	}
	if err != nil {
		return err
	}
	f := n.recall(report)
	if report.Anew {
		if err := n.awaitEnd(ctx); err != nil {
			return err
		}
	}
	if f.cluster == 0 {
		if f, err = n.join(ctx); err != nil {
			return err
		}
		if err := errors.Join(n.markWitness(), writeVoters(n.cfg.FS, n.cfg.Dir, f)); err != nil {
			return err
		}
		if err := n.disk.Bind(f.cluster, n.self.Node); err != nil {
			return fmt.Errorf("join cluster: %w", err)
		}
		if err := n.disk.Mark(f.born); err != nil {
			return err
		}
	}
	n.mu.Lock()
	n.found = f
	n.mu.Unlock()
	addresses := map[string]string{LinkAddress: n.cfg.Advertise}
	for name, a := range n.cfg.Addresses {
		addresses[name] = a
	}
	start := n.cfg.newShard
	if start == nil {
		start = newShards
	}
	s, err := start(shard.Config{Self: n.self, Witness: n.cfg.Witness, Rack: n.cfg.Rack, Release: n.cfg.Release, Addresses: addresses,
		Peers: n.namedPeers(), Cluster: f.cluster, Voters: f.voters, Born: f.born, Disk: *report, Clock: n.clockConfig(),
		Seed: drawID(), Shards: len(n.loops.data), Options: n.cfg.Options, Usage: n.disk.Usage,
		ReadMemory: newReadMemory(n.cfg.Account, n.loops)})
	if err != nil {
		return err
	}
	n.log.Info("starting node", "node", n.self.Node, "disk", fmt.Sprintf("%016x", uint64(n.self.Disk)),
		"cluster", fmt.Sprintf("%016x", f.cluster), "streams", len(report.Streams), "clean", report.Clean,
		"event_loops", n.cfg.EventLoops)
	n.complain(report)
	report.Streams = nil // n.runs points into the report, which would keep the recovered tails in memory
	n.run(f, s)
	return nil
}

// complain tells the operator what the disk was found to lack, with file and offset.
func (n *Node) complain(report *core.DiskReport) {
	for _, d := range report.Damage {
		if journal.IsTornWrite(d) {
			n.log.Warn("discarded an incomplete write after an unclean shutdown", "damage", d)
		} else {
			n.log.Warn("found corruption in the data directory", "damage", d)
		}
	}
	for i := range report.Streams {
		if r := &report.Streams[i]; r.Damage != "" {
			n.log.Error("local replica is corrupt", "stream", r.Stream, "damage", r.Damage)
		}
	}
}

// recall gives what the disk knows of its cluster.
func (n *Node) recall(report *core.DiskReport) found {
	if report.Cluster == 0 {
		return found{}
	}
	f, err := readVoters(n.cfg.FS, n.cfg.Dir)
	if err != nil {
		// The catalog's own checkpoint knows them too, once there is one.
		n.log.Error("failed to read the initial metadata voters", "err", err)
	}
	return found{cluster: report.Cluster, voters: f.voters, born: f.born}
}

// run starts the goroutines of a node that has a shard.
func (n *Node) run(f found, s shards) {
	n.loops.attach(s)
	n.diskWait.Add(len(n.disks.roads) + n.loads.loaders + 1) // Close waits for all of them
	for _, r := range n.disks.roads {
		go r.run()
	}
	for range n.loads.loaders {
		go n.loads.run()
	}
	go n.clean()
	n.diskWait.Go(n.probeDisk)
	n.diskWait.Go(n.saveClock)
	n.loopDone = make(chan struct{})
	go n.loops.run()       // Close waits for loopDone
	n.awaitLoop(func() {}) // the first step opens all replicas, and a connected peer would miss the heartbeats
	n.bornVersion.Store(int64(f.born))
	n.cluster.Store(f.cluster)
	for id, address := range n.cfg.Peers {
		n.peers.get(id, address, true)
	}
	for _, a := range f.addresses {
		n.peers.get(a.Node, a.Address, false)
	}
}

// Disk gives what the disk did since this node began.
func (n *Node) Disk() journal.Stats { return n.disk.Stats() }

// Damage says what of a stream this node's disk lost; nothing where all of it is there.
func (n *Node) Damage(id core.StreamID) string { return n.disk.Damage(id) }

// DamagedStreams returns the streams for which Damage returns a text, in ascending order.
func (n *Node) DamagedStreams() []core.StreamID { return n.disk.DamagedStreams() }

// HandOver gives up what the node leads and waits until others lead it, or ctx ends.
func (n *Node) HandOver(ctx context.Context) error {
	n.beginRun()
	done := make(chan error, 1)
	n.ask(&request.Stop{Done: func(err error) { done <- err }})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-n.stop:
		return n.Err()
	}
}

// Turn returns nil once no event loop is in a turn that began earlier: a node with a stuck loop does not serve.
func (n *Node) Turn(ctx context.Context) error {
	done := make(chan struct{})
	n.onLoop(func() { close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-n.stop:
		return n.Err()
	}
}

// Done is closed when the node stops: because Close was called, or for the reason
// that Err gives.
func (n *Node) Done() <-chan struct{} { return n.stop }

// Err says why the node stopped; nil while it runs and where Close stopped it.
func (n *Node) Err() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// Address is where the other nodes call this one.
func (n *Node) Address() string { return n.cfg.Advertise }

func (n *Node) stopped() bool {
	select {
	case <-n.stop:
		return true
	default:
		return false
	}
}

// fail stops the node for a reason.
func (n *Node) fail(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped() {
		return
	}
	n.err = err
	n.cancel()
	close(n.stop)
}

// Close stops the node and waits for all that it started. What was handed to the
// disk is written; asks that have no outcome yet get none.
func (n *Node) Close() error {
	n.fail(nil)
	var err error
	n.closing.Do(func() { err = n.close() })
	return err
}

func (n *Node) close() error {
	if n.listener != nil {
		n.listener.Close()
	}
	if n.loopDone != nil {
		<-n.loopDone
	}
	n.acceptWait.Wait()
	n.peers.close()
	n.resolver.close()
	n.loops.close()
	if n.loopDone != nil {
		n.loads.close()
		for _, r := range n.disks.roads {
			r.close()
		}
		n.diskWait.Wait()
		for _, l := range n.loops.all {
			l.writeWaiting()
		}
	}
	if n.disk == nil {
		return nil
	}
	return n.disk.Close()
}
