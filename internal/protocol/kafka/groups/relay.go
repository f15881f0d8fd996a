package groups

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/service/auth"
)

// Relay replies to a request with the response of a group's coordinator.
func (s *Service) Relay(r *conn.Request, name string, req kmsg.Request) {
	s.ask(r, name, req, func(resp kmsg.Response) { r.Reply(resp) })
}

// RelayEach serves a request that names several groups, which may have different coordinators. split returns the name of
// group i, and a request for only that group. merge copies the coordinator's response for it into resp.
func RelayEach[R kmsg.Response](s *Service, r *conn.Request, resp R, count int, split func(i int) (string, kmsg.Request),
	merge func(i int, part R)) {
	pending := r.ReplyAfter(resp)
	pending.Add(count)
	for i := range count {
		name, req := split(i)
		s.ask(r, name, req, func(part kmsg.Response) {
			merge(i, part.(R))
			pending.Done()
		})
	}
	pending.Done()
}

// ask sends req to a group's coordinator. It calls done once, with the connection's lock held.
func (s *Service) ask(r *conn.Request, name string, req kmsg.Request, done func(kmsg.Response)) {
	if name == "" && requiresName(req) {
		done(Refuse(req, errcode.InvalidGroupID))
		return
	}
	coordinator := s.Coordinator(name)
	if coordinator == nil {
		done(Refuse(req, errcode.NotCoordinator))
		return
	}
	client := r.Client()
	question := group.Request{Request: req, Client: strings.Clone(r.ClientID), Host: "/" + client.Host()} // as Java prints it
	joins, needsID := false, false
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		joins, needsID = true, req.MemberID == ""
	case *kmsg.ConsumerGroupHeartbeatRequest:
		joins, needsID = req.MemberEpoch == 0, req.MemberID == ""
		if asker := client.Asker(); asker.Rules != nil {
			question.Sees = func(topic string) bool { return asker.May(auth.Describe, auth.Queue, topic) }
		}
	case *kmsg.OffsetFetchRequest:
		question.Outdated = new([]group.Outdated)
		done = s.correctingOffsets(r, req, question.Outdated, done)
	}
	if joins {
		client.SetGroup(name)
	}
	if needsID {
		question.Random = group.Suffix(s.Node.NewID())
	}
	s.syncFor(r, coordinator, req, func() {
		if s.awaitsRestore(name, req) || s.AwaitsMigration(name, req) {
			done(Refuse(req, errcode.CoordinatorLoadInProgress))
			return
		}
		Ask(coordinator, name, question, func(resp kmsg.Response) { r.Resume(func() { done(resp) }) })
	})
}

// requiresName reports whether a request is invalid for the empty group name. Old clients commit, fetch and describe
// with that name.
func requiresName(req kmsg.Request) bool {
	switch req.(type) {
	case *kmsg.OffsetCommitRequest, *kmsg.OffsetFetchRequest, *kmsg.DescribeGroupsRequest, *kmsg.DeleteGroupsRequest:
		return false
	}
	return true
}

// syncFor calls then once this node's metadata is recent enough for a request, or cannot be updated.
//
// A coordinator that assigns partitions needs all changes from before its start. It would otherwise consider new topics
// deleted, and revoke them. An OffsetFetch for an unknown topic may follow a restore that the client has seen elsewhere.
func (s *Service) syncFor(r *conn.Request, coordinator *host.Leader, req kmsg.Request, then func()) {
	switch req := req.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatRequest:
		last, _ := s.synced.Load(coordinator.Partition())
		r.SyncMetadata(last == coordinator, func(syncErr error) {
			if last != coordinator && syncErr == nil {
				s.synced.Store(coordinator.Partition(), coordinator)
			}
			then()
		})
	case *kmsg.OffsetFetchRequest:
		r.SyncMetadata(s.knowsTopics(req), func(error) { then() })
	default:
		then()
	}
}

func (s *Service) knowsTopics(req *kmsg.OffsetFetchRequest) bool {
	for i := range req.Topics {
		if !s.Topics.Exists(req.Topics[i].Topic) {
			return false
		}
	}
	for i := range req.Groups {
		for _, t := range req.Groups[i].Topics {
			if !s.Topics.Exists(t.Topic) && s.Topics.GetByID(t.TopicID) == nil {
				return false
			}
		}
	}
	return true
}
