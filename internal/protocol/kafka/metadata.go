package kafka

import (
	"cmp"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// node is a living node as a client is told of it.
type node struct {
	id    core.NodeID
	host  string
	port  int32
	rack  string
	self  bool
	leads bool // the catalog
	alone bool // this node, while it has no lease: another may lead what it led
	mute  bool // this one hears nothing of it, and knows no majority that does: clients may
}

// nodes gives the living nodes that speak this protocol, as this client can reach
// them: one that registered no host is where the client found this node. Of a node
// that is doubted clients are not told: they would wait for it.
func (c *Conn) nodes() []node {
	var out []node
	all := c.f.core.Cluster().Nodes()
	self := front.SelfIn(all)
	for _, n := range all {
		if !n.Alive || front.Suspected(self, &n) {
			continue
		}
		if host, port, ok := c.reach(n.Addresses[c.listener]); ok {
			out = append(out, node{n.Node, host, port, n.Rack, n.Self, n.Leads, n.Self && n.Doubted, n.Silent})
		}
	}
	return out
}

func (c *Conn) reach(address string) (host string, port int32, ok bool) {
	host, number, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, false
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil {
		return "", 0, false
	}
	return cmp.Or(host, c.host), int32(n), true
}

// controller gives the node that a client shall ask to change topics: any can.
func controller(ns []node) int32 {
	self := int32(-1)
	for _, n := range ns {
		if n.leads {
			return int32(n.id)
		}
		if n.self {
			self = int32(n.id)
		}
	}
	return self
}

// preferTopicIDs removes the name of each topic that is requested by its ID, because the Java client sends an empty name
// instead of none. Call it before the permission check. Responses before version 12 cannot omit a name.
func preferTopicIDs(q *kmsg.MetadataRequest) {
	for i := range q.Topics {
		if t := &q.Topics[i]; q.Version >= 12 && t.TopicID != [16]byte{} {
			t.Topic = nil
		}
	}
}

func asksForAll(q *kmsg.MetadataRequest) bool {
	return q.Topics == nil || q.Version == 0 && len(q.Topics) == 0
}

func (c *Conn) metadata(r *request, q *kmsg.MetadataRequest) {
	if c.Refers() {
		c.referMetadata(r, q)
		return
	}
	r.auditDeniedCreations()
	all := asksForAll(q)
	sure := true
	for i := range q.Topics {
		sure = sure && c.f.topics.asked(&q.Topics[i]) != nil
	}
	create := c.f.brokers.Now().Bool(settings.AutoCreate) && (q.AllowAutoTopicCreation || q.Version < 4)
	c.certain(sure || all, func(unsure error) {
		var missing []string
		if create && !all && unsure == nil {
			for i := range q.Topics {
				t := &q.Topics[i]
				if t.Topic != nil && t.TopicID == [16]byte{} && c.f.topics.get(*t.Topic) == nil &&
					settings.WrongName(*t.Topic) == "" && !ownTopic(*t.Topic) {
					missing = append(missing, *t.Topic)
				}
			}
		}
		c.createMissing(missing, func(codes map[string]int16) {
			c.awaitLeaders(q, all, func() { r.reply(c.metadataAnswer(q, all, unsure, codes)) })
		})
	})
}

// createMissing makes the topics that a client asked about, with the defaults.
// then gets the codes of those that could not be made, under the lock.
func (c *Conn) createMissing(names []string, then func(codes map[string]int16)) {
	codes := map[string]int16{}
	parts := newCountdown(func() { then(codes) })
	parts.add(len(names))
	for _, name := range names {
		end := func(err error) {
			if err != nil && core.KindOf(err) != core.Exist {
				codes[name] = autoCreationCode(err)
			}
			parts.done()
		}
		record := c.auditCreation(name)
		plan, err := c.f.planTopic(newTopic{name: name, partitions: -1, copies: -1})
		if err != nil {
			record(err)
			end(err)
			continue
		}
		c.f.putTopic(plan, func(err error) {
			record(err)
			c.later(func() { end(err) })
		})
	}
	parts.done()
}

// asked gives the topic that a client asks about by name or id, or nil.
func (ts *topics) asked(t *kmsg.MetadataRequestTopic) *topic {
	if t.Topic != nil {
		return ts.get(*t.Topic)
	}
	return ts.getID(t.TopicID)
}

func (c *Conn) metadataAnswer(q *kmsg.MetadataRequest, all bool, unsure error,
	codes map[string]int16) *kmsg.MetadataResponse {
	a := answerTo[*kmsg.MetadataResponse](q)
	ns := c.nodes()
	for _, n := range ns {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port = int32(n.id), n.host, n.port
		if n.rack != "" {
			b.Rack = kmsg.StringPtr(n.rack)
		}
		a.Brokers = append(a.Brokers, b)
	}
	a.ControllerID = controller(ns)
	a.ClusterID = ClusterID(c.f.core.Cluster(), c.f.cfg.NewID)
	if q.Version >= 8 && q.IncludeClusterAuthorizedOperations {
		a.AuthorizedOperations = clusterOperations
	}
	if all {
		for _, t := range c.f.topics.all() {
			c.usesTopic(t)
			a.Topics = append(a.Topics, topicMetadata(t, q, ns))
		}
		return a
	}
	for i := range q.Topics {
		asked := &q.Topics[i]
		if t := c.f.topics.asked(asked); t != nil {
			c.usesTopic(t)
			a.Topics = append(a.Topics, topicMetadata(t, q, ns))
			continue
		}
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID = asked.Topic, asked.TopicID
		switch {
		case unsure != nil:
			t.ErrorCode = errcode.LeaderNotAvailable
		case asked.Topic == nil:
			t.ErrorCode = errcode.UnknownTopicID
		case settings.WrongName(*asked.Topic) != "":
			t.ErrorCode = errcode.InvalidTopicException
		case codes[*asked.Topic] != errcode.None:
			t.ErrorCode = codes[*asked.Topic]
		default:
			t.ErrorCode = errcode.UnknownTopicOrPartition
		}
		a.Topics = append(a.Topics, t)
	}
	return a
}

// What everybody may do, as a set of bits, while nothing is denied to anyone.
const (
	clusterOperations = 1<<4 | 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
	topicOperations   = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	groupOperations   = 1<<3 | 1<<6 | 1<<8
)

func topicMetadata(t *topic, q *kmsg.MetadataRequest, ns []node) kmsg.MetadataResponseTopic {
	m := kmsg.NewMetadataResponseTopic()
	m.Topic, m.TopicID, m.IsInternal = &t.name, t.id, t.internal()
	if q.Version >= 8 && q.IncludeTopicAuthorizedOperations {
		m.AuthorizedOperations = topicOperations
	}
	m.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.parts))
	for _, p := range t.parts {
		m.Partitions = append(m.Partitions, partitionMetadata(p, ns))
	}
	return m
}

