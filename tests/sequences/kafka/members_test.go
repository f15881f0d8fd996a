//go:build full

package kafka

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// never is a timeout, in milliseconds, that does not expire during a script.
const never = 1_800_000

// member is a consumer of either protocol that sends one request at a time.
type member struct {
	name, id             string // the name is also the client ID and the instance ID
	instance, assignor   *string
	classic, cooperative bool
	topics               []string
	subscriptions        int // is sent as user data, so that every subscription causes a rebalance

	generation int32 // or the member epoch
	owned      assignment
	topicIDs   map[string][16]byte // of owned, in the consumer protocol
	failure    string              // an error that has stopped the member
	events     []string            // its results in the current command

	mustJoin, mustSync bool
	plan               []kmsg.SyncGroupRequestGroupAssignment // if it leads
	pending            chan kmsg.Response                     // of a JoinGroup or SyncGroup; nil means a retriable error
	waitsIn            string                                 // the group's state in which that response is not due
	conn               *conn
}

// assignment lists partitions by the names of their topics.
type assignment map[string][]int32

func (s *session) showAssignment(a assignment) string {
	var names []string
	for topic, partitions := range a {
		for _, p := range partitions {
			names = append(names, fmt.Sprint(strings.TrimPrefix(topic, s.prefix), p))
		}
	}
	if s.countsOnly {
		return fmt.Sprint(len(names))
	}
	slices.Sort(names)
	return "{" + strings.Join(names, ",") + "}"
}

func parseAssignment(encoded []byte) assignment {
	var decoded kmsg.ConsumerMemberAssignment
	if len(encoded) > 0 {
		must(0, decoded.ReadFrom(encoded))
	}
	a := assignment{}
	for _, t := range decoded.Topics {
		a[t.Topic] = slices.Sorted(slices.Values(t.Partitions))
	}
	return a
}

func (m *member) logf(format string, args ...any) {
	m.events = append(m.events, m.name+" "+fmt.Sprintf(format, args...))
}

// step sends the member's next request, unless it waits for a response.
func (s *session) step(m *member, loseResponse bool) {
	switch group := s.group().group; {
	case m.pending != nil || m.failure != "":
	case !m.classic:
		s.consumerHeartbeat(m, loseResponse)
	case m.mustJoin:
		s.join(m)
	case m.mustSync:
		m.waitsIn = "CompletingRebalance"
		if m.plan != nil {
			m.waitsIn = "no state"
		}
		s.sendAsync(m, 5, &kmsg.SyncGroupRequest{Group: group, Generation: m.generation, MemberID: m.id, InstanceID: m.instance,
			ProtocolType: new("consumer"), Protocol: new("range"), GroupAssignment: m.plan})
	default:
		request := &kmsg.HeartbeatRequest{Group: group, Generation: m.generation, MemberID: m.id, InstanceID: m.instance}
		m.handle("heartbeat", callAs[*kmsg.HeartbeatResponse](s.client, m.name, s.group(), 4, request).ErrorCode)
	}
}

// handle reacts to an error as clients do, and reports whether there was none.
func (m *member) handle(request string, code int16) bool {
	switch kerr.ErrorForCode(code) {
	case nil:
		return true
	case kerr.RebalanceInProgress:
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedMemberEpoch:
		m.generation, m.owned = 0, nil
		if m.classic && code == kerr.UnknownMemberID.Code {
			m.id = ""
		}
	default:
		m.failure, m.owned = codeName(code), nil
	}
	m.mustJoin = true
	m.logf("%s %s", request, codeName(code))
	return false
}

func (s *session) consumerHeartbeat(m *member, loseResponse bool) {
	request := &kmsg.ConsumerGroupHeartbeatRequest{Group: s.group().group, MemberID: m.id, MemberEpoch: m.generation, InstanceID: m.instance,
		RebalanceTimeoutMillis: -1, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	if m.mustJoin { // after an error, clients send all fields
		request.RebalanceTimeoutMillis, request.SubscribedTopicNames, request.ServerAssignor = never, m.topics, m.assignor
	}
	for name, partitions := range m.owned {
		request.Topics = append(request.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topicIDs[name], Partitions: partitions})
	}
	response := callAs[*kmsg.ConsumerGroupHeartbeatResponse](s.client, m.name, s.group(), 1, request)
	if m.mustJoin = loseResponse; loseResponse || !m.handle("heartbeat", response.ErrorCode) {
		return
	}
	m.generation = response.MemberEpoch
	if response.Assignment != nil {
		m.owned, m.topicIDs = assignment{}, map[string][16]byte{}
		for _, t := range response.Assignment.Topics {
			name := s.topicName(t.TopicID)
			m.owned[name], m.topicIDs[name] = slices.Sorted(slices.Values(t.Partitions)), t.TopicID
		}
	}
	m.logf("heartbeat epoch=%d owns=%s", m.generation, s.showAssignment(m.owned))
}

