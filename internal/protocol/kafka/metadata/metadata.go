package metadata

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// Service handles the requests of this package.
type Service struct {
	node      *env.Node
	topics    *topics.Manager
	failovers *failover.Tracker
	roster    *socket.Roster
}

// New returns a service. roster provides the referrals to the primary, and may be nil.
func New(node *env.Node, manager *topics.Manager, failovers *failover.Tracker, roster *socket.Roster) *Service {
	return &Service{node, manager, failovers, roster}
}

// Metadata handles Metadata, which returns the brokers, and the leaders and replicas of topics. It may create missing
// topics, and waits briefly for elections in progress.
//
// In version 0, an empty list of topics means all; later, only a null list does. Before version 4, a client cannot opt out
// of automatic creation. From version 8, it can ask for its authorized operations, and from version 12 name topics by ID.
func (s *Service) Metadata(r *conn.Request, req *kmsg.MetadataRequest) {
	if r.Client().Referred() {
		s.refer(r, req)
		return
	}
	auditDeniedCreations(r)
	known := !slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return s.topics.Find(t.Topic, t.TopicID) == nil })
	creates := s.creates(req)
	r.SyncMetadata(known, func(syncErr error) {
		codes := map[string]int16{}
		creations := conn.NewCountdown(func() {
			s.awaitLeaders(r, req, func() {
				client := r.Client()
				r.Reply(s.response(req, client.Brokers(), syncErr, codes, func(t *topics.Topic) { trackUse(client, t) }))
			})
		})
		for _, t := range req.Topics {
			if creates && syncErr == nil && t.Topic != nil && t.TopicID == [16]byte{} && !s.topics.Exists(*t.Topic) &&
				settings.WrongName(*t.Topic) == "" && !topics.IsInternal(*t.Topic) {
				creations.Add(1)
				s.create(r, *t.Topic, func(code int16) {
					codes[*t.Topic] = cmp.Or(code, codes[*t.Topic])
					creations.Done()
				})
			}
		}
		creations.Done()
	})
}

func asksForAll(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
}

// creates reports whether a request may create the topics that it names.
func (s *Service) creates(req *kmsg.MetadataRequest) bool {
	return s.topics.AutoCreates() && (req.AllowAutoTopicCreation || req.Version < 4)
}

// create creates a topic with the defaults, and calls done with the lock held.
func (s *Service) create(r *conn.Request, name string, done func(code int16)) {
	record := r.Client().Auditor()
	finish := func(err error) int16 {
		if core.KindOf(err) == core.Exist { // another request has created it
			return errcode.None
		}
		creation := report.AutoCreation(name)
		if creation.Outcome = audit.OutcomeOf(err); err != nil {
			creation.Reason = err.Error()
		}
		record(creation)
		return errcode.ForAutoCreation(err)
	}
	topic := topics.NewTopic{Name: name, Partitions: topics.UseDefault, Replicas: topics.UseDefault}
	if _, err := s.topics.Validate(topic); err != nil {
		done(finish(err))
		return
	}
	s.topics.Create(topic, func(_ *topics.Creation, err error) {
		code := finish(err) // also if the client has disconnected
		r.Resume(func() { done(code) })
	})
}

// auditDeniedCreations records the topics that a request would have created with sufficient permissions.
func auditDeniedCreations(r *conn.Request) {
	for _, need := range r.Denied() {
		if need.Op == auth.Create && need.Resource.Type == auth.Queue {
			creation := report.AutoCreation(need.Resource.Name)
			creation.Outcome, creation.Reason = report.Outcome(errcode.TopicAuthorizationFailed)
			r.Client().Auditor()(creation)
		}
	}
}

// trackUse calls Client.Uses for the partitions of a topic. It skips internal topics, which clients receive with the list of
// all topics without using them.
func trackUse(client conn.Client, t *topics.Topic) {
	for i := 0; i < len(t.Partitions) && !client.NeedsQuorum() && !t.Internal(); i++ {
		client.Uses(t.Partitions[i].Stream.Load())
	}
}