func alive(ns []node, id core.NodeID) bool {
	for _, n := range ns {
		if n.id == id {
			return !n.mute
		}
	}
	return false
}

// leads says whether a node may be named as a stream's leader.
func leads(ns []node, s *core.Stream) bool {
	for _, n := range ns {
		if n.id == s.Leader {
			return !n.alone || !s.NeedsLease()
		}
	}
	return false
}

func partitionMetadata(p *partition, ns []node) kmsg.MetadataResponseTopicPartition {
	m := kmsg.NewMetadataResponseTopicPartition()
	m.Partition, m.Leader = p.index, -1
	m.Replicas, m.ISR, m.OfflineReplicas = []int32{}, []int32{}, []int32{}
	s := p.stream.Load()
	if s == nil {
		m.ErrorCode = errcode.LeaderNotAvailable
		return m
	}
	m.LeaderEpoch = int32(s.Epoch)
	if leads(ns, s) {
		m.Leader = int32(s.Leader)
	} else {
		m.ErrorCode = errcode.LeaderNotAvailable
	}
	for _, c := range s.Members {
		m.Replicas = append(m.Replicas, int32(c.Node))
		switch up := alive(ns, c.Node); {
		case !up:
			m.OfflineReplicas = append(m.OfflineReplicas, int32(c.Node))
		case c.InSync:
			m.ISR = append(m.ISR, int32(c.Node))
		}
	}
	if len(m.ISR) == 0 { // who was in sync last stays so, as on a Kafka broker
		for _, c := range s.Members {
			if c.InSync {
				m.ISR = append(m.ISR, int32(c.Node))
			}
		}
	}
	return m
}

func (c *Conn) describeCluster(r *request, q *kmsg.DescribeClusterRequest) {
	a := answerTo[*kmsg.DescribeClusterResponse](q)
	if q.Version >= 1 && q.EndpointType != 1 {
		a.ErrorCode = errcode.MismatchedEndpointType
		a.ErrorMessage = kmsg.StringPtr("The request was sent to a broker endpoint; other endpoint types are not supported.")
		if q.EndpointType != 2 {
			a.ErrorCode = errcode.UnsupportedEndpointType
		}
		r.reply(a)
		return
	}
	a.EndpointType = 1
	ns := c.nodes()
	for _, n := range ns {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port = int32(n.id), n.host, n.port
		if n.rack != "" {
			b.Rack = kmsg.StringPtr(n.rack)
		}
		a.Brokers = append(a.Brokers, b)
	}
	a.ControllerID = controller(ns)
	if id := ClusterID(c.f.core.Cluster(), c.f.cfg.NewID); id != nil {
		a.ClusterID = *id
	}
	if q.IncludeClusterAuthorizedOperations {
		a.ClusterAuthorizedOperations = clusterOperations
	}
	r.reply(a)
}
