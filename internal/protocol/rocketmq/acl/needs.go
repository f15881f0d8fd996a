package acl

import (
	"encoding/json"
	"strings"

	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// traceTopic receives the traces of clients. Every authenticated user may write to it.
const traceTopic = "RMQ_SYS_TRACE_TOPIC"

// AppendNeeds appends the operations and resources that a permission means for one request. It returns false if the request's
// body is invalid.
func (s *Server) AppendNeeds(ns []auth.Need, p request.Permission, c *wire.Command, who auth.Principal) ([]auth.Need, bool) {
	if p == nil {
		p = request.AlterCluster
	}
	before := len(ns)
	headersOnly := len(p) > 0 && (p[len(p)-1].Source == request.Header || p.From(request.MessageQuery))
	for _, n := range p {
		switch n.Source {
		case request.Body:
			return bodyNeeds(ns, c.Body, n.Op)
		case request.SendHeader:
			for _, f := range c.Fields {
				if k := string(f.Key); k == "b" || k == "topic" {
					ns = append(ns, resource(n.Type, string(f.Value), n.Op)...)
				}
			}
		case request.OptionalHeader:
			ns = append(ns, resource(n.Type, c.Str(n.Field), n.Op)...)
		case request.LiteParent:
			ns = append(ns, resource(n.Type, s.o.LiteParent(c.Str(n.Field)), n.Op)...)
		case request.PhysicalOffset:
			ns = s.message(ns, c.Int(n.Field, -1))
		case request.MessageID:
			_, physical, err := wire.ParseMessageID(c.Get(n.Field))
			if err != nil {
				physical = -1
			}
			ns = s.message(ns, physical)
		case request.Users:
			if who.User == "" {
				n.Op = auth.Admin
			}
			ns = s.whole(ns, n.Op)
		case request.Header, request.MessageQuery:
			if name := c.Str(n.Field); n.Field != "" && name != "" {
				ns = append(ns, resource(n.Type, name, n.Op)...)
			} else if n.Op != auth.Describe || !headersOnly { // to describe something, one name is enough
				ns = s.whole(ns, n.Op)
			}
		}
	}
	if headersOnly && len(ns) == before { // the request concerns all resources
		ns = s.whole(ns, p[0].Op)
	}
	return ns, true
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
