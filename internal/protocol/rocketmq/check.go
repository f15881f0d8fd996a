package rocketmq

import (
	"maps"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// An open transaction is abandoned after transactionCheckMax checks that reached a producer. Checks that reach none do
// not count, because producers may take minutes to reconnect after a failover; Settings.OrphanMs limits that wait.

// due returns when the transaction is checked next.
func (o *openHalf) due(s *topology.Settings) core.Stamp {
	switch {
	case o.checked != 0:
		return o.checked + core.Stamp(s.CheckIntervalMs)
	case o.immunity != 0:
		return o.stamp + o.immunity
	}
	return o.stamp + core.Stamp(s.CheckAfterMs)
}

// pendingCheck is a check that is in progress.
type pendingCheck struct {
	at     core.Offset
	number int64 // 1 for the first one that reaches a producer
	orphan bool  // the transaction is abandoned if this check reaches no producer
}

// checkRound is a round of checks that waits until the op topic has been read. Until then, a transaction that looks
// open may have been committed, and a producer's answer would store its message again.
type checkRound struct {
	began core.Now
	opEnd core.Offset // after the round began
}

// checkRoundMax is the age at which a round starts over, because too many transactions may have ended meanwhile.
const checkRoundMax = 3 * core.Second

// checkIfDue continues the current round of checks, or starts one if a transaction is due.
func (t *transactions) checkIfDue(h *halves, now core.Now) {
	t.continueRound(h)
	settings := t.f.view.Group(h.half.Group).Settings
	t.mu.Lock()
	latest := t.f.core.Cluster().Now() // a transaction may have begun since the tick
	due := false
	for _, o := range h.open {
		o.stamp, o.checked = latest.Clamp(o.stamp), latest.Clamp(o.checked)
		due = due || !o.busy && o.due(settings) <= now.Wall
	}
	if !due || latest.Mono < h.checkAt {
		t.mu.Unlock()
		return
	}
	h.checkAt = latest.Mono + checkRoundMax
	t.mu.Unlock()
	t.findOpEnd(h, func(end core.Offset) {
		t.mu.Lock()
		h.round = &checkRound{latest, end}
		t.mu.Unlock()
		t.f.after(0, func(core.Now) { t.continueRound(h) }) // not on an event loop, because it visits all transactions
	})
}

// findOpEnd calls found with the end of the op topic, which is 0 if it does not exist. It does not after an error.
func (t *transactions) findOpEnd(h *halves, found func(core.Offset)) {
	op := t.f.queueAt(topology.OpTopic, h.half.Group, 0)
	if op == nil {
		t.f.core.Cluster().SyncFor(0, func(err error) {
			if err == nil && t.f.queueAt(topology.OpTopic, h.half.Group, 0) == nil {
				found(0)
			}
		})
	} else if stream := op.Stream.Load(); stream != nil {
		t.f.core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
			if err == nil {
				found(end.Offset)
			}
		})
	}
}

// continueRound runs the checks of the current round if its ops have been read.
func (t *transactions) continueRound(h *halves) {
	now := t.f.core.Cluster().Now()
	t.mu.Lock()
	round := h.round
	ready := round != nil && h.nextOp >= round.opEnd && now.Mono-round.began.Mono < checkRoundMax && t.at[h.half.Group] == h
	if ready {
		h.round, h.checkAt = nil, 0
	}
	t.mu.Unlock()
	if ready {
		t.check(h, round.began)
	}
}

// check starts the checks that are due, and abandons the transactions that have had their last.
func (t *transactions) check(h *halves, now core.Now) {
	settings := t.f.view.Group(h.half.Group).Settings
	due := map[string][]pendingCheck{}
	var exhausted []core.Offset
	t.mu.Lock()
	for at, o := range h.open {
		if o.busy || o.due(settings) > now.Wall {
			continue
		}
		if o.busy, o.checked = true, now.Wall; o.checks >= settings.CheckMax {
			exhausted = append(exhausted, at)
			continue
		}
		due[o.producers] = append(due[o.producers], pendingCheck{at, o.checks + 1, o.stamp < now.Cutoff(settings.OrphanMs())})
	}
	t.mu.Unlock()
	for _, producers := range slices.Sorted(maps.Keys(due)) {
		checks := due[producers]
		slices.SortFunc(checks, func(a, b pendingCheck) int { return int(a.at - b.at) })
		// The first check finds out whether a producer is connected, so that many orphans do not cost a request each.
		t.deliverCheck(h, checks[0], func(reached, readable bool) {
			t.finishCheck(h, checks[0], reached)
			for _, c := range checks[1:] {
				if readable && !reached {
					t.finishCheck(h, c, false)
					continue
				}
				t.deliverCheck(h, c, func(reached, _ bool) { t.finishCheck(h, c, reached) })
			}
		})
	}
	slices.Sort(exhausted)
	for _, at := range exhausted {
		t.abandon(h, at, "transaction is still unresolved after the maximum number of checks (transactionCheckMax)", func(error) {})
	}
}

// remoteCheckEvery is how often a transaction's check prefers other nodes, which may have the only working producers.
const remoteCheckEvery = 3

// rotateForCheck returns the recipients in the order in which the check with the given number tries them. Each check
// starts at the next one, so that a producer that hangs cannot use up all checks.
func rotateForCheck[T any](recipients []T, number int64) []T {
	if len(recipients) == 0 || number < 1 {
		return recipients
	}
	first := (number - 1) % int64(len(recipients))
	return slices.Concat(recipients[first:], recipients[:first])
}

