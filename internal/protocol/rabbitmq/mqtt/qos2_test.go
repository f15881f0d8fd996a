package mqtt

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func TestOnlyARepetitionOfARefusedMessageKeepsItsID(t *testing.T) {
	for _, c := range []struct {
		version wire.Version
		queues  []string
		dup     bool
		want    string // whether the ID is kept, and the only queues
	}{
		{wire.V311, []string{"full"}, true, "true [full]"}, {wire.V311, nil, true, "true []"},
		{wire.V311, []string{"full"}, false, "false []"}, {wire.V5, []string{"full"}, true, "false []"},
	} {
		s, m := &conn{version: c.version}, &mapping.Message{Publish: wire.Publish{PacketID: 7, Dup: c.dup}}
		s.addRefusal(session.Rejection{PacketID: 7, ID: 70, Queues: c.queues})
		s.addRefusal(session.Rejection{PacketID: 8, ID: 80, Queues: c.queues})
		s.state.identify(m)
		if got := fmt.Sprint(m.ID == 70, m.Only); got != c.want || m.ID == 0 || (s.state.repeats[7] != 0) != (m.ID == 70) {
			t.Errorf("%+v: got ID %d for the queues %v, and the repeats are %v", c, m.ID, m.Only, s.state.repeats)
		}
		if refused := s.state.refused; refused.contains(7) || !refused.contains(8) {
			t.Errorf("%+v: the refusals are %v", c, refused)
		}
		if _, refused := s.state.refused.take(7); refused {
			t.Errorf("%+v: the refusal can be taken twice", c)
		}
	}
}

func TestRejectionAppliesOnlyToAnInheritedPacket(t *testing.T) {
	s := &conn{state: sessionState{received: session.DecodePacketIDs(packets(7, 8, 9)), inherited: session.DecodePacketIDs(packets(7, 9))}}
	s.mergeRejections([]session.Rejection{{PacketID: 7}, {PacketID: 8}})
	s.mergeRejections([]session.Rejection{{PacketID: 9}})
	if st := &s.state; !slices.Equal(st.received.Encode(), packets(8, 9)) || !slices.Equal(st.refused[anyQueue].Encode(), packets(7)) {
		t.Errorf("received %v, refused %v", st.received, st.refused)
	}
}

func TestRepetitionWaitsForTheMessagesOfEarlierConnections(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("till").publish2(7, "a", false).want("PUBREC 7").publish2(8, "b", false).want("PUBREC 8").drop()
		var inspections int
		requests := n.intercept(func(r *session.Request) any {
			switch inspections += count(r.Op == session.Inspect); {
			case r.Op == session.Connect:
				return &session.Answer{Present: true, State: session.State{Received: packets(7, 8)}, Outbox: session.OutboxWaiting}
			case r.Op == session.Inspect && inspections < 8:
				return &session.Answer{Outbox: session.OutboxUnrouted}
			}
			return &session.Answer{Rejected: []session.Rejection{{PacketID: 8, ID: 80}}}
		})
		c := n.open("till").publish2(7, "a", true).publish2(8, "b", true)
		n.expect("pauses", timed(func() { c.want("PUBREC 7", "PUBREC 8 0x97") }), (20+40+80+160+320+640+1000+1000)*time.Millisecond)
		all := requests()
		n.expect("committed refusal", all[len(all)-1].State.Refused, []session.Refusal{{Packets: packets(8)}})
		pass(time.Minute)
		c.peer.locked(func() { c.peer.setEarlier(session.OutboxDone, nil) })
		n.expect("later requests", len(requests()), 0)
		c.ping()
	})
}

func TestConnectionEndsIfItCannotInspectTheOutbox(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.intercept(func(r *session.Request) any {
			return map[session.Op]any{session.Connect: &session.Answer{Outbox: session.OutboxUnrouted}, session.Inspect: errInjected}[r.Op]
		})
		n.open("till").want("DISCONNECT 0x89")
	})
}

// waitingFor describes the progress in requests by the number of queues that each message waits for.
func waitingFor(requests []*session.Request) (queues [][]int) {
	for _, r := range requests {
		var sizes []int
		for _, p := range r.Progress {
			sizes = append(sizes, len(p.Queues))
		}
		queues = append(queues, sizes)
	}
	return queues
}

