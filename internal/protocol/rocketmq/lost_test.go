package rocketmq_test

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// await pulls from a queue's first message on until one is there.
func awaitMessages(r *Client, topic string) []wire.Message {
	r.T.Helper()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); r.Server.Sleep(20 * time.Millisecond) {
		if _, ms := r.Pull(topic, 0, 0, nil); len(ms) > 0 {
			return ms
		}
	}
	r.T.Fatalf("nothing came in %s", topic)
	return nil
}

func sendBack(r *Client, group string, m wire.Message, level int) {
	r.T.Helper()
	WantCode(r.T, r.Ask(wire.SendMessageBack, Fields{"offset": m.Physical, "group": group, "delayLevel": level,
		"originMsgId": "", "originTopic": string(m.Topic), "maxReconsumeTimes": 16}, ""), wire.Success)
}

// TestAMessageThatIsSentBackComesAgain though its group never sent a heartbeat, and though its retry
// topic is deleted while it waits.
func TestAMessageThatIsSentBackComesAgain(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("topic", 0, "", "again"), wire.Success)
	m := awaitMessages(r, "topic")[0]
	sendBack(r, "pullers", m, 1)
	if again := awaitMessages(r, "%RETRY%pullers"); string(again[0].Body) != "again" || again[0].Reconsumed != 1 {
		t.Fatalf("came again as %+v", again)
	}
	sendBack(r, "deleted", m, 1)
	gone := make(chan error, 1)
	s.Admin.RemoveTopic("%RETRY%deleted", []string{topology.HomeGroup(1)}, func(err error) { gone <- err })
	if err := <-gone; err != nil {
		t.Fatal(err)
	}
	if again := awaitMessages(r, "%RETRY%deleted"); string(again[0].Body) != "again" {
		t.Fatalf("came again as %+v", again)
	}
}

func TestDelayedMessagesOfADeletedTopicDoNotHoldUpOthers(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "gone", 1)
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("gone", 0, "DELAY\x011\x02", "lost"), wire.Success)
	WantCode(t, r.Produce("topic", 0, "DELAY\x011\x02", "later"), wire.Success)
	gone := make(chan error, 1)
	s.Admin.RemoveTopic("gone", []string{topology.HomeGroup(1)}, func(err error) { gone <- err })
	if err := <-gone; err != nil {
		t.Fatal(err)
	}
	if m := awaitMessages(r, "topic")[0]; string(m.Body) != "later" || string(wire.Prop(m.Props, wire.PropDelay)) != "1" {
		t.Fatalf("came as %s with %q", m.Body, m.Props)
	}
}

// TestMessagesAreRetriedAsOftenAsTheirGroupWants where clients put them into the retry topic themselves.
func TestMessagesAreRetriedAsOftenAsTheirGroupWants(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	for n, where := range map[int]string{3: "%RETRY%own", 4: "%DLQ%own"} {
		WantCode(t, r.Ask(wire.SendMessageV2, Fields{"a": "pg", "b": "%RETRY%own", "c": "TBW102", "d": 1, "e": 0,
			"f": 0, "g": 0, "h": 0, "i": "", "j": n, "l": 3}, fmt.Sprint(n)), wire.Success)
		if ms := awaitMessages(r, where); string(ms[0].Body) != fmt.Sprint(n) {
			t.Errorf("%s has %+v", where, ms)
		}
	}
}

// batch makes the body of a batch of messages with the same properties.
func batch(props string, bodies ...string) string {
	var b []byte
	be := binary.BigEndian
	for _, body := range bodies {
		b = be.AppendUint32(b, uint32(22+len(body)+len(props)))
		b = append(b, make([]byte, 12)...) // magic, CRC, flag
		b = append(be.AppendUint32(b, uint32(len(body))), body...)
		b = append(be.AppendUint16(b, uint16(len(props))), props...)
	}
	return string(b)
}

// TestReceiptsAreNotForwarded with a message that was popped, in whatever request it is sent on.
func TestReceiptsAreNotForwarded(t *testing.T) {
	s := Simulate(t, Options{})
	const props = "POP_CK\x010 1700000000000 60000 0 0 broker-1 0 0\x02colour\x01red\x02"
	for topic, send := range map[string]func(r *Client) wire.Command{
		"old": func(r *Client) wire.Command {
			return r.Ask(wire.SendMessage, Fields{"producerGroup": "pg", "topic": "old", "defaultTopic": "TBW102",
				"defaultTopicQueueNums": 1, "queueId": 0, "properties": props}, "x")
		},
		"new":     func(r *Client) wire.Command { return r.Produce("new", 0, props, "x") },
		"delayed": func(r *Client) wire.Command { return r.Produce("delayed", 0, props+"DELAY\x011\x02", "x") },
		"timed":   func(r *Client) wire.Command { return r.Produce("timed", 0, props+"TIMER_DELAY_MS\x01300\x02", "x") },
		"batch": func(r *Client) wire.Command {
			return r.Ask(wire.SendBatch, Fields{"a": "pg", "b": "batch", "c": "TBW102", "d": 1, "e": 0, "m": "true",
				"i": "POP_CK\x01x\x02size\x01small\x02colour\x01blue\x02"}, batch(props, "x", "y"))
		},
	} {
		r := s.Dial(t)
		WantCode(t, send(r), wire.Success)
		for _, m := range awaitMessages(r, topic) {
			if wire.Prop(m.Props, "POP_CK") != nil || string(wire.Prop(m.Props, "colour")) != "red" {
				t.Errorf("%s: stored with %q", topic, m.Props)
			}
			if topic == "batch" && string(wire.Prop(m.Props, "size")) != "small" {
				t.Errorf("%s lacks what its batch says: %q", m.Body, m.Props)
			}
		}
	}
	r := s.Dial(t)
	WantCode(t, r.Produce("new", 0, "INNER_NUM\x012\x02", "x"), wire.MessageIllegal)
}

