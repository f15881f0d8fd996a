package rocketmq

import (
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

func TestTopicSettingsTakeEffect(t *testing.T) {
	s := serve(t, Options{})
	r := s.raw(t)
	update := func(attributes string, queues int) (ms int64, compact bool) {
		wantCode(t, r.ask(wire.CreateTopic, fields{"topic": "t", "readQueueNums": queues, "writeQueueNums": queues,
			"attributes": attributes}, ""), wire.Success)
		keep := s.view.Topic([]byte("t")).Parts[0].Queues[0].Stream.Load().Keep
		return keep.MsMax, keep.Compact
	}
	if ms, _ := update("+reserve.time=100", 2); ms != 100*3600_000 {
		t.Errorf("reserve.time=100: kept for %d ms", ms)
	}
	if ms, _ := update("-reserve.time", 1); ms != 72*3600_000 {
		t.Errorf("without reserve.time: kept for %d ms", ms)
	}
	wantCode(t, r.put("t", 1, "", "to a removed queue"), wire.SystemError)
	if ms, compact := update("+cleanup.policy=COMPACTION", 1); ms != 0 || !compact {
		t.Errorf("COMPACTION: kept for %d ms, compacted: %v", ms, compact)
	}
	wantCode(t, r.put("t", 0, "", "without a key"), wire.MessageIllegal)
	wantCode(t, r.put("t", 0, "KEYS\x01k\x02", "with a key"), wire.Success)
}

func TestGroupSettingsTakeEffect(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	r.fill("t", 1, 1)
	const policy = `"groupRetryPolicy":{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[20]}}`
	wantCode(t, r.ask(wire.UpdateGroup, nil, `{"groupName":"cg","groupRetryPolicy":{"type":"RANDOM"}}`), wire.InvalidParameter)
	wantCode(t, r.ask(wire.UpdateGroup, nil, `{"groupName":"cg","consumeBroadcastEnable":false,"retryQueueNums":0,
		"notifyConsumerIdsChangedEnable":false,`+policy+`}`), wire.Success)
	if shown := string(r.ask(wire.GroupConfig, fields{"group": "cg"}, "").Body); !strings.Contains(shown, policy) {
		t.Errorf("the retry policy is missing from %s", shown)
	}
	wantCode(t, r.ask(wire.HeartBeat, nil, `{"clientID":"c","consumerDataSet":[{"groupName":"cg","messageModel":"BROADCASTING",
		"subscriptionDataSet":[{"topic":"t","subString":"*"}]}]}`), wire.Success)
	refused, _ := r.get("t", 0, 0, fields{"sysFlag": 0})
	wantCode(t, refused, wire.NoPermission)
	_, ms := r.get("t", 0, 0, nil)
	wantCode(t, r.ask(wire.SendMessageBack, fields{"group": "cg", "offset": ms[0].Physical}, ""), wire.Success)
	if _, dead := r.get("%DLQ%cg", 0, 0, nil); len(dead) != 1 {
		t.Errorf("retryQueueNums=0: %d dead letters", len(dead))
	}
	if len(r.pushed) > 0 {
		t.Errorf("notifyConsumerIdsChangedEnable=false: got %d notifications", len(r.pushed))
	}
	wantCode(t, r.ask(wire.ConsumerRunningInfo, fields{"consumerGroup": "other", "clientId": "c"}, ""), wire.SystemError)
}
