package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/recovery"
	"trine/internal/core/shard"
	"trine/internal/journal/vfs"
	wire "trine/internal/peerwire"
)

// responding returns an address at which a node answers each request for joining or recovery. If respond returns nil, it closes the connection.
func responding(t *testing.T, hello wire.Hello, respond func(core.Message) core.Message) string {
	return serve(t, func(c net.Conn) {
		readHello(c)
		c.Write(wire.AppendHello(nil, hello))
		if m, err := readMessage(c, wire.Version); err == nil && respond(m) != nil {
			b, _ := wire.AppendFrames(nil, wire.Version, core.LaneBulk, respond(m))
			c.Write(b)
			io.Copy(io.Discard, c)
		}
	})
}

// joinPeer is how a peer answers a join request.
type joinPeer struct {
	cluster uint64
	knows   int
	refusal wire.Refusal
	change  func(*core.JoinAnswer) core.Message
}

func (p joinPeer) start(t *testing.T, id core.NodeID) string {
	h := helloFrom(id, wire.ForJoin)
	h.Cluster, h.Knows, h.Version, h.Refusal = p.cluster, cmp.Or(p.knows, h.Knows), p.knows, p.refusal
	return responding(t, h, func(core.Message) core.Message {
		a := &core.JoinAnswer{Peer: h.Peer, Cluster: p.cluster, Voters: []core.Member{{Node: 9}},
			Addresses: []core.NodeAddress{{Node: 9, Address: "127.0.0.1:9"}}}
		if p.change != nil {
			return p.change(a)
		}
		return a
	})
}

func notYet(a *core.JoinAnswer) core.Message {
	a.Kind, a.Detail = core.Unavailable, "not yet"
	return a
}

func TestNewNodeJoinsFormsOrWaitsAsItsPeersAnswer(t *testing.T) {
	empty, formed, refusing := joinPeer{knows: core.ClusterVersion}, joinPeer{cluster: 5, knows: 18}, joinPeer{cluster: 5, refusal: wire.WrongNode}
	noCluster, witness := func(c *Config) { c.NoCluster = errInjected }, func(c *Config) { c.Witness = true }
	answers := func(fn func(*core.JoinAnswer) core.Message) [2]joinPeer { return [2]joinPeer{{change: fn}, empty} }
	for name, c := range map[string]struct {
		peers  [2]joinPeer
		change func(*Config)
		took   time.Duration // 12 s: until the test gives up
		want   string        // the version and the number of voters, or a part of the error or the log
	}{
		"forms":                   {peers: [2]joinPeer{{knows: 18}, empty}, want: "born 18, 3 voters"},
		"with an earlier release": {peers: [2]joinPeer{empty, {knows: 17}}, took: 12 * time.Second, want: "runs a release before"},
		"joins":                   {peers: [2]joinPeer{formed, {change: notYet}}, change: noCluster, want: "born 18, 1 voters"},
		"joins both":              {peers: [2]joinPeer{formed, formed}, want: "born 18, 1 voters"},
		"witness":                 {peers: [2]joinPeer{formed, empty}, change: witness, want: "born 18, 1 voters"},
		"two clusters":            {peers: [2]joinPeer{formed, {cluster: 6, knows: 18}}, want: "different clusters"},
		"must not form":           {peers: [2]joinPeer{empty, empty}, change: noCluster, want: "injected"},
		"finds no cluster":        {peers: answers(notYet), change: noCluster, took: refusalMax + joinAgain, want: "injected"},
		"refused":                 {peers: [2]joinPeer{refusing, refusing}, took: refusalMax + joinAgain, want: "check --peers and --node"},
		"refused, must not form":  {peers: [2]joinPeer{refusing, refusing}, change: noCluster, took: refusalMax + joinAgain, want: "check --peers and --node"},
		"not yet":                 {peers: answers(notYet), took: 12 * time.Second, want: "node 1: not yet"},
		"no answer":               {peers: answers(func(*core.JoinAnswer) core.Message { return nil }), took: 12 * time.Second, want: "node 1: EOF"},
		"another message":         {peers: answers(func(*core.JoinAnswer) core.Message { return &core.Meet{} }), took: 12 * time.Second, want: "unexpected response"},
		"another process":         {peers: answers(func(a *core.JoinAnswer) core.Message { a.Peer.Incarnation++; return a }), took: 12 * time.Second, want: "unexpected response"},
		"formed meanwhile":        {peers: answers(func(a *core.JoinAnswer) core.Message { a.Cluster = 5; return a }), took: 12 * time.Second, want: "still forming"},
	} {
		simulateCase(t, name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second-1)
			defer cancel()
			m, began := &member{logged: &lines{}}, time.Now()
			_, err := startLogged(t, m, setup{id: 2, empty: true, ctx: ctx, change: c.change,
				peers: map[core.NodeID]string{1: c.peers[0].start(t, 1), 3: c.peers[1].start(t, 3)}})
			got := list(err)
			if cfg := m.script.cfg; err == nil {
				got = fmt.Sprintf("born %d, %d voters", cfg.Born, len(cfg.Voters))
				stored, _ := readVoters(m.cfg.FS, "test")
				writes := strings.Join(strings.Split(m.disk.recorded(), ", ")[:2], ", ") // the running node may have marked the disk again
				check(t, "stored", list(stored.cluster, stored.born, m.version(), m.voters(), writes, len(m.peers.addresses())),
					list(cfg.Cluster, cfg.Born, cfg.Born, cfg.Voters, "bind, mark", cfg.Born, map[int]int{3: 3, 1: 4}[len(cfg.Voters)]))
				m.Close()
			} else if ctx.Err() != nil {
				got = m.logged.text()
				check(t, "log entries", m.logCount("waiting for peers"), 3)
			}
			if took := time.Since(began).Round(time.Millisecond); took != c.took || !strings.Contains(got, c.want) {
				t.Errorf("got %q after %v, want %q after %v", got, took, c.want, c.took)
			}
		})
	}
}

