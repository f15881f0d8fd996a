package driver

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

func TestPermissionBehindMarkersComesFromAnotherNode(t *testing.T) {
	run(t, "", func(n *nodes) {
		n.onAsk(func(_ *core.Stream, body []byte, done func([]byte, error)) {
			q := &kmsg.AddPartitionsToTxnRequest{Version: 5}
			err := q.ReadFrom(body[4:])
			a := &kmsg.AddPartitionsToTxnResponse{Version: 5, Transactions: make([]kmsg.AddPartitionsToTxnResponseTransaction, 1)}
			if err == nil && placesIn(&q.Transactions[0].UnknownTags, 0) != nil {
				a.Transactions[0].UnknownTags.Set(lastMarkerTag, placesToTag([]core.Offset{41}))
			}
			done(a.AppendTo(nil), err)
		})
		d := n.desk(elsewhere{n.b})
		a, err := front.Await(n.ctx, func(done func(txn.Answer, error)) {
			d.Join("x", &txn.Add{Version: 2, Behind: true, Partitions: []txn.Partition{{Topic: "t"}}},
				func(a txn.Answer) { done(a, nil) })
		})
		if err != nil || a.Code != errcode.None || !slices.Equal(a.Behind, []core.Offset{41}) {
			n.t.Errorf("got %+v, %v", a, err)
		}
	})
}

func TestAMarkerThatMetAnotherLeaderIsSentAgain(t *testing.T) {
	for epoch, want := range map[core.Epoch]int16{0: errcode.InvalidProducerEpoch, 3: errcode.NotLeaderForPartition} {
		if got := MarkedBy(0, &core.Error{Kind: core.Fenced, Epoch: epoch}).Code; got != want {
			t.Errorf("refused with the stream's epoch %d: code %d, not %d", epoch, got, want)
		}
	}
}

func TestJoinReachesTheCoordinatorOnAnyNode(t *testing.T) {
	for name, on := range map[string]func(*nodes) *Desk{
		"local":  func(n *nodes) *Desk { return n.leader },
		"remote": func(n *nodes) *Desk { return n.desk(elsewhere{n.b}) },
	} {
		run(t, name, func(n *nodes) {
			d := on(n)
			n.open("x", 2, "u/0")
			n.equal(n.join(d, &txn.Add{Producer: 100, Partitions: partitions("t/0 u/0")}), "[120 0] []")
			n.equal(n.join(d, &txn.Add{Producer: 100, Epoch: 1, Version: 2, Partitions: partitions("t/0 t/1")}), "[90 90] []")
			n.equal(n.join(d, &txn.Add{Producer: 100, Version: 2, Partitions: partitions("t/0 t/1")}), "[0 0] []")
			n.equal(n.describe("x"), "Ongoing [{t 0} {t 1} {u 0}]")
			n.finish("x", 2, true)
			next := txn.Add{Producer: 100, Epoch: 1, Version: 2, Behind: true, Partitions: partitions("u/0 t/0")}
			n.equal(n.join(d, new(next)), "[0 0] [1 0]")
			next.Behind = false
			n.equal(n.join(d, &next), "[0 0] []")
		})
	}
}

func TestJoinWithoutACoordinatorIsRefused(t *testing.T) {
	respond := func(transactions int) func(*nodes, *Config) {
		return func(n *nodes, _ *Config) {
			a := kmsg.AddPartitionsToTxnResponse{Version: 5, Transactions: make([]kmsg.AddPartitionsToTxnResponseTransaction, transactions)}
			n.onAsk(func(_ *core.Stream, _ []byte, done func([]byte, error)) { done(a.AppendTo(nil), nil) })
		}
	}
	for name, c := range map[string]struct {
		prepare func(*nodes, *Config)
		want    int16
	}{
		"no topic":             {func(_ *nodes, cfg *Config) { cfg.Partitions = func() int32 { return 0 } }, errcode.CoordinatorNotAvailable},
		"no stream":            {func(_ *nodes, cfg *Config) { cfg.State = func(int32) *core.Stream { return nil } }, errcode.CoordinatorNotAvailable},
		"no connection":        {func(n *nodes, _ *Config) { n.fail("ask", "state/0") }, errcode.CoordinatorNotAvailable},
		"no transaction":       {respond(0), errcode.CoordinatorNotAvailable},
		"no partition":         {respond(1), errcode.CoordinatorNotAvailable},
		"a paused coordinator": {func(n *nodes, _ *Config) { n.leader.Pause(true) }, errcode.NotCoordinator},
		"no verification":      {func(_ *nodes, cfg *Config) { cfg.Verifies = func() bool { return false } }, errcode.None},
	} {
		run(t, name, func(n *nodes) {
			d := n.desk(elsewhere{n.b})
			c.prepare(n, &d.cfg)
			n.equal(n.join(d, &txn.Add{Producer: 100, Partitions: partitions("t/0")}), fmt.Sprintf("[%d] []", c.want))
		})
	}
}

func TestAddPartitionsAnswersEachTransaction(t *testing.T) {
	run(t, "", func(n *nodes) {
		n.open("x", 2, "t/0")
		topics := []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0, 1}}, {Topic: "u", Partitions: []int32{0}}}
		q := &kmsg.AddPartitionsToTxnRequest{Version: 5}
		add := func() (text string) {
			a := await(n, func(done func(*kmsg.AddPartitionsToTxnResponse)) { n.leader.AddPartitions(q, done) })
			for _, one := range a.Transactions {
				text += one.TransactionalID + ":"
				for _, topic := range one.Topics {
					text += " " + topic.Topic
					for _, p := range topic.Partitions {
						text += fmt.Sprintf(" %d=%d", p.Partition, p.ErrorCode)
					}
				}
				text += "; "
			}
			return text
		}
		n.equal(add(), "")
		q.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{
			{TransactionalID: "x", ProducerID: 100, VerifyOnly: true, Topics: topics}, {TransactionalID: "y", Topics: topics[1:]}}
		n.equal(add(), "x: t 0=0 1=120 u 0=120; y: u 0=49; ")
	})
}

func TestMalformedQuestionsAreRefused(t *testing.T) {
	run(t, "", func(n *nodes) {
		markers := question(&kmsg.WriteTxnMarkersRequest{Version: 1})
		list := question(&kmsg.ListTransactionsRequest{})
		for _, c := range []struct {
			body   []byte
			shared bool
			want   string
		}{
			{markers, false, "ok"}, {markers[:3], false, "invalid"}, {markers[:4], false, "invalid"}, {[]byte{0x7f, 0, 0, 0}, false, "invalid"},
			{question(&kmsg.MetadataRequest{}), false, "invalid"},
			{markers, true, "ok"}, {markers[:1], true, "declined"}, {markers[:2], true, "invalid"}, {list, true, "declined"},
		} {
			answer := map[bool]func(*core.Stream, []byte, func([]byte, error)){false: n.leader.Answer, true: n.leader.AnswerShared}[c.shared]
			err := await(n, func(done func(error)) { answer(n.stream("t/0"), c.body, func(_ []byte, err error) { done(err) }) })
			got := map[bool]string{true: "ok"}[err == nil]
			if errors.Is(err, errors.ErrUnsupported) {
				got = "declined"
			} else if core.KindOf(err) == core.Invalid {
				got = "invalid"
			}
			if got != c.want {
				n.t.Errorf("%x, shared %v: got %v, want %s", c.body, c.shared, err, c.want)
			}
		}
	})
}
