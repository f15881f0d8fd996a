package group

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"testing"
)

func TestSettingsHaveKafkaDefaultsAndRanges(t *testing.T) {
	const unlimited = math.MaxInt32
	defaults := Config{}.Shown()
	for name, c := range map[string]struct{ initial, least, most int64 }{
		"group.min.session.timeout.ms":               {6000, 1, unlimited},
		"group.max.session.timeout.ms":               {1_800_000, 1, unlimited},
		"group.max.size":                             {unlimited, 1, unlimited},
		"group.initial.rebalance.delay.ms":           {0, 0, unlimited},
		"offset.metadata.max.bytes":                  {4096, 1, unlimited},
		"offsets.retention.check.interval.ms":        {600_000, 1, unlimited},
		"offsets.retention.minutes":                  {10_080, 1, unlimited},
		"group.consumer.session.timeout.ms":          {45_000, 1, unlimited},
		"group.consumer.min.session.timeout.ms":      {45_000, 1, unlimited},
		"group.consumer.max.session.timeout.ms":      {60_000, 1, unlimited},
		"group.consumer.heartbeat.interval.ms":       {5000, 1, unlimited},
		"group.consumer.max.heartbeat.interval.ms":   {15_000, 1, unlimited},
		"group.consumer.max.size":                    {unlimited, 1, unlimited},
		"group.share.session.timeout.ms":             {45_000, 1, unlimited},
		"group.share.heartbeat.interval.ms":          {5000, 1, unlimited},
		"group.share.max.size":                       {200, 1, 1000},
		"group.share.record.lock.duration.ms":        {30_000, 1000, 3_600_000},
		"group.share.min.record.lock.duration.ms":    {15_000, 1000, 30_000},
		"group.share.max.record.lock.duration.ms":    {60_000, 30_000, 3_600_000},
		"group.share.delivery.count.limit":           {5, 2, 10},
		"group.share.partition.max.record.locks":     {2000, 100, 10_000},
		"group.share.min.delivery.count.limit":       {2, 2, 5},
		"group.share.max.delivery.count.limit":       {10, 5, 25},
		"group.share.min.partition.max.record.locks": {100, 100, 2000},
		"group.share.max.partition.max.record.locks": {4000, 2000, 10_000},
		"group.share.max.share.sessions":             {2000, 1, unlimited},
	} {
		if defaults[name] != fmt.Sprint(c.initial) {
			t.Errorf("%s: the default is %s, want %d", name, defaults[name], c.initial)
		}
		for _, valid := range []int64{c.least, c.most} {
			var cfg Config
			if err := cfg.Set(name, fmt.Sprint(valid)); err != nil || cfg.Shown()[name] != fmt.Sprint(valid) {
				t.Errorf("%s=%d: got %s, %v", name, valid, cfg.Shown()[name], err)
			}
		}
		for _, invalid := range []any{c.least - 1, c.most + 1, "many"} {
			var cfg Config
			if err := cfg.Set(name, fmt.Sprint(invalid)); err == nil || errors.Is(err, ErrUnknownSetting) || !maps.Equal(cfg.Shown(), defaults) {
				t.Errorf("%s=%v was not refused as invalid: %v", name, invalid, err)
			}
		}
	}
	if err := new(Config).Set("group.color", "1"); !errors.Is(err, ErrUnknownSetting) {
		t.Errorf("unknown setting: got %v", err)
	}
}

func TestSettingMayEqualBothOfItsLimits(t *testing.T) {
	cfg := Config{Bounds: map[string]int64{"group.share.min.session.timeout.ms": 45_000, "group.share.max.session.timeout.ms": 45_000}}
	if err := cfg.Check(); err != nil {
		t.Error(err)
	}
}

func TestFirstConfiguredAssignorIsTheDefault(t *testing.T) {
	play(t, map[string]string{"range": `
		config group.consumer.assignors=range
		heartbeat m assignor=uniform => UNSUPPORTED_ASSIGNOR
		heartbeat m topics=t,u => epoch 1 t0123+u01
		heartbeat n topics=t,u => epoch 2 none every 200ms
		consumers => Reconciling in epoch 2, m@1 t0123+u01>t01+u0, n@2 none>t23+u1`})
}
