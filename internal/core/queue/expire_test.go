package queue

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

// Messages expire at the same true time, whichever node leads and however the TTL changes after their arrival.
func TestMessagesExpireOnTimeDespiteFailoversAndChangesOfTheTTL(t *testing.T) {
	clocks := map[core.NodeID]core.Stamp{1: 200_000, 2: 100_000, 3: 300_000} // at the true time 0
	for seed := range uint64(60) {
		t.Run("", func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 1}), 0)
			var now core.Stamp
			var expiries, timers []core.Stamp // in true time; expiries is indexed by offset
			failOver := func() {
				self := core.NodeID(1 + r.IntN(3))
				d.now.Wall = now + clocks[self]
				d.failOver(&Succession{Self: self, From: d.Next(), Ahead: func(n core.NodeID) core.Stamp { return clocks[self] - clocks[n] }})
			}
			failOver()
			for range 80 {
				ms := int64(0)
				switch r.IntN(9) {
				case 0, 1:
					ttl, delay := oneOf[core.Stamp](r, 0, 0, 25, 70), oneOf[core.Stamp](r, 0, 0, 0, 35)
					m, end := core.Record{Priority: uint8(r.IntN(2))}, core.Stamp(math.MaxInt32)
					if d.set.TTLMs >= 0 {
						end = now + core.Stamp(d.set.TTLMs)
					}
					if timers = append(timers, end, now+ttl, now+delay); ttl > 0 {
						m.Expires, end = d.now.Wall+ttl, min(end, now+ttl)
					}
					if delay > 0 {
						m.NotBefore, end = d.now.Wall+delay, max(end, now+delay)
					}
					d.publish(m)
					expiries = append(expiries, end)
				case 2:
					d.change(func(s *core.QueueSettings) { s.TTLMs = oneOf[int64](r, -1, 0, 20, 50, 90) })
				case 3, 4:
					failOver()
				case 5:
					d.Rest()
				default:
					ms = oneOf[int64](r, 1, 4, 5, 15, 40)
				}
				d.advance(ms)
				now += core.Stamp(ms)
				next, wake := core.Stamp(math.MaxInt32), core.Stamp(math.MaxInt32)
				for o, at := range expiries {
					if d.IsUnsettled(core.Offset(o)) != (at > now) {
						t.Fatalf("at %d, message %d with the expiry %d is unsettled: %t", now, o, at, at <= now)
					} else if at > now {
						next = min(next, at)
					}
				}
				if d.out.WakeAt != 0 {
					wake = now + core.Stamp((d.out.WakeAt-d.now.Mono)/core.Millisecond)
				}
				if wake <= now || wake > next || wake != next && !slices.Contains(timers, wake) {
					t.Fatalf("at %d, the next turn is at %d and the next expiry at %d", now, wake, next)
				}
			}
		})
	}
}

func TestTTLRulesAreRecordedOnlyWhileMessagesNeedThem(t *testing.T) {
	d := newDriver(t, plain, 0)
	setTTL := func(ms int64, want string) {
		t.Helper()
		d.change(func(s *core.QueueSettings) { s.TTLMs = ms })
		d.advance(0)
		equal(t, "rules", d.TTLRules(), want)
	}
	setTTL(10, "[]")
	d.add(2)
	setTTL(10, "[{0 10}]")
	setTTL(30, "[{0 10} {2 30}]")
	setTTL(20, "[{0 10} {2 20}]")
	d.Coming(1) // was published under the previous TTL
	setTTL(40, "[{0 10} {2 20} {3 40}]")
	d.add(2)
	d.Coming(0)
	d.has(20, "ready 1, expired 3")
	setTTL(50, "[{3 40} {4 50}]")
	d.failOver(nil)
	var f facts
	equal(t, "error of parse", f.parse(d.turn().Propose), nil)
	f.reserved = nil
	equal(t, "a new leader proposes only reservations", f.empty(), true)
}

