package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/txn"
)

// storyteller returns a function that plays one line of testdata/transactions.txt and checks its result.
func storyteller(t *testing.T, s *server) (*txnAsker, func(want string, words ...string)) {
	a := &txnAsker{t: t, cl: s.client(t, kgo.MaxVersions(nil), kgo.RequestRetries(0)), ctx: within(t)}
	a.begin()
	return a, func(want string, words ...string) {
		t.Helper()
		if got := a.ask(words); got != want {
			t.Errorf("%v: got %q, want %q", words, got, want)
		}
	}
}

func TestPartitionVerificationCanBeDisabled(t *testing.T) {
	var rules txn.Config
	if err := rules.Set(settings.VerifyPartitions, "maybe"); err == nil {
		t.Error("an invalid value is accepted")
	}
	if err := rules.Set(settings.VerifyPartitions, "false"); err != nil {
		t.Fatal(err)
	}
	s := serve(t, Config{Transactions: rules})
	_, expect := storyteller(t, s)
	expect("a/0", "init")
	expect("0 at 0", "produce", "v=9", "by=a/0") // without AddPartitionsToTxn
	tell(t, kadm.NewClient(s.client(t)), settings.VerifyPartitions, "true")
	expect("48", "produce", "v=9", "by=a/0", "to=1")
}

func TestExpiredProducerReturnsWithAnySequence(t *testing.T) {
	s := serve(t, Config{})
	a, expect := storyteller(t, s)
	listed := func() int {
		q := kmsg.NewPtrDescribeProducersRequest()
		q.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: a.topic, Partitions: []int32{0}}}
		return len(send[*kmsg.DescribeProducersResponse](a, q, 0).Topics[0].Partitions[0].ActiveProducers)
	}
	expect("a/0", "init", "no-id")
	expect("0 at 0", "produce", "v=9", "by=a/0", "plain", "no-id")
	expect("b/0", "init")
	expect("0 at 1", "produce", "v=12", "by=b/0")
	if n := listed(); n != 2 {
		t.Fatalf("%d producers are listed, want 2", n)
	}
	expect("45", "produce", "v=9", "by=a/0", "plain", "no-id", "seq=7")
	tell(t, kadm.NewClient(s.client(t)), settings.ProducerExpiration, "1")
	for listed() == 2 && a.ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	if n := listed(); n != 1 {
		t.Errorf("%d producers are listed, want only the one with an open transaction", n)
	}
	expect("0 at 2", "produce", "v=9", "by=a/0", "plain", "no-id", "seq=7")
}
