package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/front/fronttest/leaks"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
	"trine/internal/node/secret"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// script is a shard whose decisions a test writes.
type script struct {
	cfg shard.Config

	mu    sync.Mutex
	seen  []shard.Event
	lines []string
	turn  func(now core.Now, in []shard.Event, out *shard.Turn) // nil: nothing
	do    []func(out *shard.Turn)                               // once each, with the next turn
}

func (s *script) Step(now core.Now, in []shard.Event, out *shard.Turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range in {
		s.seen = append(s.seen, e)
		s.lines = append(s.lines, describe(e))
	}
	if s.turn != nil {
		s.turn(now, in, out)
	}
	for _, do := range s.do {
		do(out)
	}
	s.do = nil
}

func describe(e shard.Event) string {
	switch e.Kind {
	case shard.LinkUp:
		return fmt.Sprintf("up %d", e.Peer.Node)
	case shard.LinkDown:
		return fmt.Sprintf("down %d gone=%v", e.Peer.Node, e.Gone)
	case shard.Message:
		return fmt.Sprintf("message %d %T", e.Peer.Node, e.Msg)
	case shard.Flushed:
		return fmt.Sprintf("flushed %d", e.ID)
	case shard.Failed:
		return fmt.Sprintf("failed %d: %v", e.ID, e.Err)
	case shard.Loaded:
		return fmt.Sprintf("loaded %d", e.ID)
	case shard.Asked:
		return "asked"
	case shard.Measured:
		return "measured"
	case shard.ProbeFailed:
		return fmt.Sprintf("probe failed %d", e.Peer.Node)
	case shard.Redialed:
		return fmt.Sprintf("redialed %d answered=%t", e.Peer.Node, !e.Gone)
	case shard.Room:
		return fmt.Sprintf("low space %t", e.Gone)
	case shard.Congested:
		return fmt.Sprintf("congested %t", e.Gone)
	}
	return "tick"
}

func (s *script) events() []shard.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.seen)
}

func (s *script) log() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.lines, "\n")
}

func (s *script) count(line string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, l := range s.lines {
		if l == line {
			n++
		}
	}
	return n
}

// nextRun is a run that a disk knows only after fakeDisk.BeginRun.
const nextRun core.DiskRun = 1 << 50

// fakeDisk keeps nothing; a test may hold or fail its writes.
type fakeDisk struct {
	report core.DiskReport
	gate   func(road core.Flush, ws []core.Write) error
	refuse []journal.Refusal
	rests  atomic.Int32
	low    atomic.Bool

	enforced atomic.Int32                  // calls of EnforceOverdue
	cleaning atomic.Pointer[chan struct{}] // if set, Clean waits until it is closed

	mu      sync.Mutex
	calls   []string
	bound   core.NodeID
	cluster uint64
	closed  bool
	others  []string         // the calls that change the disk, except for writes
	errs    map[string]error // by the name of such a call
}

func (d *fakeDisk) record(call string, args ...any) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.others = append(d.others, strings.TrimSpace(fmt.Sprintln(append([]any{call}, args...)...)))
	return d.errs[call]
}

// recorded returns and forgets the calls that record has seen.
func (d *fakeDisk) recorded() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls := strings.Join(d.others, ", ")
	d.others = nil
	return calls
}

func (d *fakeDisk) fail(call string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.errs = map[string]error{call: err}
}

func (d *fakeDisk) write(road core.Flush, ws []core.Write) error {
	ids := make([]uint64, len(ws))
	for i, w := range ws {
		ids[i] = w.ID
	}
	d.mu.Lock()
	d.calls = append(d.calls, fmt.Sprintf("%d%v", road, ids))
	gate := d.gate
	d.mu.Unlock()
	if gate != nil {
		return gate(road, ws)
	}
	return nil
}

