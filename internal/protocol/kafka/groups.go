package kafka

import (
	"math"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
)

// askGroup hands a request to the coordinator of a group; answer is called under
// the connection's lock, once.
func (c *Conn) askGroup(r *request, name string, q kmsg.Request, answer func(kmsg.Response)) {
	if s, ok := q.(*kmsg.SyncGroupRequest); ok && s.Version >= 5 &&
		(s.ProtocolType == nil || s.Protocol == nil) {
		answer(refusal(q, errcode.InconsistentGroupProtocol))
		return
	}
	if name == "" && needsName(q) || len(name) > math.MaxInt16 { // the length's type in records
		answer(refusal(q, errcode.InvalidGroupID))
		return
	}
	co, code := c.f.coordinator(name)
	if code != errcode.None {
		answer(refusal(q, code))
		return
	}
	e := group.Request{Request: q, Client: strings.Clone(r.client), Host: c.clientHost()}
	joins, anonymous := false, false
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		joins, anonymous = true, q.MemberID == ""
	case *kmsg.ConsumerGroupHeartbeatRequest:
		joins, anonymous, e.Sees = q.MemberEpoch == 0, q.MemberID == "", c.sees()
	case *kmsg.OffsetFetchRequest:
		e.Outdated = new([]group.Outdated)
		answer = c.withResolvedOffsets(q, e.Outdated, answer)
	}
	if joins && name != c.group {
		c.group = strings.Clone(name)
	}
	if anonymous {
		e.Random = group.Suffix(c.f.cfg.NewID())
	}
	c.abreast(co, q, func() {
		if c.f.awaitsRestore(name, q) || c.f.awaitsMigration(name, q) {
			answer(refusal(q, errcode.CoordinatorLoadInProgress))
			return
		}
		askCoordinator(co, name, e, func(a kmsg.Response) { c.later(func() { answer(a) }) })
	})
}

// needsName says whether a request is refused where its group has the empty name. Old
// clients commit, fetch and describe under it.
func needsName(q kmsg.Request) bool {
	switch q.(type) {
	case *kmsg.OffsetCommitRequest, *kmsg.OffsetFetchRequest, *kmsg.DescribeGroupsRequest,
		*kmsg.DeleteGroupsRequest:
		return false
	}
	return true
}

// clientHost is the client's address as Kafka's tools show it.
func (c *Conn) clientHost() string {
	if a := c.w.Info().Remote; a != nil {
		if host, _, err := net.SplitHostPort(a.String()); err == nil {
			return "/" + host
		}
	}
	return "/"
}

// relay answers a request with what its group's coordinator says.
func (c *Conn) relay(r *request, name string, q kmsg.Request) {
	c.askGroup(r, name, q, func(a kmsg.Response) { r.reply(a) })
}

func (c *Conn) joinGroup(r *request, q *kmsg.JoinGroupRequest) {
	const suffix = 1 + 36 // which a new member's id has behind the name of its client or its instance
	long := max(len(q.MemberID), len(q.ProtocolType)) > math.MaxInt16 ||
		q.InstanceID != nil && len(*q.InstanceID) > math.MaxInt16-suffix ||
		q.MemberID == "" && len(r.client) > math.MaxInt16-suffix
	for i := range q.Protocols {
		long = long || len(q.Protocols[i].Name) > math.MaxInt16
	}
	if long {
		r.reply(refusal(q, errcode.InvalidRequest))
		return
	}
	c.relay(r, q.Group, q)
}

func (c *Conn) syncGroup(r *request, q *kmsg.SyncGroupRequest)   { c.relay(r, q.Group, q) }
func (c *Conn) heartbeat(r *request, q *kmsg.HeartbeatRequest)   { c.relay(r, q.Group, q) }
func (c *Conn) leaveGroup(r *request, q *kmsg.LeaveGroupRequest) { c.relay(r, q.Group, q) }

// offsetDelete takes out the partitions that do not exist, and relays the others.
func (c *Conn) offsetDelete(r *request, q *kmsg.OffsetDeleteRequest) {
	c.certain(false, func(unsure error) {
		if unsure != nil {
			r.reply(refusal(q, errcode.CoordinatorNotAvailable))
			return
		}
		known := *q
		known.Topics = nil
		var unknown []kmsg.OffsetDeleteResponseTopic
		for _, t := range q.Topics {
			none := kmsg.NewOffsetDeleteResponseTopic()
			none.Topic = t.Topic
			t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions),
				func(p kmsg.OffsetDeleteRequestTopicPartition) bool {
					if c.f.topics.get(t.Topic).part(p.Partition) != nil {
						return false
					}
					none.Partitions = append(none.Partitions, kmsg.OffsetDeleteResponseTopicPartition{
						Partition: p.Partition, ErrorCode: errcode.UnknownTopicOrPartition})
					return true
				})
			if known.Topics = append(known.Topics, t); len(none.Partitions) > 0 {
				unknown = append(unknown, none)
			}
		}
		c.askGroup(r, q.Group, &known, func(part kmsg.Response) {
			if a := part.(*kmsg.OffsetDeleteResponse); a.ErrorCode == errcode.None {
				a.Topics = joinTopics(a.Topics, unknown)
			}
			r.reply(part)
		})
	})
}