// TestNothingOvertakesAMessageThatIsReturned where messages are popped in order: what was acknowledged
// behind it comes again with it, unless it is acknowledged in the end.
func TestNothingOvertakesAMessageThatIsReturned(t *testing.T) {
	s := Simulate(t, Options{})
	r := s.Dial(t)
	order := Fields{"order": true, "queueId": 0}
	singly := func(topic string, ms []taken) {
		for _, m := range ms {
			WantCode(t, settleMessage(r, wire.AckMessage, topic, m, nil), wire.Success)
		}
	}
	together := func(topic string, ms []taken) {
		bits := make([]byte, 1)
		for _, m := range ms {
			bits[0] |= 1 << m.QueueOffset
		}
		body, err := json.Marshal(map[string]any{"brokerName": "broker-1", "acks": []any{map[string]any{"c": "cg",
			"t": topic, "r": "0", "so": 0, "q": 0, "rq": 999, "pt": json.Number(strings.Fields(ms[0].receipt)[1]), "b": bits}}})
		if err != nil {
			t.Fatal(err)
		}
		WantCode(t, r.Ask(wire.BatchAckMessage, nil, string(body)), wire.Success)
	}
	for topic, ack := range map[string]func(string, []taken){"singly": singly, "together": together} {
		s.MakeTopic(t, topic, 1)
		r.Fill(topic, 1, 5)
		pop := func(want ...string) (ms []taken) {
			t.Helper()
			more := Fields{"maxMsgNums": 4, "pollTime": 10000, "order": true, "queueId": 0}
			if _, ms = popFrom(r, topic, more); !slices.Equal(texts(ms), want) {
				t.Fatalf("%s: popped %v, not %v", topic, texts(ms), want)
			}
			return ms
		}
		ms := pop("m0", "m1", "m2", "m3")
		ack(topic, []taken{ms[0], ms[2]})
		WantCode(t, settleMessage(r, wire.ChangeInvisible, topic, ms[1], Fields{"invisibleTime": 300}), wire.Success)
		ack(topic, ms[3:])
		ms = pop("m1", "m2", "m3", "m4") // and what follows
		ack(topic, ms[1:])
		if _, none := popFrom(r, topic, order); len(none) > 0 {
			t.Fatalf("%s: popped %v before m1 was acknowledged", topic, texts(none))
		}
		ack(topic, ms[:1])
	}
	for _, topic := range []string{"singly", "together"} {
		s.Await(t, "its offset", func() bool {
			c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": topic, "queueId": 0}, "")
			return c.Str("offset") == "5"
		})
	}
}

// TestARecallReachesOnlyItsOwnTopic: who may write to one calls back no message of another.
func TestARecallReachesOnlyItsOwnTopic(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "a", 1)
	s.MakeTopic(t, "b", 1)
	r := s.Dial(t)
	recall := func(sent wire.Command, topic string) {
		t.Helper()
		Client, err := base64.URLEncoding.DecodeString(sent.Str("recallHandle"))
		if err != nil {
			t.Fatal(err)
		}
		h := strings.Split(string(Client), " ")
		h[1] = topic
		WantCode(t, r.Ask(wire.RecallMessage, Fields{"producerGroup": "pg", "topic": topic,
			"recallHandle": base64.URLEncoding.EncodeToString([]byte(strings.Join(h, " ")))}, ""), wire.Success)
	}
	put := func(id string) wire.Command {
		return r.Produce("a", 0, "UNIQ_KEY\x01"+id+"\x02TIMER_DELAY_MS\x011500\x02", id)
	}
	recall(put("stays"), "b")
	both := put("both")
	recall(both, "b")
	recall(both, "a")
	put("old") // called back by a node that names no topic
	done := make(chan error, 1)
	s.Offsets.Append([]core.Record{offsets.Entry(interop.RecallGroup, "old", 0)}, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	WantCode(t, r.Produce("a", 0, "TIMER_DELAY_MS\x012000\x02", "last"), wire.Success)
	var came []string
	s.Await(t, "the last", func() bool {
		came = nil
		_, ms := r.Pull("a", 0, 0, nil)
		for _, m := range ms {
			came = append(came, string(m.Body))
		}
		return slices.Contains(came, "last")
	})
	if !slices.Equal(came, []string{"stays", "last"}) {
		t.Errorf("came %v", came)
	}
}

