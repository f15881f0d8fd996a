package rocketmq_test

import (
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestTopicSettingsTakeEffect(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	update := func(attributes string, queues int) (ms int64, compact bool) {
		WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": "t", "readQueueNums": queues, "writeQueueNums": queues,
			"attributes": attributes}, ""), wire.Success)
		keep := s.Node.View.Topic([]byte("t")).Parts[0].Queues[0].Stream.Load().Keep
		return keep.MsMax, keep.Compact
	}
	if ms, _ := update("+reserve.time=100", 2); ms != 100*3600_000 {
		t.Errorf("reserve.time=100: kept for %d ms", ms)
	}
	if ms, _ := update("-reserve.time", 1); ms != 72*3600_000 {
		t.Errorf("without reserve.time: kept for %d ms", ms)
	}
	WantCode(t, r.Produce("t", 1, "", "to a removed queue"), wire.SystemError)
	if ms, compact := update("+cleanup.policy=COMPACTION", 1); ms != 0 || !compact {
		t.Errorf("COMPACTION: kept for %d ms, compacted: %v", ms, compact)
	}
	WantCode(t, r.Produce("t", 0, "", "without a key"), wire.MessageIllegal)
	WantCode(t, r.Produce("t", 0, "KEYS\x01k\x02", "with a key"), wire.Success)
}

func TestGroupSettingsTakeEffect(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	r.Fill("t", 1, 1)
	const policy = `"groupRetryPolicy":{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[20]}}`
	WantCode(t, r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg","groupRetryPolicy":{"type":"RANDOM"}}`), wire.InvalidParameter)
	WantCode(t, r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg","consumeBroadcastEnable":false,"retryQueueNums":0,
		"notifyConsumerIdsChangedEnable":false,`+policy+`}`), wire.Success)
	if shown := string(r.Ask(wire.GroupConfig, Fields{"group": "cg"}, "").Body); !strings.Contains(shown, policy) {
		t.Errorf("the retry policy is missing from %s", shown)
	}
	WantCode(t, r.Ask(wire.HeartBeat, nil, `{"clientID":"c","consumerDataSet":[{"groupName":"cg","messageModel":"BROADCASTING",
		"subscriptionDataSet":[{"topic":"t","subString":"*"}]}]}`), wire.Success)
	refused, _ := r.Pull("t", 0, 0, Fields{"sysFlag": 0})
	WantCode(t, refused, wire.NoPermission)
	_, ms := r.Pull("t", 0, 0, nil)
	WantCode(t, r.Ask(wire.SendMessageBack, Fields{"group": "cg", "offset": ms[0].Physical}, ""), wire.Success)
	if _, dead := r.Pull("%DLQ%cg", 0, 0, nil); len(dead) != 1 {
		t.Errorf("retryQueueNums=0: %d dead letters", len(dead))
	}
	if len(r.Pushed) > 0 {
		t.Errorf("notifyConsumerIdsChangedEnable=false: got %d notifications", len(r.Pushed))
	}
	WantCode(t, r.Ask(wire.ConsumerRunningInfo, Fields{"consumerGroup": "other", "clientId": "c"}, ""), wire.SystemError)
}
