package stats

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
)

func TestCountsLookBackAMinuteAnHourAndADay(t *testing.T) {
	f, a, b := New(), &topology.Queue{Number: 1, Group: "broker"}, &topology.Queue{Number: 2, Group: "broker"}
	gone := uint32(0)
	var now core.Now
	pass := func(d core.Time) {
		for end := now.Mono + d; now.Mono < end; {
			now.Mono += core.Second
			now.Wall += 1000
			f.Tick(now, func(queue uint32) bool { return queue != gone })
		}
	}
	want := func(when, group string, minute, hour, day uint64) {
		t.Helper()
		sums, _ := f.Of(group, []*topology.Queue{a, b})
		if sums[Minute].Messages != minute || sums[Hour].Messages != hour || sums[Day].Messages != day {
			t.Errorf("%s: %+v, and not %d, %d, %d messages", when, sums, minute, hour, day)
		}
	}
	pass(5 * core.Second)
	if _, known := f.Of("", []*topology.Queue{a}); known {
		t.Error("something was counted before anything was sent")
	}
	f.Sent(a, 3, 300, 0)
	f.Sent(b, 4, 400, 0)
	f.Got("g", a, 2, 200)
	want("at once", "", 7, 7, 7)
	want("at once, of the group", "g", 2, 2, 2)
	pass(2 * 60 * core.Second)
	want("after two minutes", "", 0, 7, 7)
	pass(2 * 3600 * core.Second)
	want("after two hours", "", 0, 0, 7)
	f.Sent(a, 60, 6000, 0)
	pass(25 * core.Second)
	sums, _ := f.Of("", []*topology.Queue{a})
	if r := sums[Minute].Rate(); r < 0.8 || r > 1.3 || sums[Minute].Bytes != 6000 {
		t.Errorf("60 messages within a minute are %v a second, %d bytes", r, sums[Minute].Bytes)
	}
	table := func(when string, want map[string]string) {
		t.Helper()
		got := f.Table("broker")
		for name, v := range want {
			if got[name] != v {
				t.Errorf("%s: %s is %s, want %s", when, name, got[name], v)
			}
		}
	}
	table("all in all", map[string]string{"msgPutTotalTodayNow": "67", "msgGetTotalTodayNow": "2",
		"msgPutTotalTodayMorning": "0", "putMessageSizeTotal": "6700", "putMessageAverageSize": "100.00",
		"runtime": "[ 0 days, 2 hours, 2 minutes, 29 seconds ]"})
	pass(24 * 3600 * core.Second)
	table("after midnight", map[string]string{"msgPutTotalTodayMorning": "67", "msgPutTotalYesterdayMorning": "0"})
	want("after a day", "", 0, 0, 0)
	pass(3600 * core.Second)
	if _, known := f.Of("", []*topology.Queue{a, b}); known {
		t.Error("what was idle for a day is still counted")
	}
	f.Sent(a, 1, 1, 0)
	gone = 1
	pass(10 * core.Second)
	if _, known := f.Of("", []*topology.Queue{a}); known {
		t.Error("a queue that is gone is still counted")
	}
}

func TestLatenciesAreThoseOfTheLastMinute(t *testing.T) {
	f, q := New(), &topology.Queue{Number: 1, Group: "broker"}
	there := func(uint32) bool { return true }
	for ms := range 100 { // 0 to 99 ms
		f.Sent(q, 1, 1, core.Time(ms)*core.Millisecond)
	}
	f.Sent(q, 1, 1, 20*core.Second)
	want := func(when, spread, p99, p999 string) {
		t.Helper()
		got := f.Table("broker")
		if got["putMessageDistributeTime"] != spread || got["putLatency99"] != p99 || got["putLatency999"] != p999 ||
			got["putMessageEntireTimeMax"] != "20000" {
			t.Errorf("%s: %v", when, got)
		}
	}
	busy := "[<=0ms]:1 [0~10ms]:9 [10~50ms]:40 [50~100ms]:50 [100~200ms]:0 [200~500ms]:0 [500ms~1s]:0 " +
		"[1~2s]:0 [2~3s]:0 [3~4s]:0 [4~5s]:0 [5~10s]:0 [10s~]:1 "
	f.Tick(core.Now{Mono: core.Second}, there)
	want("at once", busy, "99.99", "10000.00")
	f.Tick(core.Now{Mono: 61 * core.Second}, there)
	want("in the next minute", busy, "99.99", "10000.00")
	f.Tick(core.Now{Mono: 121 * core.Second}, there)
	want("later", "[<=0ms]:0 [0~10ms]:0 [10~50ms]:0 [50~100ms]:0 [100~200ms]:0 [200~500ms]:0 [500ms~1s]:0 "+
		"[1~2s]:0 [2~3s]:0 [3~4s]:0 [4~5s]:0 [5~10s]:0 [10s~]:0 ", "0.00", "0.00")
}

func TestWhatCameBeforeTheFirstSampleIsCounted(t *testing.T) {
	f, q := New(), &topology.Queue{Number: 1, Group: "broker"}
	f.Sent(q, 3, 300, 0)
	for i := range 3 {
		f.Tick(core.Now{Mono: core.Time(i+1) * 10 * core.Second}, func(uint32) bool { return true })
		if sums, _ := f.Of("", []*topology.Queue{q}); sums[Minute].Messages != 3 || sums[Day].Messages != 3 {
			t.Errorf("after %d samples: %+v", i+1, sums)
		}
	}
}
