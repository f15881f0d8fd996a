package rocketmq_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestAdministratorsMakeTopicsAndGroupsByTheList(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.CreateTopics, nil, `{"topicConfigList":[{"topicName":"one","readQueueNums":1,
		"writeQueueNums":1},{"topicName":"two","readQueueNums":3,"writeQueueNums":2}]}`), wire.Success)
	c := r.Ask(wire.TopicConfig, Fields{"topic": "two"}, "")
	WantCode(t, c, wire.Success)
	var two struct{ ReadQueueNums, WriteQueueNums, Perm int }
	if err := json.Unmarshal(c.Body, &two); err != nil || two.ReadQueueNums != 3 || two.WriteQueueNums != 2 ||
		two.Perm != 6 {
		t.Errorf("two is %s, %v", c.Body, err)
	}
	WantCode(t, r.Ask(wire.CreateTopics, nil, `{"topicConfigList":[{"topicName":"a b"}]}`),
		wire.InvalidParameter)
	WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": "one", "attributes": "+no.such=thing"}, ""),
		wire.SystemError)
	WantCode(t, r.Ask(wire.UpdateGroups, nil, `{"groupConfigList":[{"groupName":"g","retryMaxTimes":3},
		{"groupName":"h"}]}`), wire.Success)
	WantCode(t, r.Ask(wire.UpdateGroups, nil, `{"groupConfigList":[{"retryMaxTimes":3}]}`),
		wire.InvalidParameter)
	if c = r.Ask(wire.GroupConfig, Fields{"group": "g"}, ""); !strings.Contains(string(c.Body),
		`"retryMaxTimes":3`) {
		t.Errorf("g is %s", c.Body)
	}
}

func TestAdministratorsSeeHowFarGroupsAre(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for _, tag := range []string{"a", "b", "c"} {
		WantCode(t, r.Produce("topic", 0, "TAGS\x01"+tag+"\x02", "message"), wire.Success)
	}
	c := r.Ask(wire.QueryCQ, Fields{"topic": "topic", "queueId": 0, "index": 1, "count": 5}, "")
	var queue struct {
		MaxQueueIndex, MinQueueIndex int
		QueueData                    []struct{ TagsCode int }
	}
	if err := json.Unmarshal(c.Body, &queue); err != nil || queue.MaxQueueIndex != 3 ||
		len(queue.QueueData) != 2 || queue.QueueData[0].TagsCode != 'b' {
		t.Errorf("the queue is %s, %v", c.Body, err)
	}
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0,
		"commitOffset": 2}, ""), wire.Success)
	for _, code := range []int{wire.ConsumeStats, wire.BrokerConsumeStats} {
		c = r.Ask(code, Fields{"consumerGroup": "cg"}, "")
		WantCode(t, c, wire.Success)
		if !strings.Contains(string(c.Body), `"topic":"topic"}:{"brokerOffset":3,"consumerOffset":2,"lastTimestamp":`) ||
			strings.Contains(string(c.Body), `"lastTimestamp":0`) {
			t.Errorf("code %d says %s", code, c.Body)
		}
	}
	WantCode(t, r.Ask(wire.ConsumeDirectly, Fields{"clientId": "nobody", "msgId": "7F00000100002A9F"}, ""),
		wire.SystemError)
}

func TestAdministratorsSeeWhatIsSentAndConsumed(t *testing.T) {
	s := Serve(t, Options{Disk: func() (total, free int64) { return 100, 75 }})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for range 3 {
		WantCode(t, r.Produce("topic", 0, "", "message"), wire.Success)
	}
	_, ms := r.Pull("topic", 0, 1, nil)
	if len(ms) != 2 {
		t.Fatalf("%d messages", len(ms))
	}
	stats := func(name, of string, sum int) {
		t.Helper()
		var b struct{ StatsMinute, StatsDay struct{ Sum int } }
		c := r.Ask(wire.BrokerStats, Fields{"statsName": name, "statsKey": of}, "")
		if err := json.Unmarshal(c.Body, &b); err != nil || b.StatsMinute.Sum != sum || b.StatsDay.Sum != sum {
			t.Errorf("%s of %s: code %d, %s, %v", name, of, c.Code, c.Body, err)
		}
	}
	stats("TOPIC_PUT_NUMS", "topic", 3)
	stats("QUEUE_PUT_NUMS", "topic@0", 3)
	stats("BROKER_PUT_NUMS", "DefaultCluster", 3)
	stats("GROUP_GET_NUMS", "topic@cg", 2)
	stats("BROKER_GET_NUMS", "DefaultCluster", 2)
	WantCode(t, r.Ask(wire.SendMessageBack, Fields{"offset": ms[0].Physical, "group": "cg", "delayLevel": 0}, ""), wire.Success)
	stats("SNDBCK_PUT_NUMS", "topic@cg", 1)
	for _, none := range []Fields{{"statsName": "TOPIC_PUT_NUMS", "statsKey": "nothing"},
		{"statsName": "TOPIC_PUT_NUMS", "statsKey": "topic@cg"}, {"statsName": "NONE", "statsKey": "topic"}} {
		WantCode(t, r.Ask(wire.BrokerStats, none, ""), wire.SystemError)
	}
	var info struct{ Table map[string]string }
	c := r.Ask(wire.BrokerRuntimeInfo, nil, "")
	if err := json.Unmarshal(c.Body, &info); err != nil || info.Table["commitLogDiskRatio"] != "0.25" ||
		info.Table["msgPutTotalTodayNow"] != "3" || info.Table["earliestMessageTimeStamp"] == "-1" ||
		info.Table["commitLogMaxOffset"] != "4" || info.Table["scheduleMessageOffset_3"] != "0,1" {
		t.Errorf("the broker says %s, %v", c.Body, err)
	}
	var ha struct {
		Master                   bool
		MasterCommitLogMaxOffset int64
		HaConnectionInfo         []any
	}
	c = r.Ask(wire.HAStatus, nil, "")
	if err := json.Unmarshal(c.Body, &ha); err != nil || !ha.Master || ha.MasterCommitLogMaxOffset < 1 ||
		len(ha.HaConnectionInfo) > 0 {
		t.Errorf("its copies are %s, %v", c.Body, err)
	}
}

