package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

// initProducer returns the producer ID of the transactional ID "txn", whose epoch is 0.
func (p *peer) initProducer() (id int64) {
	p.awaitCoordinator(1, func() int16 {
		a := p.initProducerIn(4, -1, -1)
		id = a.ProducerID
		return a.ErrorCode
	})
	return id
}

func (p *peer) initProducerIn(v int16, id int64, epoch int16) *kmsg.InitProducerIDResponse {
	q := &kmsg.InitProducerIDRequest{TransactionalID: new("txn"), TransactionTimeoutMillis: 60_000, ProducerID: id, ProducerEpoch: epoch}
	return ask[*kmsg.InitProducerIDResponse](p, q, v)
}

func transactionalBatch(producer int64) []byte {
	b := testBatch(1, "v")
	record.SetProducer(b, producer, 0, 0, true)
	return b
}

// sendOffsetIn adds an offset of the group "g" to the transaction.
func (p *peer) sendOffsetIn(v int16, producer int64) int16 {
	q := &kmsg.TxnOffsetCommitRequest{TransactionalID: "txn", Group: "g", ProducerID: producer, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 9}}}}}
	return ask[*kmsg.TxnOffsetCommitResponse](p, q, v).Topics[0].Partitions[0].ErrorCode
}

// additionOf adds partition 0 of "t" to the transaction, in the forms of both clients and brokers.
func additionOf(producer int64, epoch int16) *kmsg.AddPartitionsToTxnRequest {
	return &kmsg.AddPartitionsToTxnRequest{TransactionalID: "txn", ProducerID: producer, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: "txn", ProducerID: producer, ProducerEpoch: epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}}}}
}

func additionCode(a *kmsg.AddPartitionsToTxnResponse) int16 {
	switch {
	case a.Version < 4:
		return a.Topics[0].Partitions[0].ErrorCode
	case a.ErrorCode != errcode.None:
		return a.ErrorCode
	}
	return a.Transactions[0].Topics[0].Partitions[0].ErrorCode
}

func TestTransactionsFollowTheRulesOfEveryVersion(t *testing.T) {
	const wrongEpoch = 5
	fenced := since{0: errcode.InvalidProducerEpoch, 2: errcode.ProducerFenced}
	list := func(p *peer, v int16, q *kmsg.ListTransactionsRequest) any {
		p.produceIn(12, "t", transactionalBatch(p.initProducer()))
		return len(ask[*kmsg.ListTransactionsResponse](p, q, v).TransactionStates)
	}
	checkVersionRules(t, []versionRule{
		{kmsg.InitProducerID, "wrong epoch", since{0: errcode.None, 3: errcode.InvalidProducerEpoch, 4: errcode.ProducerFenced},
			func(p *peer, v int16) any { return p.initProducerIn(v, p.initProducer(), wrongEpoch).ErrorCode }},
		{kmsg.AddPartitionsToTxn, "wrong epoch", fenced, func(p *peer, v int16) any {
			return additionCode(ask[*kmsg.AddPartitionsToTxnResponse](p, additionOf(p.initProducer(), wrongEpoch), v))
		}},
		{kmsg.AddOffsetsToTxn, "wrong epoch", fenced, func(p *peer, v int16) any {
			q := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "txn", ProducerID: p.initProducer(), ProducerEpoch: wrongEpoch, Group: "g"}
			return ask[*kmsg.AddOffsetsToTxnResponse](p, q, v).ErrorCode
		}},
		{kmsg.EndTxn, "wrong epoch", fenced, func(p *peer, v int16) any {
			q := &kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: p.initProducer(), ProducerEpoch: wrongEpoch}
			return ask[*kmsg.EndTxnResponse](p, q, v).ErrorCode
		}},
		{kmsg.EndTxn, "epoch after a commit", since{0: results{errcode.None, 0}, 5: results{errcode.None, 1}}, func(p *peer, v int16) any {
			id := p.initProducer()
			ask[*kmsg.AddPartitionsToTxnResponse](p, additionOf(id, 0), 3)
			code := ask[*kmsg.EndTxnResponse](p, &kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: id, Commit: true}, v).ErrorCode
			a := ask[*kmsg.DescribeTransactionsResponse](p, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"txn"}}, 0)
			return results{code, a.TransactionStates[0].ProducerEpoch}
		}},
		{kmsg.Produce, "partition was not added", since{3: errcode.InvalidTxnState, 11: errcode.TransactionAbortable, 12: errcode.None},
			func(p *peer, v int16) any { return p.produceIn(v, "t", transactionalBatch(p.initProducer())).ErrorCode }},
		{kmsg.TxnOffsetCommit, "group was not added", since{0: errcode.InvalidTxnState, 4: errcode.TransactionAbortable, 5: errcode.None},
			func(p *peer, v int16) any {
				p.awaitGroups()
				return p.sendOffsetIn(v, p.initProducer())
			}},
		{kmsg.TxnOffsetCommit, "coordinator is not ready", since{0: errcode.CoordinatorNotAvailable, 2: errcode.CoordinatorLoadInProgress},
			func(p *peer, v int16) any {
				p.awaitGroups()
				return p.sendOffsetIn(v, 1)
			}},
		{kmsg.ListTransactions, "duration filter", since{0: 1, 1: 0}, func(p *peer, v int16) any {
			return list(p, v, &kmsg.ListTransactionsRequest{DurationFilterMillis: 3_600_000})
		}},
		{kmsg.ListTransactions, "ID pattern", since{0: 1, 2: 0}, func(p *peer, v int16) any {
			return list(p, v, &kmsg.ListTransactionsRequest{DurationFilterMillis: -1, TransactionalIDPattern: new("other.*")})
		}},
	})
}