// joinTopics adds the partitions of more to those of the same topics in all.
func joinTopics(all, more []kmsg.OffsetDeleteResponseTopic) []kmsg.OffsetDeleteResponseTopic {
	for _, t := range more {
		for i := range all {
			if all[i].Topic == t.Topic {
				all[i].Partitions = append(all[i].Partitions, t.Partitions...)
				break
			}
		}
	}
	return all
}

// offsetCommit takes out the partitions that do not exist, and relays the others.
func (c *Conn) offsetCommit(r *request, q *kmsg.OffsetCommitRequest) {
	exists := func(topic string, i int32) bool { return c.f.topics.get(topic).part(i) != nil }
	sure := true
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			sure = sure && exists(q.Topics[i].Topic, q.Topics[i].Partitions[j].Partition)
		}
	}
	if sure {
		c.relay(r, q.Group, q)
		return
	}
	c.certain(false, func(unsure error) {
		if unsure != nil {
			r.reply(acl.Refuse(q, errcode.CoordinatorNotAvailable))
			return
		}
		a := acl.Refuse(q, errcode.UnknownTopicOrPartition).(*kmsg.OffsetCommitResponse)
		known := *q
		known.Topics = nil
		for i := range q.Topics {
			t := q.Topics[i]
			t.Partitions = nil
			for _, p := range q.Topics[i].Partitions {
				if exists(t.Topic, p.Partition) {
					t.Partitions = append(t.Partitions, p)
				}
			}
			if len(t.Partitions) > 0 {
				known.Topics = append(known.Topics, t)
			}
		}
		c.askGroup(r, q.Group, &known, func(part kmsg.Response) {
			mergeCommitted(a, part.(*kmsg.OffsetCommitResponse))
			r.reply(a)
		})
	})
}

// mergeCommitted puts the codes of part into a, which has every partition.
func mergeCommitted(a, part *kmsg.OffsetCommitResponse) {
	codes := map[partitionName]int16{}
	for _, t := range part.Topics {
		for _, p := range t.Partitions {
			codes[partitionName{t.Topic, p.Partition}] = p.ErrorCode
		}
	}
	for i := range a.Topics {
		for j := range a.Topics[i].Partitions {
			p := &a.Topics[i].Partitions[j]
			if code, ok := codes[partitionName{a.Topics[i].Topic, p.Partition}]; ok {
				p.ErrorCode = code
			}
		}
	}
}

// offsetFetch asks each group's coordinator by itself.
func (c *Conn) offsetFetch(r *request, q *kmsg.OffsetFetchRequest) {
	if q.Version < 8 {
		c.relay(r, q.Group, q)
		return
	}
	a := answerTo[*kmsg.OffsetFetchResponse](q)
	a.Groups = make([]kmsg.OffsetFetchResponseGroup, len(q.Groups))
	c.each(r, len(q.Groups), func(i int) (string, kmsg.Request) {
		one := *q
		one.Groups = q.Groups[i : i+1]
		return q.Groups[i].Group, &one
	}, func(i int, part kmsg.Response) {
		a.Groups[i] = part.(*kmsg.OffsetFetchResponse).Groups[0]
	}, func() { r.reply(a) })
}

// each asks n coordinators, takes in their answers, and calls all at the end.
func (c *Conn) each(r *request, n int, ask func(i int) (string, kmsg.Request),
	take func(i int, a kmsg.Response), all func()) {
	parts := newCountdown(all)
	parts.add(n)
	for i := range n {
		name, q := ask(i)
		c.askGroup(r, name, q, func(a kmsg.Response) {
			take(i, a)
			parts.done()
		})
	}
	parts.done()
}

func (c *Conn) describeGroups(r *request, q *kmsg.DescribeGroupsRequest) {
	a := answerTo[*kmsg.DescribeGroupsResponse](q)
	a.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(q.Groups))
	c.each(r, len(q.Groups), func(i int) (string, kmsg.Request) {
		one := *q
		one.Groups = q.Groups[i : i+1]
		return q.Groups[i], &one
	}, func(i int, part kmsg.Response) {
		a.Groups[i] = part.(*kmsg.DescribeGroupsResponse).Groups[0]
		if q.IncludeAuthorizedOperations {
			a.Groups[i].AuthorizedOperations = groupOperations
		}
	}, func() { r.reply(a) })
}

