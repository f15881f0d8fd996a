package rocketmq_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// taken is a message with what a client makes its receipt of.
type taken struct {
	wire.Message
	receipt string
}

// pop takes messages as the Java client does.
func popFrom(r *Client, topic string, more Fields) (wire.Command, []taken) {
	r.T.Helper()
	fs := Fields{"consumerGroup": "cg", "topic": topic, "queueId": -1, "maxMsgNums": 32,
		"invisibleTime": 60000, "pollTime": 0, "bornTime": 0, "initMode": 0, "exp": "*", "expType": "TAG"}
	for k, v := range more {
		fs[k] = v
	}
	c := r.Ask(wire.PopMessage, fs, "")
	for _, must := range []string{"popTime", "invisibleTime", "reviveQid", "restNum"} {
		if c.Get(must) == nil {
			r.T.Errorf("the answer %d to a pop lacks %s", c.Code, must)
		}
	}
	starts := map[string]string{}
	for _, one := range strings.Split(c.Str("startOffsetInfo"), ";") {
		if f := strings.Split(one, " "); len(f) == 3 {
			starts[f[1]] = f[2]
		}
	}
	var ms []taken
	for b := c.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			r.T.Fatal(err)
		}
		b = b[n:]
		start := starts[strconv.Itoa(int(m.Queue))]
		if start == "" || !strings.Contains(c.Str("msgOffsetInfo"), strconv.Itoa(int(m.QueueOffset))) {
			r.T.Errorf("queue %d offset %d is not in %q, %q", m.Queue, m.QueueOffset,
				c.Str("startOffsetInfo"), c.Str("msgOffsetInfo"))
		}
		ms = append(ms, taken{m, fmt.Sprintf("%s %s %s %s 0 broker-1 %d %d", start, c.Str("popTime"),
			c.Str("invisibleTime"), c.Str("reviveQid"), m.Queue, m.QueueOffset)})
	}
	return c, ms
}

func settleMessage(r *Client, code int, topic string, m taken, more Fields) wire.Command {
	r.T.Helper()
	fs := Fields{"consumerGroup": "cg", "topic": topic, "queueId": m.Queue, "offset": m.QueueOffset,
		"extraInfo": m.receipt}
	for k, v := range more {
		fs[k] = v
	}
	return r.Ask(code, fs, "")
}

func texts(ms []taken) (bs []string) {
	for _, m := range ms {
		bs = append(bs, string(m.Body))
	}
	slices.Sort(bs)
	return bs
}

func TestWhatIsNotAcknowledgedInItsTimeComesAgain(t *testing.T) {
	for _, form := range []wire.Form{wire.JSON, wire.Binary} {
		s := Simulate(t, Options{})
		s.MakeTopic(t, "t", 3)
		r := s.Dial(t)
		r.Form = form
		r.Fill("t", 3, 9)
		_, first := popFrom(r, "t", Fields{"invisibleTime": 400, "maxMsgNums": 5})
		_, rest := popFrom(r, "t", nil)
		if len(first) != 5 || len(rest) != 4 {
			t.Fatalf("taken %v, then %v", texts(first), texts(rest))
		}
		if c, none := popFrom(r, "t", nil); c.Code != wire.PollingTimeout || len(none) != 0 {
			t.Fatalf("answer %d with %v, though all is taken", c.Code, texts(none))
		}
		for _, m := range first[:2] {
			if c := settleMessage(r, wire.AckMessage, "t", m, nil); c.Code != 0 {
				t.Fatalf("ack: %d %s", c.Code, c.Remark)
			}
		}
		_, again := popFrom(r, "t", Fields{"pollTime": 10000})
		for len(again) < 3 {
			_, more := popFrom(r, "t", Fields{"pollTime": 10000})
			if len(more) == 0 {
				t.Fatalf("came again %v, not all of %v", texts(again), texts(first[2:]))
			}
			again = append(again, more...)
		}
		if !slices.Equal(texts(again), texts(first[2:])) {
			t.Errorf("came again %v, not acknowledged were %v", texts(again), texts(first[2:]))
		}
		for _, m := range again {
			if m.Reconsumed != 1 {
				t.Errorf("%s comes for the time %d", m.Body, m.Reconsumed)
			}
		}
	}
}