func TestQueueWithoutRecordedRulesRecordsThemWhenNeeded(t *testing.T) {
	for ttl, clocks := range map[int64]string{-1: "[]", 0: "[{0 1 0}]", 50: "[{0 1 0}]"} {
		d := &driver{Queue: followerOf(1), t: t, now: core.Now{Mono: 1, Wall: 1}}
		d.change(func(s *core.QueueSettings) { s.TTLMs = ttl })
		d.failOver(&Succession{Self: 1, From: d.Next()})
		d.Hold(true)
		d.advance(0)
		equal(t, "has recorded rules", len(d.TTLRules()) > 0, ttl >= 0)
		// The first clock must begin at offset 0, or the next leader's clock would replace it for the existing messages.
		equal(t, "offsets and nodes of the clocks", d.state.notes(noteClock), clocks)
	}
}

func TestClocksAreRecordedOnlyWhileMessagesNeedThem(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: 100}), 0)
	lead := func(self core.NodeID, messages int, want string) {
		t.Helper()
		if d.failOver(&Succession{Self: self, From: d.Next()}); messages > 0 {
			d.add(messages)
		}
		d.advance(0)
		equal(t, "offsets and nodes of the clocks", d.state.notes(noteClock), want)
	}
	lead(1, 0, "[]")
	lead(1, 2, "[{0 1 0}]")
	lead(1, 1, "[{0 1 0}]")
	lead(3, 0, "[{0 1 0} {3 3 0}]")
	d.has(100, "expired 3")
	lead(2, 1, "[{3 2 0}]")
	d.has(100, "expired 4")
	lead(1, 1, "[{4 1 0}]")
}

func TestLeaderUsesAdoptedRulesAndCanReplaceThem(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: 50}), 2)
	adopt := func(rules ...core.TTLRule) { adoptState(t, d.Queue, &core.QueueState{TTLRules: rules}) }
	adopt(core.TTLRule{Ms: 10}, core.TTLRule{From: 1, Ms: 20}, core.TTLRule{From: 2, Ms: 900})
	adopt(core.TTLRule{Ms: 30}, core.TTLRule{From: 2, Ms: 800})
	d.has(29, "ready 2")
	equal(t, "rules", d.TTLRules(), "[{0 30} {2 50}]")
	d.has(1, "expired 2")
	d.Rest()
	equal(t, "the leader knows more than the facts", d.lead != nil, false)
}

func TestNothingHappensByTimeWhileTheWallClockIsUnknown(t *testing.T) {
	set := withDefaults(core.QueueSettings{TTLMs: 10, QueueOptions: core.QueueOptions{TrackReturns: true}})
	d := newDriver(t, set, 1)
	d.consume(1, 1)
	d.advance(0)
	d.retryAt(1, 0, 1005)
	d.publish(core.Record{}, core.Record{Expires: 1005}, core.Record{NotBefore: 1005})
	d.now.Wall = -1
	d.has(100, "ready 2, delayed 1")
	d.wakesIn(never)
	d.now.Wall = 0
	d.advance(0)
	d.wakesIn(1005)
	d.has(1005, "ready 3, expired 1")
	d.has(5, "expired 4")
}

func TestVeryLongTTLDoesNotWrapAroundAfterAFailover(t *testing.T) {
	for _, ttl := range []int64{core.TTLRuleMaxMs, core.TTLRuleMaxMs + 1, 1 << 40, 1<<50 + 10} {
		d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: ttl}), 1)
		d.advance(0)
		d.failOver(&Succession{Self: 2, From: d.Next()})
		d.has(1<<30, "ready 1")
		equal(t, "TTL of the message", d.TTLRules()[0].Ms, int64(core.TTLRuleMaxMs))
	}
}

func TestQueueTTLNeedsATimestamp(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: 10, ReturnToBack: true}), 0)
	d.apply(batchOf(0, 0, core.Record{}))
	d.has(100, "ready 1")
	d.wakesIn(never)
	d.consume(1, 2)
	d.delivers(0, "0")
	d.answer(1, core.Return, "0")
	d.delivers(0, "0")
}

