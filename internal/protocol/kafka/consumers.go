package kafka

import (
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
	"trine/internal/service/auth"
)

// groupTopics is the topics as groups must know them, whose partitions the server assigns.
type groupTopics struct{ ts *topics }

func (g groupTopics) Topic(name string) (assign.Topic, bool) {
	t := g.ts.get(name)
	if t == nil {
		return assign.Topic{}, false
	}
	return assign.Topic{ID: t.id, Partitions: int32(len(t.parts))}, true
}

func (g groupTopics) Name(id [16]byte) (string, bool) {
	t := g.ts.getID(id)
	if t == nil {
		return "", false
	}
	return t.name, true
}

func (g groupTopics) Version() uint64 { return g.ts.version.Load() }

// groupRules are the rules of groups, with what they must know of the cluster.
func (f *Front) groupRules() group.Config {
	rules := f.cfg.Groups
	rules.Topics, rules.Told = groupTopics{f.topics}, f.groupBook.Told
	rules.History = func(topic string, partition int32) core.Revision {
		return f.topics.get(topic).stream(partition).History().Revision
	}
	rules.HistoryAt, rules.ClusterVersion = f.historyAt, f.core.Cluster().Version
	return rules
}

// askedByGroup answers what a group asks: which topics patterns match.
func (f *Front) askedByGroup(_ int32, _ core.Epoch, question any, done func(any)) {
	if q, is := question.(group.States); is {
		f.shareStates(q, func(codes []int16) { done(codes) })
		return
	}
	if q, is := question.(group.Rewind); is {
		f.core.Cluster().SyncFor(0, func(err error) { f.rewind(q, 0, err, done) })
		return
	}
	q := question.(group.Resolve)
	f.cfg.Later(0, func() {
		found := group.Resolved{Matches: map[string][]string{}, Version: f.topics.version.Load()}
		patterns := make([]*regexp.Regexp, len(q.Patterns))
		for i, p := range q.Patterns {
			patterns[i], _ = consumer.Compile(p)
			found.Matches[p] = nil
		}
		for _, t := range f.topics.all() {
			for i, re := range patterns {
				// Who reads everything does not mean the group's own commits: it would commit without end.
				meant := !t.internal() || strings.Contains(q.Patterns[i], "__")
				if re != nil && meant && re.MatchString(t.name) && (q.Sees == nil || q.Sees(t.name)) {
					found.Matches[q.Patterns[i]] = append(found.Matches[q.Patterns[i]], t.name)
				}
			}
		}
		done(found)
	})
}

func (c *Conn) consumerHeartbeat(r *request, q *kmsg.ConsumerGroupHeartbeatRequest) {
	if f := consumer.Check(q, c.f.cfg.Groups.AssignorNames()); f != nil {
		a := answerTo[*kmsg.ConsumerGroupHeartbeatResponse](q)
		a.ErrorCode, a.ErrorMessage = f.Code, &f.Text
		r.reply(a)
		return
	}
	c.relay(r, q.Group, q)
}

// abreast calls then once this node's catalog has all that was agreed when the coordinator began: otherwise its groups
// could take topics for deleted, and from their members. Without a majority of the catalog, what is known must do.
func (c *Conn) abreast(co *host.Leader, q kmsg.Request, then func()) {
	switch q := q.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatRequest:
	case *kmsg.OffsetFetchRequest:
		c.certain(c.f.knowsTopics(q), func(error) { then() })
		return
	default:
		then()
		return
	}
	last, _ := c.f.abreast.Load(co.Partition())
	c.certain(last == co, func(unsure error) {
		if last != co && unsure == nil {
			c.f.abreast.Store(co.Partition(), co)
		}
		then()
	})
}

// sees returns which topics the client may know of.
func (c *Conn) sees() func(topic string) bool {
	if c.f.cfg.Gate == nil {
		return nil
	}
	who := c.asker()
	return func(topic string) bool { return who.May(auth.Describe, auth.Queue, topic) }
}

func (c *Conn) describeConsumerGroups(r *request, q *kmsg.ConsumerGroupDescribeRequest) {
	a := answerTo[*kmsg.ConsumerGroupDescribeResponse](q)
	a.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(q.Groups))
	c.each(r, len(q.Groups), func(i int) (string, kmsg.Request) {
		one := *q
		one.Groups = q.Groups[i : i+1]
		return q.Groups[i], &one
	}, func(i int, part kmsg.Response) {
		a.Groups[i] = part.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		if q.IncludeAuthorizedOperations {
			a.Groups[i].AuthorizedOperations = groupOperations
		}
	}, func() { r.reply(a) })
}
