package queue

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
)

// reservingDriver returns a leader with reservations, a backlog, and a consumer whose credit acknowledgments renew.
func reservingDriver(t *testing.T, backlog int, prefetch int32) *driver {
	d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 9}), backlog)
	d.attach(1, core.Attach{Messages: prefetch, Renew: true})
	return d
}

// markedAfterCrash returns the messages that a new leader marks as redelivered.
func (d *driver) markedAfterCrash() string {
	d.commit()
	successor := *d
	successor.failOvers = 1 // the current format of checkpoints
	successor.failOver(nil)
	successor.attach(9, core.Attach{Messages: -1})
	var marked []core.Offset
	for _, l := range successor.advance(0) {
		if l.Again {
			marked = append(marked, l.Offset)
		}
	}
	slices.Sort(marked)
	return text(joined(marked))
}

func TestCrashMarksOnlyTheWindow(t *testing.T) {
	d := reservingDriver(t, 10_000, 10)
	d.advance(0)
	equal(t, "marked at first", d.markedAfterCrash(), "0-4095")

	d.publish(core.Record{Priority: 9})
	d.answer(1, core.Accept, "0")
	d.delivers(0, "10000")
	equal(t, "marked after an urgent message", d.markedAfterCrash(), "1-4095 10000")

	d.add(20_000)
	d.advance(0)
	equal(t, "marked after the backlog has grown", d.markedAfterCrash(), "1-4105 10000")
	equal(t, "next turn of the idle queue", d.out.WakeAt, 0)
}

// Entries are committed only in every tenth Turn, as on a disk that is slower than the consumers.
func TestDeliveriesDoNotWaitForReservations(t *testing.T) {
	const backlog, perTurn, lag = 30_000, 100, 10
	for name, arriving := range map[string][]core.Record{"no new messages": nil, "urgent messages": {{Priority: 9}, {Priority: 5}},
		"mixed messages": slices.Repeat([]core.Record{{Priority: 9}, {}, {}}, 60)} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, withDefaults(core.QueueSettings{Priorities: 9}), backlog)
			d.advance(0) // without a consumer
			d.attach(1, core.Attach{Messages: perTurn, Renew: true})
			for turn := range 200 {
				if turn%lag == lag-1 {
					d.commit()
				}
				if arriving != nil {
					d.publish(arriving...)
				}
				lends := d.turn().Lends
				if len(lends) != perTurn {
					t.Fatalf("turn %d delivered %d messages, want %d", turn, len(lends), perTurn)
				}
				for _, l := range lends {
					d.settle(1, core.Verdict{From: l.Offset, To: l.Offset, Outcome: core.Accept})
				}
			}
		})
	}
}

func TestWindowFollowsDroppedMessages(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{LengthMax: 10_000, DropHead: true}), 10_000)
	for range 30 {
		d.add(500)
		d.advance(0)
	}
	d.attach(1, core.Attach{Messages: 2000})
	equal(t, "deliveries without a commit", len(d.turn().Lends), 2000)
}

func TestMinimalLookaheadReservesOnlyForWaitingConsumers(t *testing.T) {
	d := reservingDriver(t, 500, 10)
	d.delivers(0, "0-9")
	equal(t, "window before", d.HasWindow(), true)
	d.SetLookahead(LookaheadMinimal)
	d.advance(0)
	d.answer(1, core.Accept, "0-4")
	d.delivers(0, "10-14")
	d.answer(1, core.Accept, "5-6")
	d.delivers(0, "15-16")
	equal(t, "window afterward", d.HasWindow(), false)
	equal(t, "marked", d.markedAfterCrash(), "7-16")
}

func TestStandbyLearnsOnlyOfRealDeliveries(t *testing.T) {
	d := reservingDriver(t, 500, 10)
	d.delivers(0, "0-9")
	equal(t, "delivered below", d.State().Delivered, 10)
	d.Suspend()
	equal(t, "delivered below, before the revocation is applied", d.State().Delivered, 10)
}

func TestHandoverMarksOnlyDeliveredMessages(t *testing.T) {
	d := reservingDriver(t, 500, 10)
	d.delivers(0, "0-9")
	d.answer(1, core.Unsent, "9")
	d.credit(1, core.Credit{Messages: -1})
	d.proposed = append(d.proposed, d.PrepareHandover(d.Next(), true))
	equal(t, "marked", d.markedAfterCrash(), "0-8")
	d.answer(1, core.Accept, "0-8")
	d.delivers(0, "none")
}

func TestEmptyQueueNeedsNoEntryForAHandover(t *testing.T) {
	d := reservingDriver(t, 0, 10)
	d.advance(0)
	equal(t, "entry", d.PrepareHandover(d.Next(), false), []byte(nil))
	d.Follow()
	d.add(3) // the next leader has applied its own messages when it becomes ready
	d.Succeeds(&Succession{From: 0})
	d.Lead(d.now)
	d.consume(2, 5)
	if first := d.delivers(0, "0-2")[0]; first.Again {
		t.Error("the first message of the queue is marked as redelivered")
	}
}

// reservationModel runs a leader whose entries are applied before they are durable.
type reservationModel struct {
	q                *Queue
	set              core.QueueSettings
	now              core.Now
	log              []*core.Entry
	applied, durable int
	next             core.Offset
	seq              int64
	held             []core.Offset
	again            map[core.Offset]bool // of the last delivery
	delivered        map[core.Offset]bool
	exactFrom        core.Offset // no crash can have marked the messages from here on
}