// TestAQueryFindsTheNewestMessagesWithAKey, of all queues, however many there are.
func TestAQueryFindsTheNewestMessagesWithAKey(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 2)
	r := s.Dial(t)
	for i := range 700 {
		WantCode(t, r.Produce("t", i%2, fmt.Sprintf("KEYS\x01customer k%d\x02UNIQ_KEY\x01id%d\x02", i, i), fmt.Sprint(i)), wire.Success)
		if i == 349 { // The broker's clock advances in ticks, which can be late.
			stamp := s.Broker.Now().Wall
			Await(t, "a later timestamp", func() bool { return s.Broker.Now().Wall > stamp })
		}
	}
	query := func(key string, more Fields) (found []int, stamps []int64) {
		t.Helper()
		fs := Fields{"topic": "t", "key": key, "maxNum": 10, "beginTimestamp": 0, "endTimestamp": int64(1) << 60}
		for k, v := range more {
			fs[k] = v
		}
		c := r.Ask(wire.QueryMessage, fs, "")
		for b := c.Body; len(b) > 0; {
			m, n, err := wire.ParseMessage(b)
			if err != nil {
				t.Fatal(err)
			}
			i := 0
			fmt.Sscan(string(m.Body), &i)
			found, stamps, b = append(found, i), append(stamps, m.StoreMs), b[n:]
		}
		return found, stamps
	}
	newest, stamps := query("customer", nil)
	if len(newest) != 10 || !slices.IsSorted(stamps) || slices.Min(newest) < 600 {
		t.Errorf("found %v", newest)
	}
	_, first := r.Pull("t", 0, 0, Fields{"maxMsgNums": 1})
	_, half := r.Pull("t", 0, 174, Fields{"maxMsgNums": 1})
	old, _ := query("customer", Fields{"endTimestamp": half[0].StoreMs})
	if len(old) != 10 || slices.Max(old) > 349 {
		t.Errorf("found %v up to the first half's end", old)
	}
	if one, _ := query("k0", Fields{"beginTimestamp": first[0].StoreMs}); !slices.Equal(one, []int{0}) {
		t.Errorf("found %v, not the first message", one)
	}
	if one, _ := query("id5", Fields{"_UNIQUE_KEY_QUERY": true}); !slices.Equal(one, []int{5}) {
		t.Errorf("found %v by its client's id, not 5", one)
	}
	for _, key := range []string{"none", "", "custom"} {
		if none, _ := query(key, nil); len(none) > 0 {
			t.Errorf("found %v by %q", none, key)
		}
	}
	if n := s.Queries.Searches(); n != 0 {
		t.Errorf("%d searches are not over", n)
	}
}

// TestStatisticsShowWhatAGroupPulledAndDidNotAcknowledge.
func TestStatisticsShowWhatAGroupPulledAndDidNotAcknowledge(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 10)
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "t", "queueId": 0, "commitOffset": 2}, ""),
		wire.Success)
	r.Pull("t", 0, 2, Fields{"maxMsgNums": 5})
	c := r.Ask(wire.ConsumeStats, Fields{"consumerGroup": "cg", "topic": "t"}, "")
	if !strings.Contains(string(c.Body), `"consumerOffset":2,`) || !strings.Contains(string(c.Body), `"pullOffset":7}`) {
		t.Errorf("the group's statistics are %s", c.Body)
	}
	if c = r.Ask(wire.BrokerConsumeStats, Fields{"isOrder": false}, ""); !strings.Contains(string(c.Body), `"totalInflightDiff":5}`) {
		t.Errorf("the broker's statistics are %s", c.Body)
	}
}

// TestAllWhoWaitForAMessageAreNotified, since none of them takes it.
func TestAllWhoWaitForAMessageAreNotified(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 2)
	told := make(chan string, 3)
	for range 3 {
		r := s.Dial(t)
		go func() { // ends with its answer
			r.Send(wire.Notification, 0, Fields{"consumerGroup": "cg", "topic": "t", "queueId": -1, "order": true,
				"attemptId": "one", "pollTime": 60000, "bornTime": time.Now().UnixMilli()}, "")
			c := r.Next()
			told <- c.Str("hasMsg")
		}()
	}
	time.Sleep(100 * time.Millisecond) // they wait
	r := s.Dial(t)
	began := time.Now()
	WantCode(t, r.Produce("t", 0, "", "x"), wire.Success)
	for range 3 {
		if has := <-told; has != "true" {
			t.Errorf("one is told %q", has)
		}
	}
	if took := time.Since(began); took > 50*time.Second {
		t.Errorf("the last was told after %v", took)
	}
}
