package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/util/ticks"
)

// perform has an idle node's control loop carry out a turn.
func (m *member) perform(out turn) { m.loops.control.carryOut(&runner{}, &out) }

func TestTurnStartsEachOfItsActions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{empty: true})
		k, _ := m.addLink(t, 1, 1)
		p, got := m.addPeer(3, ""), make(taker, 1)
		var calls []string
		m.OnForward("", func(core.Forward, func(error)) { calls = append(calls, "forward") })
		m.OnAsk("", func(*core.Stream, []byte, func([]byte, error)) { calls = append(calls, "question") })
		m.perform(turn{
			View:  shard.View{Nodes: []core.NodeInfo{{Peer: process(3, 1), Addresses: map[string]string{LinkAddress: "learned"}}}},
			Mark:  4,
			Sends: []shard.Send{beatTo(9), beatTo(1)}, Resets: []core.LinkReset{{Node: 9}}, Dials: []core.NodeID{3},
			Answers:   []shard.Answer{{Do: func() { calls = append(calls, "answer") }}},
			Forwards:  []core.Forward{{Stream: &core.Stream{}}},
			Questions: []shard.Question{{Stream: &core.Stream{}}},
			Lends:     []shard.Lent{{Holder: got, Lends: []core.Lend{{}}}},
			Log:       []shard.Note{{Level: 4, Text: "note", Args: []any{"a", 1}}},
		})
		check(t, "actions", list(p.address, m.mark.Load(), signaled(k.lanes[0].wake), signaled(p.kick), calls, len(got), m.logCount("WARN msg=note a=1")),
			"learned 4 true true [forward answer question] 1 1")
		m.loops.control.carryOut(&runner{helps: true}, &turn{Sends: []shard.Send{beatTo(1)}})
		check(t, "writer is woken although a helper will write", signaled(k.lanes[0].wake), false)

		undecodable := turn{Undecodable: []shard.Undecodable{{Stream: 7, Offset: 8}}}
		m.perform(undecodable)
		m.disk.fail("undecodable", errInjected) // it is known now
		m.perform(undecodable)
		check(t, "undecodable", list(m.disk.recorded(), m.logCount("cannot be decoded")), "undecodable 7 8, undecodable 7 8 1")

		m.perform(turn{Resets: []core.LinkReset{{Node: 1, Pause: core.Second}}})
		check(t, "reset", list(m.queued(), time.Until(k.of.suspendedUntil)), "down 1 gone=false 1s")
		m.perform(turn{Forgot: true, Stop: errInjected})
		m.forget()
		check(t, "disk", m.disk.recorded(), "forget")
		checkError(t, "stop", m.Err(), ErrForgot.Error())
	})
}

func TestHelperTakesOnlyASingleReadOfAHealthyDisk(t *testing.T) {
	for name, c := range map[string]struct {
		r            runner
		loads, stuck int
		want         string
	}{
		"single read":     {runner{mayRead: true}, 1, 0, "true 0"},
		"two reads":       {runner{mayRead: true}, 2, 0, "false 2"},
		"may not read":    {runner{}, 1, 0, "false 1"},
		"already has one": {runner{mayRead: true, load: &core.Load{}}, 1, 0, "true 1"},
		"stuck reader":    {runner{mayRead: true}, 1, 1, "false 1"},
	} {
		m := idle(t, setup{})
		m.disks.waiters.stuck = c.stuck
		m.loops.control.carryOut(&c.r, &turn{Loads: make([]core.Load, c.loads)})
		check(t, name, list(c.r.load != nil, len(m.loads.queue)), c.want)
	}
}

