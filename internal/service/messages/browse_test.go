package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/bulk"
)

// shop is a broker with some queues and topics.
type shop struct {
	*testing.T
	*fronttest.Broker
	browser *Browser
}

func newShop(t *testing.T) *shop {
	b := fronttest.New()
	t.Cleanup(b.Close)
	return &shop{t, b, NewBrowser(b, nil, "")}
}

func (s *shop) define(name string, queue *core.QueueSettings) *core.Stream {
	s.Helper()
	s.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Queue: queue}, func(_ *core.Stream, err error) {
		if err != nil {
			s.Error(err)
		}
	})
	s.Idle()
	return s.Streams().Lookup(name)
}

func (s *shop) publish(st *core.Stream, rs ...core.Record) {
	s.Helper()
	for i := range rs {
		_, err := front.Await(s.Context(), func(done func(core.Appended, error)) {
			s.Log().Append([]core.Append{{Stream: st.ID, Records: rs[i : i+1], To: appender(done)}})
		})
		if err != nil {
			s.Fatal(err)
		}
	}
}

type appender func(core.Appended, error)

func (a appender) Appended(_ uint64, at core.Appended, err error) { a(at, err) }

// targetOf returns the queue or topic that has the given streams.
func targetOf(streams []*core.Stream) *bulk.Target {
	o := sharing.ObjectOf(streams[0])
	return &bulk.Target{Protocol: o.Protocol, Kind: o.Kind, Name: o.Name, Partitions: len(streams), Streams: streams}
}

// target returns the queue or topic whose streams begin with prefix.
func (s *shop) target(prefix string) *bulk.Target { return targetOf(s.Streams().List(prefix)) }

// browse gives partition:offset=body and state of each message, and next.
func (s *shop) browse(o *bulk.Target, w Want) string {
	s.Helper()
	b, err := s.browser.Browse(s.Context(), o, w)
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, m := range b.Items {
		all = append(all, strings.TrimSuffix(fmt.Sprintf("%d:%d=%s/%s", m.Partition, m.Offset, *m.Body, m.State), "/"))
	}
	return strings.Join(append(all, "next "+b.Next), " ")
}

// hands is a consumer that keeps what it gets.
type hands struct{ core.Holder }

func (hands) Lent([]core.Lend) {}

func TestAQueueIsBrowsedWithoutTaking(t *testing.T) {
	s := newShop(t)
	q := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	for i := range 6 {
		s.publish(q, core.Record{Stamp: core.Stamp(i + 1), Value: fmt.Append(nil, i)})
	}
	s.Queue().Attach(core.Attach{Stream: q.ID, Consumer: 1, Messages: 3}, hands{}, func(error) {})
	s.Idle()
	s.Queue().Settle([]core.Settle{{Stream: q.ID, Consumer: 1, Verdicts: []core.Verdict{{From: 1, To: 1, Outcome: core.Accept}}}})
	s.Idle()
	o := s.target("amqp/q/%2F/q")
	for _, c := range []struct {
		w    Want
		want string
	}{
		{Want{Partition: -1, Max: 50}, "0:0=0/unacked 0:2=2/unacked 0:3=3/waiting 0:4=4/waiting 0:5=5/waiting next 6"},
		{Want{Partition: -1, Max: 2}, "0:0=0/unacked 0:2=2/unacked next 3"},
		{Want{Partition: -1, Max: 2, From: "3"}, "0:3=3/waiting 0:4=4/waiting next 5"},
		{Want{Partition: -1, Max: 2, From: "last"}, "0:4=4/waiting 0:5=5/waiting next 6"},
		{Want{Partition: -1, Max: 4, From: "last"}, "0:2=2/unacked 0:3=3/waiting 0:4=4/waiting 0:5=5/waiting next 6"},
		{Want{Partition: 1, Max: 2}, `browse "q": not found: no such partition`},
	} {
		for range 2 { // the second time all is as it was
			if got := s.browse(o, c.w); got != c.want {
				t.Errorf("%+v: %s, should be %s", c.w, got, c.want)
			}
		}
	}
	i, err := front.Await(t.Context(), func(done func(core.QueueInfo, error)) { s.Queue().Inspect(q.ID, done) })
	if err != nil || i.Ready != 3 || i.Lent != 2 {
		t.Errorf("afterwards %d wait and %d are unacked, %v", i.Ready, i.Lent, err)
	}
}

