package drill

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/admin/health"
)

func seconds(from, to time.Duration) interval { return interval{from * time.Second, to * time.Second} }

func TestSoakScheduleDependsOnlyOnTheSeed(t *testing.T) {
	short, long := newSoakPlan(7, time.Minute), newSoakPlan(7, time.Hour)
	if !reflect.DeepEqual(short.episodes, long.episodes[:len(short.episodes)]) || !slices.Equal(short.eventLoops, long.eventLoops) {
		t.Errorf("a longer run does not begin like a shorter one:\n%q\n%q", short.describe(), long.describe()[:12])
	}
	if reflect.DeepEqual(short.episodes, newSoakPlan(9, time.Minute).episodes) {
		t.Error("two seeds have the same schedule")
	}
}

func TestMostSoakSeedsDelayFlushes(t *testing.T) {
	const seeds = 30
	delayed := 0
	for seed := range uint64(seeds) {
		if newSoakPlan(seed, time.Minute).flushDelay >= 2*time.Millisecond {
			delayed++
		}
	}
	if delayed < seeds/2 || delayed == seeds {
		t.Errorf("%d of %d seeds delay flushes, want at least half but not all", delayed, seeds)
	}
}

func TestHealedDiskKeepsItsFlushDelay(t *testing.T) {
	c := &soakCluster{local: &local{dir: t.TempDir()}, flushDelay: 3 * time.Millisecond}
	for _, kind := range []string{faultDiskStall, faultDiskSlow} {
		repair, err := c.inject(&soakFault{kind: kind, nodes: []int{1}})
		if err == nil {
			err = repair(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		if state, err := os.ReadFile(faultFile(c.dir, 1)); string(state) != "3ms" {
			t.Errorf("after %s, the disk's state is %q (error: %v), want 3ms", kind, state, err)
		}
	}
}

func TestSoakSchedulesHaveEveryFaultAndOnlySurvivablePowerLosses(t *testing.T) {
	for seed := range uint64(200) {
		p := newSoakPlan(seed, 20*time.Minute)
		kinds, overlaps := map[string]bool{faultOutage: true}, 0
		for _, e := range p.episodes {
			overlaps += len(e.faults) - 1
			zonesWithoutPower := map[int]bool{}
			for _, f := range e.faults {
				kinds[f.kind] = true
				for kind, length := range fixedPauses {
					kinds[kind] = kinds[kind] || f.kind == faultPause && f.length == length
				}
				for _, n := range f.nodes {
					if f.losesUnflushedWrites() {
						zonesWithoutPower[p.topology.zone(n)] = true
					}
					if n == f.peer {
						t.Errorf("seed %d: %v", seed, &f)
					}
				}
			}
			if len(zonesWithoutPower) > 1 && p.unflushed {
				t.Errorf("seed %d: unflushed replicas lose power in zones %v", seed, zonesWithoutPower)
			}
		}
		first := p.episodes[0].faults[0]
		if blackout := first.kind == faultPower && len(first.nodes) == p.topology.size(); !blackout && !p.unflushed {
			t.Errorf("seed %d has the default settings, but no power failure of all nodes", seed)
		}
		if slices.ContainsFunc(soakDeck, func(kind string) bool { return !kinds[kind] }) || overlaps == 0 {
			t.Errorf("seed %d has %d overlaps and only the faults %v", seed, overlaps, kinds)
		}
	}
}

func TestOnlyFaultsInSeveralZonesExcuseAStop(t *testing.T) {
	period := func(from, to time.Duration, nodes ...int) faultPeriod {
		return faultPeriod{&soakFault{nodes: nodes}, seconds(from, to)}
	}
	losses := majorityLosses([]faultPeriod{period(5, 8, 2), period(0, 10, 1), period(20, 30, 1, 2), period(25, 40, 5),
		period(50, 60), period(55, 58, 3), period(70, 72, 1, 2, 3, 4, 5)}, Topology{Nodes: 5, Zones: 3})
	if want := []interval{seconds(25, 30), seconds(70, 72)}; !slices.Equal(losses, want) {
		t.Fatalf("got losses %v, want %v", losses, want)
	}
	for gap, want := range map[interval]interval{seconds(1, 9): seconds(1, 9), seconds(26, 29): {}, seconds(24, 37): seconds(30, 37),
		seconds(10, 27): seconds(10, 25), seconds(20, 80): seconds(30, 70)} {
		if got := longestOutside([]interval{gap}, losses); got != want {
			t.Errorf("gap %v: got %v, want %v", gap, got, want)
		}
	}
}

// soakScript writes a ledger in which one producer sends a message in each second of a minute.
type soakScript struct {
	unacknowledged, undelivered interval // the messages of these periods wait until their end
	copies                      func(seq int64) int
	skipped                     int64
}

func (s soakScript) ledger() *Ledger {
	l := NewLedger("run")
	l.Readers(liveConsumer)
	at := func(now time.Duration) { l.start = time.Now().Add(-now) }
	delayed := func(now time.Duration, i interval) time.Duration {
		if now >= i.from && now < i.to {
			return i.to
		}
		return now
	}
	var offset int64
	for now := time.Duration(0); now < time.Minute; now += time.Second {
		seq, body := l.Next(0)
		at(delayed(now, s.unacknowledged))
		l.Told(0, seq, nil, false)
		if at(delayed(delayed(now, s.unacknowledged), s.undelivered)); seq != s.skipped {
			l.Came(liveConsumer, body)
		}
		copies := 1
		if s.copies != nil {
			copies = s.copies(seq)
		}
		for range copies {
			offset++
			l.Read(body, "0", offset, false)
		}
	}
	return l
}

func TestSoakReportsEachViolationOfAMode(t *testing.T) {
	copiesOf7 := func(n int) func(int64) int {
		return func(seq int64) int {
			if seq == 7 {
				return n
			}
			return 1
		}
	}
	swapped := soakScript{}.ledger()
	swapped.gots[3].Offset, swapped.gots[4].Offset = swapped.gots[4].Offset, swapped.gots[3].Offset
	for name, c := range map[string]struct {
		ledger *Ledger
		want   []string
	}{
		"no violation":     {soakScript{unacknowledged: seconds(10, 15)}.ledger(), nil},
		"loss":             {soakScript{copies: copiesOf7(0)}.ledger(), []string{"lost", "message 7 of producer 1", "received 1 that are not stored"}},
		"duplicate":        {soakScript{copies: copiesOf7(2)}.ledger(), []string{"duplicated"}},
		"order":            {swapped, []string{"reordered"}},
		"skipped message":  {soakScript{skipped: 60}.ledger(), []string{"missed 1 stored"}},
		"producer stop":    {soakScript{unacknowledged: seconds(10, 30)}.ledger(), []string{"producer 1 stopped for 21.0s at 9.0s"}},
		"stop at the end":  {soakScript{unacknowledged: seconds(50, 90)}.ledger(), []string{"producer 1 stopped for 11.0s"}},
		"consumer stop":    {soakScript{undelivered: seconds(10, 30)}.ledger(), []string{"consumer stopped for 20.0s at 10.0s"}},
		"without majority": {soakScript{unacknowledged: seconds(35, 48)}.ledger(), nil},
	} {
		s := &soak{options: SoakOptions{MaxStop: DefaultMaxStop}, end: time.Minute, auditor: &statusAuditor{}}
		modes := soakModes(Topology{}, false)
		m := &modes[slices.IndexFunc(modes, func(m soakMode) bool { return m.Name == "kafka-majority" })]
		_, got := s.judgeMode(m, &track{w: m.open(), p: &plan{ledger: c.ledger}}, []interval{seconds(36, 45)})
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got violations %q, want %q", name, got, c.want)
		}
	}
}

func TestPacketLossDoesNotExcuseAStop(t *testing.T) {
	for _, loss := range []float64{0.01, 0.2, 0.3} {
		s := &soak{options: SoakOptions{MaxStop: DefaultMaxStop}, end: time.Minute, auditor: &statusAuditor{},
			periods: []faultPeriod{{&soakFault{kind: faultPacketLoss, nodes: []int{1}, loss: loss}, seconds(10, 20)}}}
		modes := soakModes(Topology{}, false)
		m := &modes[slices.IndexFunc(modes, func(m soakMode) bool { return m.Name == "kafka-majority" })]
		_, got := s.judgeMode(m, &track{w: m.open(), p: &plan{ledger: soakScript{unacknowledged: seconds(10, 20)}.ledger()}}, nil)
		if len(got) != 1 {
			t.Errorf("stop of 10s with a loss of %v: got violations %q, want one", loss, got)
		}
	}
}

func TestSoakReportsTornTransactionsAndLossesAfterDelivery(t *testing.T) {
	modes := soakModes(Topology{}, false)
	m := &modes[slices.IndexFunc(modes, func(m soakMode) bool { return m.Transacts })]
	k := m.open().(*soakTransactions)
	k.p, k.fed = &plan{ledger: soakScript{}.ledger()}, NewLedger("in")
	unknown, _ := k.p.ledger.Next(0)
	k.began = []transaction{{messages: []message{{0, 1}, {0, unknown}}}}
	if v := m.verdict(&track{w: k, p: k.p}, nil); v.Lost != 0 || !slices.Equal(m.broken("soak", &v), []string{"torn"}) {
		t.Errorf("got %+v, want only a torn transaction", v)
	}
	k.p.ledger.expectAgain()
	if v := m.verdict(&track{w: k, p: k.p}, nil); v.Lost != 60 {
		t.Errorf("%d messages are lost although the final read returned none of 60", v.Lost)
	}
}

func TestTransactionStopsLastFromTheFirstAttemptToTheNextSuccess(t *testing.T) {
	k := &txnLoad{kafkaLoad: kafkaLoad{p: &plan{ledger: NewLedger("run")}}}
	for i, attempt := range []interval{seconds(1, 2), seconds(10, 0), seconds(15, 30), seconds(40, 0)} {
		k.p.ledger.sends[0] = append(k.p.ledger.sends[0], Send{sent: attempt.from})
		k.began = append(k.began, transaction{messages: []message{{0, int64(i + 1)}}, completed: attempt.to})
	}
	if got, want := k.transactionGaps(0, time.Minute), []interval{seconds(1, 2), seconds(10, 30), seconds(40, 60)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDeadLettersMayRepeatOnlyAroundFaults(t *testing.T) {
	gots := []Got{{Seq: 1, At: 10 * time.Second}, {Seq: 1, At: 12 * time.Second}, {Seq: 2, At: time.Minute}, {Seq: 2, At: time.Minute}}
	windows := []Window{{Fault: 10 * time.Second, End: 20 * time.Second}}
	if got := withoutExcusedCopies(slices.Clone(gots), windows); !slices.Equal(got, slices.Delete(gots, 1, 2)) {
		t.Errorf("got %v", got)
	}
}

func TestStatusThatContradictsAFaultIsReported(t *testing.T) {
	for want, falsify := range map[string]func(*health.Report){
		"":                              func(*health.Report) {},
		"reported as healthy":           func(h *health.Report) { h.Verdict = health.OK },
		"node 3 is reported as running": func(h *health.Report) { h.Nodes[0].Alive = true },
		"survive 1 more failures":       func(h *health.Report) { h.Streams[0].Promise = health.Promise{State: "ok", Survives: 1} },
		"it has -1 spare replicas":      func(h *health.Report) { h.Streams[0].Mode, h.Streams[0].MinInSync = "insync", 3 },
		"no reason names the fault":     func(h *health.Report) { h.Reasons[0].Because = "node 2 is down" },
	} {
		h := &health.Report{Verdict: health.Degraded, Asked: 1, Reasons: []health.Reason{{Because: "node 3 is down"}},
			Nodes: []health.NodeHealth{{Node: health.Node{Node: 3}}},
			Streams: []health.Stream{{Mode: "majority", Copies: 3, Promise: health.Promise{State: "at_risk"},
				Members: []health.Member{{Node: 1}, {Node: 2}, {Node: 3}}}}}
		falsify(h)
		a := newStatusAuditor(Topology{}, time.Hour)
		ending := a.track(&soakFault{kind: faultKill, nodes: []int{3}})
		if a.audit(h, time.Now()); len(a.wrong) > 0 {
			t.Errorf("status had no time to notice the fault: %q", a.wrong)
		}
		a.audit(h, time.Now().Add(time.Hour))
		if got := strings.Join(a.wrong, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
		ending()
		if a.audit(h, time.Now().Add(time.Hour)); a.compared != 1 {
			t.Errorf("%d answers were compared with the fault, want 1", a.compared)
		}
	}
}

func TestNodeThatStartsOnAStalledDiskMayBeReportedAsDown(t *testing.T) {
	h := &health.Report{Verdict: health.Degraded, Asked: 1, Reasons: []health.Reason{{Because: "node 2 is down"}}}
	for restarted, complaints := range map[int]int{2: 0, 3: 1} {
		a := newStatusAuditor(Topology{}, time.Second)
		restart := a.track(&soakFault{kind: faultTerm, nodes: []int{restarted}})
		a.track(&soakFault{kind: faultDiskStall, nodes: []int{2}})
		restart()
		a.audit(h, time.Now().Add(time.Second+time.Millisecond))
		if len(a.wrong) != complaints {
			t.Errorf("after a restart of node %d: got %q, want %d complaints", restarted, a.wrong, complaints)
		}
	}
}

func TestStatusMustNameAWrongClock(t *testing.T) {
	for reason, complaints := range map[string]int{"the clock of node 2 is 1h ahead": 0, "the clock of node 1 is 1h behind": 1,
		"node 2 did not report replica status in time": 1} {
		a := newStatusAuditor(Topology{}, time.Hour)
		a.track(&soakFault{kind: faultClock, clockNode: 2, clockOffset: time.Hour})
		a.audit(&health.Report{Verdict: health.Degraded, Asked: 2, Reasons: []health.Reason{{Because: reason}}}, time.Now().Add(time.Hour))
		if len(a.wrong) != complaints {
			t.Errorf("%q: got %q, want %d complaints", reason, a.wrong, complaints)
		}
	}
}

func TestRecentFaultMayHideTheCauseInStatus(t *testing.T) {
	a := newStatusAuditor(Topology{}, time.Hour)
	stall := &soakFault{kind: faultDiskStall, nodes: []int{2}}
	a.active[stall] = time.Now().Add(-2 * time.Hour)
	a.track(&soakFault{kind: faultCut, nodes: []int{3}})()
	isolated := &health.Report{Verdict: health.Critical, Asked: 3, Old: true}
	if a.audit(isolated, time.Now()); len(a.wrong) > 0 {
		t.Errorf("got %q just after node 3 was reconnected", a.wrong)
	}
	if a.audit(isolated, time.Now().Add(time.Hour)); len(a.wrong) != 1 {
		t.Errorf("got %q long after node 3 was reconnected, want one complaint", a.wrong)
	}
}

func TestPanicsAndRacesAreFoundInLogs(t *testing.T) {
	name := filepath.Join(t.TempDir(), "node.log")
	for line, found := range map[string]bool{"WARNING: DATA RACE": true, "panic: nil map": true,
		"fatal error: concurrent map writes": true, `level=WARN msg="node declared failed"`: false} {
		if err := os.WriteFile(name, []byte("first line\n"+line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := scanLog(name); (got == name+":2: "+line) != found || !found && got != "" {
			t.Errorf("%q: got %q", line, got)
		}
	}
}

func TestInvalidSoakOptionsAreRejected(t *testing.T) {
	for want, o := range map[string]SoakOptions{"--duration": {MaxStop: time.Second}, "--max-stop": {Duration: time.Second},
		"not empty": {Duration: time.Second, MaxStop: time.Second, Keep: "."}} {
		if _, err := RunSoak(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one that contains %q", err, want)
		}
	}
}
