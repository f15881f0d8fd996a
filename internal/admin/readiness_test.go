package admin

import (
	"errors"
	"log/slog"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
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

// leaderless is a cluster whose metadata leader does not respond while down is set.
type leaderless struct {
	front.Cluster
	down bool
}

func (c *leaderless) Sync(done func(error)) {
	if !c.down {
		done(nil)
	}
}

func TestReadinessDoesNotWaitForTheMetadataLeader(t *testing.T) {
	withProbe(t, nil, func(t *testing.T, a *Admin, b *fronttest.Broker, _ probeFunc) {
		cluster := &leaderless{Cluster: b.Cluster()}
		for _, step := range []struct {
			name                         string
			leaderDown, isolated, failed bool
			withoutLease                 time.Duration
			ready                        bool
		}{
			{name: "starting without a leader", leaderDown: true},
			{name: "started", ready: true},
			{name: "leader has failed", leaderDown: true, ready: true},
			{name: "lease expires during the election", leaderDown: true, withoutLease: 3 * time.Second, ready: true},
			{name: "no leader is elected", leaderDown: true, withoutLease: 6 * time.Second},
			{name: "leader is elected", ready: true},
			{name: "isolated", isolated: true},
			{name: "reconnected with outdated metadata", leaderDown: true},
			{name: "caught up", ready: true},
			{name: "declared failed", leaderDown: true, failed: true},
		} {
			nodes := b.Cluster().Nodes()
			self := &nodes[0]
			self.Alive, self.Health.Isolated, self.Doubted = !step.failed, step.isolated, step.withoutLease > 0
			self.Since = cluster.Now().Wall - core.Stamp(step.withoutLease.Milliseconds())
			b.SetNodes(nodes)
			cluster.down = step.leaderDown
			began := time.Now()
			err := a.checkQuorum(t.Context(), cluster)
			if waited := time.Since(began); (err == nil) != step.ready || step.ready && waited > 0 {
				t.Errorf("%s: got error %v after %v, want ready = %v", step.name, err, waited, step.ready)
			}
		}
	})
}