func TestProgressOfAMessageIsCommittedOnceAfterItHasWaited(t *testing.T) {
	const interval = time.Duration(progressInterval)
	want := []string{"[]", "[[2]]", "[[]]", "[[]]", "[[2]]", "[]", "[[2 2]]"}
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.addFullQueue()
		n.holdOutcomes()
		c := n.open("till").publish2(1, "first", false).write(&wire.Publish{Topic: "orders", QoS: 1, PacketID: 9})
		requests := n.observe()
		for i, step := range []func(){
			func() { pass(interval - 1) },
			func() { pass(1) },
			func() { c.publish2(2, "second", false) },
			func() { n.must(c.peer.commit(t.Context())) },
			func() { pass(interval) },
			func() { pass(3 * interval) },
			c.drop,
		} {
			step()
			n.expect(fmt.Sprint("step ", i), waitingFor(requests()), want[i])
		}
	})
}

func TestProgressIsDueOnlyForAnOldUnrecordedMessage(t *testing.T) {
	waiting, finished := pendingAck{outboxID: 1}, pendingAck{done: true}
	simulate(t, func(t *testing.T, n *laggingNode) {
		s := n.open("till").server()
		for name, c := range map[string]struct {
			old, later      []pendingAck // at the start of the interval, and added during it
			stage           stage
			commit, watched bool
		}{
			"waiting":           {[]pendingAck{waiting}, nil, connected, true, true},
			"closing":           {[]pendingAck{waiting}, nil, closing, false, false},
			"recorded":          {[]pendingAck{{outboxID: 1, recorded: true}}, nil, connected, false, false},
			"finished":          {[]pendingAck{{}, {outboxID: 1, done: true}}, nil, connected, false, false},
			"added meanwhile":   {nil, []pendingAck{waiting}, connected, false, true},
			"not in the outbox": {[]pendingAck{{}}, nil, connected, false, false},
		} {
			s.locked(func() {
				in := &inbound{acks: append([]pendingAck{finished}, c.old...), head: 1, firstTag: 5}
				s.inbound, s.state.failed, s.state.changes, s.stage = in, true, nil, c.stage
				s.watchProgress()
				in.acks = append(in.acks, c.later...)
				due := s.wire.Now().Mono + progressInterval
				n.expect(name+": first check", s.commitProgressIfDue(due-1), due)
				next := s.commitProgressIfDue(due)
				n.expect(name, []bool{s.state.changes != nil, next != 0, in.progressAt != 0}, []bool{c.commit, c.watched, c.watched})
				s.inbound, s.stage = nil, connected
			})
		}
	})
}

func TestRefusalIsRememberedOnlyForAMessageInTheOutbox(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.addFullQueue()
		c := n.open("till").publish2(7, "x", false).want("PUBREC 7 0x97").write(&wire.Publish{Topic: "orders", QoS: 1, PacketID: 8}).want("PUBACK 8 0x97")
		c.peer.locked(func() {
			n.expect("refusals, and those without an outcome", []int{len(c.peer.state.refused), len(c.peer.inbound.refusing)}, []int{1, 0})
		})
	})
}

func TestOffsetIsSentOnlyIfEveryPossibleLastCommitReservesIt(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		s, clean := n.open("device").server(), n.open("clean", cleanSession).server()
		clean.locked(func() { n.expect("without a session", clean.reserve(100), true) })
		r, requests := &s.outbound.reservation, n.observe()
		expect := func(offsets []core.Offset, want, commit string) {
			t.Helper()
			var got []bool
			s.locked(func() {
				for _, offset := range offsets {
					got = append(got, s.reserve(offset))
				}
				n.expect("at most one waiting callback", s.state.changes == nil || len(s.state.changes.waiting) == 1, true)
			})
			var ranges []uint64
			for _, request := range requests() {
				ranges = append(ranges, request.State.ReservedFrom, request.State.ReservedTo)
			}
			n.expect(fmt.Sprint(offsets), fmt.Sprint(got, ranges), want+" "+commit)
		}
		expect([]core.Offset{100, 100}, "[false false]", "[100 164]")
		expect([]core.Offset{100, 163}, "[true true]", "[]")
		expect([]core.Offset{164}, "[false]", "[164 228]")
		s.locked(func() { s.window = 50 })
		expect([]core.Offset{163}, "[false]", "[163 263]")
		expect([]core.Offset{170}, "[true]", "[]")
		s.locked(func() {
			n.expect("renewed", fmt.Sprint(r.renew()), "171 271")
			n.expect("while that is committed", []core.Offset{r.from, r.to}, "[171 263]")
			r.next = 150
			r.renew()
			n.expect("while an earlier range is committed", []core.Offset{r.from, r.to}, "[171 250]")
			s.state.Expiry = 0
		})
		expect([]core.Offset{300}, "[false]", "[0 0]") // its last commit still has a reservation
	})
}