func (d *fakeDisk) WriteEach(ws []core.Write) ([]journal.Refusal, error) {
	return d.refuse, d.write(core.FlushEach, ws)
}
func (d *fakeDisk) WriteLazy(ws []core.Write) ([]journal.Refusal, error) {
	return nil, d.write(core.FlushLazy, ws)
}
func (d *fakeDisk) Bytes(s core.StreamID) int64 { return 10 * int64(s) }

func (d *fakeDisk) BytesFrom(s core.StreamID, from core.Offset) (int64, int64) {
	return int64(s), int64(from)
}

func (d *fakeDisk) WriteFill(ws []core.Write) ([]journal.Refusal, error) {
	return nil, d.write(aside, ws)
}
func (d *fakeDisk) RecordFlush() error {
	d.rests.Add(1)
	return nil
}
func (d *fakeDisk) Load(l core.Load) ([]core.Entry, error) {
	if l.Stream == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return []core.Entry{{Index: l.Index}}, nil
}
func (d *fakeDisk) Bind(cluster uint64, node core.NodeID) error {
	d.mu.Lock()
	d.bound, d.cluster = node, cluster
	d.mu.Unlock()
	return d.record("bind")
}
func (d *fakeDisk) BeginRun() (core.DiskRuns, error) {
	return core.DiskRuns{Tried: []core.DiskRun{nextRun}}, d.record("begin")
}
func (d *fakeDisk) Mark(version int) error {
	if version == 0 {
		return nil
	}
	return d.record("mark", version)
}
func (d *fakeDisk) MarkUndecodable(s core.StreamID, at core.Offset, _ error) bool {
	return d.record("undecodable", s, at) != nil
}
func (d *fakeDisk) Clean(core.Stamp, int64) error {
	if finished := d.cleaning.Load(); finished != nil {
		<-*finished
	}
	return d.record("clean")
}
func (d *fakeDisk) EnforceOverdue(core.Stamp) error { d.enforced.Add(1); return nil }
func (d *fakeDisk) MarkRegistered() error           { return d.record("told") }
func (d *fakeDisk) ReplaceDiskID(core.DiskID) error { return d.record("forget") }
func (*fakeDisk) Stats() journal.Stats              { return journal.Stats{} }
func (d *fakeDisk) NearlyFull() bool                { return d.low.Load() }
func (*fakeDisk) DamagedStreams() []core.StreamID   { return nil }
func (*fakeDisk) Damage(core.StreamID) string       { return "" }

func (*fakeDisk) Usage(core.StreamID) core.DiskUsage { return core.DiskUsage{} }

func (d *fakeDisk) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	return nil
}
func (d *fakeDisk) written() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.calls)
}

// member is one node of a test's cluster.
type member struct {
	*Node
	script *script
	disk   *fakeDisk
	logged *lines
}

// lines is a log that a test reads.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) has(s string) bool { return strings.Contains(l.text(), s) }

// setup is what a test's node starts with beside its defaults: node id, disk
// 100+id, cluster 5.
type setup struct {
	id      core.NodeID
	disk    core.DiskID
	cluster uint64
	empty   bool
	listen  string
	fs      vfs.FS // has the directory "test"
	peers   map[core.NodeID]string
	shards  shards // instead of a script
	ctx     context.Context
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	secret  string // the cluster secret
	patient bool   // handshakes do not time out on a slow machine, so the test can count links

	plainToo bool // see Config.PlainToo
	change   func(*Config)
}

func start(t *testing.T, s setup) (*member, error) {
	t.Helper()
	return startLogged(t, &member{logged: &lines{}}, s)
}

// startLogged starts a node whose log, and disk if it has one, the test has at hand
// even if it does not start.
func startLogged(t *testing.T, m *member, s setup) (*member, error) {
	t.Helper()
	if s.ctx == nil {
		s.ctx = t.Context()
	}
	n, err := Start(s.ctx, m.configure(t, s))
	if err != nil {
		return nil, err
	}
	m.Node = n
	t.Cleanup(func() { n.Close() })
	return m, nil
}

