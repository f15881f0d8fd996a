//go:build full

package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/admin"
	"trine/internal/core"
	"trine/internal/util/generated"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const balancer = "127.0.46.100"

var eventually = nodes.Poller{Timeout: 30 * time.Second, Interval: 50 * time.Millisecond}.Eventually

// followed is a real HAProxy in front of nodes that only answer probes, and echo on their Kafka ports.
type followed struct {
	*follower
	t      *testing.T
	nodes  []admin.NodeListeners
	status [4]atomic.Int32 // of the probes, by node ID
	probed [4]net.Listener
	delay  atomic.Pointer[func(*http.Request)] // called before node 2 answers a probe
}

func (f *followed) addNode() {
	id := core.NodeID(len(f.nodes) + 1)
	host := fmt.Sprint("127.0.46.", id)
	settings := &admin.ListenerSettings{ProxyProtocolFrom: networks(balancer + "/32")}
	listen := func(port string) net.Listener {
		l := nodes.Must(net.Listen("tcp", host+port))(f.t)
		f.t.Cleanup(func() { l.Close() })
		return l
	}
	go echo(listen(":9092"))
	f.probed[id] = listen(":15672")
	go http.Serve(f.probed[id], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if delay := f.delay.Load(); delay != nil && id == 2 {
			(*delay)(r)
		}
		w.WriteHeader(int(f.status[id].Load()))
	}))
	settings.Listeners = []admin.Listener{{Name: "kafka", Address: host + ":9092", Host: host}, {Name: "http", Address: host + ":15672", Host: host}}
	f.status[id].Store(http.StatusOK)
	f.nodes = append(f.nodes, admin.NodeListeners{Node: id, Settings: settings, Addresses: map[string]string{"load-balancer": balancer,
		"link": host + ":7400", "http": host + ":15672"}})
}

func echo(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			const proxyHeader = 28
			io.CopyN(io.Discard, conn, proxyHeader)
			io.Copy(conn, conn)
		}()
	}
}

// startFollowed begins with two nodes.
func startFollowed(t *testing.T) *followed {
	libraries, _ := filepath.Glob(nodes.Installed("haproxy/usr/lib/*-linux-*"))
	t.Setenv("LD_LIBRARY_PATH", strings.Join(libraries, ":"))
	dir := nodes.Must(os.MkdirTemp("", "follower"))(t) // t.TempDir is too long for a Unix socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	f := &followed{t: t, follower: &follower{file: dir + "/haproxy.cfg", program: nodes.Installed("haproxy/usr/sbin/haproxy"),
		master: master(dir + "/master"), log: slog.New(slog.DiscardHandler)}}
	f.cluster = func(context.Context) (admin.LocalListeners, error) {
		return admin.LocalListeners{Self: 1, Nodes: f.nodes}, nil
	}
	f.addNode()
	f.addNode()
	if err := f.update(t.Context()); err == nil || !strings.Contains(err.Error(), "HAProxy is not running") {
		t.Fatalf("got %v before HAProxy has started", err)
	}
	p := nodes.Must(nodes.StartOther(dir+"/log", f.program, "-W", "-db", "-dW", "-f", f.file, "-S", string(f.master)))(t)
	t.Cleanup(p.Stop)
	eventually(t, func() error { return f.update(t.Context()) })
	return f
}

func (f *followed) text() string { return string(nodes.Must(os.ReadFile(f.file))(f.t)) }

// connect returns a working connection to the Kafka port of a node.
func (f *followed) connect(id int) (conn net.Conn) {
	f.t.Helper()
	eventually(f.t, func() (err error) {
		if conn, err = net.Dial("tcp", fmt.Sprintf("%s:9%d92", balancer, id)); err != nil {
			return err
		}
		opened := conn
		f.t.Cleanup(func() { opened.Close() })
		return roundTrip(conn)
	})
	return conn
}

func roundTrip(conn net.Conn) error {
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, writeErr := conn.Write([]byte{1})
	_, readErr := conn.Read(make([]byte, 1))
	return errors.Join(writeErr, readErr)
}

func (f *followed) awaitState(server string, want bool) {
	f.t.Helper()
	eventually(f.t, func() error {
		states, err := f.master.serverStates("@1", "")
		if err == nil && states[server] != want {
			err = fmt.Errorf("the states are %v", states)
		}
		return err
	})
}

func TestConnectionsFromBeforeAReloadLeaveAFailedNode(t *testing.T) {
	f := startFollowed(t)
	healthy := f.connect(1)
	var failing []net.Conn
	for range commandsPerLine + 1 {
		failing = append(failing, f.connect(2))
	}
	f.addNode()
	nodes.Check(t, f.update(t.Context()))
	f.connect(3)
	old, now := &oldWorkers{master: f.master, log: f.log}, time.Now()
	apply := func() { old.update(nodes.Must(f.master.processes())(t), now) }

	// A new worker needs only one failed check to mark a node as down.
	f.status[2].Store(http.StatusServiceUnavailable)
	f.awaitState("ready/node2", false)
	apply()
	if err := roundTrip(failing[0]); err != nil {
		t.Fatalf("the first result of a new worker has closed a connection: %v", err)
	}
	f.status[2].Store(http.StatusOK)
	f.awaitState("ready/node2", true)
	now = now.Add(settleTime)

	f.status[2].Store(http.StatusNotFound) // a stopping node closes its connections itself
	time.Sleep(time.Second)
	apply()
	nodes.Check(t, roundTrip(failing[0]))

	f.status[2].Store(http.StatusServiceUnavailable)
	f.awaitState("ready/node2", false)
	apply()
	for i, conn := range failing {
		if err := roundTrip(conn); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("connection %d to the failed node is still open: %v", i, err)
		}
	}
	nodes.Check(t, roundTrip(healthy))
}

