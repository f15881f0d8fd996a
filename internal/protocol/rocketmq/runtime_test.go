package rocketmq_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// runtimeFigures are those that RocketMQ 5.3.3 answers, by their form. Monitoring reads each of them as a
// number, a list of rates and so on, and stops at the first that is missing.
var runtimeFigures = map[string]string{
	`^-?\d+$`: `ackThreadPoolQueueCapacity ackThreadPoolQueueHeadWaitTimeMills ackThreadPoolQueueSize bootTimestamp
		brokerVersion commitLogMaxOffset commitLogMinOffset dispatchBehindBytes dispatchMaxBuffer
		earliestMessageTimeStamp EndTransactionQueueSize EndTransactionThreadPoolQueueCapacity getMessageEntireTimeMax
		litePullThreadPoolQueueCapacity litePullThreadPoolQueueHeadWaitTimeMills litePullThreadPoolQueueSize
		msgGetTotalTodayMorning msgGetTotalTodayNow msgGetTotalYesterdayMorning msgPutTotalTodayMorning
		msgPutTotalTodayNow msgPutTotalYesterdayMorning pageCacheLockTimeMills pullThreadPoolQueueCapacity
		pullThreadPoolQueueHeadWaitTimeMills pullThreadPoolQueueSize putMessageEntireTimeMax putMessageFailedTimes
		putMessageSizeTotal putMessageTimesTotal queryThreadPoolQueueCapacity queryThreadPoolQueueHeadWaitTimeMills
		queryThreadPoolQueueSize remainTransientStoreBufferNumbs sendThreadPoolQueueCapacity
		sendThreadPoolQueueHeadWaitTimeMills sendThreadPoolQueueSize startAcceptSendRequestTimeStamp timerCongestNum
		timerOffsetBehind timerReadBehind`,
	`^\d+(\.\d+)?$`: `commitLogDiskRatio consumeQueueDiskRatio putLatency99 putLatency999 putMessageAverageSize
		timerDequeueTps timerEnqueueTps`,
	`^\d+\.\d+( \d+\.\d+){2}$`:            `getFoundTps getMissTps getTotalTps getTransferredTps putTps`,
	`^Total : \S+ \S+, Free : \S+ \S+\.$`: `commitLogDirCapacity`,
	`^\d+(\.\d+)? \S+$`:                   `remainHowManyDataToFlush`,
	`^(\[\S+\]:\d+ )+$`:                   `putMessageDistributeTime`,
	`^\[ \d+ days, .* seconds \]$`:        `runtime`,
	`^(true|false)$`:                      `brokerActive`,
}

func TestMonitoringGetsEveryFigureOfABroker(t *testing.T) {
	s := Serve(t, Options{Disk: func() (total, free int64) { return 3 << 40, 5 << 30 },
		Unflushed: func() int64 { return 1536 }})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	WantCode(t, r.Produce("t", 0, "", "message"), wire.Success)
	for range 3 { // in another hour
		WantCode(t, r.Produce("t", 0, wire.PropDelaySeconds+"\x013600\x02", "later"), wire.Success)
	}
	var info struct{ Table map[string]string }
	c := r.Ask(wire.BrokerRuntimeInfo, nil, "")
	if err := json.Unmarshal(c.Body, &info); err != nil {
		t.Fatal(err)
	}
	for form, names := range runtimeFigures {
		for name := range strings.FieldsSeq(names) {
			if v, ok := info.Table[name]; !ok || !regexp.MustCompile(form).MatchString(v) {
				t.Errorf("%s is %q, which is not like %s", name, v, form)
			}
		}
	}
	for name, want := range map[string]string{"commitLogDirCapacity": "Total : 3.0 TiB, Free : 5.0 GiB.",
		"remainHowManyDataToFlush": "1.5 KiB", "timerCongestNum": "3", "putMessageTimesTotal": "4"} {
		if info.Table[name] != want {
			t.Errorf("%s is %s, want %s", name, info.Table[name], want)
		}
	}
}
