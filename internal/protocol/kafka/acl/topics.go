package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// topics screens requests that name topics.
func (a *Asker) topics(q kmsg.Request) (code int16, then amend, mine bool) {
	switch q := q.(type) {
	case *kmsg.MetadataRequest:
		return 0, a.metadata(q), true
	case *kmsg.DescribeTopicPartitionsRequest:
		return 0, a.partitions(q), true
	case *kmsg.CreateTopicsRequest:
		return 0, a.creations(q), true
	case *kmsg.DeleteTopicsRequest:
		return 0, a.deletions(q), true
	case *kmsg.CreatePartitionsRequest:
		out := take(&q.Topics, func(t *kmsg.CreatePartitionsRequestTopic) bool {
			return a.May(auth.Alter, auth.Queue, t.Topic)
		})
		return 0, func(r kmsg.Response) {
			for i := range out {
				r := r.(*kmsg.CreatePartitionsResponse)
				r.Topics = append(r.Topics, kmsg.CreatePartitionsResponseTopic{Topic: out[i].Topic,
					ErrorCode: errcode.TopicAuthorizationFailed})
			}
		}, true
	case *kmsg.ListOffsetsRequest:
		return 0, a.offsets(q), true
	case *kmsg.OffsetForLeaderEpochRequest:
		return 0, a.epochs(q), true
	case *kmsg.DeleteRecordsRequest:
		return 0, a.records(q), true
	case *kmsg.DescribeProducersRequest:
		return 0, a.producers(q), true
	case *kmsg.InitProducerIDRequest:
		if q.TransactionalID != nil {
			if !a.May(auth.Write, auth.Transaction, *q.TransactionalID) {
				return errcode.TransactionalIDAuthorizationFailed, nil, true
			}
		} else if !a.May(auth.IdempotentWrite, auth.Cluster, clusterName) &&
			!a.Rules.Anywhere(a.Who, auth.Write, auth.Queue) {
			return errcode.ClusterAuthorizationFailed, nil, true
		}
		return 0, nil, true
	}
	return 0, nil, false
}

// metadata hides topics that one may not describe; whoever asks for one by name is told
// the same whether it is there or not.
func (a *Asker) metadata(q *kmsg.MetadataRequest) amend {
	all := q.Topics == nil || q.Version == 0 && len(q.Topics) == 0
	var denied []kmsg.MetadataResponseTopic
	for _, t := range take(&q.Topics, func(t *kmsg.MetadataRequestTopic) bool {
		return a.asks(t, q.AllowAutoTopicCreation || q.Version < 4)
	}) {
		r := kmsg.NewMetadataResponseTopic()
		r.ErrorCode, r.Topic, r.TopicID = errcode.TopicAuthorizationFailed, t.Topic, t.TopicID
		denied = append(denied, r)
	}
	none := !all && len(q.Topics) == 0
	return func(r kmsg.Response) {
		m := r.(*kmsg.MetadataResponse)
		switch {
		case none: // in version 0 that would ask for all
			m.Topics = nil
		case all:
			m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool {
				return t.Topic != nil && !a.May(auth.Describe, auth.Queue, *t.Topic)
			})
		}
		for i := range m.Topics {
			if t := &m.Topics[i]; q.IncludeTopicAuthorizedOperations && t.ErrorCode == 0 && t.Topic != nil {
				t.AuthorizedOperations = a.operations(auth.Queue, *t.Topic)
			}
		}
		if q.IncludeClusterAuthorizedOperations {
			m.AuthorizedOperations = a.clusterOperations()
		}
		m.Topics = append(m.Topics, denied...)
	}
}

// asks says whether the asker may ask about a topic, and have it made where it is not
// there.
func (a *Asker) asks(t *kmsg.MetadataRequestTopic, create bool) bool {
	name := t.Topic
	if name == nil {
		name = a.Name(t.TopicID)
	}
	if name == nil {
		return true // nobody has that id
	}
	return a.May(auth.Describe, auth.Queue, *name) &&
		(!create || !a.Creates || a.Exists(*name) || a.creates(*name))
}

func (a *Asker) creates(topic string) bool {
	return a.May(auth.Create, auth.Cluster, clusterName) || a.May(auth.Create, auth.Queue, topic)
}

// clusterOperations are shown to who may describe the cluster.
func (a *Asker) clusterOperations() int32 {
	if !a.May(auth.Describe, auth.Cluster, clusterName) {
		return 0
	}
	return a.operations(auth.Cluster, clusterName)
}

