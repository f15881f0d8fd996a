package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// InitProducerID requires Write on the transactional ID. Without one, it requires IdempotentWrite on the cluster, or
// Write on any topic.
func InitProducerID(a *Asker, q *kmsg.InitProducerIDRequest) (int16, Amend) {
	if q.TransactionalID != nil {
		return a.require(auth.Write, auth.Transaction, *q.TransactionalID), nil
	}
	if !a.May(auth.IdempotentWrite, auth.Cluster, clusterName) && !a.Rules.Anywhere(a.Who, auth.Write, auth.Queue) {
		return errcode.ClusterAuthorizationFailed, nil
	}
	return errcode.None, nil
}

// AddPartitionsToTxn requires Write on the transactional ID. Its handler checks the topics, because one denied topic
// fails all. From version 4, the request comes from a broker, and requires ClusterAction.
func AddPartitionsToTxn(a *Asker, q *kmsg.AddPartitionsToTxnRequest) (int16, Amend) {
	if q.Version < 4 {
		return a.require(auth.Write, auth.Transaction, q.TransactionalID), nil
	}
	return a.require(auth.ClusterAction, auth.Cluster, clusterName), nil
}

// AddOffsetsToTxn requires Write on the transactional ID, and Read on the group.
func AddOffsetsToTxn(a *Asker, q *kmsg.AddOffsetsToTxnRequest) (int16, Amend) {
	return a.transactionalCommit(q.TransactionalID, q.Group), nil
}

// EndTxn requires Write on the transactional ID.
func EndTxn(a *Asker, q *kmsg.EndTxnRequest) (int16, Amend) {
	return a.require(auth.Write, auth.Transaction, q.TransactionalID), nil
}

// TxnOffsetCommit requires Write on the transactional ID, and Read on the group and on each topic.
func TxnOffsetCommit(a *Asker, q *kmsg.TxnOffsetCommitRequest) (int16, Amend) {
	if code := a.transactionalCommit(q.TransactionalID, q.Group); code != errcode.None {
		return code, nil
	}
	return errcode.None, a.sends(q)
}

func (a *Asker) transactionalCommit(id, group string) int16 {
	if !a.May(auth.Write, auth.Transaction, id) {
		return errcode.TransactionalIDAuthorizationFailed
	}
	return a.require(auth.Read, auth.Group, group)
}

// WriteTxnMarkers requires Alter or ClusterAction on the cluster.
func WriteTxnMarkers(a *Asker, _ *kmsg.WriteTxnMarkersRequest) (int16, Amend) {
	if a.May(auth.Alter, auth.Cluster, clusterName) {
		return errcode.None, nil
	}
	return a.require(auth.ClusterAction, auth.Cluster, clusterName), nil
}

// ListTransactions hides the transactional IDs that the client may not describe.
func ListTransactions(a *Asker, _ *kmsg.ListTransactionsRequest) (int16, Amend) {
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.ListTransactionsResponse)
		m.TransactionStates = slices.DeleteFunc(m.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !a.May(auth.Describe, auth.Transaction, s.TransactionalID)
		})
	}
}

func (a *Asker) sends(q *kmsg.TxnOffsetCommitRequest) Amend {
	denied := take(&q.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) bool {
		return a.May(auth.Read, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		refused := Refuse(&kmsg.TxnOffsetCommitRequest{Topics: denied}, errcode.TopicAuthorizationFailed)
		m := r.(*kmsg.TxnOffsetCommitResponse)
		m.Topics = append(m.Topics, refused.(*kmsg.TxnOffsetCommitResponse).Topics...)
	}
}

// DescribeTransactions requires Describe on each transactional ID, and hides the topics that the client may not describe.
func DescribeTransactions(a *Asker, q *kmsg.DescribeTransactionsRequest) (int16, Amend) {
	denied := take(&q.TransactionalIDs, func(id *string) bool { return a.May(auth.Describe, auth.Transaction, *id) })
	return errcode.None, func(r kmsg.Response) {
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