func TestReturnedMessageKeepsItsExpiry(t *testing.T) {
	for _, back := range []bool{false, true} {
		for _, own := range []bool{false, true} {
			for ms, want := range map[int64]string{49: "unacked 1", 50: "expired 1"} {
				d := newDriver(t, withDefaults(core.QueueSettings{ReturnToBack: back}), 0)
				if own {
					d.publish(core.Record{Expires: 1050})
				} else {
					d.change(func(s *core.QueueSettings) { s.TTLMs = 50 })
					d.add(1)
				}
				d.consume(1, 2)
				d.advance(0)
				d.has(ms, "unacked 1")
				d.answer(1, core.Return, "0")
				d.has(0, want)
			}
		}
	}
}

func TestMessageWithATTLOfZeroExpiresUnlessAConsumerIsReady(t *testing.T) {
	d := newDriver(t, plain, 0)
	d.consume(1, 1)
	d.advance(0)
	d.publish(core.Record{Expires: core.ExpiresAtOnce}, core.Record{Expires: core.ExpiresAtOnce, NotBefore: 1010})
	d.has(0, "unacked 1")
	equal(t, "messages to examine in the next turn", d.lead.deadlines.fleeting.n, 0)
	d.answer(1, core.Release, "0")
	d.has(0, "expired 1")
	d.has(10, "expired 2")
}

func TestExpiriesSurviveTheRemovalOfSettledOnes(t *testing.T) {
	const settled = 1030
	d := newDriver(t, plain, 0)
	d.publish(core.Record{Expires: core.ExpiresAtOnce}, core.Record{Expires: 1001})
	d.publish(slices.Repeat([]core.Record{{Expires: 9000}}, settled+1)...)
	d.consume(1, settled+3)
	d.advance(0)
	d.publish(core.Record{Expires: 1030}, core.Record{Expires: 1020})
	d.advance(1)
	d.answer(1, core.Accept, "2-1031")
	d.advance(0)
	d.answer(1, core.Accept, "1032")
	d.advance(0)
	equal(t, "timers are bounded", len(d.lead.deadlines.timers[expiresField].list) <= staleTimersMax, true)
	d.has(19, "ready 1, unacked 2, accepted 1031, expired 1")
	d.has(10, "unacked 2, accepted 1031, expired 2")
}

func TestTurnIsRequestedForTheEarliestTimer(t *testing.T) {
	// Each function starts a timer of 100 ms, in a queue with message 0 unacknowledged and message 1 being forwarded.
	timers := map[string]func(*driver){
		"delay":      func(d *driver) { d.publish(core.Record{NotBefore: d.now.Wall + 100}) },
		"expiry":     func(d *driver) { d.publish(core.Record{Expires: d.now.Wall + 100}) },
		"retry":      func(d *driver) { d.retryAt(1, 0, d.now.Wall+100) },
		"forward":    func(d *driver) { d.result("1", blockedBy(1)) },
		"disconnect": func(d *driver) { d.DetachNode(2) },
		"queue TTL":  func(d *driver) { d.apply(batchOf(d.Next(), d.now.Wall-800, core.Record{Priority: 1})) },
	}
	for first, startFirst := range timers {
		for second, startSecond := range timers {
			if first == second {
				continue
			}
			t.Run(first+" before "+second, func(t *testing.T) {
				d := newDriver(t, withDefaults(core.QueueSettings{ForwardTo: []byte("x"), TTLMs: 900, Priorities: 1,
					QueueOptions: core.QueueOptions{TrackReturns: true, DisconnectedMs: 100}}), 3)
				d.consume(1, 1)
				d.consume(2, 2)
				d.advance(0)
				d.answer(2, core.Reject, "1")
				d.advance(0)
				startFirst(d)
				d.advance(0)
				d.pass(30)
				startSecond(d)
				d.advance(0)
				d.wakesIn(70)
				d.advance(70)
				d.wakesIn(30)
			})
		}
	}
}
