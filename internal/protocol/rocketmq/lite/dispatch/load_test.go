package dispatch

import (
	"fmt"
	"runtime"
	"testing"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// BenchmarkLoad measures how long a new leader takes to build its state, and the memory of that.
func BenchmarkLoad(b *testing.B) {
	for _, size := range []struct{ topics, each int }{{1_000_000, 10}, {1000, 10_000}} {
		b.Run(fmt.Sprintf("%d lite topics of %d messages", size.topics, size.each), func(b *testing.B) {
			records := recordsOf(size.topics, size.each)
			before := heap()
			var m *Machine
			for b.Loop() {
				m = New(func() Parent { return Parent{} })
				for key, value := range records {
					m.Apply(nil, 0, &core.Record{Key: []byte(key), Value: value})
				}
				m.Lead(core.Now{}, &statemachine.Effects{})
			}
			b.ReportMetric(float64(heap()-before)/(1<<20), "MiB")
			b.ReportMetric(float64(m.Size())/(1<<20), "MiB-estimated")
			runtime.KeepAlive([]any{m, records})
		})
	}
}

// recordsOf returns those of lite topics that one group has read.
func recordsOf(topics, each int) map[string][]byte {
	m := New(nil)
	m.saveQueue(&queue{name: "b/0"})
	for i := range topics {
		t := m.topic(fmt.Sprint("session-", i))
		for k := range each {
			m.add(t, entry{0, core.Offset(k*topics + i), core.Stamp(1_700_000_000_000 + k*1000)})
		}
		m.saveCursor(&cursor{topic: t, group: "group", next: t.end})
	}
	return m.dirty
}

func heap() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}
