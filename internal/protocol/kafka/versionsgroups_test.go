package kafka

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// awaitCoordinator creates the coordinators of a type, and repeats a request until one of them has accepted it.
func (p *peer) awaitCoordinator(kind int8, try func() int16) {
	ask[*kmsg.FindCoordinatorResponse](p, &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: "g"}, 3)
	deadline := time.Now().Add(30 * time.Second)
	for code := try(); code != errcode.None; code = try() {
		if p.b.Idle(); time.Now().After(deadline) {
			p.t.Fatalf("the coordinator still answers with error %d", code)
		}
	}
}

func (p *peer) awaitGroups() {
	p.awaitCoordinator(0, func() int16 { return p.offsetIn(7, nil).ErrorCode })
}

// offsetsRequest asks for the offset of the group "g" in partition 0 of "t", in the form of every version.
func offsetsRequest() *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1,
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}}}}
}

// onlyOffset returns the partition of a response, with the group's error if there is one. Its Partition is -1 if the
// response has none.
func onlyOffset(a *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseTopicPartition {
	one, code := kmsg.OffsetFetchResponseTopicPartition{Partition: -1}, a.ErrorCode
	for _, t := range a.Topics {
		one = t.Partitions[0]
	}
	for _, g := range a.Groups {
		code = g.ErrorCode
		for _, t := range g.Topics {
			one = kmsg.OffsetFetchResponseTopicPartition(t.Partitions[0])
		}
	}
	one.ErrorCode = cmp.Or(code, one.ErrorCode)
	return one
}

func (p *peer) offsetIn(v int16, change func(*kmsg.OffsetFetchRequest)) kmsg.OffsetFetchResponseTopicPartition {
	q := offsetsRequest()
	if change != nil {
		change(q)
	}
	return onlyOffset(ask[*kmsg.OffsetFetchResponse](p, q, v))
}

// commitIn commits the offset 5 with the leader epoch 1 and a retention of 70 seconds.
func (p *peer) commitIn(v int16, member string, generation int32) int16 {
	q := &kmsg.OffsetCommitRequest{Group: "g", MemberID: member, Generation: generation, RetentionTimeMillis: 70_000,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5, LeaderEpoch: 1}}}}}
	return ask[*kmsg.OffsetCommitResponse](p, q, v).Topics[0].Partitions[0].ErrorCode
}

const joinSessionMs, joinRebalanceMs = 111_111, 222_222

func (p *peer) joinIn(v int16, member string, instance *string) *kmsg.JoinGroupResponse {
	q := &kmsg.JoinGroupRequest{Group: "g", MemberID: member, InstanceID: instance, ProtocolType: "consumer",
		SessionTimeoutMillis: joinSessionMs, RebalanceTimeoutMillis: joinRebalanceMs, Protocols: []kmsg.JoinGroupRequestProtocol{
			{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)}}}
	return ask[*kmsg.JoinGroupResponse](p, q, v)
}

// joinAndSync adds a member with the classic protocol, and returns its ID.
func (p *peer) joinAndSync(v int16, instance *string) string {
	a := p.joinIn(v, "", instance)
	if a.ErrorCode == errcode.MemberIDRequired {
		a = p.joinIn(v, a.MemberID, instance)
	}
	q := &kmsg.SyncGroupRequest{Group: "g", MemberID: a.MemberID, Generation: a.Generation}
	if code := cmp.Or(a.ErrorCode, ask[*kmsg.SyncGroupResponse](p, q, 3).ErrorCode); code != errcode.None {
		p.t.Fatalf("failed to join: error %d", code)
	}
	return a.MemberID
}

// withGroups makes each rule wait for the coordinator. If modern is set, "g" is a consumer group with the member "m".
func withGroups(modern bool, rules ...versionRule) (prepared []versionRule) {
	for _, r := range rules {
		prepared = append(prepared, versionRule{r.key, fmt.Sprint(r.name, " modern=", modern), r.want, func(p *peer, v int16) any {
			if p.awaitGroups(); modern {
				p.beat("m", 0, "t")
			}
			return r.run(p, v)
		}})
	}
	return prepared
}