func TestPurgedMessagesAreNotShownWithTheAcknowledgedOnes(t *testing.T) {
	s := newShop(t)
	q := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	s.publish(q, core.Record{Value: []byte("unacked")}, core.Record{Value: []byte("secret")}, core.Record{Value: []byte("secret")})
	s.Queue().Attach(core.Attach{Stream: q.ID, Consumer: 1, Messages: 1}, hands{}, func(error) {})
	s.Idle()
	s.Queue().Purge(core.PurgeAsk{Stream: q.ID}, func(int64, error) {})
	s.Idle()
	s.publish(q, core.Record{Value: []byte("acked")}, core.Record{Value: []byte("ready")})
	s.Queue().Attach(core.Attach{Stream: q.ID, Consumer: 2, Messages: 1}, hands{}, func(error) {})
	s.Idle()
	s.Queue().Settle([]core.Settle{{Stream: q.ID, Consumer: 2, Verdicts: []core.Verdict{{From: 3, To: 3, Outcome: core.Accept}}}})
	s.Idle()
	const later = "0:3=acked/settled 0:4=ready/waiting next 5"
	for from, want := range map[string]string{"first": "0:0=unacked/unacked " + later, "last": "0:0=unacked/unacked " + later, "1": later} {
		if got := s.browse(s.target(q.Name), Want{Partition: -1, Max: 50, From: from, Settled: true}); got != want {
			t.Errorf("from %s: got %s, want %s", from, got, want)
		}
	}
}

func TestBrowseLabelsAQueueWithMoreRangesThanOneQueryReturns(t *testing.T) {
	const messages = 2*rangesMax + 200
	s := newShop(t)
	q := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	appendBatch(t, s.Log(), q.ID, record.None, make([]core.Record, messages))
	s.Queue().Attach(core.Attach{Stream: q.ID, Consumer: 1, Messages: messages}, hands{}, func(error) {})
	s.Idle()
	var odd []core.Verdict
	for o := core.Offset(1); o < messages; o += 2 {
		odd = append(odd, core.Verdict{From: o, To: o, Outcome: core.Accept})
	}
	s.Queue().Settle([]core.Settle{{Stream: q.ID, Consumer: 1, Verdicts: odd}})
	s.Idle()
	o, w := s.target("amqp/q/%2F/q"), Want{Partition: -1, Max: browseMax, Settled: true}
	for next := core.Offset(0); next < messages; {
		page, err := s.browser.Browse(t.Context(), o, w)
		if err != nil || len(page.Items) == 0 {
			t.Fatalf("no messages from offset %d: %v", next, err)
		}
		for _, m := range page.Items {
			if want := []string{unacked, settled}[next%2]; m.Offset != next || m.State != want {
				t.Fatalf("got offset %d in state %s, want offset %d in state %s", m.Offset, m.State, next, want)
			}
			next++
		}
		w.From = page.Next
	}
}

// busyQueue is a broker that calls publish after it has determined a queue's state, before it returns that state.
type busyQueue struct {
	front.Core
	publish func()
}

type busyLog struct {
	front.Log
	publish func()
}

func (b busyQueue) Log() front.Log { return busyLog{b.Core.Log(), b.publish} }

func (l busyLog) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	state, err := front.Await(context.Background(), func(done func(core.Survey, error)) { l.Log.Survey(a, done) })
	l.publish()
	done(state, err)
}

func TestBrowseDoesNotLabelNewMessagesAsSettled(t *testing.T) {
	s := newShop(t)
	q := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	s.publish(q, core.Record{Stamp: 1, Value: []byte("old")})
	s.browser = NewBrowser(busyQueue{s.Broker, func() { s.publish(q, core.Record{Stamp: 2, Value: []byte("new")}) }}, nil, "")
	o := s.target(q.Name)
	if got, want := s.browse(o, Want{Partition: -1, Max: 9, Settled: true}), "0:0=old/waiting next 1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestATopicIsBrowsedByPartitionOffsetAndTime(t *testing.T) {
	s := newShop(t)
	a, b := s.define("kafka/clicks/0", nil), s.define("kafka/clicks/1", nil)
	for i := range 4 {
		s.publish(a, core.Record{Stamp: core.Stamp(2000 * (i + 1)), Value: fmt.Append(nil, "a", i)})
		s.publish(b, core.Record{Stamp: core.Stamp(2000*(i+1) + 1000), Value: fmt.Append(nil, "b", i)})
	}
	o := s.target("kafka/clicks/")
	for _, c := range []struct {
		w    Want
		want string
	}{
		{Want{Partition: -1, Max: 3}, "0:0=a0 1:0=b0 0:1=a1 next 0:2,1:1"},
		{Want{Partition: -1, Max: 3, From: "0:2,1:1"}, "1:1=b1 0:2=a2 1:2=b2 next 0:3,1:3"},
		{Want{Partition: -1, Max: 3, From: "last"}, "1:2=b2 0:3=a3 1:3=b3 next 0:4,1:4"},
		{Want{Partition: 1, Max: 9, From: "2"}, "1:2=b2 1:3=b3 next 4"},
		{Want{Partition: 0, Max: 9, From: "1970-01-01T00:00:05Z"}, "0:2=a2 0:3=a3 next 4"},
		{Want{Partition: 0, Max: 9, From: "2070-01-01T00:00:05Z"}, "next 4"},
		{Want{Partition: 0, Max: 9, From: "3000000000000"}, "next 4"}, // is a time
		{Want{Partition: 0, Max: 9, From: "999"}, "next 999"},
		{Want{Partition: -1, Max: 3, From: "2"}, `parse parameter "from": invalid: "2" is an offset, which requires a partition`},
		{Want{Partition: 0, Max: 3, From: "noon"},
			`parse parameter "from": invalid: "noon" is not an offset, first, last, or a time such as 2026-01-31T12:00:00Z`},
	} {
		if got := s.browse(o, c.w); got != c.want {
			t.Errorf("%+v: %s, should be %s", c.w, got, c.want)
		}
	}
}

