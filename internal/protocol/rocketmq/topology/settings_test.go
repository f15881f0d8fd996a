package topology

import (
	"strings"
	"testing"

	"trine/internal/core"
)

func TestImpossibleSettingsAreRefused(t *testing.T) {
	for _, c := range []struct{ name, value, why string }{
		{SettingKeep, "24", ""}, {SettingKeep, "0", "hours from 1"}, {SettingKeep, "-5", "hours"}, {SettingKeep, "1.5", "hours"},
		{SettingKeep, "", "hours"}, {SettingSize, "8388608", ""}, {SettingSize, "99999999999", "bytes from 1 to 16711680"},
		{SettingSize, "4M", "bytes"}, {SettingTimerMax, "604800", ""}, {SettingTimerMax, "0", "seconds"},
		{SettingDelays, "3s 5s", ""}, {SettingDelays, "10d", ""}, {SettingDelays, "nonsense", `invalid level "nonsense"`},
		{SettingDelays, "", "levels, got 0"}, {SettingDelays, "5s 10", `level "10"`}, {SettingDelays, "-1s", `level "-1s"`},
		{SettingDelays, "999999999999999d", "level"}, {"maxMessagesize", "1", "not a broker setting"},
	} {
		err := CheckSetting(c.name, c.value)
		if c.why == "" && err != nil || c.why != "" && (err == nil || !strings.Contains(err.Error(), c.why)) {
			t.Errorf("%s=%q: %v, want %q", c.name, c.value, err, c.why)
		}
	}
}

func TestMessagesWaitByTheLevelsOfTheirTime(t *testing.T) {
	s := DefaultSettings(0)
	if err := s.set(SettingDelays, "1m 2h"); err != nil {
		t.Fatal(err)
	}
	for _, p := range []pastDelays{{Until: 100, Text: "1s 10m 5s"}, {Until: 200, Text: "3s"}} {
		p.ms, _ = delaysOf(p.Text)
		s.past = append(s.past, p)
	}
	for _, c := range []struct {
		queue  int
		stored core.Stamp
		want   int64
	}{
		{0, 50, 1000},    // as long as its level was then
		{0, 150, 3000},   // and by the next levels
		{0, 250, 60_000}, // and by today's
		{1, 50, 600_000}, // no longer than today's: nobody waits behind it
		{2, 250, 5000},   // a level that is gone
		{9, 250, 0},
	} {
		if got := s.Delay(c.queue, c.stored); got != c.want {
			t.Errorf("queue %d, stored at %d: %d ms, want %d", c.queue, c.stored, got, c.want)
		}
	}
	if s.Level(0) != 0 || s.Level(2) != 1 || s.Level(18) != 1 {
		t.Error("a level above the last is not the last")
	}
	s.KeepHours = 1
	if orders, waiting := s.keep("orders", &TopicDoc{}, core.ClusterVersion), s.keep(ScheduleTopic, &TopicDoc{}, core.ClusterVersion); orders.MsMax != 3600_000 || waiting.MsMax != 72*3600_000 {
		t.Errorf("kept %d ms, delayed messages %d", orders.MsMax, waiting.MsMax)
	}
	_ = s.set(SettingDelays, "10d")
	if waiting := s.keep(ScheduleTopic, &TopicDoc{}, core.ClusterVersion); waiting.MsMax != 11*24*3600_000 {
		t.Errorf("messages that wait ten days are kept %d ms", waiting.MsMax)
	}
}
