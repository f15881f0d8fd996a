package operator

import (
	"cmp"
	"context"
	"encoding/hex"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// The operations in errors.
const (
	opSet     = "set offsets for group"
	opRestore = "restore offsets for group"
	opDelete  = "delete group"
)

var errStandby = core.Fail("change group", core.NotWritable, "this cluster is not the primary; see trine link status")

func (m *Monitor) isStandby() bool { return m.cfg.Topics.Get(topics.ConsumerOffsets).ReadOnly() }

// ofShareGroup reports whether positions belong to a share group. Only those have a topic ID.
func ofShareGroup(positions []monitor.Progress) bool {
	return len(positions) > 0 && positions[0].TopicID != ""
}

// SetOffsets sets the offsets of a group that has no members.
func (m *Monitor) SetOffsets(ctx context.Context, name string, positions []monitor.Progress) error {
	if m.isStandby() {
		return errStandby
	}
	described, err := askAbout[*kmsg.ShareGroupDescribeResponse](ctx, m, "find group", name,
		group.Request{Request: &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}}})
	if err != nil {
		return err
	}
	switch code := described.Groups[0].ErrorCode; {
	case code == errcode.None || ofShareGroup(positions):
		return m.setStartOffsets(ctx, name, positions)
	case code != errcode.GroupIDNotFound: // the response to a commit without partitions could not report this error
		return groupError(opSet, name, code)
	}
	return m.commit(ctx, opSet, name, positions)
}

// RestoreOffsets sets the offsets of a group even if it has members. A negative offset deletes the committed one.
func (m *Monitor) RestoreOffsets(ctx context.Context, name string, positions []monitor.Progress) error {
	// Once this node knows the restored topics, it has also dropped the offsets of the topics that they replace.
	if err := front.AwaitDone(ctx, m.cfg.Node.Cluster().Sync); err != nil {
		return err
	}
	if ofShareGroup(positions) {
		// setStartOffsets also creates the group, so that it is listed, but it refuses a group with members.
		if positions[0].Topic != "" && m.setStartOffsets(ctx, name, positions) == nil {
			return nil
		}
		return m.restoreShareStates(ctx, name, positions)
	}
	var commits, obsolete []monitor.Progress
	for _, p := range positions {
		if *p.Offset < 0 {
			obsolete = append(obsolete, p)
		} else {
			commits = append(commits, p)
		}
	}
	if len(obsolete) > 0 && !m.deleteOffsets(ctx, name, obsolete) {
		commits = positions // clients treat the offset -1 as none
	}
	if len(commits) == 0 {
		return nil
	}
	return m.commit(ctx, opRestore, name, commits)
}

// commit commits offsets as a client outside the group. Only opRestore can do that while the group has members.
func (m *Monitor) commit(ctx context.Context, op, name string, positions []monitor.Progress) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, name, -1
	for i, p := range positions {
		if i == 0 || p.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: p.Topic})
		}
		partition := kmsg.NewOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset, partition.LeaderEpoch, partition.Metadata = int32(p.Partition), int64(*p.Offset), -1, &p.Metadata
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, partition)
	}
	resp, err := askAbout[*kmsg.OffsetCommitResponse](ctx, m, op, name, group.Request{Request: req, Restore: op == opRestore})
	if err != nil {
		return err
	}
	code := errcode.None
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return groupError(op, name, code)
}

// deleteOffsets reports whether it deleted the offsets. It cannot while members of the group subscribe to the topics.
func (m *Monitor) deleteOffsets(ctx context.Context, name string, positions []monitor.Progress) bool {
	req := &kmsg.OffsetDeleteRequest{Group: name}
	for _, p := range positions {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: p.Topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: int32(p.Partition)}}})
	}
	resp, err := askAbout[*kmsg.OffsetDeleteResponse](ctx, m, opRestore, name, group.Request{Request: req})
	if err != nil {
		return false
	}
	for _, t := range resp.Topics {
		if t.Partitions[0].ErrorCode != errcode.None {
			return false
		}
	}
	return resp.ErrorCode == errcode.None || resp.ErrorCode == errcode.GroupIDNotFound
}

// setStartOffsets sets the start offsets of a share group that has no members.
func (m *Monitor) setStartOffsets(ctx context.Context, name string, positions []monitor.Progress) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: name}
	for i, p := range positions {
		if i == 0 || p.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: int32(p.Partition), StartOffset: int64(*p.Offset)})
	}
	resp, err := askAbout[*kmsg.AlterShareGroupOffsetsResponse](ctx, m, opSet, name, group.Request{Request: req})
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return groupError(opSet, name, code)
}

// restoreShareStates writes the states of a share group without its coordinator. The topics need not exist yet.
func (m *Monitor) restoreShareStates(ctx context.Context, name string, positions []monitor.Progress) error {
	invalid := func(detail string) error {
		return &core.Error{Op: opRestore, Name: name, Kind: core.Invalid, Detail: detail}
	}
	change := group.States{Group: name}
	for _, p := range positions {
		id, err := hex.DecodeString(p.TopicID)
		if err != nil || len(id) != 16 || p.Offset == nil {
			return invalid("each partition requires an offset and a valid topic ID (got topic ID \"" + p.TopicID + "\")")
		}
		change.Parts = append(change.Parts, group.StatePart{Topic: [16]byte(id), Partition: int32(p.Partition), Start: *p.Offset})
	}
	codes, err := front.Await(ctx, func(done func([]int16, error)) {
		m.cfg.Shares.States.Apply(change, func(codes []int16) { done(codes, nil) })
	})
	if err != nil {
		return err
	}
	return groupError(opRestore, name, cmp.Or(codes...))
}

// DeleteGroup deletes a group that has no members.
func (m *Monitor) DeleteGroup(ctx context.Context, name string) error {
	if m.isStandby() {
		return errStandby
	}
	resp, err := askAbout[*kmsg.DeleteGroupsResponse](ctx, m, opDelete, name, group.Request{Request: &kmsg.DeleteGroupsRequest{Groups: []string{name}}})
	if err != nil {
		return err
	}
	return groupError(opDelete, name, resp.Groups[0].ErrorCode)
}
