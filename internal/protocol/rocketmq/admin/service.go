package admin

import (
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Options are the components that a Service uses, and what it reports about its brokers.
type Options struct {
	Available  *availability.Tracker
	Store      *store.Store
	Groups     *groupconfig.Store
	Offsets    *offsets.Store
	Members    *membership.Registry
	Pop        *pop.Service
	Lite       *lite.Service
	NameServer *nameserver.Server

	Cluster   string
	NoAuto    bool                       // topics do not create themselves
	Disk      func() (total, free int64) // nil: not told
	Unflushed func() int64               // bytes that are not on the disk for sure; nil: not told
}

// Service answers administrators on one node. Safe for any goroutine.
type Service struct {
	core    front.Core
	view    *topology.View
	figures *stats.Figures
	node    *env.Node
	o       Options
	timers  timers
	silent  silent
	logs    logs
	members consumers
}

// New returns the service of a node.
func New(node *env.Node, o Options) *Service {
	return &Service{node: node, core: node.Core, view: node.View, figures: node.Figures, o: o}
}

// Handler serves the present request of a connection that came by the port of a group.
type Handler func(s *Service, c *remoting.Conn, group string, now core.Now)

// Requests lists the requests that this package handles.
var Requests = []request.Row[Handler]{
	{Code: wire.CreateTopic, Permission: request.Topic("topic", auth.Create), Handler: (*Service).createTopic,
		Audit: remoting.Audited("topic.set", "topic", "readQueueNums", "writeQueueNums", "perm")},
	{Code: wire.CreateTopics, Permission: request.AlterCluster, Handler: (*Service).createTopics,
		Audit: remoting.Audited("topic.set", "").WithBody(remoting.AuditTopicList)},
	{Code: wire.DeleteTopic, Permission: request.Topic("topic", auth.Delete), Handler: (*Service).deleteTopic,
		Audit: remoting.Audited("topic.delete", "topic")},
	{Code: wire.AllTopicConfig, Permission: request.DescribeCluster, Handler: (*Service).allTopicConfig},
	{Code: wire.TopicConfig, Permission: request.Topic("topic", auth.Describe), Handler: (*Service).topicConfig},
	{Code: wire.UpdateBrokerConfig, Permission: request.AlterCluster, Handler: (*Service).updateConfig,
		Audit: remoting.Audited("broker.alter", "").WithBody(remoting.AuditConfigLines)},
	{Code: wire.GetBrokerConfig, Permission: request.DescribeCluster, Handler: (*Service).config},
	{Code: wire.BrokerRuntimeInfo, Permission: request.DescribeCluster, Handler: (*Service).runtimeInfo},
	{Code: wire.BrokerStats, Permission: request.DescribeCluster, Handler: (*Service).stats},
	{Code: wire.HAStatus, Permission: request.DescribeCluster, Handler: (*Service).haStatus},
	{Code: wire.UpdateGroup, Permission: request.InBody(auth.Create), Handler: (*Service).updateGroup,
		Audit: remoting.Audited("group.alter", "").WithBody(remoting.AuditGroupConfig)},
	{Code: wire.UpdateGroups, Permission: request.AlterCluster, Handler: (*Service).updateGroups,
		Audit: remoting.Audited("group.alter", "").WithBody(remoting.AuditGroupList)},
	{Code: wire.AllGroups, Permission: request.DescribeCluster, Handler: (*Service).allGroups},
	{Code: wire.GroupConfig, Permission: request.Group("group", auth.Describe), Handler: (*Service).groupConfig},
	{Code: wire.GroupForbidden, Permission: request.TopicAndGroup("topic", "group", auth.Alter), Handler: (*Service).groupForbidden,
		Audit: remoting.Audited("group.alter", "group", "topic", "readable")},
	{Code: wire.QuerySubscription, Permission: request.TopicAndGroup("topic", "group", auth.Describe), Handler: (*Service).querySubscription},
	{Code: wire.DeleteGroup, Permission: request.Group("groupName", auth.Delete), Handler: (*Service).deleteGroup,
		Audit: remoting.Audited("group.delete", "groupName", "cleanOffset", "removeOffset")},
	{Code: wire.ConsumerConns, Permission: request.Group("consumerGroup", auth.Describe), Handler: (*Service).consumerConns},
	{Code: wire.ProducerConns, Permission: request.DescribeCluster, Handler: (*Service).producerConns},
	{Code: wire.ConsumerStatus, Permission: request.TopicAndGroup("topic", "group", auth.Describe), Handler: (*Service).consumerStatus},
	{Code: wire.TopicConsumeByWho, Permission: request.Topic("topic", auth.Describe), Handler: (*Service).consumedByWho},
	{Code: wire.TopicsByConsumer, Permission: request.Group("group", auth.Describe), Handler: (*Service).topicsByConsumer},
	{Code: wire.ConsumeTimeSpan, Permission: request.TopicAndGroup("topic", "group", auth.Describe), Handler: (*Service).timeSpans},
	{Code: wire.TopicStats, Permission: request.Topic("topic", auth.Describe), Handler: (*Service).topicStats},
	{Code: wire.ResetOffsets, Permission: request.TopicAndGroup("topic", "group", auth.Alter), Handler: (*Service).resetOffsets,
		Audit: remoting.Audited("group.reset-offsets", "group", "topic")},
	{Code: wire.CloneOffsets, Permission: request.TopicAndGroup("topic", "destGroup", auth.Alter), Handler: (*Service).cloneOffsets,
		Audit: remoting.Audited("group.reset-offsets", "destGroup", "srcGroup", "topic")},
	{Code: wire.ConsumeStats, Permission: request.TopicAndGroup("topic", "consumerGroup", auth.Describe), Handler: (*Service).consumeStats},
	{Code: wire.BrokerConsumeStats, Permission: request.DescribeCluster, Handler: (*Service).brokerConsumeStats},
	{Code: wire.QueryCQ, Permission: request.TopicAndGroup("topic", "consumerGroup", auth.Describe), Handler: (*Service).queryQueue},
	{Code: wire.AllProducers, Permission: request.AlterCluster, Handler: (*Service).allProducers},
	{Code: wire.ConsumerRunningInfo, Permission: request.Group("consumerGroup", auth.Describe), Handler: (*Service).runningInfo},
	{Code: wire.ConsumeDirectly, Permission: request.Group("consumerGroup", auth.Read).And(request.MessageID, "msgId", auth.Read), Handler: (*Service).consumeDirectly},
	{Code: wire.CleanExpiredQueues, Permission: request.AlterCluster, Handler: (*Service).cleaned},
	{Code: wire.CleanExpiredLog, Permission: request.AlterCluster, Handler: (*Service).cleaned},
	{Code: wire.CleanUnusedTopics, Permission: request.AlterCluster, Handler: (*Service).cleaned},
}

// brokerName gives which group a request means.
func brokerName(c *remoting.Conn, group string) string {
	if name := c.Cmd.Get("bname"); len(name) > 0 {
		return string(name)
	}
	return group
}

// queues gives those of a topic at a broker name.
func (s *Service) queues(topic, group string) []*topology.Queue {
	if t := s.view.Topic([]byte(topic)); t != nil {
		if p := t.Part(group); p != nil {
			return p.Queues
		}
	}
	return nil
}

// cleaned only reports success, because Trine deletes expired data automatically.
func (s *Service) cleaned(c *remoting.Conn, _ string, _ core.Now) { c.OK() }

// allProducers responds with all producers on this node. As in Java, each address begins with a slash.
func (s *Service) allProducers(c *remoting.Conn, _ string, _ core.Now) {
	all := s.o.Members.Producers()
	for _, ps := range all {
		for i := range ps {
			ps[i].Addr = "/" + ps[i].Addr
		}
	}
	c.Reply(map[string]any{"data": all})
}

const readBytes = 256 << 10

// found is what was read of a queue, and where the queue begins and ends.
type found struct {
	messages   []wire.Message
	start, end core.Offset
	remote     *core.Remote // where the messages are, if the log does not use the bucket
	err        error
}

// read gives up to most messages of a queue from an offset on, as many as one read has, and
// calls done on the node's loop.
func (s *Service) read(log front.Log, q *topology.Queue, from core.Offset, most int, store wire.Host,
	done func(found)) {
	st := q.Stream.Load()
	if st == nil {
		s.core.Cluster().Sync(func(error) { done(found{err: &core.Error{Op: "read queue", Kind: core.NotExist}}) })
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: from, BytesMax: readBytes}},
		BytesMax: readBytes, Stable: true, Copy: s.o.Available.SlavesOnly(st)}
	log.Read(r, func(as []core.ReadAnswer) {
		f := found{start: as[0].Start, end: as[0].Committed, remote: as[0].Remote, err: as[0].Err}
		for _, b := range as[0].Batches {
			h, err := record.Parse(b)
			if err != nil || h.Control() {
				continue
			}
			err = record.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
				if at >= from && len(f.messages) < most {
					m, _ := s.o.Store.Stored(&h, r, nil, q, at, store)
					m.Body, m.Props = slices.Clone(m.Body), slices.Clone(m.Props) // unpacked memory is used again
					f.messages = append(f.messages, m)
				}
				return len(f.messages) < most
			})
			if f.err == nil {
				f.err = err
			}
		}
		done(f)
	})
}