func (s *session) join(m *member) {
	if !m.cooperative {
		m.owned = nil
	}
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: m.topics, UserData: []byte{byte(m.subscriptions)}}
	for _, name := range slices.Sorted(maps.Keys(m.owned)) {
		subscription.OwnedPartitions = append(subscription.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: name, Partitions: m.owned[name]})
	}
	request := &kmsg.JoinGroupRequest{Group: s.group().group, SessionTimeoutMillis: never, RebalanceTimeoutMillis: never, MemberID: m.id,
		InstanceID: m.instance, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}}
	if m.id == "" && m.instance == nil {
		response := callAs[*kmsg.JoinGroupResponse](s.client, m.name, s.group(), 9, request)
		if response.ErrorCode != kerr.MemberIDRequired.Code {
			s.joined(m, response)
			return
		}
		// The range assignor sorts members by ID. Only Kafka's consumer groups issue IDs without the client ID, and they accept any.
		m.id = m.name + "-" + strings.TrimPrefix(response.MemberID, m.name+"-")
		request.MemberID = m.id
	}
	m.waitsIn = "PreparingRebalance"
	s.sendAsync(m, 9, request)
}

// sendAsync sends a request whose response can depend on other members.
func (s *session) sendAsync(m *member, version int16, request kmsg.Request) {
	s.describeGroup() // waits for the coordinator
	m.conn = must(s.connect(m.name, s.group()))
	await, pending := m.conn.send(version, request), make(chan kmsg.Response, 1)
	m.pending = pending
	go func() {
		response, err := await()
		if err != nil || retriableError(reflect.ValueOf(response)) != nil {
			response = nil
		}
		pending <- response
	}()
}

// receive processes the member's pending response, and reports whether it arrived in time.
func (s *session) receive(m *member, wait time.Duration) bool {
	var response kmsg.Response
	select {
	case response = <-m.pending:
	case <-time.After(wait):
		return false
	}
	m.pending = nil
	switch r := response.(type) {
	case nil:
		s.forget(s.group(), m.conn)
		s.step(m, false)
		return false
	case *kmsg.JoinGroupResponse:
		s.joined(m, r)
	case *kmsg.SyncGroupResponse:
		if m.handle("sync", r.ErrorCode) {
			assigned := parseAssignment(r.MemberAssignment)
			for name, partitions := range m.owned { // a cooperative member joins again after it has revoked partitions
				m.mustJoin = m.mustJoin || slices.ContainsFunc(partitions, func(p int32) bool { return !slices.Contains(assigned[name], p) })
			}
			m.owned, m.mustSync = assigned, false
			m.logf("sync owns=%s", s.showAssignment(m.owned))
		}
	}
	return true
}

func (s *session) joined(m *member, r *kmsg.JoinGroupResponse) {
	if !m.handle("join", r.ErrorCode) {
		return
	}
	m.id, m.generation, m.mustJoin, m.mustSync, m.plan = r.MemberID, r.Generation, false, true, nil
	if r.LeaderID != m.id {
		m.logf("join generation=%d", m.generation)
		return
	}
	m.logf("join generation=%d leader members=%d skip=%t", m.generation, len(r.Members), r.SkipAssignment)
	if !r.SkipAssignment {
		m.plan = s.assign(r.Members)
	}
}

// assign distributes the partitions of each topic among its subscribers in turn.
func (s *session) assign(members []kmsg.JoinGroupResponseMember) (plan []kmsg.SyncGroupRequestGroupAssignment) {
	name := func(m kmsg.JoinGroupResponseMember) string { return *cmp.Or(m.InstanceID, &m.MemberID) }
	slices.SortFunc(members, func(a, b kmsg.JoinGroupResponseMember) int { return strings.Compare(name(a), name(b)) })
	subscribers := map[string][]string{}
	for _, m := range members {
		var subscription kmsg.ConsumerMemberMetadata
		must(0, subscription.ReadFrom(m.ProtocolMetadata))
		for _, name := range subscription.Topics {
			subscribers[name] = append(subscribers[name], m.MemberID)
		}
	}
	for _, m := range members {
		var given kmsg.ConsumerMemberAssignment
		for name, t := range s.topics {
			share, ids := kmsg.ConsumerMemberAssignmentTopic{Topic: s.prefix + name}, subscribers[s.prefix+name]
			for p := slices.Index(ids, m.MemberID); p >= 0 && p < int(t.partitions); p += len(ids) {
				share.Partitions = append(share.Partitions, int32(p))
			}
			if len(share.Partitions) > 0 {
				given.Topics = append(given.Topics, share)
			}
		}
		plan = append(plan, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: given.AppendTo(nil)})
	}
	return plan
}