func TestBothKindsOfGroupFollowTheRulesOfEveryVersion(t *testing.T) {
	leave := func(p *peer, v int16, member string) any {
		q := &kmsg.LeaveGroupRequest{Group: "g", MemberID: member, Members: []kmsg.LeaveGroupRequestMember{{MemberID: member}}}
		a := ask[*kmsg.LeaveGroupResponse](p, q, v)
		codes := results{a.ErrorCode}
		for _, m := range a.Members {
			codes = append(codes, m.ErrorCode)
		}
		return codes
	}
	rules := []versionRule{
		{kmsg.JoinGroup, "no member ID", since{0: errcode.None, 4: errcode.MemberIDRequired}, func(p *peer, v int16) any {
			return p.joinIn(v, "", nil).ErrorCode
		}},
		{kmsg.JoinGroup, "static member without member ID", since{5: errcode.None}, func(p *peer, v int16) any {
			return p.joinIn(v, "", new("instance")).ErrorCode
		}},
		{kmsg.JoinGroup, "stored session and rebalance timeouts", since{0: "[2 0]", 1: "[1 1]"}, func(p *peer, v int16) any {
			p.joinAndSync(v, nil)
			stored := p.fetchIn(12, topics.ConsumerOffsets, nil).RecordBatches
			return results{bytes.Count(stored, binary.BigEndian.AppendUint32(nil, joinSessionMs)),
				bytes.Count(stored, binary.BigEndian.AppendUint32(nil, joinRebalanceMs))}
		}},
		{kmsg.SyncGroup, "no protocol", since{0: errcode.None, 5: errcode.InconsistentGroupProtocol}, func(p *peer, v int16) any {
			a := p.joinIn(3, "", nil)
			return ask[*kmsg.SyncGroupResponse](p, &kmsg.SyncGroupRequest{Group: "g", MemberID: a.MemberID, Generation: a.Generation}, v).ErrorCode
		}},
		{kmsg.LeaveGroup, "member", since{0: results{errcode.None}, 3: results{errcode.None, errcode.None}}, func(p *peer, v int16) any {
			return leave(p, v, p.joinAndSync(3, nil))
		}},
		{kmsg.LeaveGroup, "unknown member", since{0: results{errcode.UnknownMemberID}, 3: results{errcode.None, errcode.UnknownMemberID}},
			func(p *peer, v int16) any {
				p.joinAndSync(3, nil)
				return leave(p, v, "unknown")
			}},
		{kmsg.DescribeGroups, "no classic group", since{0: results{errcode.None, "Dead"}, 6: results{errcode.GroupIDNotFound, "Dead"}},
			func(p *peer, v int16) any {
				g := ask[*kmsg.DescribeGroupsResponse](p, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, v).Groups[0]
				return results{g.ErrorCode, g.State}
			}},
	}
	checkVersionRules(t, append(withGroups(false, rules...), withGroups(true, rules...)...))
}

func TestGroupMembersFollowTheRulesOfEveryVersion(t *testing.T) {
	checkVersionRules(t, withGroups(false, []versionRule{
		{kmsg.JoinGroup, "static leader leads and skips the assignment", since{5: "[false false 0]", 9: "[true true 1]"}, func(p *peer, v int16) any {
			p.joinAndSync(v, new("instance"))
			a := p.joinIn(v, "", new("instance"))
			return results{a.LeaderID == a.MemberID, a.SkipAssignment, len(a.Members)}
		}},
		{kmsg.JoinGroup, "protocol of an error is null", since{0: false, 7: true}, func(p *peer, v int16) any {
			return p.joinIn(v, "unknown", nil).Protocol == nil
		}},
		{kmsg.ConsumerGroupHeartbeat, "no member ID", since{0: errcode.None, 1: errcode.InvalidRequest}, func(p *peer, v int16) any {
			q := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"t"},
				Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
			return ask[*kmsg.ConsumerGroupHeartbeatResponse](p, q, v).ErrorCode
		}},
		// Version 2 adds a field, so ask fails unless the response has the length of its version.
		{kmsg.ShareAcknowledge, "no session", since{1: errcode.ShareSessionNotFound}, func(p *peer, v int16) any {
			q := &kmsg.ShareAcknowledgeRequest{GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: 1}
			return ask[*kmsg.ShareAcknowledgeResponse](p, q, v).ErrorCode
		}},
	}...))
}

