package queue

import (
	"errors"
	"slices"
	"testing"

	"trine/internal/core"
)

var errRefused = errors.New("refused")

func blockedBy(targets ...core.StreamID) error {
	return &core.ForwardError{Blocked: targets, Err: errRefused}
}

// deadLetters returns a queue in which all messages expire immediately.
func deadLetters(t *testing.T, atLeastOnce bool, messages int) *driver {
	return newRouter(t, atLeastOnce, messages, nil).driver
}

// forwards expects attempts for the messages in a text such as "5 0-2" or "none", in that order.
func (d *driver) forwards(ms int64, want string) []Forwarding {
	d.t.Helper()
	d.advance(ms)
	var got []core.Offset
	for _, f := range d.seen.Forwards {
		got = append(got, f.Offset)
	}
	equal(d.t, "forwarded messages", text(joined(got)), want)
	return d.seen.Forwards
}

// forwardsAfter expects the next attempts after a pause of exactly so many milliseconds.
func (d *driver) forwardsAfter(ms int64, want string) []Forwarding {
	d.t.Helper()
	d.forwards(0, "none")
	d.wakesIn(ms)
	d.forwards(ms-1, "none")
	return d.forwards(1, want)
}

// result reports the same result for the attempts of several messages.
func (d *driver) result(messages string, err error) {
	for _, o := range expand(messages) {
		d.Forwarded(o, err)
	}
}

func TestPausesBetweenRetriesDoubleUntilOneSucceeds(t *testing.T) {
	d := deadLetters(t, true, 3)
	d.forwards(0, "0-2")
	d.result("0-2", blockedBy(7))
	for _, ms := range slices.Concat([]int64{100, 200, 400, 800, 1600, 3200}, slices.Repeat([]int64{5000}, 70)) {
		equal(t, "attempt", d.forwardsAfter(ms, "0")[0], Forwarding{Why: core.ForwardExpired,
			ForwardState: core.ForwardState{Blocked: []core.StreamID{7}, Retrying: 7}})
		d.wakesIn(never)
		d.result("0", blockedBy(7))
	}
	d.forwardsAfter(5000, "0")
	d.result("0", nil)
	d.forwards(0, "1-2")
	d.result("1-2", blockedBy(7))
	d.forwardsAfter(100, "1")
	d.result("1", blockedBy(7))
	d.forwards(0, "none")
	d.Set(d.set) // the route may have changed
	d.forwardsAfter(100, "1")
	d.result("1", blockedBy(7))
	d.forwardsAfter(100, "1")
}

func TestAttemptsInProgressAreLimitedAndSharedByTargets(t *testing.T) {
	const messages = 4 * routingMax
	for targets := 1; targets <= 2; targets++ {
		d := deadLetters(t, true, messages)
		for range messages / routingMax {
			d.advance(0)
			equal(t, "first attempts", len(d.seen.Forwards), routingMax)
			for _, f := range d.seen.Forwards {
				d.Forwarded(f.Offset, blockedBy(core.StreamID(1+int(f.Offset)%targets)))
			}
		}
		d.advance(0)
		d.pass(100)
		for left, want := messages, targets; left > 0; left, want = left-want, min(2*want, routingMax) {
			d.advance(0)
			equal(t, "retries", len(d.seen.Forwards), min(want, left))
			for _, f := range d.seen.Forwards {
				d.Forwarded(f.Offset, nil)
			}
		}
		d.has(0, "forwarded 1024")
	}
}

func TestTargetsAreRetriedIndependently(t *testing.T) {
	d := deadLetters(t, true, 3)
	d.forwards(0, "0-2")
	d.result("0", blockedBy(1))
	d.advance(0)
	d.result("1", blockedBy(2))
	d.advance(30)
	d.forwardsAfter(70, "0")
	d.result("0", blockedBy(1))
	equal(t, "state", d.forwardsAfter(30, "1")[0].ForwardState, core.ForwardState{Blocked: []core.StreamID{1, 2}, Retrying: 2})
	d.result("2", blockedBy(2))
	d.result("1", blockedBy(1)) // a success for target 2
	d.forwards(0, "2")
}