func TestLinkIsRenewedIfItWasToldAnOlderClusterVersion(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		var links []*link
		for id := range core.NodeID(4) {
			k, _ := m.addLink(t, 3+id, 1)
			k.told, links = 2+int(id)%2, append(links, k)
		}
		clear(m.loops.links)
		put := func(kind shard.Kind, id core.NodeID, k *link) {
			m.loops.putLink(shard.Event{Kind: kind, Peer: process(id, 1)}, k)
		}
		state := func() (all []string) {
			m.loops.control.runQueued(&runner{})
			for _, k := range links {
				all = append(all, list(m.loops.links[k.peer.Node] == k, signaled(k.done)))
			}
			return all
		}
		put(shard.LinkUp, 3, links[0])
		put(shard.LinkDown, 3, nil)
		put(shard.LinkDown, 3, links[3])
		put(shard.LinkUp, 4, links[1])
		check(t, "in use, ended", state(), []string{"true false", "true false", "false false", "false false"})
		m.perform(turn{View: shard.View{Version: 3}})
		for range turnEventsMax {
			m.loops.queue(shard.Event{})
		}
		put(shard.LinkUp, 5, links[2])
		put(shard.LinkUp, 6, links[3])
		check(t, "after the raise", state(), []string{"false true", "true false", "true true", "true false"})
	})
}

func TestLoopDividesItsEventsIntoSteps(t *testing.T) {
	m := idle(t, setup{})
	var steps []int
	m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
		if steps = append(steps, len(in)); len(in) > 0 && in[0].Err != nil {
			out.Stop = in[0].Err
		}
	}
	for _, c := range []struct {
		events, calls int
		err           error
		want          []int
	}{
		{0, 0, nil, []int{0}}, {0, 1, nil, []int{-1}}, {turnEventsMax + 1, 1, nil, []int{-1, turnEventsMax, 1}},
		{turnEventsMax + 1, 0, errInjected, []int{turnEventsMax}},
	} {
		for range c.events {
			m.loops.queue(shard.Event{Err: c.err})
		}
		for range c.calls {
			m.onLoop(func() { steps = append(steps, -1) })
		}
		steps = nil
		m.loops.control.runQueued(&runner{})
		check(t, "steps", steps, c.want)
	}
	check(t, "counted steps", list(m.done.Load(), m.ControlSteps()), "4 0")
}

func TestTimerMeasuresTheDiskAndTheLinks(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		l, writer := m.loops.control, m.disks.unsynced[0]
		k.lanes[1].bytesWritten.Store(7)
		k.lanes[0].bytesRead.Store(8)
		k.lanes[0].reading.Store(true)
		step := func(after, wake core.Time) string {
			pass(time.Duration(after))
			m.script.seen, m.script.lines = nil, nil
			m.script.do = append(m.script.do, func(out *turn) { out.WakeAt = m.mono() + wake })
			l.step(&runner{}, nil)
			return strings.Join(m.script.lines, " ")
		}
		replaced := make(chan struct{}, 2)
		m.disks.waiters.enter(m.mono(), func() { replaced <- struct{}{} })
		check(t, "no timer", step(0, 2), "")
		check(t, "before the timer", step(1, 1), "")
		check(t, "at the timer", step(1, 1), "measured tick")
		check(t, "soon afterward", step(measureGap-1, 1), "tick")
		writer.start([]core.Write{{}}, true)
		m.loops.pressure.handoffs.Store(busyHandoffs)
		m.memory.congested.Store(true)
		check(t, "next measurement", step(1, 98*core.Millisecond), "measured congested false tick")
		check(t, "effects", list(*m.script.seen[0].Network, signaled(writer.wake), m.loops.pressure.busy.Load(), ticks.Until(), len(replaced)),
			"{[{1 [{0 8 true 0 0 0} {7 0 false 0 0 0}]}] {0 0}} true true 98ms 0")
		step(0, core.Second)
		step(core.Minute, 1)
		pass(0)
		check(t, "after a pause of the process", list(m.script.seen[0].Disk.Idle/core.Second == 1, len(replaced)), "true 1")
	})
}

