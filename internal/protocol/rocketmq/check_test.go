package rocketmq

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
)

const (
	halfProps    = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02"
	producerBeat = `{"clientID":"p","producerDataSet":[{"groupName":"pg"}]}`
	quickChecks  = "transactionTimeOut=0\ntransactionCheckInterval=10\ntransactionCheckMax=2"
)

func (s *served) awaitAbandoned(t *testing.T) {
	t.Helper()
	r := s.raw(t)
	s.await(t, "the transaction to be abandoned", func() bool { _, ms := r.get(topology.CheckMaxTopic, 0, 0, nil); return len(ms) == 1 })
}

func TestOnlyChecksThatReachAProducerAreCounted(t *testing.T) {
	s := simulate(t, Options{})
	r := s.raw(t)
	wantCode(t, r.ask(wire.UpdateBrokerConfig, nil, quickChecks), wire.Success)
	wantCode(t, r.put("t", 0, halfProps, "half"), wire.Success)
	s.sleep(500 * time.Millisecond) // many check intervals
	wantCode(t, r.ask(wire.HeartBeat, nil, producerBeat), wire.Success)
	s.awaitAbandoned(t)
	r.ask(wire.GetBrokerConfig, nil, "") // collects the checks
	numbers := ""
	for _, c := range r.pushed {
		m, _, _ := wire.ParseMessage(c.Body)
		numbers += string(wire.Prop(m.Props, wire.PropCheckTimes)) + " "
	}
	if numbers != "1 2 " {
		t.Errorf("the producer got checks %q, want 1 and 2", numbers)
	}
	wantCode(t, r.ask(wire.UpdateBrokerConfig, nil, "rejectTransactionMessage=true"), wire.Success)
	wantCode(t, r.put("t", 0, halfProps, "half"), wire.NoPermission)
}

func TestUnansweredChecksReachTheOtherProducers(t *testing.T) {
	for _, c := range []struct{ local, remote int }{{3, 0}, {0, 2}, {1, 1}, {2, 2}} {
		t.Run(fmt.Sprintf("%d local and %d remote", c.local, c.remote), func(t *testing.T) {
			b := fronttest.New(fronttest.RealTime())
			s := serveOn(t, b, Options{Nodes: auth.NewNodes(b.Cluster(), nil)})
			r := s.raw(t)
			wantCode(t, r.ask(wire.UpdateBrokerConfig, nil, "transactionTimeOut=0\ntransactionCheckInterval=10\ntransactionCheckMax=6"), wire.Success)
			s.makeTopic(t, "t", 1)
			nodes, checks := b.Cluster().Nodes(), make([]atomic.Int64, c.remote+c.local)
			for i := range c.remote {
				peer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { checks[i].Add(1) }))
				t.Cleanup(peer.Close)
				nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 2)}, Alive: true,
					Addresses: map[string]string{topology.AddressName: s.addr, auth.HTTPName: peer.Listener.Addr().String()}})
			}
			b.SetNodes(nodes)
			producers := make([]*raw, c.local)
			for i := range producers {
				producers[i] = s.raw(t)
				wantCode(t, producers[i].ask(wire.HeartBeat, nil, producerBeat), wire.Success)
			}
			wantCode(t, r.put("t", 0, halfProps, "half"), wire.Success)
			s.awaitAbandoned(t)
			for i, p := range producers {
				p.ask(wire.GetBrokerConfig, nil, "") // collects the checks
				checks[c.remote+i].Store(int64(len(p.pushed)))
			}
			total := 0
			for i := range checks {
				total += int(checks[i].Load())
				if checks[i].Load() == 0 {
					t.Errorf("producer %d got no check before the transaction was abandoned", i)
				}
			}
			equal(t, "checks", total, 6)
		})
	}
}

func TestOrphanIsAbandonedWithoutBeingShownToOtherUsers(t *testing.T) {
	s := guarded(t, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	r, ann := s.raw(t), s.raw(t)
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	ann.as(true, wire.HeartBeat, nil, producerBeat)
	wantCode(t, r.ask(wire.UpdateBrokerConfig, nil, quickChecks), wire.Success)
	wantCode(t, r.put("t", 0, halfProps, "half"), wire.Success)
	await(t, "a check", func() bool {
		s.trans.mu.Lock()
		defer s.trans.mu.Unlock()
		h := s.trans.at[topology.HomeGroup(1)]
		if h == nil || h.open[0] == nil || h.open[0].checked == 0 {
			return false
		}
		h.open[0].stamp -= core.Stamp(49 * time.Hour.Milliseconds())
		return true
	})
	s.awaitAbandoned(t)
	if ann.as(true, wire.HeartBeat, nil, producerBeat); len(ann.pushed) > 0 {
		t.Errorf("a user without rules got %d checks", len(ann.pushed))
	}
}

func TestPublisherCannotQueryMessages(t *testing.T) {
	r := guarded(t, []netip.Prefix{}).raw(t)
	r.admin(wire.SendMessageV2, puts("t"), "x")
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	for _, action := range []string{"Pub", "Get", "Sub"} {
		r.admin(wire.CreateACL, fields{"subject": "User:ann"},
			`{"policies":[{"entries":[{"resource":"Topic:t","actions":["`+action+`"],"decision":"Allow"}]}]}`)
		r.as(action != "Pub", wire.QueryMessage, fields{"topic": "t", "key": "k"}, "")
	}
}
