package delay_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/delay"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/offsets"
	. "trine/tests/support/rocketmqtest"
)

func TestRecallsExpireInBoundedSteps(t *testing.T) {
	s := Simulate(t, Options{})
	timer, now := &delay.Timer{Node: s.Node, Available: s.Available, Store: s.Store, Offsets: s.Offsets}, s.Broker.Now()
	store := func(records []core.Record) {
		if len(records) > 0 {
			s.Offsets.Append(records)
			s.Sim.Advance(0)
		}
	}
	recall := func(id string, due int64) []core.Record {
		return []core.Record{offsets.Entry(interop.RecallGroup, delay.RecallKey(id, "t"), due), offsets.Entry(interop.RecallGroup, id, due)}
	}
	keys := func() (all []string) {
		s.Offsets.ViewEntries(interop.RecallGroup, func(recalls map[string]int64) { all = slices.Collect(maps.Keys(recalls)) })
		return all
	}
	records := recall("recent", int64(now.Wall))
	for i := range 200 {
		records = append(records, recall(strconv.Itoa(i), 1)...)
	}
	store(records)
	Equal(t, "stored keys", len(keys()), len(records))
	for range 200 {
		tombstones := timer.ExpiredRecalls(now)
		if len(tombstones) > 2*delay.RecallSample {
			t.Fatalf("one recall deletes %d keys", len(tombstones))
		}
		store(tombstones)
		for _, key := range keys() {
			Equal(t, "recalled from another topic", !strings.Contains(key, offsets.Separator) && timer.Recalled(key, "other"), false)
		}
	}
	Equal(t, "remaining keys", len(keys()), 2)
	Equal(t, "the recent message is recalled", timer.Recalled("recent", "t"), true)
}