func TestAWaitingPopGetsWhatIsSent(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 4)
	a, b := s.Dial(t), s.Dial(t)
	go func() {
		time.Sleep(100 * time.Millisecond)
		b.Fill("t", 4, 1)
	}()
	began := time.Now()
	if c, ms := popFrom(a, "t", Fields{"pollTime": 60000}); len(ms) != 1 || time.Since(began) > 50*time.Second {
		t.Errorf("answer %d with %v after %v", c.Code, texts(ms), time.Since(began))
	}
	if c, ms := popFrom(a, "t", Fields{"pollTime": 200}); c.Code != wire.PollingTimeout || len(ms) > 0 {
		t.Errorf("answer %d with %v", c.Code, texts(ms))
	}
}

func TestAMessageComesBackWhenItsHolderSays(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 2)
	_, ms := popFrom(r, "t", nil)
	c := settleMessage(r, wire.ChangeInvisible, "t", ms[0], Fields{"invisibleTime": 300})
	if c.Code != 0 || c.Str("invisibleTime") != "300" || c.Str("popTime") == "" || c.Str("reviveQid") != "0" {
		t.Errorf("answer %d %v", c.Code, c.Fields)
	}
	if _, again := popFrom(r, "t", Fields{"pollTime": 10000}); len(again) != 1 || again[0].QueueOffset != 0 {
		t.Errorf("came back %v", texts(again))
	}
}

func TestNothingIsOvertakenInOrder(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 6)
	poll := 0
	order := func(attempt string, invisible int) (wire.Command, []taken) {
		return popFrom(r, "t", Fields{"order": true, "attemptId": attempt, "maxMsgNums": 2, "invisibleTime": invisible,
			"pollTime": poll, "bornTime": int64(s.Broker.Now().Wall)})
	}
	_, ms := order("one", 60000)
	if c, none := order("two", 60000); len(ms) != 2 || len(none) > 0 || c.Code != wire.PollingTimeout {
		t.Fatalf("taken %v, then %d %v", texts(ms), c.Code, texts(none))
	}
	s.Sleep(time.Millisecond)
	c, same := order("one", 3000) // its answer was lost
	if !slices.Equal(texts(same), texts(ms)) || c.Str("reviveQid") != "999" || same[0].Reconsumed != 0 {
		t.Fatalf("the same attempt got %v, count %d", texts(same), same[0].Reconsumed)
	}
	settleMessage(r, wire.AckMessage, "t", same[0], nil)
	poll = 30000
	c, again := order("three", 60000)
	poll = 0
	if !slices.Equal(texts(again), []string{"m1", "m2"}) || c.Str("orderCountInfo") != "0 qo0%1 1;0 0 0" {
		t.Fatalf("after its time came %v, %q", texts(again), c.Str("orderCountInfo"))
	}
	settleMessage(r, wire.AckMessage, "t", again[0], nil)
	settleMessage(r, wire.AckMessage, "t", again[1], nil)
	if _, next := order("four", 60000); !slices.Equal(texts(next), []string{"m3", "m4"}) {
		t.Errorf("then came %v", texts(next))
	}
}

func TestOnlyWantedMessagesAreTaken(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 6)
	if _, ms := popFrom(r, "t", Fields{"exp": "b"}); !slices.Equal(texts(ms), []string{"m1", "m3", "m5"}) {
		t.Errorf("taken %v", texts(ms))
	}
	r.Fill("t", 1, 1)
	if c, ms := popFrom(r, "t", Fields{"exp": "b", "pollTime": 300}); c.Code != wire.PollingTimeout {
		t.Errorf("taken %v", texts(ms))
	}
	if _, ms := popFrom(r, "t", Fields{"exp": "a"}); len(ms) != 1 {
		t.Errorf("who wants the others took %v", texts(ms))
	}
}

