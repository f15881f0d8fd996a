package shares

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// exchange is a ShareFetch or ShareAcknowledge request in progress, and its response. The connection's lock guards it.
type exchange struct {
	*conn.Request
	service       *Service
	group, member string
	epoch         int32 // of the session

	// The response; codec.go encodes it.
	throttleMs int32
	code       int16
	message    string
	lockMs     int32 // how long an acquisition lasts
	results    []result
}

// result is the part of a response for one partition.
type result struct {
	sharegroup.Got             // the acquired records, or the error code
	ackCode        int16       // for the acknowledgments in a ShareFetch
	leader         core.NodeID // set if another node leads the partition
	leaderEpoch    core.Epoch
}

const (
	memberIDMax     = 36
	invalidMemberID = "Invalid member id in the request."
)

func validMemberID(id string) bool { return id != "" && len(id) <= memberIDMax }

// newExchange returns nil after it has refused a request with an invalid member ID.
func (s *Service) newExchange(r *conn.Request, group, member *string, epoch int32) *exchange {
	x := &exchange{Request: r, service: s, epoch: epoch}
	if member == nil || !validMemberID(*member) {
		x.fail(errcode.InvalidRequest, invalidMemberID)
		return nil
	}
	if x.member = *member; group != nil {
		x.group = *group
	}
	x.lockMs = s.leader.LockMs(x.group)
	return x
}

// fail replies with an error for the whole request.
func (x *exchange) fail(code int16, message string) {
	x.code, x.message, x.lockMs, x.results = code, message, 0, nil
	x.Failed = true
	x.Reply(x)
}

// reply groups the results by topic, closes the session if the request asks for that, and sends the response.
func (x *exchange) reply() {
	first := map[[16]byte]int{}
	for i := range x.results {
		if _, seen := first[x.results[i].Topic]; !seen {
			first[x.results[i].Topic] = i
		}
	}
	slices.SortStableFunc(x.results, func(a, b result) int { return first[a.Topic] - first[b.Topic] })
	if x.epoch < 0 {
		x.service.leader.End(x.group, x.member)
	}
	x.Reply(x)
}

// addResult adds a partition to the response, with its leader if the client has asked the wrong node.
func (x *exchange) addResult(got sharegroup.Got) {
	r := result{Got: got}
	if got.Code == errcode.NotLeaderForPartition {
		r.leader, r.leaderEpoch = topics.LeaderHint(x.service.Node.ID(), nil, x.service.stream(got.Place))
	}
	x.results = append(x.results, r)
}

// readableStream returns the stream of a partition that the member may read and that this node leads, or an error code.
func (x *exchange) readableStream(p sharegroup.Place) (*core.Stream, int16) {
	t := x.service.Topics.GetByID(p.Topic)
	switch stream := t.Stream(p.Index); {
	case t == nil:
		return nil, errcode.UnknownTopicID
	case x.Client().DeniedTopic(auth.Read, t.Name):
		return nil, errcode.TopicAuthorizationFailed
	case t.Partition(p.Index) == nil:
		return nil, errcode.UnknownTopicOrPartition
	case stream == nil || stream.Leader != x.service.Node.ID():
		return nil, errcode.NotLeaderForPartition
	default:
		return stream, errcode.None
	}
}

// Refusal returns the first topic that the member may not read, for the event log.
func (x *exchange) Refusal() report.Refusal {
	for i := range x.results {
		r := &x.results[i]
		if r.Code != errcode.TopicAuthorizationFailed && r.ackCode != errcode.TopicAuthorizationFailed {
			continue
		}
		if t := x.service.Topics.GetByID(r.Topic); t != nil {
			return report.TopicDenied(auth.Read, t.Name)
		}
	}
	return report.Refusal{}
}

// stream returns a partition's stream, or nil.
func (s *Service) stream(p sharegroup.Place) *core.Stream {
	return s.Topics.GetByID(p.Topic).Stream(p.Index)
}

// knowsAll reports whether this node knows all partitions of a request.
func (s *Service) knowsAll(partitions []sharegroup.Place, acks []partitionAcks) bool {
	unknown := func(p sharegroup.Place) bool { return s.Topics.GetByID(p.Topic).Partition(p.Index) == nil }
	return !slices.ContainsFunc(partitions, unknown) && !slices.ContainsFunc(acks, func(a partitionAcks) bool { return unknown(a.Place) })
}