func TestLoopSleepsUntilItsEarliestTimer(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1})
		l := m.loops.control
		pass(0)
		check(t, "first step", m.done.Load(), 1)
		for _, delays := range [][]core.Time{{3 * core.Millisecond}, {core.Second, 3 * core.Millisecond}, {1, 3 * core.Millisecond}} {
			before := m.script.count("tick")
			for _, d := range delays {
				l.acquire()
				l.setWakeAt(m.mono() + d)
				l.release()
			}
			pass(3*time.Millisecond - 1)
			early := m.script.count("tick") - before
			pass(1)
			check(t, list("ticks with the timers", delays), list(early, m.script.count("tick")-before), "0 1")
		}
		pass(time.Minute)
		check(t, "steps", m.done.Load(), 4)
	})
}

// splitRouter sends each event to both data shards, or as a barrier if it is marked as Gone.
type splitRouter struct{ testRouter }

func (splitRouter) Route(e shard.Event, to func(int, shard.Event)) {
	if e.Gone {
		to(shard.Barrier, e)
		return
	}
	to(1, e)
	to(2, e)
}

func TestBarrierTakesOverAllThatDataLoopsOwe(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{shards: shards{data: offering(1).data, router: splitRouter{}}})
		k, _ := m.addLink(t, 1, 1)
		s, a, b := m.loops, k.lanes[0], k.lanes[1]
		message := shard.Event{Kind: shard.Message}
		s.deliver(a, []shard.Event{message, message, message}, 100)
		s.deliver(b, []shard.Event{message}, 7)
		m.disks.unsynced[0].start([]core.Write{{Stream: 1}}, false)
		m.disks.unsynced[0].carry()
		m.ask(&request.Append{Appends: make([]core.Append, 10)})
		m.ask(&request.Settle{Settles: make([]core.Settle, 20)})
		check(t, "messages", list(s.data[0].inbox.messages.Load(), s.data[1].inbox.messages.Load(), s.control.inbox.ready.Load()), "35 35 false")
		s.queue(shard.Event{Gone: true})
		s.queue(message)
		s.control.take(false)
		got := &s.control.batch
		check(t, "batch", list(len(got.events), got.wrote, slices.Equal(got.debts, []debt{{a, 100}, {b, 7}}), s.barrier.Load(),
			s.data[0].inbox.ready.Load(), s.data[0].inbox.messages.Load()), "17 [1] true false false 0")
		m.Close()
		s.queue(message)
		check(t, "after Close", list(s.data[0].inbox.ready.Load(), s.control.inbox.ready.Load()), "false false")
	})
}

func TestControlLoopExcludesTheDataLoops(t *testing.T) {
	s := idle(t, setup{shards: offering(1)}).loops
	check(t, "first step is a barrier", list(newLoops(s.n, 2).barrier.Load(), newLoops(s.n, 1).barrier.Load()), "true false")
	for _, holder := range s.all {
		holder.acquire()
		for _, other := range s.all {
			got := other.tryAcquire()
			if got {
				other.release()
			}
			check(t, list("loops", holder.index, other.index), list(got, signaled(other.inbox.wake)),
				list(holder.index*other.index == 2, holder != other && other == s.control))
		}
		holder.release()
	}
	for cores, want := range map[int]int{1: 1, 3: 1, 4: 2, 1000: EventLoopsMax / 2} {
		check(t, "default number of loops", DefaultEventLoops(cores), want)
	}
}

func TestHelperStopsAfterItsShareOrWithTheLoops(t *testing.T) {
	m := idle(t, setup{})
	wake := m.loops.control.inbox.wake
	m.script.turn = func(_ core.Now, _ []shard.Event, out *turn) { out.Posts = append(out.Posts, shard.Event{}) }
	m.Work().Begin()
	m.ask(&request.Resume{})
	check(t, "woken before End", signaled(wake), false)
	m.Work().End(nil)
	check(t, "after End", list(len(m.script.events()), m.done.Load(), signaled(wake)), list(helpRoundsMax, helpRoundsMax+1, true))
	m.loops.ended = true
	m.ask(&request.Resume{})
	m.help(helper{})
	check(t, "after the loops have ended", list(len(m.script.events()), signaled(wake)), list(helpRoundsMax, true))

	m.after.begin()
	accepted, coming := 0, int32(0)
	for range laterMax + 1 {
		if m.Work().Later(func() { coming += m.coming.Load() }) {
			accepted++
		}
	}
	m.after.run(&m.coming)
	check(t, "deferred calls", list(accepted, coming, m.after.helpers), list(laterMax, laterMax, 0))
}