func TestCommittedOffsetsFollowTheRulesOfEveryVersion(t *testing.T) {
	checkVersionRules(t, append(withGroups(false, []versionRule{
		{kmsg.OffsetCommit, "missing group", since{0: errcode.IllegalGeneration, 9: errcode.GroupIDNotFound}, func(p *peer, v int16) any {
			return p.commitIn(v, "m", 1)
		}},
		{kmsg.OffsetCommit, "consumer protocol", since{0: errcode.UnsupportedVersion, 9: errcode.None}, func(p *peer, v int16) any {
			return p.commitIn(v, "m", p.beat("m", 0, "t").MemberEpoch)
		}},
		{kmsg.OffsetCommit, "own retention", since{2: true, 5: false}, func(p *peer, v int16) any {
			p.commitIn(v, "", -1)
			var batch kmsg.RecordBatch
			var r kmsg.Record
			var stored kmsg.OffsetCommitValue
			for batches := p.fetchIn(12, topics.ConsumerOffsets, nil).RecordBatches; len(batches) > 0; batches = batches[12+batch.Length:] {
				if err := batch.ReadFrom(batches); err != nil {
					return err
				}
			}
			if err := errors.Join(r.ReadFrom(batch.Records), stored.ReadFrom(r.Value)); err != nil {
				return err
			}
			return stored.ExpireTimestamp == stored.CommitTimestamp+70_000
		}},
		{kmsg.OffsetCommit, "leader epoch", since{0: -1, 6: 1}, func(p *peer, v int16) any {
			p.commitIn(v, "", -1)
			return p.offsetIn(7, nil).LeaderEpoch
		}},
		{kmsg.OffsetFetch, "offset and leader epoch", since{0: "[5 -1]", 5: "[5 1]"}, func(p *peer, v int16) any {
			p.commitIn(8, "", -1)
			a := p.offsetIn(v, nil)
			return results{a.Offset, a.LeaderEpoch}
		}},
		{kmsg.OffsetFetch, "all topics", since{2: 5}, func(p *peer, v int16) any {
			p.commitIn(8, "", -1)
			return p.offsetIn(v, func(q *kmsg.OffsetFetchRequest) { q.Topics, q.Groups[0].Topics = nil, nil }).Offset
		}},
		{kmsg.OffsetFetch, "no topics", since{0: -1}, func(p *peer, v int16) any {
			p.commitIn(8, "", -1)
			return p.offsetIn(v, func(q *kmsg.OffsetFetchRequest) { q.Topics, q.Groups[0].Topics = q.Topics[:0], q.Groups[0].Topics[:0] }).Partition
		}},
		{kmsg.OffsetFetch, "stale member epoch", since{0: errcode.None, 9: errcode.StaleMemberEpoch}, func(p *peer, v int16) any {
			epoch := p.beat("m", 0, "t").MemberEpoch
			return p.offsetIn(v, func(q *kmsg.OffsetFetchRequest) { q.Groups[0].MemberID, q.Groups[0].MemberEpoch = new("m"), epoch+1 }).ErrorCode
		}},
		{kmsg.OffsetFetch, "open transaction, without and with RequireStable", since{
			0: results{5, errcode.None, 5}, 7: results{5, errcode.UnstableOffsetCommit, -1}}, func(p *peer, v int16) any {
			p.commitIn(8, "", -1)
			p.sendOffsetIn(5, p.initProducer())
			stable := p.offsetIn(v, func(q *kmsg.OffsetFetchRequest) { q.RequireStable = true })
			return results{p.offsetIn(v, nil).Offset, stable.ErrorCode, stable.Offset}
		}},
	}...), versionRule{kmsg.OffsetFetch, "no coordinator", since{0: errcode.NotCoordinator}, func(p *peer, v int16) any {
		return p.offsetIn(v, nil).ErrorCode
	}}))
}