func TestMessageForTwoFailedTargetsHasOneAttemptAtATime(t *testing.T) {
	d := deadLetters(t, true, 2)
	d.forwards(0, "0-1")
	d.result("0-1", blockedBy(1, 2))
	d.forwardsAfter(100, "0")
	d.result("0", blockedBy(2))
	d.forwards(0, "1 0")
	d.result("0-1", nil)
	d.forwards(0, "none")
	d.has(0, "forwarded 2")
}

func TestFirstAttemptsWaitWhileABacklogEnds(t *testing.T) {
	d := deadLetters(t, true, 1)
	d.forwards(0, "0")
	d.result("0", blockedBy(7))
	d.forwardsAfter(100, "0")
	d.add(1)
	equal(t, "state", d.forwards(0, "1")[0].ForwardState, core.ForwardState{Blocked: []core.StreamID{7}})
	d.result("0", nil)
	d.add(1)
	d.forwards(0, "none")
	d.result("1", blockedBy(7))
	d.forwards(0, "1")
	d.result("1", nil)
	equal(t, "state", d.forwards(0, "2")[0].ForwardState, core.ForwardState{})

	d.result("2", blockedBy(core.NoTarget)) // this backlog has no order to preserve
	d.add(1)
	d.forwards(0, "3")
	d.forwards(100, "2")
	d.result("2", nil)
	d.add(1)
	d.forwards(0, "4")
}

func TestFailureWithoutATargetDropsTheMessageOrSuspendsForwarding(t *testing.T) {
	for _, c := range []struct {
		err                  error
		atLeastOnce, retried bool
	}{
		{errRefused, false, false}, {errRefused, true, true}, {&core.Error{Kind: core.Unknown}, false, false},
		{&core.Error{Kind: core.Unavailable}, false, true}, {&core.Error{Kind: core.NoLeader}, false, true},
		{&core.Error{Kind: core.NotWritable}, false, true},
	} {
		d := deadLetters(t, c.atLeastOnce, 1)
		d.forwards(0, "0")
		if d.result("0", c.err); !c.retried {
			d.has(0, "unforwarded 1")
			continue
		}
		d.has(0, "forwarding 1")
		d.add(1)
		d.forwardsAfter(100, "0")
		d.result("0", nil)
		d.forwards(0, "1")
	}
}

func TestPauseBetweenSweepsGrowsWithTheBacklog(t *testing.T) {
	// 100 messages and 400 KiB cause a pause of 600 ms, which ends together with the second pause between retries.
	for kib, want := range map[int64]string{400: "0-99", 401: "0"} {
		d := deadLetters(t, true, 0)
		d.addSized(100, kib<<10)
		d.forwards(0, "0-99")
		d.result("0-99", blockedBy(core.NoTarget))
		d.forwardsAfter(100, "0-99")
		d.result("0-99", blockedBy(core.NoTarget))
		d.forwardsAfter(200, "0")
		d.result("0", blockedBy(core.NoTarget))
		d.forwardsAfter(400, want)
		d.result(want, blockedBy(core.NoTarget))
		d.advance(0)
		d.Set(d.set) // the route may have changed
		d.forwardsAfter(100, "0-99")
	}
}

func TestSweepRetriesEachEarlierMessageOnce(t *testing.T) {
	d, unroutable := deadLetters(t, true, routingMax+1), blockedBy(core.NoTarget)
	for _, ms := range []int64{0, 100} {
		d.forwards(ms, "0-255")
		d.result("0-255", unroutable)
		d.forwards(0, "256")
		if ms == 0 {
			d.result("256", unroutable)
		}
	}
	d.add(1)
	d.forwards(0, "257")
	d.result("257", unroutable)
	d.forwards(0, "none")
	d.wakesIn(never)
	d.result("256", unroutable)
	d.forwardsAfter(200, "0")
}

