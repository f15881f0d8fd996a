package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/service/monitor"
)

// RestoreOffsets sets the offsets of a group even if it has members. A negative offset deletes the committed one.
func (f *Front) RestoreOffsets(ctx context.Context, name string, at []monitor.Progress) error {
	// Once this node knows the restored topics, it has also dropped the offsets of the topics that they replace.
	if err := front.AwaitDone(ctx, f.core.Cluster().Sync); err != nil {
		return err
	}
	if len(at) > 0 && at[0].TopicID != "" {
		// alterShares also creates the group, so that it is listed, but it refuses a group with members.
		if at[0].Topic != "" && f.alterShares(ctx, name, at) == nil {
			return nil
		}
		return f.restoreShares(ctx, name, at)
	}
	var commits, obsolete []monitor.Progress
	for _, p := range at {
		if *p.Offset < 0 {
			obsolete = append(obsolete, p)
		} else {
			commits = append(commits, p)
		}
	}
	if len(obsolete) > 0 && !f.deleteOffsets(ctx, name, obsolete) {
		commits = at // clients treat the offset -1 as none
	}
	if len(commits) == 0 {
		return nil
	}
	return f.commitFor(ctx, "restore offsets for group", group.Request{Restore: true}, name, commits)
}

// deleteOffsets reports whether it deleted the offsets. It cannot while members of the group subscribe to the topics.
func (f *Front) deleteOffsets(ctx context.Context, name string, at []monitor.Progress) bool {
	co, code := f.coordinator(name)
	if code != errcode.None {
		return false
	}
	q := kmsg.NewPtrOffsetDeleteRequest()
	q.Group = name
	for _, p := range at {
		q.Topics = append(q.Topics, kmsg.OffsetDeleteRequestTopic{Topic: p.Topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: int32(p.Partition)}}})
	}
	a, err := askWait[*kmsg.OffsetDeleteResponse](ctx, co, name, group.Request{Request: q})
	if err != nil {
		return false
	}
	for _, t := range a.Topics {
		if t.Partitions[0].ErrorCode != errcode.None {
			return false
		}
	}
	return a.ErrorCode == errcode.None || a.ErrorCode == errcode.GroupIDNotFound
}

// awaitsRestore reports whether a request would tell a group where to start before a restore has set its offsets.
func (f *Front) awaitsRestore(name string, q kmsg.Request) bool {
	switch q.(type) {
	case *kmsg.OffsetFetchRequest, *kmsg.ShareGroupHeartbeatRequest:
		return front.OffsetsPending(f.core.Cluster(), string(interop.Name), name)
	}
	return false
}

// knowsTopics reports whether this node knows every topic that q names. If not, its metadata may lack a restore
// that the client has already seen on another node.
func (f *Front) knowsTopics(q *kmsg.OffsetFetchRequest) bool {
	for i := range q.Topics {
		if f.topics.get(q.Topics[i].Topic) == nil {
			return false
		}
	}
	for i := range q.Groups {
		for _, t := range q.Groups[i].Topics {
			if f.topics.get(t.Topic) == nil && f.topics.getID(t.TopicID) == nil {
				return false
			}
		}
	}
	return true
}