func (m *reservationModel) append(e *core.Entry) {
	e.Index = core.Index(len(m.log) + 1)
	m.log = append(m.log, e)
}

func (m *reservationModel) propose(data []byte, lost bool) {
	if data != nil && lost {
		m.q.Lost()
	} else if data != nil {
		m.append(&core.Entry{Kind: core.EntryQueue, Data: data})
	}
}

func (m *reservationModel) apply(t *rapid.T, end int) {
	for ; m.applied < end; m.applied++ {
		if err := m.q.Apply(m.log[m.applied]); err != nil {
			t.Fatal(err)
		}
	}
}

func (m *reservationModel) turn(t *rapid.T, lost bool) {
	var out Effects
	m.q.SetCommitted(core.Index(m.durable))
	m.q.Turn(m.now, &out)
	for _, l := range out.Lends {
		if m.delivered[l.Offset] && !l.Again || l.Again && !m.delivered[l.Offset] && l.Offset >= m.exactFrom {
			t.Fatalf("message %d: redelivered is %t, but delivered before is %t", l.Offset, l.Again, m.delivered[l.Offset])
		}
		m.held, m.again[l.Offset], m.delivered[l.Offset] = append(m.held, l.Offset), l.Again, true
	}
	m.propose(out.Propose, lost)
}

// restart starts a new leader from the first entries of the log.
func (m *reservationModel) restart(t *rapid.T, entries int) {
	m.q, m.log, m.applied, m.durable, m.held = New(m.set), m.log[:entries], 0, entries, nil
	m.apply(t, entries)
	m.q.Lead(m.now)
	m.seq = m.q.SettledThrough(core.SessionOf(1))
}

func (m *reservationModel) settle(t *rapid.T) {
	if len(m.held) == 0 {
		return
	}
	i := rapid.IntRange(0, len(m.held)-1).Draw(t, "delivery")
	v := core.Verdict{From: m.held[i], To: m.held[i], Outcome: rapid.SampledFrom([]core.Outcome{core.Accept, core.Return, core.Unsent}).Draw(t, "outcome")}
	m.delivered[v.From] = v.Outcome != core.Unsent || m.again[v.From]
	m.held, m.seq = slices.Delete(m.held, i, i+1), m.seq+1
	m.q.Settle(core.SessionOf(1), m.seq, 1, []core.Settle{{Consumer: 1, Verdicts: []core.Verdict{v}}})
}

func (m *reservationModel) attach(t *rapid.T) {
	m.q.Detach(consumerOn(1))
	m.held = nil
	m.q.Attach(consumerOn(1), 1, &core.Attach{Messages: rapid.Int32Range(1, 4).Draw(t, "prefetch"), Renew: true}, nil)
}

// quiesce commits everything, and retries lost proposals.
func (m *reservationModel) quiesce(t *rapid.T) {
	for range 8 {
		m.apply(t, len(m.log))
		m.durable, m.now.Mono = len(m.log), m.now.Mono+lostRetry
		m.turn(t, false)
	}
}

func TestRedeliveredIsNeverFalseAndExactWithoutACrash(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &reservationModel{set: withDefaults(core.QueueSettings{Priorities: 2}), now: core.Now{Mono: core.Second, Wall: 1000},
			again: map[core.Offset]bool{}, delivered: map[core.Offset]bool{}}
		m.restart(t, 0)
		m.attach(t)
		turn := func(t *rapid.T) { m.turn(t, false) }
		t.Repeat(map[string]func(*rapid.T){
			"publish": func(t *rapid.T) {
				records := make([]core.Record, rapid.IntRange(1, 8).Draw(t, "messages"))
				if rapid.IntRange(0, 9).Draw(t, "burst") == 0 { // which moves the window
					records = make([]core.Record, 3*renewalStep)
				}
				records[0].Priority = rapid.Uint8Range(0, 2).Draw(t, "priority")
				m.append(batchOf(m.next, m.now.Wall, records...))
				m.next += core.Offset(len(records))
				m.apply(t, len(m.log))
				m.durable = len(m.log)
			},
			"attach": m.attach,
			"settle": m.settle,
			"turn":   turn,
			"work": func(t *rapid.T) {
				m.settle(t)
				turn(t)
			},
			"lose":  func(t *rapid.T) { m.turn(t, true) },
			"apply": func(t *rapid.T) { m.apply(t, min(m.applied+1, len(m.log))) },
			"flush": func(t *rapid.T) { m.durable = m.applied },
			"wait":  func(t *rapid.T) { m.now.Mono += lostRetry },
			"lookahead": func(t *rapid.T) {
				m.q.SetLookahead(rapid.SampledFrom([]Lookahead{LookaheadWindow, LookaheadMinimal}).Draw(t, "mode"))
			},
			"canceled handover": func(t *rapid.T) {
				m.propose(m.q.PrepareHandover(m.next, false), false)
			},
			"handover": func(t *rapid.T) {
				m.quiesce(t)
				if ready, _, _, _ := m.q.Count(); ready > 0 && len(m.held) == 0 {
					t.Fatalf("%d messages are ready, but the consumer has none", ready)
				}
				m.propose(m.q.PrepareHandover(m.next, false), false)
				m.restart(t, len(m.log))
				m.attach(t)
			},
			"crash": func(t *rapid.T) {
				m.restart(t, rapid.IntRange(m.durable, len(m.log)).Draw(t, "surviving entries"))
				m.exactFrom = max(m.exactFrom, m.next)
				m.attach(t)
			},
		})
	})
}
