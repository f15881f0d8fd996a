package drill

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestSoakReportsOrdinaryClientsThatDoNotRecover(t *testing.T) {
	stale, fresh := newTick(), strconv.AppendInt(nil, time.Now().Add(time.Hour).UnixNano(), 10)
	reconnect := func(c *ordinaryClient) { c.connected(2); c.received(fresh) }
	for name, test := range map[string]struct {
		during     func(*ordinaryClient)
		shortPause bool
		want       []string
	}{
		"continues":              {func(c *ordinaryClient) { c.received(fresh) }, true, nil},
		"reconnects":             {reconnect, false, nil},
		"reconnects after pause": {reconnect, true, []string{"lost its connection"}},
		"receives only backlog":  {func(c *ordinaryClient) { c.received(stale) }, false, []string{"is connected to node 1, but idle"}},
		"cannot connect":         {func(c *ordinaryClient) { c.node = 0 }, false, []string{"has not reconnected"}},
	} {
		o := &ordinaryClients{}
		o.add(clientKind{name: "client"}, 1)
		c := o.all[0]
		c.disconnect = func() {}
		c.connected(1)
		o.mark()
		test.during(c)
		if got := o.check(t.Context(), test.shortPause); !slices.EqualFunc(got, test.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestSoakReportsMessagesThatContradictAChange(t *testing.T) {
	c := &changeChecker{node: 1, routed: map[string]bool{"expected": true}, unrouted: map[string]bool{"unbound": true}}
	for range 2 { // a message may be delivered again
		if stale := c.judgeDelivery("expected", 2); stale != nil || c.routed["expected"] {
			t.Errorf("got %v, and the unread messages %v", stale, c.routed)
		}
	}
	for body, want := range map[string]string{"unbound": "a binding that did not exist", "older": "of the deleted queue"} {
		if stale := c.judgeDelivery(body, 2); stale == nil || !strings.Contains(stale.text, want) {
			t.Errorf("%s: got %v, want %q", body, stale, want)
		}
	}
}

func TestOnlyAnIsolatedNodeMayUseItsDeletedClassicQueue(t *testing.T) {
	for _, test := range []struct {
		kind                  string
		node                  int
		at                    time.Duration
		unreplicated, excused bool
	}{
		{faultCut, 1, 15, true, true}, {faultCut, 1, 15, false, false}, {faultCut, 1, 11, true, false},
		{faultCut, 1, 40, true, false}, {faultCut, 2, 15, true, false}, {faultPause, 1, 15, true, false},
	} {
		s := &soak{periods: []faultPeriod{{&soakFault{kind: test.kind, nodes: []int{test.node}}, seconds(10, 20)}}}
		at := s.start.Add(test.at * time.Second)
		s.checkers = []*changeChecker{{checked: 1, found: []*staleUse{{node: 1, unreplicated: test.unreplicated, from: at, to: at}}}}
		var r SoakResult
		if s.judgeApplications(&r, nil); (len(r.Violations) == 0) != test.excused {
			t.Errorf("%+v: got violations %q", test, r.Violations)
		}
	}
}

func TestOnlyAnIsolatedNodeMayConfirmADeclarationWithItsDeletedClassicQueue(t *testing.T) {
	for declarer, excused := range map[int]bool{0: false, 1: true, 2: false} {
		s := &soak{periods: []faultPeriod{{&soakFault{kind: faultCut, nodes: []int{1}}, seconds(10, 20)}}}
		at := s.start.Add(15 * time.Second)
		s.checkers = []*changeChecker{{checked: 1, found: []*staleUse{{node: 3, declarer: declarer, unreplicated: true, from: at, to: at}}}}
		var r SoakResult
		s.judgeApplications(&r, nil)
		if (len(r.Violations) == 0) != excused {
			t.Errorf("declared through node %d: got violations %q", declarer, r.Violations)
		}
	}
}
