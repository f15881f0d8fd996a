package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// CreatePartitions requires Alter on each topic.
func CreatePartitions(a *Asker, q *kmsg.CreatePartitionsRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.CreatePartitionsRequestTopic) bool { return a.May(auth.Alter, auth.Queue, t.Topic) })
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.CreatePartitionsResponse)
		for i := range denied {
			m.Topics = append(m.Topics, kmsg.CreatePartitionsResponseTopic{Topic: denied[i].Topic, ErrorCode: errcode.TopicAuthorizationFailed})
		}
	}
}

// Metadata hides the topics that the client may not describe. The error for a named topic is the same whether or not
// it exists.
func Metadata(a *Asker, q *kmsg.MetadataRequest) (int16, Amend) {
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
	return errcode.None, func(r kmsg.Response) {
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

// DescribeTopicPartitions requires Describe on each topic.
func DescribeTopicPartitions(a *Asker, q *kmsg.DescribeTopicPartitionsRequest) (int16, Amend) {
	all := len(q.Topics) == 0
	denied := take(&q.Topics, func(t *kmsg.DescribeTopicPartitionsRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	none := !all && len(q.Topics) == 0
	return errcode.None, func(r kmsg.Response) {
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

// CreateTopics requires Create on the cluster or on each topic, and DescribeConfigs to see the new topic's settings.
func CreateTopics(a *Asker, q *kmsg.CreateTopicsRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return a.creates(t.Topic) })
	return errcode.None, func(r kmsg.Response) {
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

// DeleteTopics requires Delete on the cluster or on each topic.
func DeleteTopics(a *Asker, q *kmsg.DeleteTopicsRequest) (int16, Amend) {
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
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.DeleteTopicsResponse)
		m.Topics = append(m.Topics, denied...)
	}
}

// ListOffsets requires Describe on each topic.
func ListOffsets(a *Asker, q *kmsg.ListOffsetsRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.ListOffsetsRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	return errcode.None, func(r kmsg.Response) {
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

// OffsetForLeaderEpoch requires Describe on each topic.
func OffsetForLeaderEpoch(a *Asker, q *kmsg.OffsetForLeaderEpochRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.OffsetForLeaderEpochRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	return errcode.None, func(r kmsg.Response) {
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

// DeleteRecords requires Delete on each topic.
func DeleteRecords(a *Asker, q *kmsg.DeleteRecordsRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.DeleteRecordsRequestTopic) bool {
		return a.May(auth.Delete, auth.Queue, t.Topic)
	})
	return errcode.None, func(r kmsg.Response) {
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

// DescribeProducers requires Read on each topic.
func DescribeProducers(a *Asker, q *kmsg.DescribeProducersRequest) (int16, Amend) {
	denied := take(&q.Topics, func(t *kmsg.DescribeProducersRequestTopic) bool {
		return a.May(auth.Read, auth.Queue, t.Topic)
	})
	return errcode.None, func(r kmsg.Response) {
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
