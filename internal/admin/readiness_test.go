package admin

import (
	"errors"
	"log/slog"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestNodeIsReadyOnceItHasConnectedToAllRunningNodes(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	g, err := auth.New(b.Cluster(), auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	type step struct {
		alive, silent, linked bool // of node 3
		code                  int
	}
	for _, steps := range [][]step{
		{{true, false, false, 503}, {true, true, true, 503}, {true, false, true, 200}, {true, true, false, 200}},
		{{false, true, false, 200}},
	} {
		var linked atomic.Bool
		a := New(slog.New(slog.DiscardHandler))
		a.SetConnected(func(n core.NodeID) bool { return n != 3 || linked.Load() })
		a.Begin(b, g, nil)
		defer a.End()
		server := httptest.NewServer(a)
		defer server.Close()
		for _, s := range steps {
			nodes := b.Cluster().Nodes()
			for i := range nodes {
				nodes[i].Voter = true
			}
			nodes[2].Alive, nodes[2].Silent = s.alive, s.silent
			b.SetNodes(nodes)
			linked.Store(s.linked)
			if code, text := askAs(t, "", server.URL, "GET", "/readyz?replicas=in-sync", ""); code != s.code {
				t.Errorf("%+v: got %d %s", s, code, text)
			}
		}
	}
}

func TestDrainedNodeFailsOnlyTheProbeOfLoadBalancers(t *testing.T) {
	b := fronttest.New(fronttest.Nodes(3))
	defer b.Close()
	at := begun(t, b)
	for _, c := range []struct {
		drained         bool
		listener, query string
		code            int
	}{
		{false, "mqtt", "", 200}, {true, "amqp", "", 200}, {true, "mqtt", "", 503}, {true, "web-mqtts", "?role=primary", 503},
		{true, "mqtt", "?drained=ok", 200}, {true, "mqtt", "?drained=no", 400}, {true, "mqtt", "?replicas=in-sync", 200},
	} {
		nodes := b.Cluster().Nodes()
		nodes[0].Draining, nodes[0].Addresses = c.drained, map[string]string{c.listener: ":1"}
		b.SetNodes(nodes)
		if code, text := askAs(t, "", at, "GET", "/readyz"+c.query, ""); code != c.code {
			t.Errorf("%+v: got %d %s", c, code, text)
		}
	}
}

func TestNodeIsNotReadyWhileAProtocolDelaysIt(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	g, err := auth.New(b.Cluster(), auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	a := New(slog.New(slog.DiscardHandler))
	done := a.DelayReadiness(errors.New("importing"))
	a.Begin(b, g, nil)
	defer a.End()
	for _, want := range []string{"importing\n", "ready\n"} {
		w := httptest.NewRecorder()
		if a.ready(w, httptest.NewRequest("GET", "/readyz", nil)); w.Body.String() != want {
			t.Errorf("got %d %q, want %q", w.Code, w.Body, want)
		}
		done()
	}
}