func TestAllNodesDeriveTheSameClusterID(t *testing.T) {
	// Nodes of different releases must agree: FNV-1a of "trine cluster 1" and the sorted disk IDs, made odd.
	want := uint64(14695981039346656037)
	for _, b := range []byte("trine cluster 1\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x09") {
		want = (want ^ uint64(b)) * 1099511628211
	}
	f := form([]core.Member{{Node: 2, Disk: 7}, {Node: 1, Disk: 9}})
	check(t, "cluster and first voter", list(f.cluster, f.voters[0].Node), list(want|1, 1))
	m := &Node{self: process(5, 1), cfg: Config{Peers: map[core.NodeID]string{}}}
	for id := range core.NodeID(12) {
		m.cfg.Peers[id] = ""
	}
	check(t, "peers", m.namedPeers(), "[0 1 2 3 4 6 7 8 9 10 11]")
}

func TestRequestsToJoinOrRecoverVerifyTheNodeThatAnswers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{peers: map[core.NodeID]string{1: joinPeer{}.start(t, 4), 3: joinPeer{}.start(t, 3)}})
		for id, want := range map[core.NodeID]string{1: "found node 4", 3: "broken pipe"} {
			for _, ask := range []func() error{
				func() error { _, _, err := m.askJoin(id, m.cfg.Peers[id]); return err },
				func() error { _, err := m.askMeet(id, &recovery.File{}, &recovery.Disk{}); return err },
			} {
				network := memNetworkOf(t)
				network.locked(func() { network.failIn = 3 }) // after the two Hellos
				checkError(t, "request", ask(), want)
			}
		}
	})
}

