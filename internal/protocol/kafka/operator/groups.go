package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/shares"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// Groups returns the groups that this node coordinates, or would coordinate if the cluster were not a standby.
func (m *Monitor) Groups(ctx context.Context) ([]monitor.Group, error) {
	copied, err := m.storedGroups(ctx, func(s *core.Stream) bool { return s.Role != core.RoleOwn && s.Leader == m.cfg.Node.ID() })
	if err != nil {
		return nil, err
	}
	all := append([]monitor.Group{}, copied...)
	for _, coordinator := range m.cfg.Groups.Coordinators() {
		listed, err := ask[*kmsg.ListGroupsResponse](ctx, coordinator, "", group.Request{Request: kmsg.NewPtrListGroupsRequest()})
		if err != nil {
			return nil, err
		}
		names := map[string][]string{} // by type; a coordinator that is loading lists none
		for _, g := range listed.Groups {
			names[g.GroupType] = append(names[g.GroupType], g.Group)
		}
		shareGroups, err := m.shareGroups(ctx, coordinator, names["share"])
		if err != nil {
			return nil, err
		}
		others, err := m.consumerGroups(ctx, coordinator, names["classic"], names["consumer"])
		if err != nil {
			return nil, err
		}
		all = append(append(all, shareGroups...), others...)
	}
	return all, nil
}

// description is a group of any type, as its coordinator has described it.
type description struct {
	name, kind string
	state      string // empty if the group was deleted in the meantime
	members    []member
}

type member struct {
	id, client, host string
	assigned         []topics.PartitionKey
}

func (m *member) assign(topic string, indexes []int32) {
	for _, index := range indexes {
		m.assigned = append(m.assigned, topics.PartitionKey{Topic: topic, Index: index})
	}
}

// commonStates combines the states that mean the same to an operator.
var commonStates = map[string]string{"PreparingRebalance": "rebalancing", "CompletingRebalance": "rebalancing",
	"Assigning": "rebalancing", "Reconciling": "rebalancing"}

// group converts the description, without the partitions.
func (d *description) group() monitor.Group {
	g := monitor.Group{Protocol: interop.Name, Name: d.name, Type: d.kind, State: cmp.Or(commonStates[d.state], strings.ToLower(d.state)),
		MemberCount: len(d.members), Topics: []string{}}
	for _, m := range d.members {
		g.Members = append(g.Members, monitor.Member{ID: m.id, Client: m.client, Host: strings.TrimPrefix(m.host, "/"), Partitions: len(m.assigned)})
	}
	return g
}

// consumerGroups returns the groups that commit offsets: the classic ones, and those of KIP-848.
func (m *Monitor) consumerGroups(ctx context.Context, coordinator *host.Leader, classic, modern []string) (all []monitor.Group, err error) {
	if len(classic)+len(modern) == 0 {
		return nil, nil
	}
	classicResp, err := ask[*kmsg.DescribeGroupsResponse](ctx, coordinator, "", group.Request{Request: &kmsg.DescribeGroupsRequest{Groups: classic}})
	if err != nil {
		return nil, err
	}
	modernResp, err := ask[*kmsg.ConsumerGroupDescribeResponse](ctx, coordinator, "",
		group.Request{Request: &kmsg.ConsumerGroupDescribeRequest{Groups: modern}})
	if err != nil {
		return nil, err
	}
	fetch := &kmsg.OffsetFetchRequest{Version: 8}
	for _, name := range slices.Concat(classic, modern) {
		fetch.Groups = append(fetch.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1})
	}
	var outdated []group.Outdated
	offsets, err := ask[*kmsg.OffsetFetchResponse](ctx, coordinator, "", group.Request{Request: fetch, Outdated: &outdated})
	if err != nil {
		return nil, err
	}
	err = front.AwaitDone(ctx, func(done func(error)) { m.cfg.Groups.CorrectOffsets(outdated, func() { done(nil) }) })
	if err != nil {
		return nil, err
	}
	for i, d := range append(classicDescriptions(classicResp), modernDescriptions(modernResp)...) {
		if d.state != "" && i < len(offsets.Groups) {
			all = append(all, m.withOffsets(&d, offsets.Groups[i].Topics))
		}
	}
	return all, nil
}