func TestATopicIsBrowsedAsFarAsItsPartitionsAnswer(t *testing.T) {
	s := newShop(t)
	a, b := s.define("kafka/clicks/0", nil), s.define("kafka/clicks/1", nil)
	for _, st := range []*core.Stream{a, b} {
		s.publish(st, core.Record{Stamp: 1, Value: []byte("x")})
	}
	down := map[string]bool{b.Name: true}
	s.Fail(func(verb, name string) error {
		if verb == "read" && down[name] {
			return &core.Error{Op: verb, Name: name, Kind: core.NoLeader}
		}
		return nil
	})
	o := s.target("kafka/clicks/")
	got, err := s.browser.Browse(t.Context(), o, Want{Partition: -1, Max: 9})
	if err != nil || len(got.Items) != 1 || len(got.Missing) != 1 || got.Missing[0] != 1 || got.Next != "0:1,1:0" {
		t.Errorf("%+v, %v", got, err)
	}
	down[a.Name] = true
	if _, err := s.browser.Browse(t.Context(), o, Want{Partition: -1, Max: 9}); core.KindOf(err) != core.NoLeader {
		t.Errorf("nothing can be read: %v", err)
	}
}

func TestErrorsNameTheTopicInsteadOfItsStream(t *testing.T) {
	s := newShop(t)
	s.publish(s.define("kafka/clicks/0", nil), core.Record{Stamp: 1, Value: []byte("x")})
	s.Fail(func(verb, name string) error { return &core.Error{Op: verb, Name: name, Kind: core.NoLeader} })
	topic := s.target("kafka/clicks/")
	_, browseErr := s.browser.Browse(t.Context(), topic, Want{Partition: -1, Max: 9})
	_, searchErr := s.browser.Search(t.Context(), topic, &Query{})
	bodyErr := s.browser.WriteBody(t.Context(), io.Discard, topic, 0, 0)
	for request, err := range map[string]error{"browse": browseErr, "search": searchErr, "body": bodyErr} {
		if core.KindOf(err) != core.NoLeader || !strings.Contains(err.Error(), `"clicks"`) {
			t.Errorf("%s: got %v, want an error that the topic has no leader", request, err)
		}
	}
}

func TestErrorNamesTheOfflinePartition(t *testing.T) {
	s := newShop(t)
	s.define("kafka/clicks/0", nil)
	s.publish(s.define("kafka/clicks/1", nil), core.Record{Stamp: 1, Value: []byte("x")})
	s.Fail(func(verb, name string) error { return &core.Error{Op: verb, Name: name, Kind: core.NoLeader} })
	_, err := s.browser.Browse(t.Context(), s.target("kafka/clicks/"), Want{Partition: 1, Max: 9})
	if want := `partition 1 of "clicks": no leader`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %s", err, want)
	}
}

func TestWhatIsNoTextStandsInBase64AndLongBodiesAreCut(t *testing.T) {
	long := strings.Repeat("é", bodyShownMax/2+1)
	for _, c := range []struct {
		r    core.Record
		want string
	}{
		{core.Record{Key: []byte("k"), Value: []byte(`{"a":1}`), Headers: []core.Header{{Key: "h", Value: []byte("1")},
			{Key: "h", Value: []byte("\xff")}, {Key: "n"}}}, `{"key":"k","headers":{"h":["1",{"base64":"/w=="}],"n":null},"body":"{\"a\":1}","bytes":7}`},
		{core.Record{Key: []byte("\xff"), Value: []byte("\xfe")}, `{"key_base64":"/w==","body_base64":"/g==","bytes":1}`},
		{core.Record{Key: []byte("gone")}, `{"key":"gone","bytes":0}`},
		{core.Record{Value: []byte("x" + long)}, `{"body":"x` + long[:bodyShownMax-2] + `","bytes":65539,"cut":true}`},
	} {
		b, err := json.Marshal(shown(&c.r, false))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Replace(string(b), `"partition":0,"offset":0,"at":0,`, "", 1); got != c.want {
			t.Errorf("%.200s, should be %.200s", got, c.want)
		}
	}
}