func TestJoinRequestIsAnsweredFromTheNodesState(t *testing.T) {
	m := idle(t, setup{empty: true, peers: map[core.NodeID]string{3: "", 1: ""}})
	expect := func(want string, named ...core.NodeID) {
		t.Helper()
		a := m.judgeJoin(&core.Join{Peer: process(1, 1), Named: named})
		if got := list(a.Kind, a.Cluster, len(a.Voters), len(a.Addresses), a.Detail); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("ok 0 0 0", 1, 2, 3)
	expect(list(core.Conflict, "0 0 0 cannot form"), 1, 2)
	m.survived.Store(&recovery.File{})
	expect("unavailable 0 0 0 waiting for the other surviving nodes", 1, 2, 3)
	m.cluster.Store(5)
	expect("unavailable 5 0 1 the metadata voters")
	other, oldDisk := core.NodeInfo{Peer: process(3, 1), Alive: true, Voter: true}, core.Peer{Node: 1, Disk: 7}
	m.setNodes(other, core.NodeInfo{Peer: oldDisk, Alive: true})
	expect("unavailable 5 0 0 node 1 is still registered")
	m.setNodes(other, core.NodeInfo{Peer: oldDisk})
	expect("ok 5 1 1")
	m.setNodes(other, core.NodeInfo{Peer: process(1, 2), Alive: true, Voter: true})
	expect("ok 5 2 1")
}

func TestSingleMessageIsReadCompletelyOrNotAtAll(t *testing.T) {
	read := func(b []byte) (core.Message, error) {
		return readMessage(&choppedConn{data: b, next: func() int { return 1000 }}, wire.Version)
	}
	b, _ := wire.AppendFrames(nil, wire.Version, core.LaneBulk, &core.Meet{Has: zeros[:largeBuffer+100]})
	m, err := read(b)
	must(t, err)
	check(t, "size", len(m.(*core.Meet).Has), largeBuffer+100)
	for want, b := range map[string][]byte{
		"unexpected EOF": b[:len(b)-1], "EOF": b[:largeBuffer], "invalid length": zeros[:20],
		"checksum mismatch": append(b[:len(b)-1:len(b)-1], 99), "unexpected frame": wire.AppendGo(nil, wire.Version),
	} {
		_, err := read(b)
		checkError(t, "read", err, want)
	}
}

func TestStartReportsEachFailureAndReleasesEverything(t *testing.T) {
	failFile := func(op vfs.Op, name string) func(*member, *Config) {
		return func(_ *member, c *Config) {
			c.FS.(*vfs.FaultFS).Inject(vfs.Fault{Op: op, Name: name, Err: errInjected})
		}
	}
	for want, harm := range map[string]func(*member, *Config){
		"at least 1":                     func(_ *member, c *Config) { c.Node = 0 },
		`listen for peers "nowhere"`:     func(_ *member, c *Config) { c.Listen = "nowhere" },
		"join cluster: injected failure": func(m *member, _ *Config) { m.disk.fail("bind", errInjected) },
		"injected failure":               func(m *member, _ *Config) { m.disk.fail("mark", errInjected) },
		`write "test/voters"`:            failFile(vfs.OpCreate, votersName),
		`remove "test/witness"`:          failFile(vfs.OpRemove, witnessName),
		`write "test/witness"`:           func(m *member, c *Config) { c.Witness = true; failFile(vfs.OpCreate, witnessName)(m, c) },
		"read the role":                  func(m *member, c *Config) { m.disk.report.Cluster = 5; failFile(vfs.OpOpen, witnessName)(m, c) },
		"open journal":                   func(m *member, c *Config) { c.openDisk = nil; failFile(vfs.OpOpen, "test/disk")(m, c) },
		`read "test/recovery"`:           func(m *member, c *Config) { c.openDisk = nil; failFile(vfs.OpOpen, recoveryName)(m, c) },
		errEnded.Error(): func(_ *member, c *Config) {
			c.newShard = func(shard.Config) (shards, error) { return shards{}, errEnded }
		},
	} {
		simulateCase(t, want, func(t *testing.T) {
			m, fs := &member{logged: &lines{}}, vfs.NewFaultFS(vfs.NewMemFS())
			fs.MkdirAll("test")
			_, err := startLogged(t, m, setup{id: 1, empty: true, fs: fs, change: func(c *Config) { harm(m, c) }})
			checkError(t, "start", err, want)
			_, err = fs.Lock("test/" + vfs.LockName)
			must(t, err)
		})
	}
}

func TestRestartedNodePassesOnWhatItsDiskKnows(t *testing.T) {
	simulate(t, func(t *testing.T) {
		fs := vfs.NewFaultFS(vfs.NewMemFS())
		must(t, fs.MkdirAll("test"), writeVoters(fs, "test", found{born: 3, voters: []core.Member{{Node: 4}}}))
		m := &member{logged: &lines{}, disk: &fakeDisk{report: core.DiskReport{Disk: 9, Cluster: 5, Damage: []string{"bad copy"},
			Streams: []core.Recovered{{Stream: 6}, {Stream: 7, Damage: "bad entry"}}}}}
		_, err := startLogged(t, m, setup{id: 1, fs: fs, change: func(c *Config) {
			c.Advertise, c.Addresses = "public:1", map[string]string{"admin": "public:2"}
		}})
		must(t, err)
		cfg := m.script.cfg
		check(t, "configuration", list(cfg.Cluster, cfg.Born, cfg.Voters[0].Node, cfg.Addresses, m.disk.recorded()), "5 3 4 map[admin:public:2 link:public:1]")
		check(t, "log", list(m.logCount("bad copy"), m.logCount("local replica is corrupt"), m.logCount("stream=7")), "1 1 1")

		pass(0)
		fs.Inject(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO})
		m.monitor.Probe()
		pass(0)
		checkError(t, "failed probe", m.Err(), "check the disk")
	})
	dir := t.TempDir()
	before := Formed(dir)
	must(t, os.WriteFile(filepath.Join(dir, votersName), nil, 0o600))
	check(t, "formed", list(before, Formed(dir)), "false true")
}

