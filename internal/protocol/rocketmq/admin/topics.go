package admin

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// settings are a topic's at one broker name, as administrators send them.
type settings struct {
	Name       string            `json:"topicName"`
	Read       int               `json:"readQueueNums"`
	Write      int               `json:"writeQueueNums"`
	Perm       int               `json:"perm"`
	Filter     string            `json:"topicFilterType"`
	SysFlag    int               `json:"topicSysFlag"`
	Order      bool              `json:"order"`
	Attributes map[string]string `json:"attributes"` // "+name" sets one, "-name" takes it away
}

func newSettings() settings {
	return settings{Read: 8, Write: 8, Perm: wire.PermRead | wire.PermWrite}
}

// createTopic creates or changes a topic on one broker.
func (s *Service) createTopic(c *remoting.Conn, group string, _ core.Now) {
	t := newSettings()
	t.Name, t.Filter = c.Cmd.Str("topic"), c.Cmd.Str("topicFilterType")
	t.Read, t.Write = int(c.Cmd.Int("readQueueNums", 8)), int(c.Cmd.Int("writeQueueNums", 8))
	t.Perm, t.SysFlag = int(c.Cmd.Int("perm", int64(t.Perm))), int(c.Cmd.Int("topicSysFlag", 0))
	t.Order, t.Attributes = c.Cmd.Bool("order"), map[string]string{}
	for kv := range strings.SplitSeq(c.Cmd.Str("attributes"), ",") {
		if k, v, _ := strings.Cut(kv, "="); k != "" {
			t.Attributes[k] = v
		}
	}
	s.create(c, c.Ask(), brokerName(c, group), []settings{t})
}

// createTopics is like createTopic for several topics.
func (s *Service) createTopics(c *remoting.Conn, group string, _ core.Now) {
	var body struct {
		Topics []json.RawMessage `json:"topicConfigList"`
	}
	err := json.Unmarshal(c.Cmd.Body, &body)
	ts := make([]settings, len(body.Topics))
	for i := range ts {
		ts[i] = newSettings()
		if err == nil {
			err = json.Unmarshal(body.Topics[i], &ts[i])
		}
	}
	if err != nil {
		c.Fail(wire.InvalidParameter, "invalid topic list: "+err.Error())
		return
	}
	s.create(c, c.Ask(), brokerName(c, group), ts)
}

// validate returns the response code and the reason if the topic's name or attributes are invalid.
func (t *settings) validate() (code int, why string) {
	why = topology.WrongName(t.Name)
	if slices.Contains(topology.SystemTopics, t.Name) {
		why = "The topic[" + t.Name + "] is conflict with system topic."
	}
	if why != "" {
		return wire.InvalidParameter, why
	}
	if err := topology.CheckAttributes(topology.TopicAttributes, t.Attributes); err != nil {
		return wire.SystemError, err.Error()
	}
	return wire.Success, ""
}

// create makes or alters topics one after another; the first that fails ends it.
func (s *Service) create(c *remoting.Conn, a remoting.Ask, group string, ts []settings) {
	for i := range ts {
		if code, why := ts[i].validate(); why != "" {
			c.FailTo(a, code, why)
			return
		}
	}
	var next func(err error)
	next = func(err error) {
		if err != nil || len(ts) == 0 {
			c.Finish(a, err)
			return
		}
		t := ts[0]
		ts = ts[1:]
		wishes := []topology.Wish{{Group: group, Read: t.Read, Write: t.Write, Perm: t.Perm}}
		s.PutTopics([]*topology.Change{{Topic: t.Name, Alter: t.alter, Wishes: wishes}},
			audited(a.Effects(), next, s.topicRecord(t.Name, wishes, t.Attributes)))
	}
	if len(ts) == 0 {
		c.FailTo(a, wire.Success, "")
		return
	}
	next(nil)
}

// PutTopics applies changes of different topics in one transaction, and then their retention to their existing queues.
func (s *Service) PutTopics(changes []*topology.Change, done func(error)) {
	s.view.EnsureAll(changes, onSuccess(func() { s.view.RetainTopics(changes, done) }, done))
}

func (t *settings) alter(d *topology.TopicDoc) {
	d.Order, d.SysFlag, d.FilterType = t.Order, t.SysFlag, t.Filter
	d.Attributes = topology.AlterAttributes(d.Attributes, t.Attributes)
}

// deleteTopic removes a topic from one broker. The tools send the request to each broker of the cluster.
func (s *Service) deleteTopic(c *remoting.Conn, group string, _ core.Now) {
	a, name := c.Ask(), c.Cmd.Str("topic")
	if s.view.Topic([]byte(name)) == nil && c.AfterSync() {
		return
	}
	s.RemoveTopic(name, []string{brokerName(c, group)}, func(err error) { c.Finish(a, err) })
}

// RemoveTopic deletes a topic's queues at some brokers in one transaction. It then deletes the offsets in them, so that a
// new topic with the name is read from its beginning.
func (s *Service) RemoveTopic(name string, brokers []string, done func(error)) {
	next := done
	for _, broker := range brokers {
		then := next
		next = onSuccess(func() { s.o.Offsets.DeleteTopic(name, broker, then) }, done)
	}
	front.UpdateOnLoop(s.core.Cluster(), func(tx *front.Tx) error { return s.view.PlanRemoval(tx, name, brokers) }, next)
}

func (s *Service) configOf(t *topology.Topic, p *topology.Part) route.Topic {
	b := route.Topic{Attributes: t.Doc.Attributes, Order: t.Doc.Order || s.o.NameServer.Ordered(t.Name), Perm: p.Perm,
		Read: p.Read, Filter: cmp.Or(t.Doc.FilterType, "SINGLE_TAG"), Name: t.Name, SysFlag: t.Doc.SysFlag, Write: p.Write}
	if b.Attributes == nil {
		b.Attributes = map[string]string{}
	}
	return b
}

// allTopicConfig responds with the configurations of a broker's topics.
func (s *Service) allTopicConfig(c *remoting.Conn, group string, now core.Now) {
	table := map[string]route.Topic{}
	for _, name := range s.view.Topics() {
		if t := s.view.Topic([]byte(name)); t != nil {
			if p := t.Part(group); p != nil {
				table[name] = s.configOf(t, p)
			}
		}
	}
	c.Reply(map[string]any{"topicConfigTable": table,
		"dataVersion": route.Version{Stamp: int64(now.Wall)}})
}

// topicConfig responds with the configuration of one topic on a broker.
func (s *Service) topicConfig(c *remoting.Conn, group string, _ core.Now) {
	t := s.view.Topic(c.Cmd.Get("topic"))
	var p *topology.Part
	if t != nil {
		p = t.Part(brokerName(c, group))
	}
	if name := c.Cmd.Str("topic"); t == nil && name == topology.TemplateTopic && !s.o.NoAuto {
		const n = topology.QueuesTemplate
		t = &topology.Topic{Name: name}
		p = &topology.Part{PartDoc: topology.PartDoc{Read: n, Write: n, Perm: wire.PermRead | wire.PermWrite | wire.PermInherit}}
	}
	if p == nil {
		c.FailAfterSync(wire.TopicNotExist, "No topic in this broker. topic: "+c.Cmd.Str("topic"))
		return
	}
	c.Reply(s.configOf(t, p))
}
