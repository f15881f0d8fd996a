package kafka

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/errcode"
)

// share makes a stream queue of AMQP's and lets Kafka's clients use it.
func (p *peer) share(name string) {
	p.t.Helper()
	told := make(chan error, 1)
	p.b.Streams().Define(core.Definition{Name: "amqp/q/%2F/" + name, Policy: core.Single(core.FlushLazy)},
		func(_ *core.Stream, err error) { told <- err })
	if err := <-told; err != nil {
		p.t.Fatal(err)
	}
	sharing.Open(p.b, slog.Default()).Share("amqp", name, []sharing.Wish{{With: "kafka"}}, func(err error) { told <- err })
	if err := <-told; err != nil {
		p.t.Fatal(err)
	}
	for end := time.Now().Add(30 * time.Second); p.f.topics.Get(name) == nil; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatal("the topic does not come")
		}
	}
}

// TestWhoLeadsASharedTopicIsItsOwnersAffair: an election may cost what was written.
func TestWhoLeadsASharedTopicIsItsOwnersAffair(t *testing.T) {
	p := newPeer(t, Config{})
	p.share("s")
	p.make("own", 1, nil)
	for _, kind := range []int8{0, 1} {
		q := kmsg.NewPtrElectLeadersRequest()
		q.ElectionType, q.TimeoutMillis = kind, 1000
		q.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "s", Partitions: []int32{0}}}
		r := ask[*kmsg.ElectLeadersResponse](p, q, 2)
		if code := r.Topics[0].Partitions[0].ErrorCode; code != errcode.PolicyViolation {
			t.Errorf("an election of type %d is answered with %d", kind, code)
		}
		q.Topics = nil // all
		for _, a := range ask[*kmsg.ElectLeadersResponse](p, q, 2).Topics {
			if a.Topic == "s" {
				t.Errorf("that of all has %+v", a)
			}
		}
	}
}