func TestEmptyDirectoryTakesTheRoleOfItsNode(t *testing.T) {
	fs := vfs.NewMemFS()
	fs.MkdirAll("test")
	for _, witness := range []bool{true, false} {
		m := idle(t, setup{empty: true, fs: fs, change: func(c *Config) { c.Witness = witness }})
		must(t, m.markWitness(), m.checkRole(&core.DiskReport{Cluster: 5}))
	}
}

func TestRestoredDiskWaitsUntilItsPreviousProcessIsFenced(t *testing.T) {
	for want, fenced := range map[string]time.Duration{"": 7 * time.Second, "deadline exceeded": time.Hour} {
		simulate(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			defer cancel()
			m, began := &member{logged: &lines{}, disk: &fakeDisk{report: core.DiskReport{Disk: 9, Cluster: 5, Anew: true}}}, time.Now()
			peer := joinPeer{cluster: 5, change: func(a *core.JoinAnswer) core.Message {
				if time.Since(began) < fenced {
					return notYet(a)
				}
				return a
			}}
			_, err := startLogged(t, m, setup{id: 2, ctx: ctx, peers: map[core.NodeID]string{1: "127.0.0.1:1", 3: peer.start(t, 3)}})
			checkError(t, "start", err, want)
			check(t, "wait and log", list(time.Since(began), m.logCount(`connection refused\nnode 3: not yet`)), list(min(fenced, 8*time.Second), 2))
			must(t, idle(t, setup{}).awaitEnd(ctx))
		})
	}
}

func TestCleanerReportsLowSpaceAndBeginsRuns(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1})
		for i, low := range []bool{true, false} {
			m.disk.low.Store(low)
			pass(400 * time.Millisecond)
			check(t, "events and log", list(m.script.count(list("low space", low)), m.logCount("space is low"), m.logCount("no longer low")), list(1, 1, i))
		}
		check(t, "first second", m.disk.recorded(), "")
		m.setNodes(core.NodeInfo{Peer: m.self, Alive: true})
		pass(2500 * time.Millisecond)
		check(t, "three seconds", m.disk.recorded(), "told, clean, told, clean, told, clean")
		pass(runEvery - 5*time.Second)
		check(t, "runs", strings.Count(m.disk.recorded(), "begin"), 0)
		pass(10 * time.Second)
		check(t, "runs", list(strings.Count(m.disk.recorded(), "begin"), m.script.count("asked"), m.runs.Load().Now()), list(1, 1, nextRun))
	})
}

