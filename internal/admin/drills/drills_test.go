package drills

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/fronttest/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// quick is the pace of tests.
var quick = pace{every: time.Millisecond, before: 100 * time.Millisecond, after: 100 * time.Millisecond, ready: 10 * time.Second,
	stop: 10 * time.Second, back: 10 * time.Second}

// forgetful acknowledges one message that it does not keep, and keeps another twice.
type forgetful struct{ *fronttest.Broker }

type forgetfulLog struct{ front.Log }

func (f forgetful) Log() front.Log { return forgetfulLog{f.Broker.Log()} }

func (l forgetfulLog) Append(as []core.Append) {
	switch as[0].Token {
	case 5:
		go as[0].To.Appended(5, core.Appended{}, nil) // told at once
		return
	case 7:
		again := as[0]
		again.To = nil
		l.Log.Append([]core.Append{again})
	}
	l.Log.Append(as)
}

// begin makes three nodes with a queue in as many copies.
func begin(t *testing.T, wrap func(*fronttest.Broker) front.Core) (*Drills, *fronttest.Broker, *Wanted) {
	b := fronttest.New(fronttest.RealTime(), fronttest.Nodes(3))
	t.Cleanup(b.Close)
	st, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
		b.Streams().Define(core.Definition{Name: "amqp/q/%2F/orders", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3},
			Queue: &core.QueueSettings{LengthMax: 1}}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	d := New(wrap(b))
	d.pace = quick
	t.Cleanup(d.Close)
	return d, b, &Wanted{Protocol: "amqp", VHost: "/", Name: "orders", Fault: Handover, By: "guest", Like: st}
}

func plainly(b *fronttest.Broker) front.Core { return b }

// ended waits for the end of all drills and gives the last.
func ended(t *testing.T, d *Drills) Drill {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if all := d.Ended(); d.Here() == nil && len(all) > 0 {
			return all[0]
		}
	}
	t.Fatalf("it does not end: %+v", d.Here())
	return Drill{}
}

func TestAHandoverDrillCountsEveryMessageAndLeavesNothing(t *testing.T) {
	d, b, w := begin(t, plainly)
	one, err := d.Start(t.Context(), w)
	if err != nil || one.State != Running || one.Target != 1 {
		t.Fatal(one, err)
	}
	if _, err := d.Start(t.Context(), w); core.KindOf(err) != core.Locked {
		t.Errorf("a second one at the same time: %v", err)
	}
	is := ended(t, d)
	if is.State != Done || !is.Kept || is.Acknowledged < 10 || is.Lost+is.Twice+is.Unknown != 0 || is.ID != one.ID || is.Why != "" {
		t.Errorf("%+v", is)
	}
	if left := b.Streams().List(prefix); len(left) != 0 || is.Stream != "" {
		t.Errorf("test streams are left: %v", left)
	}
	if _, err := d.Start(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	again := ended(t, d)
	if all := d.Ended(); len(all) != 1 || again.ID == one.ID {
		t.Errorf("of one queue the last drill is remembered: %+v", all)
	}
	if err := d.Forget(t.Context(), again.ID); err != nil || len(d.Ended()) != 0 {
		t.Error(err, d.Ended())
	}
}

func TestADrillFindsLostAndRepeatedMessages(t *testing.T) {
	d, b, w := begin(t, func(b *fronttest.Broker) front.Core { return forgetful{b} })
	if _, err := d.Start(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	is := ended(t, d)
	if is.State != Done || is.Kept || is.Lost != 1 || is.Twice != 1 || !strings.Contains(is.Why, "1 acknowledged") {
		t.Errorf("%+v", is)
	}
	if b.Streams().Lookup(is.Stream) == nil {
		t.Errorf("the evidence is gone: %+v", is)
	}
	if err := d.Forget(t.Context(), is.ID); err != nil || len(b.Streams().List(prefix)) != 0 {
		t.Errorf("it stays: %v", err)
	}
}

func TestADrillWaitsUntilTheNodeIsStopped(t *testing.T) {
	d, b, w := begin(t, plainly)
	w.Fault = Death
	one, err := d.Start(t.Context(), w)
	if err != nil || one.Target == 1 {
		t.Fatalf("the node that counts is to be stopped: %+v, %v", one, err)
	}
	for d.Here() != nil && d.Here().Next == "" {
		time.Sleep(5 * time.Millisecond)
	}
	if now := d.Here(); now == nil || !strings.Contains(now.Next, "Stop node 2") {
		t.Fatalf("%+v", now)
	}
	nodes := b.Cluster().Nodes()
	nodes[1].Alive = false
	b.SetNodes(nodes)
	if is := ended(t, d); is.State != Done || !is.Kept || is.Next != "" {
		t.Errorf("%+v", is)
	}
}

func TestADrillThatIsStoppedIsForgotten(t *testing.T) {
	d, b, w := begin(t, plainly)
	w.Fault = Death
	one, err := d.Start(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	if d.Stop(t.Context(), "1") || !d.Stop(t.Context(), one.ID) {
		t.Error("another one is stopped, or this one is not")
	}
	if _, held := b.Cluster().Get(nowKey); held || d.Here() != nil || len(d.Ended())+len(b.Streams().List(prefix)) != 0 {
		t.Errorf("something is left: %+v", d.Ended())
	}
}

func TestWhatCannotBeDrilledIsRefusedWithAReason(t *testing.T) {
	d, _, w := begin(t, plainly)
	like := *w.Like
	like.Members = like.Members[:1]
	w.Like = &like
	for fault, want := range map[string]string{Handover: "only one replica is online", Death: "on another node", "fire": "unknown fault"} {
		w.Fault = fault
		if _, err := d.Start(t.Context(), w); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", fault, err)
		}
	}
}