func TestWhatComesBackTooOftenGoesToTheDeadLetters(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	if c := r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg","retryMaxTimes":1}`); c.Code != 0 {
		t.Fatal(c.Remark)
	}
	r.Fill("t", 1, 1)
	for n := range 2 {
		if _, ms := popFrom(r, "t", Fields{"invisibleTime": 50, "pollTime": 10000}); len(ms) != 1 ||
			int(ms[0].Reconsumed) != n {
			t.Fatalf("time %d: %v", n, texts(ms))
		}
	}
	if _, ms := popFrom(r, "t", Fields{"pollTime": 600}); len(ms) != 0 {
		t.Errorf("it came a third time: %v", texts(ms))
	}
	s.Await(t, "the dead letter", func() bool {
		c, ms := r.Pull("%DLQ%cg", 0, 0, nil)
		return c.Code == 0 && len(ms) == 1 && string(ms[0].Body) == "m0" &&
			string(wire.Prop(ms[0].Props, wire.PropRetryTopic)) == "t"
	})
}

func TestMessagesAreSeenCountedAndAcknowledgedTogether(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	ask := Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "maxMsgNums": 9, "pollTime": 100,
		"bornTime": 0}
	if c := r.Ask(wire.Notification, ask, ""); c.Code != 0 || c.Str("hasMsg") != "false" {
		t.Errorf("notification: %d %v", c.Code, c.Fields)
	}
	if c := r.Ask(wire.PeekMessage, ask, ""); c.Code != wire.PullNotFound {
		t.Errorf("peek: %d", c.Code)
	}
	r.Fill("t", 1, 12)
	if c := r.Ask(wire.Notification, ask, ""); c.Str("hasMsg") != "true" {
		t.Errorf("notification: %d %v", c.Code, c.Fields)
	}
	if c := r.Ask(wire.PeekMessage, ask, ""); c.Code != 0 || c.Str("restNum") != "3" {
		t.Errorf("peek: %d %v", c.Code, c.Fields)
	}
	c, ms := popFrom(r, "t", Fields{"invisibleTime": 3000})
	if len(ms) != 12 {
		t.Fatalf("taken %v", texts(ms))
	}
	bits := base64.StdEncoding.EncodeToString([]byte{0xff, 0x07}) // all but the last
	if b := r.Ask(wire.BatchAckMessage, nil, fmt.Sprintf(`{"brokerName":"broker-1","acks":[{"c":"cg","t":"t",`+
		`"r":"0","so":0,"q":0,"rq":0,"pt":%s,"it":3000,"b":"%s"}]}`, c.Str("popTime"), bits)); b.Code != 0 {
		t.Errorf("ack: %d %s", b.Code, b.Remark)
	}
	if _, again := popFrom(r, "t", Fields{"pollTime": 10000}); !slices.Equal(texts(again), []string{"m11"}) {
		t.Errorf("came again %v", texts(again))
	}
	many := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, 1<<13+1))
	if b := r.Ask(wire.BatchAckMessage, nil, fmt.Sprintf(`{"brokerName":"broker-1","acks":[{"c":"cg","t":"t",`+
		`"so":0,"q":0,"pt":1,"b":"%s"}]}`, many)); b.Code != wire.InvalidParameter {
		t.Errorf("more acknowledgements than anybody holds: %d %s", b.Code, b.Remark)
	}
	other := s.Dial(t)
	other.Send(wire.PopMessage, 0, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "maxMsgNums": 1,
		"invisibleTime": 1, "pollTime": 20000, "bornTime": 0, "initMode": 0}, "")
	s.Await(t, "a pop that waits", func() bool {
		WantCode(t, r.Ask(wire.ExportPopRecord, nil, ""), wire.Success)
		c := r.Ask(wire.PollingInfo, ask, "")
		return c.Str("pollingNum") == "1"
	})
}