// response builds the response, and calls listed for each topic in it. codes has the errors of the missing topics that
// could not be created.
func (s *Service) response(req *kmsg.MetadataRequest, brokers conn.Brokers, syncErr error, codes map[string]int16,
	listed func(*topics.Topic)) *kmsg.MetadataResponse {
	resp := conn.ResponseTo[*kmsg.MetadataResponse](req)
	for _, b := range brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(b.ID), Host: b.Host, Port: b.Port, Rack: rack(b)})
	}
	resp.ControllerID, resp.ClusterID = brokers.Controller(), ClusterID(s.node.Cluster(), s.node.NewID)
	if req.Version >= 8 && req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = acl.AllClusterOperations
	}
	add := func(t *topics.Topic) {
		listed(t)
		resp.Topics = append(resp.Topics, describeTopic(t, req, brokers))
	}
	if asksForAll(req) {
		for _, t := range s.topics.All() {
			add(t)
		}
	}
	for _, requested := range req.Topics {
		if t := s.topics.Find(requested.Topic, requested.TopicID); t != nil {
			add(t)
			continue
		}
		missing := kmsg.NewMetadataResponseTopic()
		missing.Topic, missing.TopicID = requested.Topic, requested.TopicID
		switch {
		case requested.Topic != nil:
			if missing.ErrorCode = missingTopicCode(*requested.Topic, syncErr); missing.ErrorCode == errcode.UnknownTopicOrPartition {
				missing.ErrorCode = cmp.Or(codes[*requested.Topic], missing.ErrorCode)
			}
		case syncErr != nil:
			missing.ErrorCode = errcode.LeaderNotAvailable
		default:
			missing.ErrorCode = errcode.UnknownTopicID
		}
		resp.Topics = append(resp.Topics, missing)
	}
	return resp
}

func rack(b conn.Broker) *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

// missingTopicCode returns the code for a topic that this node does not know.
func missingTopicCode(name string, syncErr error) int16 {
	switch {
	case syncErr != nil:
		return errcode.LeaderNotAvailable
	case settings.WrongName(name) != "":
		return errcode.InvalidTopicException
	}
	return errcode.UnknownTopicOrPartition
}

func describeTopic(t *topics.Topic, req *kmsg.MetadataRequest, brokers conn.Brokers) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.Topic, topic.TopicID, topic.IsInternal = &t.Name, t.ID, t.Internal()
	if req.Version >= 8 && req.IncludeTopicAuthorizedOperations {
		topic.AuthorizedOperations = acl.AllTopicOperations
	}
	topic.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		topic.Partitions = append(topic.Partitions, DescribePartition(p, brokers))
	}
	return topic
}

// DescribePartition returns the leader and the replicas of a partition, as a client that knows the brokers sees them.
func DescribePartition(p *topics.Partition, brokers conn.Brokers) kmsg.MetadataResponseTopicPartition {
	d := kmsg.NewMetadataResponseTopicPartition()
	d.Partition, d.Leader, d.ErrorCode = p.Index, -1, errcode.LeaderNotAvailable
	d.Replicas, d.ISR, d.OfflineReplicas = []int32{}, []int32{}, []int32{}
	s := p.Stream.Load()
	if s == nil {
		return d
	}
	d.LeaderEpoch = int32(s.Epoch)
	if brokers.Leader(s) != nil {
		d.Leader, d.ErrorCode = int32(s.Leader), errcode.None
	}
	for _, m := range s.Members {
		d.Replicas = append(d.Replicas, int32(m.Node))
		if !brokers.Online(m.Node) {
			d.OfflineReplicas = append(d.OfflineReplicas, int32(m.Node))
		} else if m.InSync {
			d.ISR = append(d.ISR, int32(m.Node))
		}
	}
	if len(d.ISR) == 0 { // as in Kafka, the last in-sync replicas remain in the set
		for _, m := range s.Members {
			if m.InSync {
				d.ISR = append(d.ISR, int32(m.Node))
			}
		}
	}
	return d
}
