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
					n.In(s<<16, Kafka, 3, 100)
					n.Out(s<<16, AMQP, 1, 10)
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
		if in, out := s[Kafka].In, s[AMQP].Out; in != (Sum{600, 20000}) || out != (Sum{200, 2000}) {
			t.Fatalf("stream %d: %v in, %v out", id, in, out)
		}
		if all := s.All(); all.In.Messages != 600 || all.Out.Messages != 200 || s[Kafka].Out.Messages != 0 {
			t.Fatalf("stream %d: %+v", id, s)
		}
	}
	if total := n.Total(); total[Kafka].In.Messages != 600*streams {
		t.Fatalf("total %+v", total)
	}
}

func TestRatesAreThoseOfTheLastSeconds(t *testing.T) {
	n := New()
	n.Sample(core.Second)
	n.In(7, RocketMQ, 50, 5000)
	n.Sample(6 * core.Second)
	if got := n.Streams()[7].All().InRate; got != (Rate{10, 1000}) {
		t.Fatalf("%+v, should be 10 messages and 1000 bytes a second", got)
	}
	n.Sample(11 * core.Second)
	if got := n.Streams()[7].All(); got.InRate != (Rate{}) || got.In.Messages != 50 {
		t.Fatalf("%+v, should be at rest", got)
	}
}

func TestRemovedStreamsStayInTheTotal(t *testing.T) {
	n := New()
	n.In(7, AMQP, 2, 20)
	n.In(8, AMQP, 3, 30)
	n.forget(streams{there: []*core.Stream{{ID: 8}}})
	if got := n.Streams(); got[7] != nil || got[8] == nil {
		t.Fatalf("streams %v, should be 8 alone", got)
	}
	n.In(8, AMQP, 1, 10)
	if got := n.Total()[AMQP].In; got != (Sum{6, 60}) {
		t.Fatalf("total %v, should be 6 messages of 60 bytes", got)
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	n := New()
	n.In(7, Kafka, 1, 1)
	if got := testing.AllocsPerRun(100, func() { n.In(7, Kafka, 1, 1) }); got != 0 {
		t.Fatalf("%v allocations a call", got)
	}
}

func BenchmarkIn(b *testing.B) {
	n := New()
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			n.In(7, Kafka, 1, 100)
		}
	})
}
