package transaction_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	. "trine/tests/support/rocketmqtest"
)

const quickChecks = "transactionTimeOut=0\ntransactionCheckInterval=10\ntransactionCheckMax=2"

func awaitAbandoned(t *testing.T, s *Server) {
	t.Helper()
	r := s.Dial(t)
	s.Await(t, "the transaction to be abandoned", func() bool { _, ms := r.Pull(topology.CheckMaxTopic, 0, 0, nil); return len(ms) == 1 })
}

func TestOnlyChecksThatReachAProducerAreCounted(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, quickChecks), wire.Success)
	WantCode(t, r.Produce("t", 0, HalfProps, "half"), wire.Success)
	s.Sleep(500 * time.Millisecond) // many check intervals
	WantCode(t, r.Ask(wire.HeartBeat, nil, ProducerBeat), wire.Success)
	awaitAbandoned(t, s)
	r.Ask(wire.GetBrokerConfig, nil, "") // collects the checks
	numbers := ""
	for _, c := range r.Pushed {
		m, _, _ := wire.ParseMessage(c.Body)
		numbers += string(wire.Prop(m.Props, wire.PropCheckTimes)) + " "
	}
	if numbers != "1 2 " {
		t.Errorf("the producer got checks %q, want 1 and 2", numbers)
	}
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "rejectTransactionMessage=true"), wire.Success)
	WantCode(t, r.Produce("t", 0, HalfProps, "half"), wire.NoPermission)
}

func TestUnansweredChecksReachTheOtherProducers(t *testing.T) {
	for _, c := range []struct{ local, remote int }{{3, 0}, {0, 2}, {1, 1}, {2, 2}} {
		t.Run(fmt.Sprintf("%d local and %d remote", c.local, c.remote), func(t *testing.T) {
			b := fronttest.New(fronttest.RealTime())
			s := ServeOn(t, b, Options{Nodes: auth.NewNodes(b.Cluster(), nil)})
			r := s.Dial(t)
			WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "transactionTimeOut=0\ntransactionCheckInterval=10\ntransactionCheckMax=6"), wire.Success)
			s.MakeTopic(t, "t", 1)
			nodes, checks := b.Cluster().Nodes(), make([]atomic.Int64, c.remote+c.local)
			for i := range c.remote {
				peer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { checks[i].Add(1) }))
				t.Cleanup(peer.Close)
				nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 2)}, Alive: true,
					Addresses: map[string]string{topology.AddressName: s.Addr, auth.HTTPName: peer.Listener.Addr().String()}})
			}
			b.SetNodes(nodes)
			producers := make([]*Client, c.local)
			for i := range producers {
				producers[i] = s.Dial(t)
				WantCode(t, producers[i].Ask(wire.HeartBeat, nil, ProducerBeat), wire.Success)
			}
			WantCode(t, r.Produce("t", 0, HalfProps, "half"), wire.Success)
			awaitAbandoned(t, s)
			for i, p := range producers {
				p.Ask(wire.GetBrokerConfig, nil, "") // collects the checks
				checks[c.remote+i].Store(int64(len(p.Pushed)))
			}
			total := 0
			for i := range checks {
				total += int(checks[i].Load())
				if checks[i].Load() == 0 {
					t.Errorf("producer %d got no check before the transaction was abandoned", i)
				}
			}
			Equal(t, "checks", total, 6)
		})
	}
}

func TestOrphanInAnOlderClusterIsAbandonedWithoutBeingShownToOtherUsers(t *testing.T) {
	s := Guarded(t, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	s.Broker.SetVersion(core.SafeDefaultsVersion - 1)
	r, ann := s.Dial(t), s.Dial(t)
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	ann.AsAnn(true, wire.HeartBeat, nil, ProducerBeat)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, quickChecks), wire.Success)
	WantCode(t, r.Produce("t", 0, HalfProps, "half"), wire.Success)
	Await(t, "a check", func() bool {
		h := s.Transactions.State()
		if !h.FirstChecked {
			return false
		}
		s.Transactions.AgeFirst(49 * time.Hour)
		return true
	})
	awaitAbandoned(t, s)
	if ann.AsAnn(true, wire.HeartBeat, nil, ProducerBeat); len(ann.Pushed) > 0 {
		t.Errorf("a user without rules got %d checks", len(ann.Pushed))
	}
}

func TestTransactionIsCheckedAndKeptAfterTheTimeStepped(t *testing.T) {
	for _, step := range []time.Duration{-1000 * time.Hour, 1000 * time.Hour} {
		s := Simulate(t, Options{})
		s.MakeTopic(t, "t", 1)
		WantCode(t, s.Dial(t).Produce("t", 0, "TRAN_MSG\x01true\x02PGROUP\x01absent\x02UNIQ_KEY\x01u\x02", "open"), wire.Success)
		s.Broker.StepClock(step)
		began := s.Broker.Now().Mono
		s.Await(t, "a check that leaves the transaction open", func() bool {
			h := s.Transactions.State()
			if !h.FirstOpen {
				return false
			}
			if !h.FirstChecked && s.Broker.Now().Mono-began > 2*core.Minute {
				t.Fatalf("no check within two minutes of a step by %v", step)
			}
			return h.FirstChecked && !h.FirstBusy
		})
	}
}
