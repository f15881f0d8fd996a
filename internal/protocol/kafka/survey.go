package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/service/monitor"
)

// The methods of this file make Front a survey.Keeper: what operators see of groups, and change.

// Protocol names it.
func (f *Front) Protocol() sharing.Protocol { return interop.Name }

// Tell tells operators of the client.
func (c *Conn) Tell(one *socket.Client) {
	one.Name, one.User, one.Software, one.Group = c.client, c.session.Who.User, c.software, c.group
	one.OAuth, one.AuthBackend = c.session.Who.Token != nil, c.session.Who.Authority()
	one.Paused = one.Paused || c.muted != 0
}

// Clients are told by their sockets.
func (f *Front) Clients(context.Context) ([]monitor.Client, error) { return nil, nil }

// Groups returns the groups that this node coordinates, or would coordinate if the cluster were not a standby.
func (f *Front) Groups(ctx context.Context) ([]monitor.Group, error) {
	copied, err := f.storedGroups(ctx, func(s *core.Stream) bool { return s.Role != core.RoleOwn && s.Leader == f.self() })
	if err != nil {
		return nil, err
	}
	all := append([]monitor.Group{}, copied...)
	for _, co := range f.groups.All() {
		gs, err := f.groupsOf(ctx, co)
		if err != nil {
			return nil, err
		}
		all = append(all, gs...)
	}
	return all, nil
}

// askWait asks a coordinator and waits for its answer.
func askWait[R kmsg.Response](ctx context.Context, co *host.Leader, name string, q group.Request) (R, error) {
	return front.Await(ctx, func(done func(R, error)) {
		askCoordinator(co, name, q, func(a kmsg.Response) { done(a.(R), nil) })
	})
}

// groupsOf gives the groups of one partition of the offsets topic; none while they are being loaded.
func (f *Front) groupsOf(ctx context.Context, co *host.Leader) ([]monitor.Group, error) {
	list := kmsg.NewPtrListGroupsRequest()
	listed, err := askWait[*kmsg.ListGroupsResponse](ctx, co, "", group.Request{Request: list})
	if err != nil || len(listed.Groups) == 0 {
		return nil, err
	}
	classic, consumers, fetch := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrConsumerGroupDescribeRequest(), kmsg.NewPtrOffsetFetchRequest()
	fetch.Version = 8
	var shares []string
	for _, g := range listed.Groups {
		switch g.GroupType {
		case "consumer":
			consumers.Groups = append(consumers.Groups, g.Group)
		case "share":
			shares = append(shares, g.Group)
		default:
			classic.Groups = append(classic.Groups, g.Group)
		}
	}
	for _, name := range slices.Concat(classic.Groups, consumers.Groups) {
		one := kmsg.NewOffsetFetchRequestGroup()
		one.Group = name
		fetch.Groups = append(fetch.Groups, one)
	}
	old, err := askWait[*kmsg.DescribeGroupsResponse](ctx, co, "", group.Request{Request: classic})
	if err != nil {
		return nil, err
	}
	served, err := askWait[*kmsg.ConsumerGroupDescribeResponse](ctx, co, "", group.Request{Request: consumers})
	if err != nil {
		return nil, err
	}
	fetched, err := askWait[*kmsg.OffsetFetchResponse](ctx, co, "", group.Request{Request: fetch})
	if err != nil {
		return nil, err
	}
	all, err := f.surveyShares(ctx, co, shares)
	if err != nil {
		return nil, err
	}
	for i, d := range append(describedClassic(old), describedConsumers(served)...) {
		if d.state != "" && i < len(fetched.Groups) {
			all = append(all, f.survey(&d, fetched.Groups[i].Topics))
		}
	}
	return all, nil
}

// described is a group with its members, whichever protocol they use.
type described struct {
	name, state string // no state: the group is gone
	kind        string // classic or consumer
	members     []describedMember
}

type describedMember struct {
	id, client, host string
	has              []kmsg.ConsumerMemberAssignmentTopic
}

func describedClassic(a *kmsg.DescribeGroupsResponse) (all []described) {
	for i := range a.Groups {
		g := &a.Groups[i]
		d := described{name: g.Group, kind: "classic"}
		if g.ErrorCode == errcode.None && g.State != group.Dead.String() {
			d.state = g.State
		}
		for j := range g.Members {
			m := &g.Members[j]
			one := describedMember{id: m.MemberID, client: m.ClientID, host: m.ClientHost}
			var has kmsg.ConsumerMemberAssignment
			if g.ProtocolType == "consumer" && has.ReadFrom(m.MemberAssignment) == nil {
				one.has = has.Topics
			}
			d.members = append(d.members, one)
		}
		all = append(all, d)
	}
	return all
}

func describedConsumers(a *kmsg.ConsumerGroupDescribeResponse) (all []described) {
	for i := range a.Groups {
		g := &a.Groups[i]
		d := described{name: g.Group, kind: "consumer"}
		if g.ErrorCode == errcode.None {
			d.state = g.State
		}
		for j := range g.Members {
			m := &g.Members[j]
			one := describedMember{id: m.MemberID, client: m.ClientID, host: m.ClientHost}
			for _, t := range m.Assignment.TopicPartitions {
				one.has = append(one.has, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Topic, Partitions: t.Partitions})
			}
			d.members = append(d.members, one)
		}
		all = append(all, d)
	}
	return all
}

// states are Kafka's, in fewer words.
var states = map[string]string{"PreparingRebalance": "rebalancing", "CompletingRebalance": "rebalancing",
	"Assigning": "rebalancing", "Reconciling": "rebalancing"}