func TestBrokersSayWhoseQueuesAreWhose(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 4)
	var rs []*Client
	for _, id := range []string{"c1", "c2", "c3"} {
		r := s.Dial(t)
		r.Ask(wire.HeartBeat, nil, `{"clientID":"`+id+`","consumerDataSet":[{"groupName":"cg",`+
			`"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","consumeFromWhere":"X","subscriptionDataSet":[]}]}`)
		rs = append(rs, r)
	}
	assigned := func(client string) string {
		c := rs[0].Ask(wire.QueryAssignment, nil, `{"topic":"t","consumerGroup":"cg","clientId":"`+client+
			`","strategyName":"AVG","messageModel":"CLUSTERING"}`)
		var b struct {
			M []struct {
				Q struct{ QueueID int } `json:"messageQueue"`
				M string                `json:"mode"`
			} `json:"messageQueueAssignments"`
		}
		if err := json.Unmarshal(c.Body, &b); err != nil || c.Code != 0 {
			t.Fatalf("%d %s: %v", c.Code, c.Body, err)
		}
		out := ""
		for _, m := range b.M {
			out += fmt.Sprint(m.M, m.Q.QueueID, " ")
		}
		return out
	}
	if a, b, c := assigned("c1"), assigned("c2"), assigned("c3"); a != "PULL0 PULL1 " || b != "PULL2 " || c != "PULL3 " {
		t.Errorf("assigned are %q, %q, %q", a, b, c)
	}
	set := func(topic, mode string, share int) int {
		return rs[0].Ask(wire.SetRequestMode, nil, fmt.Sprintf(`{"topic":%q,"consumerGroup":"cg","mode":%q,`+
			`"popShareQueueNum":%d}`, topic, mode, share)).Code
	}
	if n := set("t", "POP", 0); n != 0 || assigned("c2") != "POP-1 " {
		t.Errorf("answer %d, assigned are %q", n, assigned("c2"))
	}
	if n := set("t", "POP", 1); n != 0 || assigned("c3") != "POP3 POP0 POP1 " {
		t.Errorf("answer %d, assigned are %q", n, assigned("c3"))
	}
	if a, b := set("%RETRY%cg", "POP", 0), set("none", "POP", 0); a != wire.NoPermission || b != wire.TopicNotExist {
		t.Errorf("answers %d, %d", a, b)
	}
}

// Two front ends over one seam are two nodes.
func TestAnAcknowledgementCountsAtEveryNode(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 2)
	r := s.Dial(t)
	r.Fill("t", 2, 8)
	o := s.Beside(t, Options{}).Dial(t)
	_, ms := popFrom(r, "t", Fields{"invisibleTime": 500, "maxMsgNums": 6})
	for _, m := range ms[:5] {
		if c := settleMessage(o, wire.AckMessage, "t", m, nil); c.Code != 0 {
			t.Fatalf("ack: %d %s", c.Code, c.Remark)
		}
	}
	_, rest := popFrom(o, "t", nil)
	for len(rest) < 3 {
		_, more := popFrom(o, "t", Fields{"pollTime": 10000})
		if len(more) == 0 {
			break
		}
		rest = append(rest, more...)
	}
	all := append(texts(ms[:5]), texts(rest)...)
	slices.Sort(all)
	if want := strings.Fields("m0 m1 m2 m3 m4 m5 m6 m7"); !slices.Equal(all, want) {
		t.Errorf("consumed %v", all)
	}
}

// A group that took messages goes on by offsets, and back, without losing its place.
func TestAGroupChangesItsWay(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 6)
	_, ms := popFrom(r, "t", Fields{"maxMsgNums": 3})
	for _, m := range ms {
		settleMessage(r, wire.AckMessage, "t", m, nil)
	}
	at := Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0}
	s.Await(t, "its offset", func() bool {
		c := r.Ask(wire.QueryConsumerOffset, at, "")
		return c.Str("offset") == "3"
	})
	at["commitOffset"] = 5
	r.Ask(wire.UpdateConsumerOffset, at, "")
	s.Await(t, "what is behind", func() bool {
		_, ms = popFrom(r, "t", nil)
		return len(ms) > 0
	})
	if !slices.Equal(texts(ms), []string{"m5"}) {
		t.Errorf("taken %v", texts(ms))
	}
	r.Ask(wire.ResetOffsets, Fields{"topic": "t", "group": "cg", "timestamp": 0, "isForce": true}, "")
	s.Await(t, "all from the beginning", func() bool {
		_, ms = popFrom(r, "t", nil)
		return len(ms) == 6
	})
}

