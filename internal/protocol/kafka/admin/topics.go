package admin

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// CreateTopics handles CreateTopics. Version 1 can only validate, and from version 4, -1 selects the default number of
// partitions or replicas. Version 5 returns the topic's settings, and version 7 its ID. From version 6, a client that is
// over its quota gets an error.
func (s *Service) CreateTopics(r *conn.Request, req *kmsg.CreateTopicsRequest) {
	resp := conn.ResponseTo[*kmsg.CreateTopicsResponse](req)
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(req.Topics))
	count := map[string]int{}
	for i := range req.Topics {
		count[req.Topics[i].Topic]++
	}
	r.SyncMetadata(len(req.Topics) == 0, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		pending.Add(len(req.Topics))
		for i := range req.Topics {
			asked, out := &req.Topics[i], &resp.Topics[i]
			out.Default()
			out.Topic = asked.Topic
			finish := func(created *topics.Creation, err error) {
				if out.ErrorCode, out.ErrorMessage = errcode.ForCreation(err); err == nil {
					out.TopicID, out.NumPartitions, out.ReplicationFactor = created.ID, int32(created.Partitions), int16(created.Replicas)
					out.Configs = s.Topics.Defaults().Created(created.Configs)
				}
				pending.Done()
			}
			switch {
			case syncErr != nil:
				finish(nil, syncErr)
			case count[asked.Topic] > 1:
				finish(nil, errcode.Errorf(errcode.InvalidRequest, "Duplicate topic name."))
			default:
				s.createTopic(r, newTopic(asked), req.ValidateOnly, finish)
			}
		}
		pending.Done()
	})
}

// createTopic calls done with the connection's lock held.
func (s *Service) createTopic(r *conn.Request, t topics.NewTopic, validateOnly bool, done func(*topics.Creation, error)) {
	valid, err := s.Topics.Validate(t)
	if err == nil {
		err = r.ChargeMutations(valid.Partitions, 6)
	}
	if err != nil || validateOnly {
		done(valid, err)
		return
	}
	s.Topics.Create(t, func(created *topics.Creation, err error) { r.Resume(func() { done(created, err) }) })
}

func newTopic(asked *kmsg.CreateTopicsRequestTopic) topics.NewTopic {
	t := topics.NewTopic{Name: asked.Topic, Partitions: int(asked.NumPartitions), Replicas: int(asked.ReplicationFactor)}
	for _, config := range asked.Configs {
		if config.Value == nil { // it selects the default
			continue
		}
		if t.Configs == nil {
			t.Configs = map[string]string{}
		}
		t.Configs[config.Name] = *config.Value
	}
	if len(asked.ReplicaAssignment) > 0 {
		t.Assignment = map[int32][]int32{}
		for _, p := range asked.ReplicaAssignment {
			t.Assignment[p.Partition] = p.Replicas
		}
	}
	return t
}

// DeleteTopics handles DeleteTopics. From version 5, a client that is over its quota gets an error. From version 6, it can
// name a topic by its ID.
func (s *Service) DeleteTopics(r *conn.Request, req *kmsg.DeleteTopicsRequest) {
	resp := conn.ResponseTo[*kmsg.DeleteTopicsResponse](req)
	for _, t := range req.Topics {
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID})
	}
	for _, name := range req.TopicNames {
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &name})
	}
	r.SyncMetadata(len(resp.Topics) == 0, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		pending.Add(len(resp.Topics))
		for i := range resp.Topics {
			out := &resp.Topics[i]
			finish := func(err error) {
				out.ErrorCode, out.ErrorMessage = errcode.Explain(err)
				pending.Done()
			}
			switch t := s.Topics.Find(out.Topic, out.TopicID); {
			case syncErr != nil:
				finish(syncErr)
			case t == nil && out.Topic == nil:
				finish(errcode.Errorf(errcode.UnknownTopicID, "This server does not host this topic ID."))
			case t == nil:
				finish(topics.ErrUnknown)
			case t.CheckMutable() != nil:
				finish(t.CheckMutable())
			default:
				out.Topic, out.TopicID = &t.Name, t.ID
				if err := r.ChargeMutations(len(t.Partitions), 5); err != nil {
					finish(err)
					continue
				}
				r.Update(func(tx *front.Tx) error { return s.Topics.PlanDeletion(tx, t) }, finish)
			}
		}
		pending.Done()
	})
}

// CreatePartitions handles CreatePartitions, which raises the number of partitions of topics. From version 3, a client that
// is over its quota gets an error.
func (s *Service) CreatePartitions(r *conn.Request, req *kmsg.CreatePartitionsRequest) {
	resp := conn.ResponseTo[*kmsg.CreatePartitionsResponse](req)
	resp.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(req.Topics))
	r.SyncMetadata(len(req.Topics) == 0, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		pending.Add(len(req.Topics))
		for i := range req.Topics {
			out := &resp.Topics[i]
			out.Topic = req.Topics[i].Topic
			finish := func(err error) {
				out.ErrorCode, out.ErrorMessage = errcode.Explain(err)
				pending.Done()
			}
			if syncErr != nil {
				finish(syncErr)
			} else {
				s.addPartitions(r, &req.Topics[i], req.ValidateOnly, finish)
			}
		}
		pending.Done()
	})
}

func (s *Service) addPartitions(r *conn.Request, asked *kmsg.CreatePartitionsRequestTopic, validateOnly bool, done func(error)) {
	var assignment [][]int32
	if asked.Assignment != nil {
		assignment = make([][]int32, len(asked.Assignment))
		for i, p := range asked.Assignment {
			assignment[i] = p.Replicas
		}
	}
	t := s.Topics.Get(asked.Topic)
	_, err := s.Topics.PlanPartitions(t, asked.Topic, int(asked.Count), assignment)
	if err == nil {
		err = r.ChargeMutations(int(asked.Count)-len(t.Partitions), 3)
	}
	if err != nil || validateOnly {
		done(err)
		return
	}
	r.Update(func(tx *front.Tx) error {
		changes, err := s.Topics.PlanPartitions(s.Topics.Read(tx, asked.Topic), asked.Topic, int(asked.Count), assignment)
		if err == nil {
			err = s.Topics.ReservePartitions(tx, asked.Topic, len(changes)-1)
		}
		tx.Apply(changes...)
		return err
	}, done)
}