// survey gives a group as operators see it.
func (f *Front) survey(d *described, read []kmsg.OffsetFetchResponseGroupTopic) monitor.Group {
	g := monitor.Group{Protocol: interop.Name, Name: d.name, Type: d.kind, State: cmp.Or(states[d.state], strings.ToLower(d.state)),
		MemberCount: len(d.members), Topics: []string{}}
	at := map[partitionName]int{}
	progress := func(topic string, i int32) *monitor.Progress {
		k, known := at[partitionName{topic, i}]
		if !known {
			k = len(g.Partitions)
			at[partitionName{topic, i}] = k
			g.Partitions = append(g.Partitions, monitor.Progress{Topic: topic, Partition: int(i), Stream: f.streamID(topic, i)})
		}
		return &g.Partitions[k]
	}
	for _, t := range read {
		for _, p := range t.Partitions {
			offset := core.Offset(p.Offset)
			has := progress(t.Topic, p.Partition)
			has.Offset = &offset
			if p.Metadata != nil {
				has.Metadata = *p.Metadata
			}
		}
	}
	for _, m := range d.members {
		one := monitor.Member{ID: m.id, Client: m.client, Host: strings.TrimPrefix(m.host, "/")}
		for _, t := range m.has {
			one.Partitions += len(t.Partitions)
			for _, p := range t.Partitions {
				progress(t.Topic, p).Member = m.id
			}
		}
		g.Members = append(g.Members, one)
	}
	return g
}

// streamID gives the stream of a partition; 0: there is none.
func (f *Front) streamID(topic string, i int32) core.StreamID {
	if s := f.topics.get(topic).stream(i); s != nil {
		return s.ID
	}
	return 0
}

// Homes gives the group's coordinator.
func (f *Front) Homes(name string) []core.NodeID {
	if s := f.topics.get(offsetsTopic).coordinatorStream(name); s != nil && s.Leader != 0 {
		return []core.NodeID{s.Leader}
	}
	return nil
}

// Places gives a topic's partitions.
func (f *Front) Places(topic string) (all []monitor.Progress) {
	if t := f.topics.get(topic); t != nil {
		for i := range t.parts {
			if id := f.streamID(topic, int32(i)); id != 0 {
				all = append(all, monitor.Progress{Topic: topic, Partition: i, Stream: id})
			}
		}
	}
	return all
}

// refusedBy makes an error of what a coordinator answered.
func refusedBy(op, name string, code int16) error {
	fail := func(k core.Kind, why string) error { return &core.Error{Op: op, Name: name, Kind: k, Detail: why} }
	switch code {
	case errcode.None:
		return nil
	case errcode.GroupIDNotFound:
		return fail(core.NotExist, "")
	case errcode.NonEmptyGroup, errcode.UnknownMemberID:
		return fail(core.Conflict, "the group has active members; stop them first")
	case errcode.OffsetMetadataTooLarge:
		return fail(core.Invalid, "offset metadata exceeds offset.metadata.max.bytes")
	case errcode.TopicAuthorizationFailed:
		return fail(core.Denied, "")
	}
	return fail(core.Unavailable, "the group coordinator is not available; retry later")
}

// SetOffsets commits for a group that has no members.
func (f *Front) SetOffsets(ctx context.Context, name string, at []monitor.Progress) error {
	if f.topics.get(offsetsTopic).readOnly() {
		return errStandby
	}
	if is, err := f.isShareGroup(ctx, name); is || err != nil || len(at) > 0 && at[0].TopicID != "" {
		if err != nil {
			return err
		}
		return f.alterShares(ctx, name, at)
	}
	return f.commitFor(ctx, "set offsets for group", group.Request{}, name, at)
}

// Prepare makes the topic in which it stands where groups are.
func (f *Front) Prepare(ctx context.Context) error {
	if f.topics.get(offsetsTopic) != nil {
		return nil
	}
	return front.AwaitDone(ctx, func(done func(error)) {
		f.core.Cluster().Sync(func(err error) {
			if err != nil || f.topics.get(offsetsTopic) != nil {
				done(err)
				return
			}
			f.makeOwnTopic(offsetsTopic, func(err error) {
				if core.KindOf(err) == core.Exist || core.KindOf(err) == core.Conflict {
					err = nil // another node made it
				}
				done(err)
			})
		})
	})
}

func (f *Front) commitFor(ctx context.Context, op string, e group.Request, name string, at []monitor.Progress) error {
	co, code := f.coordinator(name)
	if code != errcode.None {
		return refusedBy(op, name, code)
	}
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version, q.Group, q.Generation = 8, name, -1
	for _, p := range at {
		if n := len(q.Topics); n == 0 || q.Topics[n-1].Topic != p.Topic {
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic = p.Topic
			q.Topics = append(q.Topics, t)
		}
		one := kmsg.NewOffsetCommitRequestTopicPartition()
		one.Partition, one.Offset, one.LeaderEpoch, one.Metadata = int32(p.Partition), int64(*p.Offset), -1, &p.Metadata
		t := &q.Topics[len(q.Topics)-1]
		t.Partitions = append(t.Partitions, one)
	}
	e.Request = q
	a, err := askWait[*kmsg.OffsetCommitResponse](ctx, co, name, e)
	if err != nil {
		return err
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

// DeleteGroup deletes a group that has no members.
func (f *Front) DeleteGroup(ctx context.Context, name string) error {
	if f.topics.get(offsetsTopic).readOnly() {
		return errStandby
	}
	const op = "delete group"
	co, code := f.coordinator(name)
	if code != errcode.None {
		return refusedBy(op, name, code)
	}
	q := kmsg.NewPtrDeleteGroupsRequest()
	q.Groups = []string{name}
	a, err := askWait[*kmsg.DeleteGroupsResponse](ctx, co, name, group.Request{Request: q})
	if err != nil {
		return err
	}
	return refusedBy(op, name, a.Groups[0].ErrorCode)
}