func TestHelpersHandOffAtTheLimitsOfPressure(t *testing.T) {
	var p pressure
	data := []*loop{{}, {}, {}}
	data[0].inbox.messages.Store(inlineMessagesMax - 1)
	data[1].inbox.messages.Store(1)
	check(t, "at the limit", p.handOff(data, true), false)
	data[2].inbox.messages.Store(1)
	for handoffs, want := range map[int]bool{busyHandoffs - 1: false, busyHandoffs: true, 2 * busyHandoffs: true} {
		for range handoffs {
			p.handOff(data, true)
		}
		counted := p.handoffs.Load()
		p.measure()
		check(t, "counted and busy", list(counted, p.busy.Load()), list(min(handoffs, busyHandoffs), want))
	}
}

// describeRequest returns the type of a request and the names of the fields that it has set.
func describeRequest(r request.Request) string {
	v := reflect.ValueOf(r).Elem()
	names := []string{v.Type().Name()}
	for field, value := range v.Fields() {
		if !value.IsZero() && field.Name != "Args" {
			names = append(names, field.Name)
		}
	}
	return strings.Join(names, " ")
}

// lastAsk returns the only event in an idle node's inbox, which must be a request.
func (m *member) lastAsk(t *testing.T) request.Request {
	t.Helper()
	es := m.takeEvents()
	if len(es) != 1 || es[0].Ask == nil {
		t.Fatalf("got the events %v, want one request", es)
	}
	return es[0].Ask
}

func TestEachCallOfTheBrokerAPIBecomesOneRequest(t *testing.T) {
	m := idle(t, setup{})
	s, l, q, c, done := m.Streams(), m.Log(), m.Queue(), m.Cluster(), func(error) {}
	for want, call := range map[string]func(){
		"Define":               func() { s.Define(core.Definition{}, nil) },
		"Track":                func() { s.Track(core.TrackRequest{}, nil) },
		"Remove Name IfID":     func() { s.Remove("a", 1, nil) },
		"Read":                 func() { l.Read(core.Read{}, nil) },
		"Find":                 func() { l.Find(core.Find{}, nil) },
		"Trim":                 func() { l.Trim(core.Trim{}, nil) },
		"Question":             func() { l.Ask(core.Question{}, nil) },
		"ExpireProducers Done": func() { m.ExpireProducers(core.ProducerExpiry{}, nil) },
		"SurveyLed Each Done":  func() { m.SurveyLed(func(*core.Stream, *core.Survey) {}, done) },
		"Attach":               func() { q.Attach(core.Attach{}, nil, nil) },
		"Credit":               func() { q.Credit(core.Credit{}) },
		"Settle Settles":       func() { q.Settle(make([]core.Settle, 1)) },
		"Detach":               func() { q.Detach(1, 1, nil) },
		"Detach Done":          func() { q.DetachGracefully(1, 1, done) },
		"Inspect":              func() { q.Inspect(1, nil) },
		"Purge":                func() { q.Purge(core.PurgeAsk{Stream: 1}, nil) },
		"Adopt":                func() { q.Adopt(core.Adoption{}, nil) },
		"Put Changes":          func() { c.Put([]core.Change{}, nil) },
		"Move Name To":         func() { c.Move("a", []core.NodeID{1}, nil) },
		"Sync":                 func() { c.Sync(nil) },
		"Confirm":              func() { c.Confirm(nil) },
		"Operate":              func() { m.Members().Operate(core.Operation{}, nil) },
		"Remains Name":         func() { m.Members().Remains("a", nil) },
		"LimitCopying":         func() { m.Copying(core.Copying{}) },
		"KeepSettled For":      func() { m.KeepSettled(1, nil) },
		"Resume":               m.Resume,
		"Limit":                func() { m.LimitWrites(core.WriteLimit{}, nil) },
	} {
		call()
		check(t, "request", describeRequest(m.lastAsk(t)), want)
	}
	c.SyncFor(0, nil)
	check(t, "sync without a stream", m.lastAsk(t).(*request.Sync).For, core.CatalogStream+1)

	as := []core.Append{{Token: 1, Records: []core.Record{{Stamp: -1, Value: make([]byte, 4*mebibyte)}}}}
	l.Append(as)
	as[0].Token = 2
	sent := m.lastAsk(t).(*request.Append).Appends[0]
	check(t, "large append is copied and encoded", list(sent.Token, sent.Batch != nil, as[0].Batch != nil), "1 true false")
}

