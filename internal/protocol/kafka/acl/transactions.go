package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// transactions screens requests of transactions. Topics of AddPartitionsToTxn are judged where it is served: one
// that may not be written to fails all.
func (a *Asker) transactions(q kmsg.Request) (code int16, then amend, mine bool) {
	writes := func(id string) int16 {
		if !a.May(auth.Write, auth.Transaction, id) {
			return errcode.TransactionalIDAuthorizationFailed
		}
		return 0
	}
	switch q := q.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		if q.Version < 4 {
			return writes(q.TransactionalID), nil, true
		}
		if !a.May(auth.ClusterAction, auth.Cluster, clusterName) {
			code = errcode.ClusterAuthorizationFailed
		}
		return code, nil, true
	case *kmsg.AddOffsetsToTxnRequest:
		if code = writes(q.TransactionalID); code == 0 && !a.May(auth.Read, auth.Group, q.Group) {
			code = errcode.GroupAuthorizationFailed
		}
		return code, nil, true
	case *kmsg.EndTxnRequest:
		return writes(q.TransactionalID), nil, true
	case *kmsg.WriteTxnMarkersRequest:
		if !a.May(auth.Alter, auth.Cluster, clusterName) && !a.May(auth.ClusterAction, auth.Cluster, clusterName) {
			code = errcode.ClusterAuthorizationFailed
		}
		return code, nil, true
	case *kmsg.TxnOffsetCommitRequest:
		if code = writes(q.TransactionalID); code == 0 && !a.May(auth.Read, auth.Group, q.Group) {
			code = errcode.GroupAuthorizationFailed
		}
		if code != 0 {
			return code, nil, true // of all topics
		}
		return 0, a.sends(q), true
	case *kmsg.DescribeTransactionsRequest:
		return 0, a.transactionStates(q), true
	case *kmsg.ListTransactionsRequest:
		return 0, func(r kmsg.Response) {
			m := r.(*kmsg.ListTransactionsResponse)
			m.TransactionStates = slices.DeleteFunc(m.TransactionStates,
				func(s kmsg.ListTransactionsResponseTransactionState) bool {
					return !a.May(auth.Describe, auth.Transaction, s.TransactionalID)
				})
		}, true
	}
	return 0, nil, false
}

func (a *Asker) sends(q *kmsg.TxnOffsetCommitRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) bool {
		return a.May(auth.Read, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		refused := Refuse(&kmsg.TxnOffsetCommitRequest{Topics: denied}, errcode.TopicAuthorizationFailed)
		m := r.(*kmsg.TxnOffsetCommitResponse)
		m.Topics = append(m.Topics, refused.(*kmsg.TxnOffsetCommitResponse).Topics...)
	}
}

func (a *Asker) transactionStates(q *kmsg.DescribeTransactionsRequest) amend {
	denied := take(&q.TransactionalIDs, func(id *string) bool { return a.May(auth.Describe, auth.Transaction, *id) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.DescribeTransactionsResponse)
		for i := range m.TransactionStates {
			s := &m.TransactionStates[i]
			s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !a.May(auth.Describe, auth.Queue, t.Topic)
			})
		}
		for _, id := range denied {
			m.TransactionStates = append(m.TransactionStates,
				kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: errcode.TransactionalIDAuthorizationFailed})
		}
	}
}

// refuseTransaction refuses a request of a transaction, where its answer has no code for the whole; nil: it has one.
func refuseTransaction(q kmsg.Request, code int16) kmsg.Response {
	switch q := q.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		a := q.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
		a.ErrorCode = code
		for _, t := range q.Topics {
			out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
					Partition: p, ErrorCode: code})
			}
			a.Topics = append(a.Topics, out)
		}
		return a
	case *kmsg.TxnOffsetCommitRequest:
		a := q.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		for _, t := range q.Topics {
			out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{
					Partition: p.Partition, ErrorCode: code})
			}
			a.Topics = append(a.Topics, out)
		}
		return a
	case *kmsg.WriteTxnMarkersRequest:
		a := q.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
		for _, m := range q.Markers {
			out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
			for _, t := range m.Topics {
				to := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
				for _, p := range t.Partitions {
					to.Partitions = append(to.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{
						Partition: p, ErrorCode: code})
				}
				out.Topics = append(out.Topics, to)
			}
			a.Markers = append(a.Markers, out)
		}
		return a
	}
	return nil
}