func TestMessagesComeAtTheirTime(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	now := time.UnixMilli(int64(s.Broker.Now().Wall))
	put := func(name string, v int64, body string) wire.Command {
		return r.Produce("t", 0, fmt.Sprintf("UNIQ_KEY\x01%s\x02%s\x01%d\x02", body, name, v), body)
	}
	for _, m := range []struct {
		name, body string
		v          int64
	}{{wire.PropDeliverMs, "at once", now.UnixMilli() - 5}, {wire.PropDelaySeconds, "second", 3},
		{wire.PropDelayMs, "first", 700}, {wire.PropDeliverMs, "third", 0}} {
		if m.v == 0 {
			m.v = now.Add(3500 * time.Millisecond).UnixMilli()
		}
		if c := put(m.name, m.v, m.body); c.Code != 0 {
			t.Fatalf("%s: %d %s", m.body, c.Code, c.Remark)
		}
	}
	back := put(wire.PropDelayMs, 1500, "back")
	handle := Fields{"topic": "t", "recallHandle": back.Str("recallHandle"), "producerGroup": "pg"}
	if c := r.Ask(wire.RecallMessage, handle, ""); c.Code != 0 || c.Str("msgId") != "back" {
		t.Errorf("recall: %d %s %s", c.Code, c.Remark, c.Str("msgId"))
	}
	for _, wrong := range []string{"", "djEgYQ==", base64.URLEncoding.EncodeToString([]byte("v1 other broker-1 1 x")),
		base64.URLEncoding.EncodeToString([]byte("v1 t broker-1 1 x"))} {
		handle["recallHandle"] = wrong
		if c := r.Ask(wire.RecallMessage, handle, ""); c.Code != wire.IllegalOperation {
			t.Errorf("recall %q: %d %s", wrong, c.Code, c.Remark)
		}
	}
	for name, v := range map[string]int64{wire.PropDelaySeconds: 3*24*3600 + 1, wire.PropDeliverMs: 1 << 60} {
		if c := put(name, v, "too late"); c.Code != wire.MessageIllegal {
			t.Errorf("%s %d: %d %s", name, v, c.Code, c.Remark)
		}
	}
	var came []string
	for at := 0; len(came) < 4; at = len(came) {
		c, ms := r.Pull("t", 0, at, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend,
			"suspendTimeoutMillis": 10000})
		if len(ms) == 0 {
			t.Fatalf("answer %d %s after %v", c.Code, c.Remark, came)
		}
		for _, m := range ms {
			came = append(came, string(m.Body))
			if d := m.StoreMs - now.UnixMilli(); len(came) == 2 && d < 690 {
				t.Errorf("%s came after %d ms", m.Body, d)
			}
		}
	}
	if want := "at once,first,second,third"; strings.Join(came, ",") != want {
		t.Errorf("came %v", came)
	}
}

// TestWhatWasTakenIsNotKept until the time is over for which its taker would have waited.
func TestWhatWasTakenIsNotKept(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	const size, taken = 200 << 10, 200
	WantCode(t, r.Produce("t", 0, "", strings.Repeat("x", size)), wire.Success)
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before := heap()
	for i := range taken {
		if _, ms := popFrom(r, "t", Fields{"consumerGroup": fmt.Sprint("cg", i), "pollTime": 30000}); len(ms) != 1 {
			t.Fatalf("taken %d", len(ms))
		}
	}
	if grown := heap() - before; grown > size*taken/4 {
		t.Errorf("%d MB are kept of %d", grown>>20, size*taken>>20)
	}
}
