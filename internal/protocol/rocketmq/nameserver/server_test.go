package nameserver

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/fronttest/leaks"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// serving is a NameServer that stands alone.
type serving struct {
	*socket.Server
	t  *testing.T
	at string
}

func serve(t *testing.T, at string, keys Keys) *serving {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	names := NewAlone(keys, route.Settings{})
	return &serving{socket.Serve(l, socket.Options{Name: "nameserver", Open: names.Open}), t, l.Addr().String()}
}

func (s *serving) end() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		s.t.Error(err)
	}
}

// asks calls the NameServer; ends with it.
func (s *serving) calls() *post {
	s.t.Helper()
	c, err := net.Dial("tcp", s.at)
	if err != nil {
		s.t.Fatal(err)
	}
	return &post{conn: c}
}

// ask asks with fields "name=value" and gives the answer's code and body, or its fields.
func ask(t *testing.T, p *post, code int, fields ...string) (int, string) {
	t.Helper()
	err := p.ask(code, func(w *wire.Writer) {
		for _, f := range fields {
			name, value, _ := strings.Cut(f, "=")
			w.Str(name, value)
		}
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	says := string(p.cmd.Remark) + string(p.cmd.Body)
	for _, f := range p.cmd.Fields {
		says += " " + string(f.Key) + "=" + string(f.Value)
	}
	return p.cmd.Code, says
}

func TestKeysOutliveANameServerThatStandsAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kvConfig.json")
	for run := range 2 {
		keys, err := OpenFile(path)
		if err != nil {
			t.Fatal(err)
		}
		s := serve(t, "127.0.0.1:0", keys)
		p := s.calls()
		if run == 0 {
			for _, key := range []string{"a", "b"} {
				if code, says := ask(t, p, wire.PutKV, "namespace=N", "key="+key, "value=1"); code != 0 {
					t.Fatal(code, says)
				}
			}
			if code, says := ask(t, p, wire.DeleteKV, "namespace=N", "key=a"); code != 0 {
				t.Fatal(code, says)
			}
		}
		if code, says := ask(t, p, wire.ListKV, "namespace=N"); says != `{"table":{"b":"1"}}` {
			t.Errorf("run %d: %d %s", run, code, says)
		}
		if code, says := ask(t, p, wire.GetKV, "namespace=N", "key=a"); code != wire.QueryNotFound {
			t.Errorf("run %d: %d %s", run, code, says)
		}
		p.hangUp()
		s.end()
		keys.Close()
	}
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenFile(path); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a broken file is read: %v", err)
	}
}

// TestNameServersElsewhereKnowANodesGroups follows a node that registers with a NameServer that
// stands alone: topics follow at once, a NameServer that begins anew is told again, groups
// are told of while the node stands for them, and nothing is left when it ends.
func TestNameServersElsewhereKnowANodesGroups(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	nodes := b.Cluster().Nodes()
	nodes[0].Addresses = map[string]string{topology.AddressName: ":10911"}
	b.SetNodes(nodes)
	view := topology.NewView(b, topology.GroupConf{Mode: topology.ModeSingle}, 0)
	own := NewGroups(b, view, Options{Cluster: "C", PortStep: 10})
	b.Streams().Watch(topology.Prefix, view.StreamChanged)
	b.Cluster().Watch(topology.Prefix, func(ds []core.Document) {
		view.DocumentsChanged(ds)
		own.DocumentsChanged(ds)
	})

	keys, err := OpenFile(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	s := serve(t, "127.0.0.1:0", keys)
	h := NewHerald(own, []string{s.at}, nil, slog.New(slog.DiscardHandler))
	await := func(topic, want string) {
		t.Helper()
		p, says := s.calls(), ""
		defer p.hangUp()
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if _, says = ask(t, p, wire.TopicRoute, "topic="+topic); strings.Contains(says, want) {
				return
			}
		}
		t.Fatalf("the route of %s lacks %s: %s", topic, want, says)
	}
	await("TBW102", `"brokerAddrs":{"0":"127.0.0.1:10911"}`)
	await("C", `"brokerName":"broker-1"`)

	made := make(chan error, 1)
	view.Ensure(&topology.Change{Topic: "T", Wishes: view.Everywhere(3, 3, 6)}, func(err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	await("T", `"readQueueNums":3`)

	s.end()
	s = serve(t, s.at, keys)
	await("T", `"readQueueNums":3`)

	// It stands in for a dead node whose queues have copies elsewhere, and gives way to it.
	nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: 2, Incarnation: 2},
		Addresses: map[string]string{topology.AddressName: "127.0.0.2:10911"}})
	b.SetNodes(nodes)
	view.SetGroup("broker-2", func(c *topology.GroupConf) { c.Mode = topology.ModeDLedger }, func(err error) { made <- err })
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	await("broker-2", `"brokerAddrs":{"0":"127.0.0.1:10931"}`)
	nodes = slices.Clone(nodes)
	nodes[1].Alive = true
	b.SetNodes(nodes)
	await("broker-2", "No topic route info")

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	h.Close(ctx)
	p := s.calls()
	if code, says := ask(t, p, wire.TopicRoute, "topic=T"); code != wire.TopicNotExist {
		t.Errorf("%d %s", code, says)
	}
	p.hangUp()
	s.end()
}