func TestPendingProbeDoesNotHideAFailedMachine(t *testing.T) {
	f := startFollowed(t)
	healthy, failing := f.connect(1), f.connect(2)
	go (&machines{master: f.master, log: f.log}).watch(t.Context())

	f.delay.Store(new(func(*http.Request) { time.Sleep(1200 * time.Millisecond) }))
	time.Sleep(4 * time.Second)
	if err := roundTrip(failing); err != nil {
		t.Fatalf("a node that answers slowly has lost its connection: %v", err)
	}

	pending := make(chan context.Context, 1)
	f.delay.Store(new(func(r *http.Request) {
		if r.URL.Path == "/readyz" {
			pending <- r.Context()
			<-r.Context().Done() // until HAProxy gives up
		}
	}))
	probe := <-pending
	nodes.Check(t, f.probed[2].Close())
	if _, err := failing.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection to the failed node is still open: %v", err)
	}
	if probe.Err() != nil {
		t.Error("the connection was closed only after the pending probe had timed out")
	}
	nodes.Check(t, roundTrip(healthy))

	returned := nodes.Must(net.Listen("tcp", f.probed[2].Addr().String()))(t)
	defer returned.Close()
	go http.Serve(returned, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	f.connect(2)
}

func TestFailedPollDoesNotHideAFailedMachine(t *testing.T) {
	f := startFollowed(t)
	failing := f.connect(2)
	m := &machines{master: f.master, log: f.log}
	nodes.Check(t, m.update())
	m.master += ".missing"
	if m.update() == nil {
		t.Fatal("the poll of a missing socket succeeded")
	}
	m.master = f.master

	// The node keeps its ready state, so only the follower can close the connection.
	nodes.Must(f.master.ask("@1 disable health ready/node2"))(t)
	nodes.Check(t, f.probed[2].Close())
	f.awaitState(reachableBackend+"/node2", false)
	nodes.Check(t, m.update())
	if err := roundTrip(failing); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection to the failed node is still open: %v", err)
	}
}

func TestFailedNodeCausesNoReload(t *testing.T) {
	f := startFollowed(t)
	f.nodes[1].Settings.Listeners = append(f.nodes[1].Settings.Listeners, admin.Listener{Name: "amqps", Address: "127.0.46.2:5671", Host: "127.0.46.2"})
	nodes.Check(t, f.update(t.Context()))
	text, before := f.text(), nodes.Must(f.master.processes())(t)
	f.nodes[1].Settings = nil
	nodes.Check(t, f.update(t.Context()))
	if after := nodes.Must(f.master.processes())(t); !strings.Contains(text, balancer+":5671") || f.text() != text || after.reloads != before.reloads {
		t.Errorf("reloads went from %s to %s, and the file from\n%s\nto\n%s", before.reloads, after.reloads, text, f.text())
	}
}

func TestFailedUpdateKeepsTheLastGoodFile(t *testing.T) {
	f := startFollowed(t)
	good, conn := f.text(), f.connect(1)
	expect := func(want string) {
		t.Helper()
		if err := f.update(t.Context()); err == nil || !strings.Contains(err.Error(), want) || f.text() != good {
			t.Fatalf("got the error %v, want %q; the file is\n%s", err, want, f.text())
		}
		nodes.Check(t, roundTrip(conn))
		f.connect(2)
	}
	own := f.nodes[0].Settings
	own.Listeners = append(own.Listeners, admin.Listener{Name: "amqps", Flag: "amqps", Address: "0.0.0.0:5671", Host: "127.0.46.1"})
	added := &own.Listeners[len(own.Listeners)-1]
	expect(`specify only the port, such as ":5671"`)
	added.Address = "127.0.46.1:9292"
	expect("both need port 9292")
	added.Address, added.Host = "node1:5671", "node1\nglobal"
	expect("has no address of its own")

	added.Address, added.Host = "127.0.46.1:5671", "127.0.46.1"
	program := f.program
	f.program = "false"
	expect("HAProxy rejects the new configuration")
	f.program = program

	taken := nodes.Must(net.Listen("tcp", balancer+":5671"))(t)
	expect(errRejected.Error())
	taken.Close()
	expect(errRejected.Error()) // no second attempt so soon
	f.rejectedAt = time.Now().Add(-rejectedPause)
	nodes.Check(t, f.update(t.Context()))
	if !strings.Contains(f.text(), balancer+":5671") || !generated.IsIntact(f.text()) {
		t.Errorf("the file lacks the listener or its checksum:\n%s", f.text())
	}

	good = f.text() + "# edited\n"
	nodes.Check(t, os.WriteFile(f.file, []byte(good), 0o644))
	f.addNode()
	expect("was edited")
}
