package group

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/group/assign"
)

// joined formats each element of a list.
func joined[T any](list []T, separator string, format func(T) string) string {
	var texts []string
	for _, x := range list {
		texts = append(texts, format(x))
	}
	return strings.Join(texts, separator)
}

// showTopic is the inverse of eachTopic.
func showTopic(topic string, partitions []int32) string {
	return topic + joined(partitions, "", func(p int32) string { return fmt.Sprint(p) })
}

func showSet(s assign.Set) string {
	return cmp.Or(joined(s, "+", func(t assign.TopicPartitions) string { return showTopic(string(t.Topic[:1]), t.Partitions) }), "none")
}

func showNamed(a kmsg.Assignment) string {
	return cmp.Or(joined(a.TopicPartitions, "+", func(t kmsg.AssignmentTopicPartition) string { return showTopic(t.Topic, t.Partitions) }), "none")
}

// showAssignment decodes a classic member's assignment, if it is in the consumer protocol's format.
func showAssignment(b []byte) string {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil {
		return string(b)
	}
	text := cmp.Or(joined(a.Topics, "+", func(t kmsg.ConsumerMemberAssignmentTopic) string { return showTopic(t.Topic, t.Partitions) }), "none")
	if a.Version != 0 {
		text += fmt.Sprint(" v", a.Version)
	}
	return text
}

func showOutdated(all []Outdated) string {
	return joined(all, ", ", func(o Outdated) string {
		text := fmt.Sprintf("%s/%d=%d of history %d", o.Topic, o.Partition, *o.Offset, o.History)
		if o.HasEpoch {
			text += " with a leader epoch"
		}
		return text
	})
}

func showOffset(topic string, partition int32, offset int64, metadata *string, errorCode int16) string {
	if errorCode != 0 {
		return fmt.Sprintf("%s/%d %s", topic, partition, code(errorCode))
	}
	return fmt.Sprintf("%s/%d=%d %q", topic, partition, offset, *metadata)
}

// showHeartbeat omits the default interval, and the assignment if the response has none.
func showHeartbeat(epoch, intervalMs int32, assignment *assign.Set) string {
	text := fmt.Sprint("epoch ", epoch)
	if assignment != nil {
		text += " " + showSet(*assignment)
	}
	if epoch >= 0 && intervalMs != 5000 {
		text += fmt.Sprintf(" every %dms", intervalMs)
	}
	return text
}

// show summarizes a reply or a question of the coordinator.
func (s *story) show(what any) string {
	if r, ok := what.(kmsg.Response); ok {
		if field := reflect.ValueOf(r).Elem().FieldByName("ErrorCode"); field.IsValid() && field.Int() != 0 {
			return code(int16(field.Int()))
		}
		return cmp.Or(s.showClassic(r), showOffsets(r), s.showServerAssigned(r))
	}
	switch q := what.(type) {
	case assign.Set:
		return showSet(q)
	case Resolve:
		return "resolve " + strings.Join(q.Patterns, " ")
	case CheckRange:
		return "check " + joined(q, " ", func(o StoredOffset) string { return fmt.Sprintf("%s/%d=%d", o.Topic, o.Partition, o.Offset) })
	case Rewind:
		return "rewind " + showOutdated(q)
	case States:
		parts := joined(q.Parts, " ", func(p StatePart) string {
			return strings.TrimSuffix(fmt.Sprintf("%s%d@%d", p.Topic[:1], p.Partition, p.Start), "@-1")
		})
		return fmt.Sprintf("%s %s in epoch %d", map[bool]string{false: "initialize", true: "delete"}[q.Delete], parts, q.Epoch)
	}
	return "done"
}

func (s *story) showClassic(r kmsg.Response) string {
	switch r := r.(type) {
	case *kmsg.JoinGroupResponse:
		text := fmt.Sprintf("generation %d, %s, leader %s", r.Generation, *r.Protocol, cmp.Or(s.name(r.LeaderID), "none"))
		for _, m := range r.Members {
			var subscription kmsg.ConsumerMemberMetadata
			if subscription.ReadFrom(m.ProtocolMetadata) == nil {
				m.ProtocolMetadata = []byte(strings.Join(subscription.Topics, ","))
			}
			text += fmt.Sprintf(" %s=%s", s.name(m.MemberID), m.ProtocolMetadata)
		}
		if r.SkipAssignment {
			text += " (assigned already)"
		}
		return text
	case *kmsg.SyncGroupResponse:
		return fmt.Sprintf("assigned %q", showAssignment(r.MemberAssignment))
	case *kmsg.HeartbeatResponse:
		return "ok"
	case *kmsg.LeaveGroupResponse:
		return "ok" + joined(r.Members, "", func(m kmsg.LeaveGroupResponseMember) string { return ", " + code(m.ErrorCode) })
	case *kmsg.DescribeGroupsResponse:
		g := r.Groups[0]
		if g.ErrorCode != 0 {
			return g.State + ": " + code(g.ErrorCode)
		}
		return g.State + joined(g.Members, "", func(m kmsg.DescribeGroupsResponseGroupMember) string {
			return fmt.Sprintf(", %s=%q", s.name(m.MemberID), showAssignment(m.MemberAssignment))
		})
	case *kmsg.ListGroupsResponse:
		return joined(r.Groups, ", ", func(g kmsg.ListGroupsResponseGroup) string { return g.Group + " " + g.GroupState })
	case *kmsg.DeleteGroupsResponse:
		return joined(r.Groups, ", ", func(g kmsg.DeleteGroupsResponseGroup) string { return code(g.ErrorCode) })
	}
	return ""
}

