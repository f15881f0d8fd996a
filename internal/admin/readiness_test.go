package admin

import (
	"errors"
	"log/slog"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// probeFunc returns the status and the body of the response to a readiness probe.
type probeFunc func(query string) (int, string)

// withProbe runs a test with node 1 of three. It uses a simulated clock, because a probe fails after a second.
func withProbe(t *testing.T, connected func(core.NodeID) bool, test func(*testing.T, *Admin, *fronttest.Broker, probeFunc)) {
	synctest.Test(t, func(t *testing.T) {
		b := fronttest.New(fronttest.Nodes(3))
		defer b.Close()
		a := New(slog.New(slog.DiscardHandler))
		a.SetConnected(connected)
		a.Begin(b, authtest.Must(auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})), nil)
		defer a.End()
		test(t, a, b, func(query string) (int, string) {
			w := httptest.NewRecorder()
			a.ServeHTTP(w, httptest.NewRequest("GET", "/readyz"+query, nil))
			return w.Code, w.Body.String()
		})
		synctest.Wait() // a closed broker would not answer the background work
	})
}

func TestNodeIsReadyOnceItHasConnectedToAllRunningNodes(t *testing.T) {
	type step struct {
		alive, silent, linked bool // of node 3
		code                  int
	}
	for _, steps := range [][]step{
		{{true, false, false, 503}, {true, true, true, 503}, {true, false, true, 200}, {true, true, false, 200}},
		{{false, true, false, 200}},
	} {
		var linked atomic.Bool
		withProbe(t, func(n core.NodeID) bool { return n != 3 || linked.Load() }, func(t *testing.T, _ *Admin, b *fronttest.Broker, probe probeFunc) {
			for _, s := range steps {
				nodes := b.Cluster().Nodes()
				for i := range nodes {
					nodes[i].Voter = true
				}
				nodes[2].Alive, nodes[2].Silent = s.alive, s.silent
				b.SetNodes(nodes)
				linked.Store(s.linked)
				if code, text := probe("?replicas=in-sync"); code != s.code {
					t.Errorf("%+v: got %d %s", s, code, text)
				}
			}
		})
	}
}

func TestDrainedNodeFailsOnlyTheProbeOfLoadBalancers(t *testing.T) {
	withProbe(t, nil, func(t *testing.T, _ *Admin, b *fronttest.Broker, probe probeFunc) {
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
			if code, text := probe(c.query); code != c.code {
				t.Errorf("%+v: got %d %s", c, code, text)
			}
		}
	})
}

func TestNodeIsNotReadyWhileAProtocolDelaysIt(t *testing.T) {
	withProbe(t, nil, func(t *testing.T, a *Admin, _ *fronttest.Broker, probe probeFunc) {
		done := a.DelayReadiness(errors.New("importing"))
		for _, want := range []string{"importing\n", "ready\n"} {
			if code, text := probe(""); text != want {
				t.Errorf("got %d %q, want %q", code, text, want)
			}
			done()
		}
	})
}