func (c *Conn) deleteGroups(r *request, q *kmsg.DeleteGroupsRequest) {
	a := answerTo[*kmsg.DeleteGroupsResponse](q)
	a.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(q.Groups))
	c.each(r, len(q.Groups), func(i int) (string, kmsg.Request) {
		one := *q
		one.Groups = q.Groups[i : i+1]
		return q.Groups[i], &one
	}, func(i int, part kmsg.Response) {
		a.Groups[i] = part.(*kmsg.DeleteGroupsResponse).Groups[0]
	}, func() { r.reply(a) })
}

// listGroups gives the groups that this node coordinates: clients ask every node.
func (c *Conn) listGroups(r *request, q *kmsg.ListGroupsRequest) {
	a := answerTo[*kmsg.ListGroupsResponse](q)
	if c.f.topics.get(offsetsTopic).readOnly() { // an empty list would be wrong
		a.ErrorCode = errcode.CoordinatorNotAvailable
	}
	cos := c.f.groups.All()
	parts := newCountdown(func() { r.reply(a) })
	parts.add(len(cos))
	for _, co := range cos {
		askCoordinator(co, "", group.Request{Request: q}, func(part kmsg.Response) {
			c.later(func() {
				p := part.(*kmsg.ListGroupsResponse)
				if p.ErrorCode == errcode.CoordinatorLoadInProgress {
					a.ErrorCode = p.ErrorCode
				}
				a.Groups = append(a.Groups, p.Groups...)
				parts.done()
			})
		})
	}
	parts.done()
}

// offsetsCopies is how many copies the offsets topic asks for: as in Kafka, more
// than other topics where there are nodes.
const offsetsCopies = 3

// findCoordinator says which node coordinates groups, or transactions. The topic for it is made when it is first
// asked for.
func (c *Conn) findCoordinator(r *request, q *kmsg.FindCoordinatorRequest) {
	if name := coordinated(q.CoordinatorType); name != "" && (name == offsetsTopic || c.f.transacts()) {
		c.withOwnTopic(name, func(*topic) { r.reply(c.coordinatorAnswer(q)) })
		return
	}
	r.reply(c.coordinatorAnswer(q))
}

// coordinated returns the topic whose leaders coordinate what a kind of FindCoordinator asks for, or "".
func coordinated(kind int8) string {
	switch kind {
	case 0:
		return offsetsTopic
	case 1:
		return transactionsTopic
	}
	return ""
}

// withOwnTopic makes one of the broker's own topics if it is not there. then is called under the lock, with nil
// where that did not work.
func (c *Conn) withOwnTopic(name string, then func(t *topic)) {
	t := c.f.topics.get(name)
	c.certain(t != nil, func(unsure error) {
		if t := c.f.topics.get(name); unsure != nil || t != nil {
			then(t)
			return
		}
		c.f.makeOwnTopic(name, func(error) { c.later(func() { then(c.f.topics.get(name)) }) })
	})
}

func (c *Conn) coordinatorAnswer(q *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	a := answerTo[*kmsg.FindCoordinatorResponse](q)
	keys := q.CoordinatorKeys
	if q.Version < 4 {
		keys = []string{q.CoordinatorKey}
	}
	ns := c.nodes()
	for _, key := range keys {
		k := c.coordinatorOf(key, q.CoordinatorType, ns)
		if q.Version < 4 {
			a.ErrorCode, a.ErrorMessage, a.NodeID, a.Host, a.Port = k.ErrorCode, k.ErrorMessage, k.NodeID,
				k.Host, k.Port
			if k.ErrorCode == errcode.None {
				a.ErrorMessage = kmsg.StringPtr("NONE") // as Kafka says it to older clients
			}
			return a
		}
		a.Coordinators = append(a.Coordinators, k)
	}
	return a
}

func (c *Conn) coordinatorOf(key string, kind int8,
	ns []node) kmsg.FindCoordinatorResponseCoordinator {
	k := kmsg.NewFindCoordinatorResponseCoordinator()
	k.Key, k.NodeID, k.Port, k.ErrorMessage = key, -1, -1, kmsg.StringPtr("")
	fail := func(code int16, text string) kmsg.FindCoordinatorResponseCoordinator {
		k.ErrorCode, k.ErrorMessage = code, &text
		return k
	}
	name := coordinated(kind)
	switch {
	case kind == 1 && !c.f.transacts():
		return fail(errcode.TransactionalIDAuthorizationFailed, noTransactions)
	case name == "":
		return fail(errcode.InvalidRequest, "Unsupported coordinator type; only group and transaction coordinators are available.")
	}
	if s := c.f.topics.get(name).coordinatorStream(key); s != nil && leads(ns, s) {
		for _, n := range ns {
			if n.id == s.Leader {
				k.NodeID, k.Host, k.Port = int32(n.id), n.host, n.port
				return k
			}
		}
	}
	return fail(errcode.CoordinatorNotAvailable, "The coordinator is not available.")
}