func TestResultsIncludeWhatOnlyTheDiskKnows(t *testing.T) {
	m, got := idle(t, setup{}), ""
	expect := func(want any) {
		t.Helper()
		check(t, "result", got, want)
	}
	m.Log().Survey(core.SurveyAsk{Stream: 3}, func(s core.Survey, err error) { got = list(s.Bytes, err) })
	m.lastAsk(t).(*request.Survey).Done(core.Survey{}, errInjected)
	expect("30 injected failure")
	m.Log().Progress(core.ProgressAsk{}, func(_ core.ProgressReport, err error) { got = list(err) })
	m.lastAsk(t).(*request.Progress).Done(core.ProgressReport{})
	expect(nil)

	tiered := func(id core.StreamID) *core.TierFigures {
		return &core.TierFigures{Stream: &core.Stream{ID: id}, LocalStart: 9}
	}
	figures := []core.Figures{{Stream: 4}, {Stream: 5, Tier: tiered(5)}}
	m.Log().Figures(nil)
	m.lastAsk(t).(*request.Figures).Add(figures)
	check(t, "figures", list(figures[0].Bytes, figures[1].Bytes, figures[1].Tier.PendingBytes), "40 50 5")
	m.Tiered(core.TierPoll{}, func(all []*core.TierFigures) { got = list(all[0].PendingBytes, all[0].PendingBytesMin) })
	m.lastAsk(t).(*request.ListTiered).Done([]*core.TierFigures{tiered(6)})
	expect("6 9")
	m.Tier(core.TierRequest{}, func(f *core.TierFigures, _ error) { got = list(f.PendingBytes) })
	m.lastAsk(t).(*request.Tier).Done(tiered(7), nil)
	expect(7)

	for id, disk := range []core.DiskID{102, 102, 101, 102} {
		m.view.publish(&shard.View{Streams: []*core.Stream{{ID: core.StreamID(id), Definition: core.Definition{Name: fmt.Sprint(id)}, Members: []core.Member{{Disk: disk}}}}})
	}
	for id, want := range map[core.NodeID]int{1: 0, 2: 40} {
		m.Members().Leaving(id, func(l core.Leaving, _ error) { got = list(l.Bytes) })
		m.lastAsk(t).(*request.Leaving).Done(core.Leaving{}, nil)
		expect(want)
	}
}

func TestQuestionGoesFromLongerToShorterPrefixes(t *testing.T) {
	m := idle(t, setup{})
	var asked []string
	for _, prefix := range []string{"a/b", "a", "x", "a/"} {
		m.OnAsk(prefix, func(_ *core.Stream, body []byte, done func([]byte, error)) {
			if asked = append(asked, prefix); prefix == string(body) {
				done(body, nil)
			} else {
				done(nil, fmt.Errorf("declined: %w", errors.ErrUnsupported))
			}
		})
	}
	for answerer, want := range map[string]string{"a/": "[a/b a/] a/ ok", "x": "[a/b a/ a]  unavailable"} {
		asked = nil
		m.question(shard.Question{Stream: &core.Stream{Definition: core.Definition{Name: "a/b"}}, Body: []byte(answerer)})
		a := m.lastAsk(t).(*request.Answer).Args
		check(t, "question", list(asked, string(a.Body), core.KindOf(a.Err)), want)
	}
}

