package acl

import (
	"encoding/json"
	"strings"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// need is one thing that a request needs: the resource stands in the field of that name,
// or is the cluster where there is none.
type need struct {
	field string
	of    auth.Type
	op    auth.Op
}

func one(field string, of auth.Type, op auth.Op) []need { return []need{{field, of, op}} }

// both needs op of a topic and of a consumer group.
func both(topic, group string, op auth.Op) []need {
	return []need{{topic, auth.Queue, op}, {group, auth.Group, op}}
}

func cluster(op auth.Op) []need { return one("", auth.Cluster, op) }

// needsOf says what requests need whose fields say it; those of inBody say it there. Whoever
// has logged in may send what is in anybody. All others are administrators'.
var needsOf = map[int][]need{
	recallMessage: one("topic", auth.Queue, auth.Write),

	wire.PullMessage:          both("topic", "consumerGroup", auth.Read),
	wire.LitePullMessage:      both("topic", "consumerGroup", auth.Read),
	popMessage:                both("topic", "consumerGroup", auth.Read),
	ackMessage:                both("topic", "consumerGroup", auth.Read),
	peekMessage:               both("topic", "consumerGroup", auth.Read),
	changeInvisible:           both("topic", "consumerGroup", auth.Read),
	notification:              both("topic", "consumerGroup", auth.Read),
	pollingInfo:               both("topic", "consumerGroup", auth.Describe),
	wire.UpdateConsumerOffset: both("topic", "consumerGroup", auth.Read),
	wire.QueryConsumerOffset:  both("topic", "consumerGroup", auth.Describe),
	wire.ConsumerList:         one("consumerGroup", auth.Group, auth.Describe),

	wire.PopLite:         both("topic", "consumerGroup", auth.Read),
	wire.AckLite:         both("topic", "consumerGroup", auth.Read),
	wire.SubscribeLite:   both("topic", "consumerGroup", auth.Read),
	wire.ParentTopicInfo: one("topic", auth.Queue, auth.Describe),
	wire.LiteTopicInfo:   one("parentTopic", auth.Queue, auth.Describe),
	wire.LiteClientInfo:  both("parentTopic", "group", auth.Describe),

	wire.QueryMessage:  one("topic", auth.Queue, auth.Describe),
	wire.SearchOffset:  one("topic", auth.Queue, auth.Describe),
	wire.MaxOffset:     one("topic", auth.Queue, auth.Describe),
	wire.MinOffset:     one("topic", auth.Queue, auth.Describe),
	wire.EarliestStamp: one("topic", auth.Queue, auth.Describe),

	wire.CreateTopic:         one("topic", auth.Queue, auth.Create),
	wire.DeleteTopic:         one("topic", auth.Queue, auth.Delete),
	wire.DeleteTopicNameSrv:  one("topic", auth.Queue, auth.Delete),
	wire.TopicConfig:         one("topic", auth.Queue, auth.Describe),
	wire.TopicStats:          one("topic", auth.Queue, auth.Describe),
	wire.TopicConsumeByWho:   one("topic", auth.Queue, auth.Describe),
	wire.DeleteGroup:         one("groupName", auth.Group, auth.Delete),
	wire.GroupConfig:         one("group", auth.Group, auth.Describe),
	wire.TopicsByConsumer:    one("group", auth.Group, auth.Describe),
	wire.ConsumerConns:       one("consumerGroup", auth.Group, auth.Describe),
	wire.ConsumerRunningInfo: one("consumerGroup", auth.Group, auth.Describe),
	wire.ConsumeStats:        both("topic", "consumerGroup", auth.Describe),
	wire.ConsumeTimeSpan:     both("topic", "group", auth.Describe),
	wire.ConsumerStatus:      both("topic", "group", auth.Describe),
	wire.QuerySubscription:   both("topic", "group", auth.Describe),
	wire.QueryCQ:             both("topic", "consumerGroup", auth.Describe),
	wire.ResetOffsets:        both("topic", "group", auth.Alter),
	wire.GroupForbidden:      both("topic", "group", auth.Alter),
	wire.CloneOffsets:        both("topic", "destGroup", auth.Alter),

	wire.ProducerConns:      cluster(auth.Describe),
	wire.AllTopicConfig:     cluster(auth.Describe),
	wire.AllGroups:          cluster(auth.Describe),
	wire.GetBrokerConfig:    cluster(auth.Describe),
	wire.BrokerRuntimeInfo:  cluster(auth.Describe),
	wire.HAStatus:           cluster(auth.Describe),
	wire.BrokerStats:        cluster(auth.Describe),
	wire.BrokerConsumeStats: cluster(auth.Describe),
	wire.GetUser:            cluster(auth.Describe),
	wire.ListUsers:          cluster(auth.Describe),
	wire.GetACL:             cluster(auth.Describe),
	wire.ListACLs:           cluster(auth.Describe),
	wire.AccessVersion:      cluster(auth.Describe),
	wire.GetAccess:          cluster(auth.Describe),
}

// Codes that come to be served elsewhere.
const (
	recallMessage   = 370
	setRequestMode  = 401
	popMessage      = 200050
	ackMessage      = 200051
	peekMessage     = 200052
	changeInvisible = 200053
	notification    = 200054
	pollingInfo     = 200055
	batchAck        = 200151
)

// traceTopic is where clients tell of themselves: whoever has logged in may.
const traceTopic = "RMQ_SYS_TRACE_TOPIC"

// anybody are requests that need a login alone: what NameServers are asked by everybody's
// clients, and what does nothing to anybody else.
var anybody = map[int]bool{wire.TopicRoute: true, wire.BrokerCluster: true, wire.AllTopicsNameSrv: true,
	wire.TopicsByCluster: true, wire.SystemTopics: true, wire.SystemTopicsBroker: true,
	wire.UnitTopics: true, wire.UnitSubTopics: true, wire.NonUnitSubTopics: true, wire.GetKV: true,
	wire.ListKV: true, wire.GetNameSrvConf: true, wire.CheckClientConfig: true, wire.SendReply: true,
	wire.SendReplyV2: true}

// inBody are requests whose body says who consumes what.
var inBody = map[int]auth.Op{wire.HeartBeat: auth.Read, wire.LockQueues: auth.Read,
	wire.UnlockQueues: auth.Read, wire.QueryAssignment: auth.Read, setRequestMode: auth.Read,
	batchAck: auth.Read, wire.UpdateGroup: auth.Create}

// keeping are requests that change users and rules: who gives no name sends them from this
// machine only.
var keeping = map[int]bool{wire.CreateUser: true, wire.UpdateUser: true, wire.DeleteUser: true,
	wire.CreateACL: true, wire.UpdateACL: true, wire.DeleteACL: true, wire.UpdateAccess: true,
	wire.DeleteAccess: true, wire.UpdateWhiteAddrs: true}

// keptBack says whether a request may be refused to those who may do all else.
func keptBack(code int) bool { return keeping[code] }

// needs appends what a request needs; false where its body cannot be read.
func (s *Server) needs(ns []auth.Need, c *wire.Command, who auth.Principal) ([]auth.Need, bool) {
	if op, says := inBody[c.Code]; says {
		return bodyNeeds(ns, c.Body, op)
	}
	switch c.Code {
	case wire.SendMessage, wire.SendMessageV2, wire.SendBatch: // under the names of either version
		for _, f := range c.Fields {
			if k := string(f.Key); k == "b" || k == "topic" {
				ns = append(ns, resource(auth.Queue, string(f.Value), auth.Write)...)
			}
		}
		return ns, true
	case wire.EndTransaction: // its message shows the topic: see Later
		return ns, true
	case wire.UnregisterClient: // producers name no group of consumers
		return append(ns, resource(auth.Group, c.Str("consumerGroup"), auth.Read)...), true
	case wire.SendMessageBack: // a copy of the message comes to the group
		ns = s.named(ns, need{"group", auth.Group, auth.Read}, c)
		return s.message(ns, c.Int("offset", -1)), true
	case wire.LiteGroupInfo: // it tells of the topic that the group is bound to
		ns = s.named(ns, need{"group", auth.Group, auth.Describe}, c)
		return append(ns, resource(auth.Queue, s.o.LiteParent(c.Str("group")), auth.Describe)...), true
	case wire.ViewMessage:
		return s.message(ns, c.Int("offset", -1)), true
	case wire.ConsumeDirectly: // the message goes to a client
		_, physical, err := wire.ParseMessageID(c.Get("msgId"))
		if err != nil {
			physical = -1
		}
		return s.message(s.named(ns, need{"consumerGroup", auth.Group, auth.Read}, c), physical), true
	}
	known, listed := needsOf[c.Code]
	if !listed && !anybody[c.Code] {
		known = cluster(auth.Alter)
		if keeping[c.Code] && who.User == "" {
			known = cluster(auth.Admin)
		}
	}
	before := len(ns)
	for _, n := range known {
		if n.op != auth.Describe || c.Str(n.field) != "" {
			ns = s.named(ns, n, c)
		}
	}
	if len(known) > 0 && len(ns) == before { // it is about all that there is
		ns = s.whole(ns, known[0].op)
	}
	return ns, true
}

// named appends a need whose field says the name. Whoever names nothing means any, and needs
// as much of the cluster.
func (s *Server) named(ns []auth.Need, n need, c *wire.Command) []auth.Need {
	if name := c.Str(n.field); n.field != "" && name != "" {
		return append(ns, resource(n.of, name, n.op)...)
	}
	return s.whole(ns, n.op)
}

func (s *Server) whole(ns []auth.Need, op auth.Op) []auth.Need {
	return append(ns, auth.Need{Resource: auth.Resource{Type: auth.Cluster, Name: s.o.Cluster}, Op: op})
}

// message appends what reading a stored message needs. What the client says of its topic
// need not be so.
func (s *Server) message(ns []auth.Need, physical int64) []auth.Need {
	if topic := s.o.TopicOf(physical); topic != "" {
		return append(ns, resource(auth.Queue, topic, auth.Read)...)
	}
	return s.whole(ns, auth.Describe)
}

// resource gives what is needed of a topic or a group; nothing where none is named. A
// group's retry topic is the group's: who consumes in it reads and writes there.
func resource(of auth.Type, name string, op auth.Op) []auth.Need {
	if group, is := strings.CutPrefix(name, topology.RetryPrefix); is {
		of, name = auth.Group, group
		if op == auth.Write {
			op = auth.Read
		}
	}
	if of == auth.Queue && topology.Internal(name) { // messages for every topic stand there
		of, name, op = auth.Cluster, "", auth.Alter
	} else if name == "" || of == auth.Queue && name == traceTopic && op == auth.Write {
		return nil
	}
	return []auth.Need{{Resource: auth.Resource{Type: of, Name: name}, Op: op}}
}

// says is what bodies say of groups and topics, each some of it.
type says struct {
	Group  string  `json:"consumerGroup"`
	Made   string  `json:"groupName"`
	Topic  string  `json:"topic"`
	Queues []topic `json:"mqSet"`
	Groups []struct {
		Name   string  `json:"groupName"`
		Topics []topic `json:"subscriptionDataSet"`
	} `json:"consumerDataSet"`
	Acks []struct {
		Group  string `json:"c"`
		Topic  string `json:"t"`
		Group2 string `json:"consumerGroup"` // some clients write names in full
		Topic2 string `json:"topic"`
	} `json:"acks"`
}

type topic struct {
	Topic string `json:"topic"`
}

func bodyNeeds(ns []auth.Need, body []byte, op auth.Op) ([]auth.Need, bool) {
	var b says
	if err := json.Unmarshal(body, &b); err != nil {
		return ns, false
	}
	add := func(of auth.Type, name string) { ns = append(ns, resource(of, name, op)...) }
	add(auth.Group, b.Group)
	add(auth.Group, b.Made)
	add(auth.Queue, b.Topic)
	for _, q := range b.Queues {
		add(auth.Queue, q.Topic)
	}
	for _, g := range b.Groups {
		add(auth.Group, g.Name)
		for _, t := range g.Topics {
			if !strings.HasPrefix(t.Topic, topology.RetryPrefix) {
				add(auth.Queue, t.Topic)
			}
		}
	}
	for _, a := range b.Acks {
		add(auth.Group, a.Group)
		add(auth.Group, a.Group2)
		add(auth.Queue, a.Topic)
		add(auth.Queue, a.Topic2)
	}
	return ns, true
}
