package admin

import (
	"bytes"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/tier"
)

// runningInfo asks a consumer for its running information, and responds with that.
func (s *Service) runningInfo(c *remoting.Conn, _ string, _ core.Now) {
	stacks := c.Cmd.Bool("jstackEnable")
	s.relay(c, c.Ask(), questionOf(c), func(w *wire.Writer) { w.Bool("jstackEnable", stacks) }, nil)
}

// consumeDirectly sends one message directly to a consumer, and responds with the result of consuming it.
func (s *Service) consumeDirectly(c *remoting.Conn, _ string, _ core.Now) {
	id := c.Cmd.Str("msgId")
	_, physical, err := wire.ParseMessageID([]byte(id))
	number, offset := wire.PhysicalParts(physical)
	q := s.view.Queue(number)
	if err != nil || q == nil {
		if err != nil || !c.AfterSync() {
			c.Fail(wire.SystemError, "message "+id+" not found")
		}
		return
	}
	a, what := c.Ask(), questionOf(c)
	s.read(s.core.Log(), q, core.Offset(offset), 1, c.Local, func(f found) {
		c.Locked(func(core.Now) {
			if tier.IsUnavailable(f.err) {
				c.FailTo(a, wire.SystemError, f.err.Error())
				return
			}
			if len(f.messages) == 0 || f.messages[0].QueueOffset != offset {
				c.FailTo(a, wire.SystemError, "message "+id+" not found")
				return
			}
			s.relay(c, a, what, func(w *wire.Writer) {
				w.Str("msgId", id)
				w.Str("brokerName", q.Group)
				w.Str("topic", q.Topic)
			}, wire.AppendMessage(nil, &f.messages[0]))
		})
	})
}

// question is what a consumer is asked, and which.
type question struct {
	code          int
	group, client string
}

func questionOf(c *remoting.Conn) question {
	return question{c.Cmd.Code, c.Cmd.Str("consumerGroup"), c.Cmd.Str("clientId")}
}

// relay asks a client and answers a with what it says. c's lock is held.
func (s *Service) relay(c *remoting.Conn, a remoting.Ask, q question, more func(w *wire.Writer),
	body []byte) {
	answered := func(r *wire.Command) {
		code, remark, said := r.Code, string(r.Remark), slices.Clone(r.Body)
		s.node.After(0, func(core.Now) { // not under the other connection's lock
			c.Locked(func(core.Now) {
				c.AnswerTo(a, code, remark)
				c.EndBody(said)
			})
		})
	}
	s.node.After(0, func(core.Now) {
		var to *remoting.Conn // only a member: the request was authorized for this group
		s.o.Members.EachConsumer(q.group, func(client string, member *remoting.Conn) {
			if client == q.client {
				to = member
			}
		})
		if to == nil {
			c.Locked(func(core.Now) {
				c.FailTo(a, wire.SystemError, fmt.Sprintf("The Consumer <%s> <%s> not online", q.group, q.client))
			})
			return
		}
		to.Locked(func(core.Now) {
			to.Request(q.code, func(w *wire.Writer) {
				w.Str("consumerGroup", q.group)
				w.Str("clientId", q.client)
				more(w)
			}, body, answered)
		})
	})
}

// conn is a client's connection as it is listed.
type conn struct {
	ID       string `json:"clientId"`
	Addr     string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int    `json:"version"`
}

// subscriptionData is a subscription in a response.
type subscriptionData struct {
	ClassFilter bool     `json:"classFilterMode"`
	Codes       []int32  `json:"codeSet"`
	Kind        string   `json:"expressionType"`
	Sub         string   `json:"subString"`
	Version     int64    `json:"subVersion"`
	Tags        []string `json:"tagsSet"`
	Topic       string   `json:"topic"`
}

func dataOf(s membership.Subscription) subscriptionData {
	d := subscriptionData{Sub: s.Expression, Kind: s.Kind, Version: s.Version, Topic: s.Topic,
		Tags: append([]string{}, s.Tags...), Codes: []int32{}} // tools cannot read null
	for _, tag := range s.Tags {
		d.Codes = append(d.Codes, wire.TagHash([]byte(tag)))
	}
	return d
}