func TestRetentionAndLowSpaceReportsDoNotWaitForTheCleaner(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1})
		finished := make(chan struct{})
		defer close(finished)
		m.disk.cleaning.Store(&finished)
		pass(2 * cleanEvery)
		m.disk.low.Store(true)
		m.disk.enforced.Store(0)
		pass(time.Second)
		check(t, "reports of low space", m.script.count(list("low space", true)), 1)
		check(t, "retention was enforced", m.disk.enforced.Load() > 0, true)
	})
}

func TestDiskLearnsOnlyOfRunsThatTheClusterHasRegistered(t *testing.T) {
	m := idle(t, setup{})
	m.disk.fail("begin", errInjected)
	m.writeRun()
	check(t, "failed run", list(m.queued(), m.runs.Load().Now()), 0)
	m.disk.fail("told", errInjected)
	m.writeRun()
	m.disk.recorded()
	for name, c := range map[string]struct {
		info core.NodeInfo
		want string
	}{
		"this run":        {core.NodeInfo{Peer: m.self, Alive: true, DiskRun: nextRun}, "told"},
		"no run":          {core.NodeInfo{Peer: m.self, Alive: true}, "told"},
		"previous run":    {core.NodeInfo{Peer: m.self, Alive: true, DiskRun: 1}, ""},
		"declared failed": {core.NodeInfo{Peer: m.self}, ""},
		"another process": {core.NodeInfo{Peer: process(2, 2), Alive: true}, ""},
		"another node":    {core.NodeInfo{Peer: process(3, m.self.Incarnation), Alive: true}, ""},
	} {
		m.setNodes(c.info)
		m.tendRuns()
		check(t, name, m.disk.recorded(), c.want)
	}
}

func TestCloseWaitsForTheDiskAndReleasesItsReaders(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1, shards: offering(1)})
		pass(0)
		hang, replaced := newStall(t), make(chan struct{})
		m.loads.load = hungLoads{m.disk, hang}.Load
		go m.useDisk(helper{takeOver: func() { close(replaced) }}, func() { m.loads.help(core.Load{}) })
		pass(0)
		closed := background(func() { m.Close() })
		pass(time.Minute)
		check(t, "while the disk hangs", list(signaled(replaced), signaled(closed), m.loops.ended, errors.Is(m.ctx.Err(), context.Canceled)), "true false true true")
		hang.resume()
		<-closed
		m.fail(errInjected)
		check(t, "afterward", list(m.disk.closed, m.Err(), m.resolver.closed), "true <nil> true")
	})
}

func TestTruncatedOrOversizedVotersFileIsRejected(t *testing.T) {
	b := encodeVoters(found{voters: make([]core.Member, 2)})
	for size := range len(b) {
		_, err := decodeVoters(b[:size:size])
		checkError(t, list(size, "bytes"), err, map[bool]string{true: "truncated", false: "voter count 2"}[size < votersHead+4])
	}
	fs := vfs.NewFaultFS(vfs.NewMemFS())
	fs.MkdirAll("d")
	for count, want := range map[int]string{0: "", votersMax: "", votersMax + 1: "voter count"} {
		f := found{voters: make([]core.Member, count)}
		must(t, writeVoters(fs, "d", f))
		_, err := readVoters(fs, "d")
		checkError(t, "read", err, want)
		_, err = decodeVoters(encodeVoters(f))
		checkError(t, "decode", err, want)
	}
	fs.Inject(vfs.Fault{Op: vfs.OpOpen, Err: errInjected})
	_, err := readVoters(fs, "d")
	checkError(t, "unreadable file", err, "injected")
}