// deliverCheck sends a check to a producer on this node or another. readable reports whether the message was found.
func (t *transactions) deliverCheck(h *halves, c pendingCheck, done func(reached, readable bool)) {
	if c.number%remoteCheckEvery != 0 || t.f.o.Nodes == nil {
		t.deliverCheckLocalFirst(h, c, done)
		return
	}
	go func() { // it ends within checkMax
		if t.f.checkElsewhere(h.half, c.at, c.number) {
			done(true, true)
			return
		}
		t.deliverCheckLocalFirst(h, c, done)
	}()
}

// deliverCheckLocalFirst is like deliverCheck, but uses other nodes only if this one has no producer.
func (t *transactions) deliverCheckLocalFirst(h *halves, c pendingCheck, done func(reached, readable bool)) {
	t.fetchHalf(h, c.at, func(m *content, stamp core.Stamp, err error) {
		switch {
		case err != nil:
			done(false, false)
		case t.ask(h.half, c.at, c.number, stamp, m):
			done(true, true)
		default:
			go func() { done(t.f.checkElsewhere(h.half, c.at, c.number), true) }() // it ends within checkMax
		}
	})
}

// fetchHalf reads a transaction's message. If retention has deleted it, the transaction is forgotten.
func (t *transactions) fetchHalf(h *halves, at core.Offset, done func(*content, core.Stamp, error)) {
	st := h.half.Stream.Load()
	if st == nil {
		done(nil, 0, core.Fail("read transaction", core.Unavailable, "queue %s is unknown on this node", h.half.Name))
		return
	}
	t.f.fetch(st, at, func(m *content, stamp core.Stamp, err error) {
		if core.KindOf(err) != core.OutOfRange {
			done(m, stamp, err)
			return
		}
		t.f.core.Log().Find(core.Find{Stream: st.ID, Kind: core.FindStart}, func(start core.Found, failed error) {
			if failed == nil && at < start.Offset {
				t.f.o.Log.Warn("open transaction was deleted by retention", "broker", h.half.Group, "offset", at)
				t.mu.Lock()
				delete(h.open, at)
				t.mu.Unlock()
			}
			done(nil, 0, err)
		})
	})
}

// finishCheck records the outcome of a check.
func (t *transactions) finishCheck(h *halves, c pendingCheck, reached bool) {
	t.mu.Lock()
	o := h.open[c.at]
	abandon := o != nil && !reached && c.orphan
	if o != nil && reached {
		o.checks = c.number
	}
	if o != nil && !abandon {
		o.busy = false
	}
	t.mu.Unlock()
	if abandon {
		t.abandon(h, c.at, "no producer in the group is connected", func(error) {})
	}
}

// ask sends CheckTransaction to a producer on this node that may publish to the message's topic, and reports whether
// there was one. number is 0 if a node of an earlier release requested the check.
func (t *transactions) ask(q *topology.Queue, at core.Offset, number int64, stamp core.Stamp, m *content) bool {
	group := string(m.prop(wire.PropProducerGroup))
	topic, key := string(m.prop(wire.PropRealTopic)), string(m.prop(wire.PropUniqueKey))
	props := wire.WithoutProps(nil, m.props, wire.PropCheckTimes)
	if numbered := wire.AppendProp(props, wire.PropCheckTimes, strconv.FormatInt(number, 10)); number > 0 && len(numbered) <= wire.PropsBytesMax {
		props = numbered
	}
	for _, c := range rotateForCheck(t.f.producersOf(group), number) {
		sent := false
		c.Locked(func(core.Now) {
			if !c.producers[group] || t.f.acl.Later(&c.guard)(topic, auth.Write) != nil {
				return
			}
			sent = true
			s := t.f.stored(m, q, at, stamp, c.Local)
			s.Topic, s.Props = []byte(topic), props
			c.Request(wire.CheckTransaction, func(w *wire.Writer) {
				w.Int("tranStateTableOffset", int64(at))
				w.Int("commitLogOffset", s.Physical)
				w.Str("msgId", key)
				w.Str("transactionId", key)
				w.Bytes("offsetMsgId", wire.AppendMessageID(nil, &c.Local, s.Physical))
				w.Str("topic", topic)
			}, wire.AppendMessage(nil, &s), nil)
		})
		if sent {
			return true
		}
	}
	return false
}

// abandon rolls a transaction back, and keeps its message in CheckMaxTopic for administrators. The transaction stays
// busy until its op is read, so it is abandoned once; after a failure it is due again. then receives the result.
func (t *transactions) abandon(h *halves, at core.Offset, reason string, then func(error)) {
	done := func(err error) {
		defer then(err)
		if err == nil {
			t.f.o.Log.Warn("transaction abandoned", "reason", reason, "broker", h.half.Group, "offset", at, "kept_in", topology.CheckMaxTopic)
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if o := h.open[at]; o != nil {
			o.busy = false
		}
	}
	t.fetchHalf(h, at, func(m *content, stored core.Stamp, err error) {
		if err != nil {
			done(err)
			return
		}
		t.f.deliver(topology.CheckMaxTopic, h.half.Group, 0, m, func(err error) {
			if err != nil {
				done(err)
				return
			}
			t.f.deliver(topology.OpTopic, h.half.Group, 0, opFor(int64(at), stored, t.f.clock().Wall, wire.Host{}), done)
		})
	})
}