func TestAdministratorsSeeWhenWhatWasConsumedWasStored(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 2)
	r := s.Dial(t)
	for range 3 {
		WantCode(t, r.Produce("topic", 0, "", "message"), wire.Success)
		s.Sleep(5 * time.Millisecond)
	}
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0,
		"commitOffset": 2}, ""), wire.Success)
	var spans struct {
		ConsumeTimeSpanSet []struct{ MinTimeStamp, MaxTimeStamp, ConsumeTimeStamp, DelayTime int64 }
	}
	c := r.Ask(wire.ConsumeTimeSpan, Fields{"topic": "topic", "group": "cg"}, "")
	if err := json.Unmarshal(c.Body, &spans); err != nil || len(spans.ConsumeTimeSpanSet) != 2 {
		t.Fatalf("code %d, %s, %v", c.Code, c.Body, err)
	}
	if a := spans.ConsumeTimeSpanSet[0]; a.MinTimeStamp <= 0 || a.MinTimeStamp >= a.ConsumeTimeStamp ||
		a.ConsumeTimeStamp >= a.MaxTimeStamp || a.DelayTime <= 0 {
		t.Errorf("a queue with messages: %+v", a)
	}
	if a := spans.ConsumeTimeSpanSet[1]; a.MinTimeStamp != -1 || a.MaxTimeStamp != -1 || a.DelayTime != 0 {
		t.Errorf("one without: %+v", a)
	}
	WantCode(t, r.Ask(wire.ResetOffsets, Fields{"topic": "topic", "group": "nobody", "timestamp": 0}, ""),
		wire.GroupNotExist)
}

// TestOnlyWhatIsAskedForAndFoundIsReset: a consumer that is told of a queue goes there at once.
func TestOnlyWhatIsAskedForAndFoundIsReset(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 2)
	r, m := s.Dial(t), s.Dial(t)
	for queue := range 2 {
		for range 3 {
			WantCode(t, r.Produce("topic", queue, "", "message"), wire.Success)
		}
		WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": queue,
			"commitOffset": 3}, ""), wire.Success)
	}
	WantCode(t, m.Ask(wire.HeartBeat, nil, Heartbeat("m", "cg", "topic")), wire.Success)
	reset := Fields{"topic": "topic", "group": "cg", "timestamp": -1, "isForce": true, "queueId": 7, "offset": 1}
	WantCode(t, r.Ask(wire.ResetOffsets, reset, ""), wire.SystemError)
	s.Broker.Fail(func(verb, name string) error {
		if verb == "find" && strings.HasSuffix(name, "topic/broker-1/1") {
			return &core.Error{Kind: core.Unavailable, Op: verb, Name: name}
		}
		return nil
	})
	delete(reset, "queueId")
	WantCode(t, r.Ask(wire.ResetOffsets, reset, ""), wire.Success)
	s.Broker.Fail(nil)
	c := m.Next()
	for c.Code != wire.ResetClientOffsets {
		c = m.Next()
	}
	if told := string(c.Body); !strings.Contains(told, `"queueId":0`) || strings.Contains(told, `"queueId":1`) {
		t.Errorf("consumers are told %s", told)
	}
	for queue := range 2 {
		if c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": queue}, ""); c.Int("offset", -1) != 3 {
			t.Errorf("queue %d goes on at %s", queue, c.Get("offset"))
		}
	}
	s.Broker.Fail(func(verb, name string) error {
		if verb == "append" && name == offsets.StreamName {
			return &core.Error{Kind: core.Refused, Op: verb, Name: name}
		}
		return nil
	})
	WantCode(t, r.Ask(wire.ResetOffsets, reset, ""), wire.SystemError)
	s.Broker.Fail(nil)
}

func TestConsumersAreAskedHowFarTheyAre(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	about := Fields{"topic": "topic", "group": "cg"}
	WantCode(t, r.Ask(wire.ConsumerStatus, about, ""), wire.SystemError)
	var members []*Client
	for _, id := range []string{"a", "b"} {
		m := s.Dial(t)
		WantCode(t, m.Ask(wire.HeartBeat, nil, Heartbeat(id, "cg", "topic")), wire.Success)
		members = append(members, m)
	}
	r.Send(wire.ConsumerStatus, 0, about, "")
	for _, m := range members {
		c := m.Next()
		for ; c.Code != wire.ClientStatus; c = m.Next() {
		}
		w := wire.Writer{}
		w.Answer(c.Form, c.Opaque, wire.Success, "")
		w.Body()
		w.B = append(w.B, `{"consumerTable":{},"messageQueueTable":{{"brokerName":"}","queueId":0,"topic":"topic"}:7}}`...)
		w.End()
		if _, err := m.Conn.Write(w.B); err != nil {
			t.Fatal(err)
		}
	}
	c := r.Next()
	one := `{{"brokerName":"}","queueId":0,"topic":"topic"}:7}`
	if a, b := `"a":`+one, `"b":`+one; string(c.Body) != `{"consumerTable":{`+a+","+b+"}}" &&
		string(c.Body) != `{"consumerTable":{`+b+","+a+"}}" {
		t.Errorf("code %d, %s", c.Code, c.Body)
	}
}