// queryQueue responds with the positions and tags of messages in a queue.
func (s *Service) queryQueue(c *remoting.Conn, group string, _ core.Now) {
	topic, id := c.Cmd.Str("topic"), c.Cmd.Int("queueId", -1)
	qs := s.queues(topic, brokerName(c, group))
	if id < 0 || id >= int64(len(qs)) {
		c.FailAfterSync(wire.SystemError, strconv.FormatInt(id, 10)+"@"+topic+" is not exist!")
		return
	}
	type data struct {
		Offset int64 `json:"physicOffset"`
		Size   int   `json:"physicSize"`
		Tags   int64 `json:"tagsCode"`
		Eval   bool  `json:"eval"`
	}
	a, most := c.Ask(), int(min(max(c.Cmd.Int("count", 10), 0), 1024))
	s.read(s.core.Log(), qs[id], core.Offset(c.Cmd.Int("index", 0)), most, c.Local, func(f found) {
		all := []data{}
		for i := range f.messages {
			m := &f.messages[i]
			all = append(all, data{Offset: m.Physical, Size: len(wire.AppendMessage(nil, m)),
				Tags: int64(wire.TagHash(wire.Prop(m.Props, wire.PropTags)))})
		}
		c.Locked(func(core.Now) {
			if f.err != nil && core.KindOf(f.err) != core.OutOfRange {
				c.Outcome(a, f.err)
				return
			}
			c.ReplyTo(a, wire.Encode(map[string]any{"maxQueueIndex": f.end, "minQueueIndex": f.start,
				"queueData": all}))
		})
	})
}