func showOffsets(r kmsg.Response) string {
	var texts []string
	switch r := r.(type) {
	case *kmsg.OffsetCommitResponse:
		for _, p := range r.Topics[0].Partitions {
			texts = append(texts, code(p.ErrorCode))
		}
	case *kmsg.TxnOffsetCommitResponse:
		return code(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetFetchResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				texts = append(texts, showOffset(t.Topic, p.Partition, p.Offset, p.Metadata, p.ErrorCode))
			}
		}
		for _, g := range r.Groups {
			if g.ErrorCode != 0 {
				texts = append(texts, code(g.ErrorCode))
			}
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					texts = append(texts, showOffset(t.Topic, p.Partition, p.Offset, p.Metadata, p.ErrorCode))
				}
			}
		}
	case *kmsg.OffsetDeleteResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				texts = append(texts, fmt.Sprint(t.Topic, p.Partition, " ", code(p.ErrorCode)))
			}
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				texts = append(texts, fmt.Sprint(t.Topic, p.Partition, " ", code(p.ErrorCode)))
			}
		}
	case *kmsg.DeleteShareGroupOffsetsResponse:
		for _, t := range r.Topics {
			texts = append(texts, t.Topic+" "+code(t.ErrorCode))
		}
	}
	return strings.Join(texts, ", ")
}

// showServerAssigned describes a member as "a@2 t01>t0": its epoch, its assignment, and its target if that differs.
func (s *story) showServerAssigned(r kmsg.Response) string {
	var assignment *assign.Set
	switch r := r.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if r.Assignment != nil {
			assignment = new(assign.Set)
			for _, t := range r.Assignment.Topics {
				*assignment = append(*assignment, assign.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
			}
		}
		return showHeartbeat(r.MemberEpoch, r.HeartbeatIntervalMillis, assignment)
	case *kmsg.ShareGroupHeartbeatResponse:
		if r.Assignment != nil {
			assignment = new(assign.Set)
			for _, t := range r.Assignment.TopicPartitions {
				*assignment = append(*assignment, assign.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
			}
		}
		return showHeartbeat(r.MemberEpoch, r.HeartbeatIntervalMillis, assignment)
	case *kmsg.ConsumerGroupDescribeResponse:
		g := r.Groups[0]
		if g.ErrorCode != 0 {
			return code(g.ErrorCode) + ": " + *g.ErrorMessage
		}
		return fmt.Sprint(g.State, " in epoch ", g.Epoch) + joined(g.Members, "", func(m kmsg.ConsumerGroupDescribeResponseGroupMember) string {
			has := showNamed(m.Assignment)
			return strings.TrimSuffix(fmt.Sprintf(", %s@%d %s>%s", s.name(m.MemberID), m.MemberEpoch, has, showNamed(m.TargetAssignment)), ">"+has)
		})
	case *kmsg.ShareGroupDescribeResponse:
		g := r.Groups[0]
		if g.ErrorCode != 0 {
			return code(g.ErrorCode) + ": " + *g.ErrorMessage
		}
		return fmt.Sprint(g.GroupState, " in epoch ", g.GroupEpoch) + joined(g.Members, "", func(m kmsg.ShareGroupDescribeResponseGroupMember) string {
			return fmt.Sprintf(", %s@%d", m.MemberID, m.MemberEpoch)
		})
	}
	return ""
}

// details lists the fields of a response, except those that are zero and those that the front end sets.
func (s *story) details(what any) string {
	switch what := what.(type) {
	case string:
		return cmp.Or(s.name(what), `""`)
	case []byte:
		return fmt.Sprintf("%q", what)
	case [16]byte:
		return string(what[:1])
	}
	var texts []string
	switch v := reflect.ValueOf(what); v.Kind() {
	case reflect.Pointer:
		return s.details(v.Elem().Interface())
	case reflect.Slice:
		for i := range v.Len() {
			texts = append(texts, s.details(v.Index(i).Interface()))
		}
		return "[" + strings.Join(texts, " ") + "]"
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch {
			case value.IsZero() || field.Name == "Version" || field.Name == "AuthorizedOperations":
			case field.Name == "ErrorCode":
				texts = append(texts, code(int16(value.Int())))
			default:
				texts = append(texts, field.Name+":"+s.details(value.Interface()))
			}
		}
		return "{" + strings.Join(texts, " ") + "}"
	}
	return fmt.Sprint(what)
}
