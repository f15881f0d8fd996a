package kafka

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/monitor"
)

// surveyShares returns share groups as operators see them: with the offsets from which on they read.
func (f *Front) surveyShares(ctx context.Context, co *host.Leader, names []string) ([]monitor.Group, error) {
	all := []monitor.Group{}
	if len(names) == 0 {
		return all, nil
	}
	q := kmsg.NewPtrShareGroupDescribeRequest()
	q.GroupIDs = names
	told, err := askWait[*kmsg.ShareGroupDescribeResponse](ctx, co, "", group.Request{Request: q})
	if err != nil {
		return nil, err
	}
	for i := range told.Groups {
		d := &told.Groups[i]
		if d.ErrorCode != errcode.None {
			continue
		}
		read, err := f.readBy(ctx, co, d.GroupID)
		if err != nil {
			return nil, err
		}
		all = append(all, f.surveyShare(d, read))
	}
	return all, nil
}

// readBy returns how far a share group is in what it reads.
func (f *Front) readBy(ctx context.Context, co *host.Leader, name string) ([]shareOffset, error) {
	return front.Await(ctx, func(done func([]shareOffset, error)) {
		f.readsOf(co, name, func(found []shareOffset, _ int16) { done(found, nil) })
	})
}

func (f *Front) surveyShare(d *kmsg.ShareGroupDescribeResponseGroup, read []shareOffset) monitor.Group {
	g := monitor.Group{Protocol: interop.Name, Name: d.GroupID, State: strings.ToLower(d.GroupState), MemberCount: len(d.Members),
		Type: monitor.ShareGroup, ReadCommitted: f.shareGroup(d.GroupID).Stable, Topics: []string{}}
	members := map[partitionName][]string{}
	for i := range d.Members {
		m := &d.Members[i]
		one := monitor.Member{ID: m.MemberID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		for _, t := range m.Assignment.TopicPartitions {
			one.Partitions += len(t.Partitions)
			for _, p := range t.Partitions {
				members[partitionName{t.Topic, p}] = append(members[partitionName{t.Topic, p}], m.MemberID)
			}
		}
		g.Members = append(g.Members, one)
	}
	for _, at := range read {
		p := monitor.Progress{Topic: at.name, Partition: int(at.partition), Stream: f.streamID(at.name, at.partition),
			Settled: max(0, at.complete)}
		if at.start >= 0 {
			start := at.start
			p.Offset = &start
		}
		switch who := members[partitionName{at.name, at.partition}]; len(who) {
		case 0:
		case 1:
			p.Member = who[0]
		default:
			p.Member = fmt.Sprintf("%d members", len(who))
		}
		g.Partitions = append(g.Partitions, p)
	}
	return g
}

// InFlight returns the unacknowledged records of share groups in the partitions that this node leads.
func (f *Front) InFlight() (all []monitor.InFlight) {
	f.shares.EachAcquired(func(group string, stream core.StreamID, records int64) {
		all = append(all, monitor.InFlight{Group: group, Stream: stream, Records: records})
	})
	return all
}

// isShareGroup reports whether a group that this node coordinates is a share group.
func (f *Front) isShareGroup(ctx context.Context, name string) (bool, error) {
	co, code := f.coordinator(name)
	if code != errcode.None {
		return false, refusedBy("find group", name, code)
	}
	q := kmsg.NewPtrShareGroupDescribeRequest()
	q.GroupIDs = []string{name}
	a, err := askWait[*kmsg.ShareGroupDescribeResponse](ctx, co, name, group.Request{Request: q})
	return err == nil && a.Groups[0].ErrorCode == errcode.None, err
}

// alterShares sets where a share group reads on that has no members.
func (f *Front) alterShares(ctx context.Context, name string, at []monitor.Progress) error {
	const op = "set offsets for group"
	co, code := f.coordinator(name)
	if code != errcode.None {
		return refusedBy(op, name, code)
	}
	q := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	q.GroupID = name
	for _, p := range at {
		if n := len(q.Topics); n == 0 || q.Topics[n-1].Topic != p.Topic {
			q.Topics = append(q.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &q.Topics[len(q.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: int32(p.Partition),
			StartOffset: int64(*p.Offset)})
	}
	a, err := askWait[*kmsg.AlterShareGroupOffsetsResponse](ctx, co, name, group.Request{Request: q})
	if err != nil {
		return err
	}
	if a.ErrorCode != errcode.None {
		return refusedBy(op, name, a.ErrorCode)
	}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != errcode.None {
				return refusedBy(op, name, p.ErrorCode)
			}
		}
	}
	return nil
}

// restoreShares makes the states of a share group for topics that are about to be there.
func (f *Front) restoreShares(ctx context.Context, name string, at []monitor.Progress) error {
	const op = "restore offsets for group"
	if !settings.Serves(kmsg.ShareFetch, f.core.Cluster().Version()) {
		return &core.Error{Op: op, Name: name, Kind: core.Invalid, Detail: "share groups require a newer cluster version; see `trine cluster raise`"}
	}
	q := group.States{Group: name}
	for _, p := range at {
		id, err := hex.DecodeString(p.TopicID)
		if err != nil || len(id) != 16 || p.Offset == nil {
			return &core.Error{Op: op, Name: name, Kind: core.Invalid,
				Detail: "each partition requires an offset and a valid topic ID (got topic ID \"" + p.TopicID + "\")"}
		}
		q.Parts = append(q.Parts, group.StatePart{Topic: [16]byte(id), Partition: int32(p.Partition), Start: *p.Offset})
	}
	codes, err := front.Await(ctx, func(done func([]int16, error)) {
		f.shareStates(q, func(codes []int16) { done(codes, nil) })
	})
	if err != nil {
		return err
	}
	return refusedBy(op, name, cmp.Or(codes...))
}