func TestNumberOfBacklogsIsLimited(t *testing.T) {
	d := deadLetters(t, true, backlogsMax+3)
	for range 2 {
		d.advance(0)
		for _, f := range d.seen.Forwards {
			if f.Offset < backlogsMax+2 {
				d.Forwarded(f.Offset, blockedBy(core.StreamID(1+f.Offset)))
			}
		}
	}
	d.result("258", errRefused)
	blocked := d.forwardsAfter(100, "0-256 258")[0].Blocked
	equal(t, "last targets", blocked[backlogsMax-1:], []core.StreamID{backlogsMax, core.NoTarget, allTargets})
}

func TestProgressOnlyGrows(t *testing.T) {
	d := deadLetters(t, true, 1)
	d.forwards(0, "0")
	for _, c := range [][2]string{{"ab", "ab"}, {"c", "ab"}, {"cd", "ab"}, {"abc", "abc"}} {
		d.Forwarded(0, &core.ForwardError{Blocked: []core.StreamID{1}, Progress: c[0]})
		d.advance(0)
		equal(t, "progress", d.forwards(5000, "0")[0].Progress, c[1])
	}
	d.failOver(nil)
	equal(t, "progress after a failover", d.forwards(0, "0")[0].Progress, "abc")
}

func TestPurgeDropsTheDeadLettersThatAreCounted(t *testing.T) {
	for _, c := range []struct {
		atLeastOnce      bool
		purged           int
		attempts, counts string
	}{{false, 2, "[2]", "purged 2"}, {true, 4, "[]", "purged 4"}} {
		d := deadLetters(t, c.atLeastOnce, 3)
		d.forwards(0, "0-2")
		d.result("0", errUnavailable)
		d.result("1", blockedBy(1))
		d.advance(0)
		d.add(1)
		d.forwards(100, "0-1")
		d.result("1", blockedBy(1))
		equal(t, "waiting and purged messages", []int64{d.Forwarding(), d.Purge()}, []int{c.purged, c.purged})
		equal(t, "remaining attempts", d.attempts(), c.attempts)
		equal(t, "attempting", []bool{d.Attempting(0), d.Attempting(2)}, []bool{false, !c.atLeastOnce})
		d.has(0, c.counts)
		d.result("2", nil)
		d.advance(0)
		d.wakesIn(never)
	}
}

var errUnavailable = &core.Error{Kind: core.Unavailable}

func TestNewLeaderForwardsInOrderWithTheReasons(t *testing.T) {
	d, f := newDriver(t, withDefaults(core.QueueSettings{ForwardTo: []byte("x")}), 4), new(facts)
	reasons := []core.ForwardReason{core.ForwardOverLength, core.ForwardRejected, core.ForwardDeliveryLimit, core.ForwardExpired}
	for o, why := range reasons {
		f.give(why, core.Offset(o), core.Offset(o))
	}
	d.apply(entryOf(f))
	d.failOver(nil)
	for i, f := range d.forwards(0, "0-3") {
		equal(t, "reason", f.Why, reasons[i])
	}
}

func TestMessageThatIsGivenUpTwiceIsForwardedOnce(t *testing.T) {
	for again, want := range map[string]string{"0-2": "0 2", "0-1": "0", "1": "none", "0": "0"} {
		d := newDriver(t, withDefaults(core.QueueSettings{ForwardTo: []byte("x")}), 3)
		d.apply(entryOf(&facts{given: []given{{between(1, 1), core.ForwardExpired}}}))
		d.forwards(0, "1")
		d.apply(entryOf(&facts{given: []given{{offsets(again)[0], core.ForwardRejected}}}))
		d.forwards(0, want)
	}
}

func TestDeadLetterThatIsSettledElsewhereIsNotRetried(t *testing.T) {
	for name, end := range map[string]func(*driver){
		"missing": func(d *driver) { d.Missing(0) },
		"adopted": func(d *driver) { adoptState(t, d.Queue, &core.QueueState{Known: 1}) },
	} {
		d := deadLetters(t, false, 2)
		d.forwards(0, "0-1")
		d.result("0-1", blockedBy(1))
		end(d)
		equal(t, name, d.Forwarding(), 1)
		d.forwardsAfter(100, "1")
	}
}