func classicDescriptions(resp *kmsg.DescribeGroupsResponse) (all []description) {
	for _, g := range resp.Groups {
		d := description{name: g.Group, kind: "classic"}
		if g.ErrorCode == errcode.None && g.State != group.Dead.String() {
			d.state = g.State
		}
		for _, described := range g.Members {
			m := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
			var assignment kmsg.ConsumerMemberAssignment
			if g.ProtocolType == "consumer" && assignment.ReadFrom(described.MemberAssignment) == nil {
				for _, t := range assignment.Topics {
					m.assign(t.Topic, t.Partitions)
				}
			}
			d.members = append(d.members, m)
		}
		all = append(all, d)
	}
	return all
}

func modernDescriptions(resp *kmsg.ConsumerGroupDescribeResponse) (all []description) {
	for _, g := range resp.Groups {
		d := description{name: g.Group, kind: "consumer"}
		if g.ErrorCode == errcode.None {
			d.state = g.State
		}
		for _, described := range g.Members {
			m := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
			for _, t := range described.Assignment.TopicPartitions {
				m.assign(t.Topic, t.Partitions)
			}
			d.members = append(d.members, m)
		}
		all = append(all, d)
	}
	return all
}

// withOffsets returns a group with the partitions that have a committed offset or a member.
func (m *Monitor) withOffsets(d *description, committed []kmsg.OffsetFetchResponseGroupTopic) monitor.Group {
	g, positions := d.group(), map[topics.PartitionKey]int{}
	entry := func(key topics.PartitionKey) *monitor.Progress {
		if _, listed := positions[key]; !listed {
			positions[key] = len(g.Partitions)
			g.Partitions = append(g.Partitions, m.progress(key.Topic, key.Index))
		}
		return &g.Partitions[positions[key]]
	}
	for _, t := range committed {
		for _, p := range t.Partitions {
			e := entry(topics.PartitionKey{Topic: t.Topic, Index: p.Partition})
			if e.Offset = new(core.Offset(p.Offset)); p.Metadata != nil {
				e.Metadata = *p.Metadata
			}
		}
	}
	for _, owner := range d.members {
		for _, key := range owner.assigned {
			entry(key).Member = owner.id
		}
	}
	return g
}

// shareGroups returns share groups with their start offsets.
func (m *Monitor) shareGroups(ctx context.Context, coordinator *host.Leader, names []string) (all []monitor.Group, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	resp, err := ask[*kmsg.ShareGroupDescribeResponse](ctx, coordinator, "", group.Request{Request: &kmsg.ShareGroupDescribeRequest{GroupIDs: names}})
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if g.ErrorCode != errcode.None {
			continue
		}
		positions, err := front.Await(ctx, func(done func([]shares.Position, error)) {
			m.cfg.Shares.Positions(coordinator, g.GroupID, func(found []shares.Position, _ int16) { done(found, nil) })
		})
		if err != nil {
			return nil, err
		}
		d := description{name: g.GroupID, kind: monitor.ShareGroup, state: g.GroupState}
		for _, described := range g.Members {
			one := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
			for _, t := range described.Assignment.TopicPartitions {
				one.assign(t.Topic, t.Partitions)
			}
			d.members = append(d.members, one)
		}
		all = append(all, m.withPositions(&d, positions))
	}
	return all, nil
}

// withPositions returns a share group with the partitions that it reads.
func (m *Monitor) withPositions(d *description, positions []shares.Position) monitor.Group {
	g, readers := d.group(), map[topics.PartitionKey][]string{}
	g.ReadCommitted = m.cfg.Shares.GroupSettings(d.name).Stable
	for _, reader := range d.members {
		for _, key := range reader.assigned {
			readers[key] = append(readers[key], reader.id)
		}
	}
	for _, position := range positions {
		p := m.progress(position.Topic, position.Index)
		if p.Settled = max(0, position.Settled); position.Start >= 0 {
			p.Offset = &position.Start
		}
		if ids := readers[position.PartitionKey]; len(ids) == 1 {
			p.Member = ids[0]
		} else if len(ids) > 1 {
			p.Member = fmt.Sprintf("%d members", len(ids))
		}
		g.Partitions = append(g.Partitions, p)
	}
	return g
}
