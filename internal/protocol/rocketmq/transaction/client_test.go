package transaction_test

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestTransactionIsSeenOnceItIsCommitted(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.HeartBeat, nil, Heartbeat("a", "cg", "topic")), wire.Success)
	for i, verdict := range []int{wire.SysCommit, wire.SysRollback} {
		a := r.Produce("topic", 0, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02",
			fmt.Sprint("half ", i))
		WantCode(t, a, wire.Success)
		if a.Str("transactionId") != "u" {
			t.Fatalf("fields %s", a.Fields)
		}
		s.Sleep(60 * time.Millisecond) // Tick sees the half topic before there is an op topic
		if _, ms := r.Pull("topic", 0, 0, nil); len(ms) != i {
			t.Fatalf("%d messages before the verdict", len(ms))
		}
		_, physical, err := wire.ParseMessageID(a.Get("msgId"))
		if err != nil {
			t.Fatal(err)
		}
		end := Fields{"producerGroup": "pg", "tranStateTableOffset": a.Int("queueOffset", -1),
			"commitLogOffset": physical, "commitOrRollback": verdict, "msgId": "u"}
		end["producerGroup"] = "another"
		WantCode(t, r.Ask(wire.EndTransaction, end, ""), wire.SystemError)
		end["producerGroup"] = "pg"
		WantCode(t, r.Ask(wire.EndTransaction, end, ""), wire.Success)
	}
	s.Await(t, "no transaction to be open", func() bool {
		h := s.Transactions.State()
		return h.NextHalf == 2 && h.NextOp == 2 && h.Open == 0
	})
	_, ms := r.Pull("topic", 0, 0, nil)
	if len(ms) != 1 || string(ms[0].Body) != "half 0" ||
		ms[0].SysFlag&wire.SysRollback != wire.SysCommit ||
		string(wire.Prop(ms[0].Props, "TRAN_MSG")) != "true" || // without it, clients tell no transaction's id
		string(wire.Prop(ms[0].Props, "__transactionId__")) != "u" {
		t.Fatalf("seen %+v", ms)
	}
	// As clients before 4.6.1 give it back.
	WantCode(t, r.Ask(wire.SendMessage, Fields{"producerGroup": "cg", "topic": "%RETRY%cg", "defaultTopic": "TBW102",
		"defaultTopicQueueNums": 1, "queueId": 0, "sysFlag": 0, "bornTimestamp": 1, "flag": 0, "reconsumeTimes": 1,
		"properties": string(ms[0].Props) + "DELAY\x011\x02"}, "again"), wire.Success)
	if _, ms = r.Pull("%RETRY%cg", 0, 0, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend,
		"suspendTimeoutMillis": 15000}); len(ms) != 1 || string(ms[0].Body) != "again" {
		t.Fatalf("given back %+v", ms)
	}
}

// TestATransactionsMessageComesAtItsTime, which begins with the commit.
func TestATransactionsMessageComesAtItsTime(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	half := r.Produce("topic", 0, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02TIMER_DELAY_MS\x01500\x02", "later")
	WantCode(t, half, wire.Success)
	s.Sleep(700 * time.Millisecond)
	_, physical, err := wire.ParseMessageID(half.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	committed := int64(s.Broker.Now().Wall)
	WantCode(t, r.Ask(wire.EndTransaction, Fields{"producerGroup": "pg", "tranStateTableOffset": half.Int("queueOffset", -1),
		"commitLogOffset": physical, "commitOrRollback": wire.SysCommit, "msgId": "u"}, ""), wire.Success)
	_, ms := r.Pull("topic", 0, 0, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend, "suspendTimeoutMillis": 15000})
	if len(ms) != 1 || string(ms[0].Body) != "later" || ms[0].SysFlag&wire.SysRollback != wire.SysCommit ||
		ms[0].StoreMs-committed < 490 {
		t.Fatalf("committed at %d: %+v", committed, ms)
	}
}

func TestATransactionOfWhichNobodyKnowsIsKeptForAdministrators(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "transactionCheckInterval=10"), wire.Success)
	WantCode(t, r.Ask(wire.HeartBeat, nil, `{"clientID":"mute","producerDataSet":[{"groupName":"gone"}]}`), wire.Success)
	WantCode(t, r.Produce("topic", 0, "TRAN_MSG\x01true\x02PGROUP\x01gone\x02CHECK_IMMUNITY_TIME_IN_SECONDS\x011\x02", "half"),
		wire.Success)
	s.Await(t, "the message to be kept aside", func() bool {
		return s.Node.View.Topic([]byte(topology.CheckMaxTopic)) != nil && s.Node.View.Topic([]byte(topology.OpTopic)) != nil
	})
	var ms []wire.Message
	s.Await(t, "it to be there", func() bool { _, ms = r.Pull(topology.CheckMaxTopic, 0, 0, nil); return len(ms) > 0 })
	if string(ms[0].Body) != "half" || string(wire.Prop(ms[0].Props, "REAL_TOPIC")) != "topic" {
		t.Errorf("kept %+v", ms[0])
	}
	id := Fields{"msgId": string(wire.AppendMessageID(nil, &ms[0].Store, ms[0].Physical))}
	WantCode(t, r.Ask(wire.ResumeCheck, Fields{"msgId": "7F00000100002A9F0000000000000000"}, ""), wire.SystemError)
	WantCode(t, r.Ask(wire.ResumeCheck, id, ""), wire.Success)
	s.Await(t, "it to be given up once more", func() bool { _, ms = r.Pull(topology.CheckMaxTopic, 0, 0, nil); return len(ms) > 1 })
	s.Await(t, "no transaction to be open", func() bool {
		state := s.Transactions.State()
		return state.Checker != nil && state.Open == 0
	})
	if _, ms := r.Pull("topic", 0, 0, nil); len(ms) > 0 {
		t.Errorf("consumers see %+v", ms)
	}
}
