package metadata

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// coordinatorTopics has the internal topic for each type of coordinator in FindCoordinator.
var coordinatorTopics = map[int8]string{0: topics.ConsumerOffsets, 1: topics.TransactionState}

// FindCoordinator handles FindCoordinator, which returns the broker that coordinates a group or a transactional ID. The
// first request creates the coordinators' internal topic. From version 4, a request can have several keys.
func (s *Service) FindCoordinator(r *conn.Request, req *kmsg.FindCoordinatorRequest) {
	reply := func(*topics.Topic) { r.Reply(s.coordinators(req, r.Client().Brokers())) }
	if name := coordinatorTopics[req.CoordinatorType]; name != "" {
		s.topics.EnsureInternal(r, name, reply)
	} else {
		reply(nil)
	}
}

func (s *Service) coordinators(req *kmsg.FindCoordinatorRequest, brokers conn.Brokers) *kmsg.FindCoordinatorResponse {
	resp := conn.ResponseTo[*kmsg.FindCoordinatorResponse](req)
	if req.Version >= 4 {
		for _, key := range req.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, s.coordinator(key, req.CoordinatorType, brokers))
		}
		return resp
	}
	c := s.coordinator(req.CoordinatorKey, req.CoordinatorType, brokers)
	resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	if c.ErrorCode == errcode.None {
		resp.ErrorMessage = new("NONE") // as Kafka sends it to older clients
	}
	return resp
}

func (s *Service) coordinator(key string, kind int8, brokers conn.Brokers) kmsg.FindCoordinatorResponseCoordinator {
	failed := func(code int16, message string) kmsg.FindCoordinatorResponseCoordinator {
		return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: &message}
	}
	name := coordinatorTopics[kind]
	switch {
	case name == "":
		return failed(errcode.InvalidRequest, "Unsupported coordinator type; only group and transaction coordinators are available.")
	}
	if stream := s.topics.Get(name).CoordinatorStream(key); stream != nil {
		if b := brokers.Leader(stream); b != nil {
			return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: int32(b.ID), Host: b.Host, Port: b.Port, ErrorMessage: new("")}
		}
	}
	return failed(errcode.CoordinatorNotAvailable, "The coordinator is not available.")
}