func (a *Asker) partitions(q *kmsg.DescribeTopicPartitionsRequest) amend {
	all := len(q.Topics) == 0
	denied := take(&q.Topics, func(t *kmsg.DescribeTopicPartitionsRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	none := !all && len(q.Topics) == 0
	return func(r kmsg.Response) {
		m := r.(*kmsg.DescribeTopicPartitionsResponse)
		if none { // asked for nothing, it answered all
			m.Topics, m.NextCursor = nil, nil
		}
		m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.DescribeTopicPartitionsResponseTopic) bool {
			return t.Topic != nil && !a.May(auth.Describe, auth.Queue, *t.Topic)
		})
		for i := range m.Topics {
			if t := &m.Topics[i]; t.ErrorCode == 0 && t.Topic != nil {
				t.AuthorizedOperations = a.operations(auth.Queue, *t.Topic)
			}
		}
		for i := range denied {
			t := kmsg.NewDescribeTopicPartitionsResponseTopic()
			t.ErrorCode, t.Topic = errcode.TopicAuthorizationFailed, &denied[i].Topic
			m.Topics = append(m.Topics, t)
		}
	}
}

func (a *Asker) creations(q *kmsg.CreateTopicsRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return a.creates(t.Topic) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.CreateTopicsResponse)
		for i := range m.Topics {
			if t := &m.Topics[i]; t.ErrorCode == 0 && !a.May(auth.DescribeConfigs, auth.Queue, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor, t.Configs = errcode.TopicAuthorizationFailed, -1, -1, nil
			}
		}
		for i := range denied {
			t := kmsg.NewCreateTopicsResponseTopic()
			t.Topic, t.ErrorCode, t.ErrorMessage = denied[i].Topic, errcode.TopicAuthorizationFailed,
				kmsg.StringPtr("Authorization failed.")
			t.NumPartitions, t.ReplicationFactor = -1, -1
			m.Topics = append(m.Topics, t)
		}
	}
}

func (a *Asker) deletions(q *kmsg.DeleteTopicsRequest) amend {
	whole := a.May(auth.Delete, auth.Cluster, clusterName)
	var denied []kmsg.DeleteTopicsResponseTopic
	may := func(name *string, id [16]byte) bool {
		given := name != nil
		if !given {
			name = a.Name(id)
		}
		if name == nil || whole || a.May(auth.Delete, auth.Queue, *name) {
			return true
		}
		described := a.May(auth.Describe, auth.Queue, *name)
		if described && !a.Exists(*name) {
			return true // and is told so
		}
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.TopicID, t.ErrorCode, t.ErrorMessage = id, errcode.TopicAuthorizationFailed, message(errcode.TopicAuthorizationFailed)
		if given || described {
			t.Topic = name
		}
		denied = append(denied, t)
		return false
	}
	take(&q.TopicNames, func(name *string) bool { n := *name; return may(&n, [16]byte{}) })
	take(&q.Topics, func(t *kmsg.DeleteTopicsRequestTopic) bool { return may(t.Topic, t.TopicID) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.DeleteTopicsResponse)
		m.Topics = append(m.Topics, denied...)
	}
}

func (a *Asker) offsets(q *kmsg.ListOffsetsRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.ListOffsetsRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		for i := range denied {
			t := kmsg.ListOffsetsResponseTopic{Topic: denied[i].Topic}
			for _, p := range denied[i].Partitions {
				x := kmsg.NewListOffsetsResponseTopicPartition()
				x.Partition, x.ErrorCode, x.Offset, x.Timestamp = p.Partition, errcode.TopicAuthorizationFailed, -1, -1
				t.Partitions = append(t.Partitions, x)
			}
			r.(*kmsg.ListOffsetsResponse).Topics = append(r.(*kmsg.ListOffsetsResponse).Topics, t)
		}
	}
}

func (a *Asker) epochs(q *kmsg.OffsetForLeaderEpochRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.OffsetForLeaderEpochRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		m := r.(*kmsg.OffsetForLeaderEpochResponse)
		for i := range denied {
			t := kmsg.OffsetForLeaderEpochResponseTopic{Topic: denied[i].Topic}
			for _, p := range denied[i].Partitions {
				x := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
				x.Partition, x.ErrorCode, x.LeaderEpoch, x.EndOffset = p.Partition, errcode.TopicAuthorizationFailed, -1, -1
				t.Partitions = append(t.Partitions, x)
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

func (a *Asker) records(q *kmsg.DeleteRecordsRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.DeleteRecordsRequestTopic) bool {
		return a.May(auth.Delete, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		m := r.(*kmsg.DeleteRecordsResponse)
		for i := range denied {
			t := kmsg.DeleteRecordsResponseTopic{Topic: denied[i].Topic}
			for _, p := range denied[i].Partitions {
				t.Partitions = append(t.Partitions, kmsg.DeleteRecordsResponseTopicPartition{
					Partition: p.Partition, ErrorCode: errcode.TopicAuthorizationFailed, LowWatermark: -1})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

func (a *Asker) producers(q *kmsg.DescribeProducersRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.DescribeProducersRequestTopic) bool {
		return a.May(auth.Read, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		m := r.(*kmsg.DescribeProducersResponse)
		for i := range denied {
			t := kmsg.DescribeProducersResponseTopic{Topic: denied[i].Topic}
			for _, n := range denied[i].Partitions {
				t.Partitions = append(t.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: n,
					ErrorCode: errcode.TopicAuthorizationFailed, ErrorMessage: message(errcode.TopicAuthorizationFailed)})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}