func (m *member) configure(t *testing.T, s setup) Config {
	m.script = &script{}
	if s.disk == 0 {
		s.disk = 100 + core.DiskID(s.id)
	}
	if s.cluster == 0 && !s.empty {
		s.cluster = 5
	}
	if s.listen == "" {
		s.listen = "127.0.0.1:0"
	}
	if m.disk == nil {
		m.disk = &fakeDisk{report: core.DiskReport{Disk: s.disk, Cluster: s.cluster}}
		if !s.empty {
			m.disk.report.Node = s.id
		}
	}
	if s.fs == nil {
		s.fs = vfs.NewMemFS()
		s.fs.MkdirAll("test")
	}
	if s.shards.control == nil {
		s.shards.control = m.script
	}
	cfg := Config{EventLoops: len(s.shards.data), Node: s.id, Dir: "test", FS: s.fs, Listen: s.listen, Peers: s.peers, lookup: s.lookup,
		PlainToo: s.plainToo, network: networkOf(t),
		Log:      slog.New(slog.NewTextHandler(m.logged, nil)),
		openDisk: func() (disk, *core.DiskReport, error) { return m.disk, &m.disk.report, nil },
		newShard: func(c shard.Config) (shards, error) { m.script.cfg = c; return s.shards, nil }}
	if s.patient {
		cfg.handshakeTimeout = 20 * time.Second
	}
	if s.secret != "" {
		cfg.ServerTLS, cfg.ClientTLS = secret.TLS(s.secret)
	}
	if s.change != nil {
		s.change(&cfg)
	}
	return cfg
}

func mustStart(t *testing.T, s setup) *member {
	t.Helper()
	m, err := start(t, s)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// ownHost is this process's alone, so that a port of it that was free stays so.
var ownHost = func() string {
	if runtime.GOOS != "linux" { // only there the loopback has all of 127.0.0.0/8
		return "127.0.0.1"
	}
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 64+pid>>16&63, pid>>8&255, pid&255)
}()

// freeAddresses gives n addresses at which nobody listens.
func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	var as []string
	for range n {
		l, err := networkOf(t).listen(ownHost + ":0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		as = append(as, l.Addr().String())
	}
	return as
}

// pairOf starts nodes 1 and 2 of one cluster and waits for their link.
func pairOf(t *testing.T) (a, b *member, addresses map[core.NodeID]string) {
	t.Helper()
	free := freeAddresses(t, 2)
	addresses = map[core.NodeID]string{1: free[0], 2: free[1]}
	a = mustStart(t, setup{id: 1, listen: free[0], peers: addresses, patient: true})
	b = mustStart(t, setup{id: 2, listen: free[1], peers: addresses, patient: true})
	eventually(t, "both links up", func() bool {
		return a.script.count("up 2") == 1 && b.script.count("up 1") == 1
	}, a, b)
	return a, b, addresses
}

// eventually waits for what must come; how long it may take is no assertion.
func eventually(t *testing.T, what string, ok func() bool, ms ...*member) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); {
		if time.Now().After(end) {
			for i, m := range ms {
				t.Logf("node %d saw:\n%s\nlogged:\n%s", i+1, m.script.log(), m.logged.text())
			}
			t.Fatalf("not within 30 s: %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

// run has the member's next turn do something.
func (m *member) run(do func(out *shard.Turn)) {
	m.script.mu.Lock()
	m.script.do = append(m.script.do, do)
	m.script.mu.Unlock()
	m.ask(&request.Resume{})
}

// sync waits until the loop has worked off what came before.
func (m *member) sync() {
	done := make(chan struct{})
	m.onLoop(func() { close(done) })
	<-done
}

// awaitIdleLoops waits until the goroutines of all loops sleep without a timer.
func (m *member) awaitIdleLoops(t *testing.T) {
	t.Helper()
	for _, l := range m.loops.all {
		eventually(t, "the loop sleeps", func() bool {
			l.acquire()
			defer l.release()
			return l.sleeps == never && len(l.inbox.wake) == 0
		})
	}
}