func TestWatchersSeeEachChangeOfTheViewOnce(t *testing.T) {
	m := idle(t, setup{})
	var seen []string
	note := func(values ...any) { seen = append(seen, list(values...)) }
	publish := func(c shard.View, want ...string) {
		t.Helper()
		m.perform(turn{View: c})
		check(t, "calls", seen, want)
		seen = nil
	}
	stream := func(name string, id core.StreamID, o core.Owner) []*core.Stream {
		return []*core.Stream{{ID: id, Definition: core.Definition{Name: name, Owner: o}}}
	}
	own := core.Owner{Node: 2, Incarnation: m.self.Incarnation}
	publish(shard.View{Version: 3, Documents: []core.Document{{Key: "a/1", Value: []byte{1}, Owner: own}, {Key: "c", Value: []byte{1}}}})
	m.OnVersion(func(v int) { note("version", v) })
	m.OnRejoin(func(lost core.Lost) { note("rejoined", len(lost.Streams), len(lost.Documents)) })
	m.Streams().Watch("a/", func(s *core.Stream, gone bool) { note(s.Name, gone) })
	for _, prefix := range []string{"a/", "b/"} {
		m.Cluster().Watch(prefix, func(ds []core.Document) { note(prefix, len(ds)) })
	}
	m.loops.control.runQueued(&runner{})
	publish(shard.View{}, "version 3", "a/ 1")
	publish(shard.View{Version: 4, Streams: stream("a/s", 2, own), Gone: stream("b/s", 1, own)}, "version 4", "a/s false")
	publish(shard.View{Gone: stream("a/s", 1, own)}, "a/s true")
	check(t, "stream that took the name", len(m.Streams().List("")), 1)
	publish(shard.View{Nodes: []core.NodeInfo{{Peer: m.self}, {Peer: process(3, 1), Removed: true}}})
	check(t, "nodes", list(len(m.Cluster().Nodes()), len(m.Members().All()), m.Cluster().Version()), "1 2 4")
	publish(shard.View{Gone: stream("b/s", 3, core.Owner{Node: 2}), Documents: []core.Document{{Key: "a/1", Value: []byte{2}, Owner: own}, {Key: "c"}}}, "a/ 1")
	publish(shard.View{Gone: stream("a/s", 2, own)}, "a/s true")
	publish(shard.View{Nodes: []core.NodeInfo{{Peer: m.self, Alive: true}}}, "rejoined 1 0")
	publish(shard.View{Streams: stream("a/t", 4, own), Documents: []core.Document{{Key: "b/1", Value: []byte{1}}}}, "a/t false", "b/ 1")
	check(t, "rest", list(len(m.Streams().List("")), len(m.Documents(""))), "1 2")
}

func TestRequestsWaitForCurrentMetadataAndForTheLoop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		for range 2 {
			m.perform(turn{View: shard.View{Freshness: &shard.Freshness{Waits: true, CurrentUntil: m.mono(), Confirmed: 7}}})
			first, second := background(func() { m.Work().AwaitMetadata(nil) }), background(func() { m.Work().AwaitMetadata(nil) })
			pass(0)
			check(t, "waiting", list(signaled(first), m.Cluster().Current(), m.Cluster().Confirmed()), "false true 7")
			m.perform(turn{View: shard.View{Freshness: &shard.Freshness{Stale: true}}})
			pass(0)
			check(t, "released", list(signaled(first), signaled(second), m.Cluster().Current()), "true true false")
		}
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errInjected)
		defer cancel()
		check(t, "stuck loop", list(m.Turn(ctx), m.HandOver(ctx)), list(errInjected, errInjected))
		m.script.turn = func(_ core.Now, in []shard.Event, _ *turn) {
			if a, ok := in[len(in)-1].Ask.(*request.Stop); ok {
				a.Done(errEnded)
			}
		}
		m.takeEvents()
		m.disk.recorded()
		time.AfterFunc(1, func() { m.help(helper{}) })
		check(t, "transfer", list(m.HandOver(t.Context()), m.disk.recorded()), list(errEnded, "begin"))
	})
}