// querySubscription handles code 345. It returns a group's newest subscription to a topic, or null.
func (s *Service) querySubscription(c *remoting.Conn, _ string, _ core.Now) {
	group, topic := c.Cmd.Str("group"), c.Cmd.Str("topic")
	var newest *subscriptionData
	for _, m := range s.o.Members.Members(group) {
		for _, sub := range m.Subs {
			if sub.Topic == topic && (newest == nil || sub.Version > newest.Version) {
				newest = new(dataOf(sub))
			}
		}
	}
	if newest == nil && !c.Again {
		c.AfterSync()
		return
	}
	c.Reply(map[string]any{"group": group, "topic": topic, "subscriptionData": newest})
}

// consumerConns responds with a group's members in the whole cluster.
func (s *Service) consumerConns(c *remoting.Conn, _ string, _ core.Now) {
	group := c.Cmd.Str("consumerGroup")
	body := struct {
		Conns []conn                      `json:"connectionSet"`
		From  string                      `json:"consumeFromWhere"`
		Type  string                      `json:"consumeType"`
		Model string                      `json:"messageModel"`
		Subs  map[string]subscriptionData `json:"subscriptionTable"`
	}{Subs: map[string]subscriptionData{}}
	for _, m := range s.o.Members.Members(group) {
		body.Conns = append(body.Conns, conn{m.Client, m.Addr, m.Language, m.Version})
		body.From, body.Type, body.Model = m.From, m.Type, m.Model
		for _, s := range m.Subs {
			body.Subs[s.Topic] = dataOf(s)
		}
	}
	if len(body.Conns) == 0 {
		c.FailAfterSync(wire.ConsumerNotOnline, "the consumer group["+group+"] not online")
		return
	}
	c.Reply(body)
}

// producerConns responds with a group's producers that are connected to this node.
func (s *Service) producerConns(c *remoting.Conn, _ string, _ core.Now) {
	group := c.Cmd.Str("producerGroup")
	var conns []conn
	for _, p := range s.o.Members.Producers()[group] {
		conns = append(conns, conn{p.Client, p.Addr, p.Language, p.Version})
	}
	if len(conns) == 0 {
		c.Fail(wire.SystemError, "the producer group["+group+"] not exist")
		return
	}
	c.Reply(map[string]any{"connectionSet": conns})
}

// consumerStatus asks a group's members on this node, or one of them, for their offsets in a topic.
func (s *Service) consumerStatus(c *remoting.Conn, _ string, _ core.Now) {
	topic, group, only, a := c.Cmd.Str("topic"), c.Cmd.Str("group"), c.Cmd.Str("clientAddr"), c.Ask()
	body := []byte(`{"consumerTable":{`)
	left, answered := 1, 0 // counted by After's goroutine alone
	end := func(core.Now) {
		if left--; left > 0 {
			return
		}
		c.Locked(func(core.Now) {
			if answered == 0 {
				c.FailTo(a, wire.SystemError, "No Any Consumer online in the consumer group: ["+group+"]")
				return
			}
			c.ReplyTo(a, append(body, '}', '}'))
		})
	}
	s.node.After(0, func(now core.Now) {
		s.o.Members.EachConsumer(group, func(client string, m *remoting.Conn) {
			told := false
			if only != "" && only != client {
				return
			}
			left++
			answer := func(table []byte) {
				s.node.After(0, func(now core.Now) {
					if told {
						return
					}
					if told = true; table != nil {
						if answered++; answered > 1 {
							body = append(body, ',')
						}
						body = append(append(wire.AppendString(body, client), ':'), table...)
					}
					end(now)
				})
			}
			m.Request(wire.ClientStatus, func(w *wire.Writer) {
				w.Str("topic", topic)
				w.Str("group", group)
			}, nil, func(r *wire.Command) { answer(tableIn(r.Body, "messageQueueTable")) })
			s.node.After(answerWait, func(core.Now) { answer(nil) })
		})
		end(now)
	})
}

// answerWait is how long a consumer may take to say how far it is.
const answerWait = 3 * core.Second

// tableIn gives one of the tables of a consumer's answer, nil where it has none. The answer is no
// JSON: tables by queues have objects as keys.
func tableIn(body []byte, name string) []byte {
	_, table, found := bytes.Cut(body, []byte(`"`+name+`":`))
	depth, quoted := 0, false
	for i, b := range table {
		switch {
		case b == '"' && (i == 0 || table[i-1] != '\\'):
			quoted = !quoted
		case quoted:
		case b == '{':
			depth++
		case b == '}':
			if depth--; depth == 0 {
				return bytes.Clone(table[:i+1])
			}
		case depth == 0 && found:
			return nil
		}
	}
	return nil
}
