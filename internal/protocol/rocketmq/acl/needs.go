package acl

import (
	"encoding/json"
	"strings"

	"trine/internal/front/gate"
	"trine/internal/front/rocket/topology"
	"trine/internal/front/rocket/wire"
)

// need is one thing that a request needs: the resource stands in the field of that name,
// or is the cluster where there is none.
type need struct {
	field string
	of    gate.Type
	op    gate.Op
}

func one(field string, of gate.Type, op gate.Op) []need { return []need{{field, of, op}} }

// both needs op of a topic and of a consumer group.
func both(topic, group string, op gate.Op) []need {
	return []need{{topic, gate.Queue, op}, {group, gate.Group, op}}
}

func cluster(op gate.Op) []need { return one("", gate.Cluster, op) }

// needsOf says what requests need whose fields say it; those of inBody say it there. Whoever
// has logged in may send what is in anybody. All others are administrators'.
var needsOf = map[int][]need{
	recallMessage: one("topic", gate.Queue, gate.Write),

	wire.PullMessage:          both("topic", "consumerGroup", gate.Read),
	wire.LitePullMessage:      both("topic", "consumerGroup", gate.Read),
	popMessage:                both("topic", "consumerGroup", gate.Read),
	ackMessage:                both("topic", "consumerGroup", gate.Read),
	peekMessage:               both("topic", "consumerGroup", gate.Read),
	changeInvisible:           both("topic", "consumerGroup", gate.Read),
	notification:              both("topic", "consumerGroup", gate.Read),
	pollingInfo:               both("topic", "consumerGroup", gate.Describe),
	wire.UpdateConsumerOffset: both("topic", "consumerGroup", gate.Read),
	wire.QueryConsumerOffset:  both("topic", "consumerGroup", gate.Describe),
	wire.ConsumerList:         one("consumerGroup", gate.Group, gate.Describe),

	wire.PopLite:         both("topic", "consumerGroup", gate.Read),
	wire.AckLite:         both("topic", "consumerGroup", gate.Read),
	wire.SubscribeLite:   both("topic", "consumerGroup", gate.Read),
	wire.ParentTopicInfo: one("topic", gate.Queue, gate.Describe),
	wire.LiteTopicInfo:   one("parentTopic", gate.Queue, gate.Describe),
	wire.LiteClientInfo:  both("parentTopic", "group", gate.Describe),

	wire.QueryMessage:  one("topic", gate.Queue, gate.Describe),
	wire.SearchOffset:  one("topic", gate.Queue, gate.Describe),
	wire.MaxOffset:     one("topic", gate.Queue, gate.Describe),
	wire.MinOffset:     one("topic", gate.Queue, gate.Describe),
	wire.EarliestStamp: one("topic", gate.Queue, gate.Describe),

	wire.CreateTopic:         one("topic", gate.Queue, gate.Create),
	wire.DeleteTopic:         one("topic", gate.Queue, gate.Delete),
	wire.DeleteTopicNameSrv:  one("topic", gate.Queue, gate.Delete),
	wire.TopicConfig:         one("topic", gate.Queue, gate.Describe),
	wire.TopicStats:          one("topic", gate.Queue, gate.Describe),
	wire.TopicConsumeByWho:   one("topic", gate.Queue, gate.Describe),
	wire.DeleteGroup:         one("groupName", gate.Group, gate.Delete),
	wire.GroupConfig:         one("group", gate.Group, gate.Describe),
	wire.TopicsByConsumer:    one("group", gate.Group, gate.Describe),
	wire.ConsumerConns:       one("consumerGroup", gate.Group, gate.Describe),
	wire.ConsumerRunningInfo: one("consumerGroup", gate.Group, gate.Describe),
	wire.ConsumeStats:        both("topic", "consumerGroup", gate.Describe),
	wire.ConsumeTimeSpan:     both("topic", "group", gate.Describe),
	wire.ConsumerStatus:      both("topic", "group", gate.Describe),
	wire.QueryCQ:             both("topic", "consumerGroup", gate.Describe),
	wire.ResetOffsets:        both("topic", "group", gate.Alter),
	wire.CloneOffsets:        both("topic", "destGroup", gate.Alter),

	wire.ProducerConns:      cluster(gate.Describe),
	wire.AllTopicConfig:     cluster(gate.Describe),
	wire.AllGroups:          cluster(gate.Describe),
	wire.GetBrokerConfig:    cluster(gate.Describe),
	wire.BrokerRuntimeInfo:  cluster(gate.Describe),
	wire.HAStatus:           cluster(gate.Describe),
	wire.BrokerStats:        cluster(gate.Describe),
	wire.BrokerConsumeStats: cluster(gate.Describe),
	wire.GetUser:            cluster(gate.Describe),
	wire.ListUsers:          cluster(gate.Describe),
	wire.GetACL:             cluster(gate.Describe),
	wire.ListACLs:           cluster(gate.Describe),
	wire.AccessVersion:      cluster(gate.Describe),
	wire.GetAccess:          cluster(gate.Describe),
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
var inBody = map[int]gate.Op{wire.HeartBeat: gate.Read, wire.LockQueues: gate.Read,
	wire.UnlockQueues: gate.Read, wire.QueryAssignment: gate.Read, setRequestMode: gate.Read,
	batchAck: gate.Read, wire.UpdateGroup: gate.Create}

// keeping are requests that change users and rules: who gives no name sends them from this
// machine only.
var keeping = map[int]bool{wire.CreateUser: true, wire.UpdateUser: true, wire.DeleteUser: true,
	wire.CreateACL: true, wire.UpdateACL: true, wire.DeleteACL: true, wire.UpdateAccess: true,
	wire.DeleteAccess: true, wire.UpdateWhiteAddrs: true}

// keptBack says whether a request may be refused to those who may do all else.
func keptBack(code int) bool { return keeping[code] }

// needs appends what a request needs; false where its body cannot be read.
func (s *Server) needs(ns []gate.Need, c *wire.Command, who gate.Principal) ([]gate.Need, bool) {
	if op, says := inBody[c.Code]; says {
		return bodyNeeds(ns, c.Body, op)
	}
	switch c.Code {
	case wire.SendMessage, wire.SendMessageV2, wire.SendBatch: // under the names of either version
		for _, f := range c.Fields {
			if k := string(f.Key); k == "b" || k == "topic" {
				ns = append(ns, resource(gate.Queue, string(f.Value), gate.Write)...)
			}
		}
		return ns, true
	case wire.EndTransaction: // its message shows the topic: see Later
		return ns, true
	case wire.UnregisterClient: // producers name no group of consumers
		return append(ns, resource(gate.Group, c.Str("consumerGroup"), gate.Read)...), true
	case wire.SendMessageBack: // a copy of the message comes to the group
		ns = s.named(ns, need{"group", gate.Group, gate.Read}, c)
		return s.message(ns, c.Int("offset", -1)), true
	case wire.LiteGroupInfo: // it tells of the topic that the group is bound to
		ns = s.named(ns, need{"group", gate.Group, gate.Describe}, c)
		return append(ns, resource(gate.Queue, s.o.LiteParent(c.Str("group")), gate.Describe)...), true
	case wire.ViewMessage:
		return s.message(ns, c.Int("offset", -1)), true
	case wire.ConsumeDirectly: // the message goes to a client
		_, physical, err := wire.ParseMessageID(c.Get("msgId"))
		if err != nil {
			physical = -1
		}
		return s.message(s.named(ns, need{"consumerGroup", gate.Group, gate.Read}, c), physical), true
	}
	known, listed := needsOf[c.Code]
	if !listed && !anybody[c.Code] {
		known = cluster(gate.Alter)
		if keeping[c.Code] && who.User == "" {
			known = cluster(gate.Admin)
		}
	}
	before := len(ns)
	for _, n := range known {
		if n.op != gate.Describe || c.Str(n.field) != "" {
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
func (s *Server) named(ns []gate.Need, n need, c *wire.Command) []gate.Need {
	if name := c.Str(n.field); n.field != "" && name != "" {
		return append(ns, resource(n.of, name, n.op)...)
	}
	return s.whole(ns, n.op)
}

func (s *Server) whole(ns []gate.Need, op gate.Op) []gate.Need {
	return append(ns, gate.Need{Resource: gate.Resource{Type: gate.Cluster, Name: s.o.Cluster}, Op: op})
}

// message appends what reading a stored message needs. What the client says of its topic
// need not be so.
func (s *Server) message(ns []gate.Need, physical int64) []gate.Need {
	if topic := s.o.TopicOf(physical); topic != "" {
		return append(ns, resource(gate.Queue, topic, gate.Read)...)
	}
	return s.whole(ns, gate.Describe)
}

// resource gives what is needed of a topic or a group; nothing where none is named. A
// group's retry topic is the group's: who consumes in it reads and writes there.
func resource(of gate.Type, name string, op gate.Op) []gate.Need {
	if group, is := strings.CutPrefix(name, topology.RetryPrefix); is {
		of, name = gate.Group, group
		if op == gate.Write {
			op = gate.Read
		}
	}
	if of == gate.Queue && topology.Internal(name) { // messages for every topic stand there
		of, name, op = gate.Cluster, "", gate.Alter
	} else if name == "" || of == gate.Queue && name == traceTopic && op == gate.Write {
		return nil
	}
	return []gate.Need{{Resource: gate.Resource{Type: of, Name: name}, Op: op}}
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

func bodyNeeds(ns []gate.Need, body []byte, op gate.Op) ([]gate.Need, bool) {
	var b says
	if err := json.Unmarshal(body, &b); err != nil {
		return ns, false
	}
	add := func(of gate.Type, name string) { ns = append(ns, resource(of, name, op)...) }
	add(gate.Group, b.Group)
	add(gate.Group, b.Made)
	add(gate.Queue, b.Topic)
	for _, q := range b.Queues {
		add(gate.Queue, q.Topic)
	}
	for _, g := range b.Groups {
		add(gate.Group, g.Name)
		for _, t := range g.Topics {
			if !strings.HasPrefix(t.Topic, topology.RetryPrefix) {
				add(gate.Queue, t.Topic)
			}
		}
	}
	for _, a := range b.Acks {
		add(gate.Group, a.Group)
		add(gate.Group, a.Group2)
		add(gate.Queue, a.Topic)
		add(gate.Queue, a.Topic2)
	}
	return ns, true
}
