package kafka

import (
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/producers"
)

func producerIDOf(t *testing.T, c *kgo.Client) int64 {
	t.Helper()
	id, _, err := c.ProducerID(within(t))
	succeed(t, err)
	return id
}

// issueOldIDs makes the node use the first block of IDs, as a release before 0.4.0 did.
func (f *Front) issueOldIDs() {
	end := reflect.ValueOf(f.transactions.IDs).Elem().FieldByName("end")
	*(*int64)(end.Addr().UnsafePointer()) = 1000
}

// A backup, a snapshot and a standby all continue from a copy of the counter.
func TestCopiesOfTheCounterIssueDifferentProducerIDs(t *testing.T) {
	for _, counter := range []string{"", "3000", "1234567890123456"} {
		var ids [2]int64
		for i := range ids {
			s := serve(t, Config{})
			if counter != "" {
				s.putCopied(t, core.Change{Key: interop.ProducersKey, Value: []byte(counter)})
			}
			if ids[i] = producerIDOf(t, s.client(t)); !interop.IssuedRecently(ids[i], producers.NextID(s.core.Cluster())) {
				t.Errorf("counter %q: the cluster does not recognize its ID %d", counter, ids[i])
			}
		}
		if ids[0] == ids[1] {
			t.Errorf("counter %q: both clusters issued the ID %d", counter, ids[0])
		}
	}
}

func TestCopiedTopicRefusesProducerIDsOfAnEarlierRelease(t *testing.T) {
	source, s := serve(t, Config{}), serve(t, Config{})
	source.topic(t, "copied", 1, nil)
	source.front.issueOldIDs()
	succeed(t, source.client(t).ProduceSync(within(t), &kgo.Record{Topic: "copied"}).FirstErr())

	// An earlier release has reserved the first block, and this one the next.
	s.putCopied(t, core.Change{Key: interop.ProducersKey, Value: []byte("1000")})
	s.front.issueOldIDs()
	old, transactional := s.client(t), s.client(t, kgo.TransactionalID("x"))
	if a, b := producerIDOf(t, old), producerIDOf(t, transactional); a != 0 || b != 1 {
		t.Fatalf("got the IDs %d and %d, want 0 and 1", a, b)
	}
	s.front.transactions.IDs.Discard()
	current := s.client(t)
	producerIDOf(t, current)

	changes := interop.SeparateProducerIDs(s.core.Cluster().Get)
	s.putCopied(t, changes...)
	s.follow(t, source, func(_ string, batches [][]byte) [][]byte { return batches })
	s.setRole(t, "kafka/copied/", core.RoleOwn)
	s.putCopied(t, core.Change{Key: shared.InactiveKey})
	s.topic(t, "own", 1, nil)

	transact := func(c *kgo.Client) error {
		succeed(t, c.BeginTransaction())
		return c.ProduceSync(within(t), &kgo.Record{Topic: "copied"}).FirstErr()
	}
	succeed(t, old.ProduceSync(within(t), &kgo.Record{Topic: "own"}).FirstErr())
	succeed(t, current.ProduceSync(within(t), &kgo.Record{Topic: "copied"}).FirstErr())
	for _, err := range []error{old.ProduceSync(within(t), &kgo.Record{Topic: "copied"}).FirstErr(), transact(transactional)} {
		if !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("got %v, want %v", err, kerr.InvalidRecord)
		}
	}
	succeed(t, transact(s.client(t, kgo.TransactionalID("x")))) // a restart replaces the ID
}
