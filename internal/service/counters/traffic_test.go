package counters

import (
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
)

type streams struct {
	front.Streams
	there []*core.Stream
}

func (s streams) List(string) []*core.Stream { return s.there }

// TestTrafficIsCountedByStreamAndProtocol has many goroutines count at once, while the table grows.
func TestTrafficIsCountedByStreamAndProtocol(t *testing.T) {
	const each, streams = 50, 300
	n := New()
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range each {
				for s := range core.StreamID(streams) {
					n.For("kafka").In(s<<16, 3, 100)
					n.For("amqp").Out(s<<16, 1, 10)
				}
			}
		})
	}
	all.Wait()
	got := n.Streams()
	if len(got) != streams {
		t.Fatalf("%d streams, should be %d", len(got), streams)
	}
	for id, s := range got {
		if in, out := s.In, s.Out; in != (Sum{600, 20000}) || out != (Sum{200, 2000}) {
			t.Fatalf("stream %d: %v in, %v out", id, in, out)
		}
	}
	if got, want := n.For("kafka").Total(), (Traffic{In: Sum{600 * streams, 20000 * streams}}); got != want {
		t.Errorf("Kafka's total is %+v, want %+v", got, want)
	}
	if total := n.Total(); total.In.Messages != 600*streams || total.Out.Messages != 200*streams {
		t.Errorf("total %+v", total)
	}
}

func TestCommitLatencyCoversTheLastInterval(t *testing.T) {
	m := New().For("amqp")
	for i, c := range []struct {
		took []core.Time
		want float64
	}{{nil, 0}, {[]core.Time{core.Second, 3 * core.Second}, 2}, {[]core.Time{5 * core.Second}, 5}, {nil, 0}} {
		for _, d := range c.took {
			m.Committed(d)
		}
		m.recentCommits.Add(int64(i)*5000, m.Commits(), Interval)
		if got := m.CommitLatency(); got != c.want {
			t.Errorf("sample %d: %v s, want %v s", i, got, c.want)
		}
	}
}

func TestRemovedStreamsStayInTheTotal(t *testing.T) {
	n := New()
	m := n.For("amqp")
	m.In(7, 2, 20)
	m.In(8, 3, 30)
	m.prune(streams{there: []*core.Stream{{ID: 8}}})
	if got := n.Streams(); len(got) != 1 || got[8].In.Messages != 3 {
		t.Fatalf("streams %v, should be 8 alone", got)
	}
	m.In(8, 1, 10)
	if got := n.Total().In; got != (Sum{6, 60}) {
		t.Fatalf("total %v, should be 6 messages of 60 bytes", got)
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	n := New().For("kafka")
	n.In(7, 1, 1)
	if got := testing.AllocsPerRun(100, func() { n.In(7, 1, 1) }); got != 0 {
		t.Fatalf("%v allocations a call", got)
	}
}

func BenchmarkIn(b *testing.B) {
	n := New().For("kafka")
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			n.In(7, 1, 100)
		}
	})
}
