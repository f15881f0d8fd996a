package migration

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/links"
)

// fenceOf returns the ACL that stops all writes to a topic on the source, except those of super users.
func fenceOf(topic string) binding {
	return binding{kmsg.ACLResourceTypeTopic, topic, kmsg.ACLResourcePatternTypeLiteral, allUsers, wildcard,
		kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeDeny}
}

// hasACL reports whether any of the source's ACLs applies to a topic. If none does, the link has access either as a super
// user, or through allow.everyone.if.no.acl.found. A fence would be useless in the first case. In the second, it would
// end everybody's access to the topic, including that of the link and of the brokers' replication.
func hasACL(all []binding, topic string) bool {
	return slices.ContainsFunc(all, func(b binding) bool { return b.resource == kmsg.ACLResourceTypeTopic && b.matches(topic) })
}

// fencedNames returns the names of the topics whose fence belongs to the link.
func fencedNames(topics []topicState) (names []string) {
	for _, t := range topics {
		if t.Fence {
			names = append(names, t.name)
		}
	}
	return names
}

// createFences returns when every broker knows the topics' fences.
func (s *source) createFences(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	q := kmsg.NewPtrCreateACLsRequest()
	for _, topic := range topics {
		q.Creations = append(q.Creations, fenceOf(topic).creation())
	}
	r, err := request[*kmsg.CreateACLsResponse](ctx, s, "create ACLs", q)
	if err != nil {
		return err
	}
	for _, result := range r.Results {
		if result.ErrorCode != 0 {
			return s.explain("create ACLs", kerr.ErrorForCode(result.ErrorCode))
		}
	}
	return retry(ctx, func() error { return s.checkFences(ctx, topics, true) })
}

// deleteFences returns when no broker enforces the topics' fences.
func (s *source) deleteFences(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	q := kmsg.NewPtrDeleteACLsRequest()
	for _, topic := range topics {
		b := fenceOf(topic)
		q.Filters = append(q.Filters, kmsg.DeleteACLsRequestFilter{ResourceType: b.resource, ResourceName: &b.name,
			ResourcePatternType: b.pattern, Principal: &b.principal, Host: &b.host, Operation: b.operation,
			PermissionType: b.permission})
	}
	r, err := request[*kmsg.DeleteACLsResponse](ctx, s, "delete ACLs", q)
	if err != nil {
		return err
	}
	for _, result := range r.Results {
		// A user who may not delete ACLs was not allowed to create them either.
		if result.ErrorCode != 0 && s.checkFences(ctx, topics, false) != nil {
			return s.explain("delete ACLs", kerr.ErrorForCode(result.ErrorCode))
		} else if result.ErrorCode != 0 {
			return nil
		}
	}
	return retry(ctx, func() error { return s.checkFences(ctx, topics, false) })
}

// checkFences asks each broker, because each applies a change of ACLs on its own.
func (s *source) checkFences(ctx context.Context, topics []string, want bool) error {
	m, err := s.metadata(ctx, []string{})
	if err != nil {
		return err
	}
	for _, broker := range m.Brokers {
		all, err := s.describeACLs(ctx, s.Broker(int(broker.NodeID)))
		if err != nil {
			return err
		}
		present := setOf(all)
		for _, topic := range topics {
			if present[fenceOf(topic)] != want {
				return links.Errorf(core.Unavailable, "broker %d of the source has not applied the change of the ACL for topic %q",
					broker.NodeID, topic)
			}
		}
	}
	return nil
}

// probeFences returns an error unless the source refuses the link's own writes to the topics. Redpanda stores and lists
// ACLs even if authorization is off. The probe names a partition that cannot exist, so it never stores a record.
func (s *source) probeFences(ctx context.Context, topics []string, now core.Stamp) error {
	if len(topics) == 0 {
		return nil
	}
	var batch record.Builder
	batch.Reset(0, 0, now)
	batch.Add(&core.Record{Stamp: -1})
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: math.MaxInt32, Records: batch.Finish()}}
	q := kmsg.NewPtrProduceRequest()
	for _, topic := range topics {
		q.Topics = append(q.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
	}
	r, err := request[*kmsg.ProduceResponse](ctx, s, "test the new ACLs", q)
	if err != nil {
		return err
	}
	for _, t := range r.Topics {
		if len(t.Partitions) == 0 || t.Partitions[0].ErrorCode != errcode.TopicAuthorizationFailed {
			return fmt.Errorf("the source still accepts writes to topic %q from user %q: either that is a super user, "+
				"or the source does not enforce ACLs", t.Topic, cmp.Or(s.config.User, "ANONYMOUS"))
		}
	}
	return nil
}

func setOf[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}

// watchMovedTopics raises an alarm for each topic that is written to on the source after its cutover.
func (r *runner) watchMovedTopics(ctx context.Context) error {
	topics := r.store.topicsOf(r.link.Name, moved)
	if len(topics) == 0 {
		return nil
	}
	var partitions []topicPartition
	for _, t := range topics {
		for i := range t.Ends {
			partitions = append(partitions, topicPartition{t.name, int32(i)})
		}
	}
	ends, _ := r.source.listOffsets(ctx, endOffset, partitions) // the operator may have deleted the topics
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range topics {
		for i, end := range t.Ends {
			if ends[topicPartition{t.name, int32(i)}] > end && r.report.alarms[t.name] == "" {
				r.report.alarms[t.name] = fmt.Sprintf("topic %q was written to on the source after its cutover; "+
					"the records from offset %d of partition %d exist only there", t.name, end, i)
			}
		}
	}
	return nil
}
