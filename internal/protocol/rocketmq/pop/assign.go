package pop

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// modePrefix is where it stands how a group consumes a topic: a mode, as
// administrators send it. Without one it is modePull.
const (
	modePrefix = topology.Prefix + "mode/"
	modePull   = "PULL"
	modePop    = "POP"
)

// mode is the body of code 401.
type mode struct {
	Topic string `json:"topic"`
	Group string `json:"consumerGroup"`
	Mode  string `json:"mode"`
	Share int    `json:"popShareQueueNum"` // how many others' queues a client has too; 0: all
}

func modeKey(group, topic string) string {
	return modePrefix + url.PathEscape(group) + "/" + url.PathEscape(topic)
}

// setMode stores whether a group consumes a topic by pull or by pop.
func (s *Service) setMode(c *remoting.Conn, _ string, _ core.Now) {
	m := mode{Mode: modePull}
	if err := json.Unmarshal(c.Cmd.Body, &m); err != nil || m.Mode != modePull && m.Mode != modePop {
		c.Fail(wire.SystemError, "invalid message request mode in request body")
		return
	}
	switch {
	case strings.HasPrefix(m.Topic, topology.RetryPrefix):
		c.Fail(wire.NoPermission, "retry topic is not allowed to set mode")
		return
	case s.view.Topic([]byte(m.Topic)) == nil:
		c.FailAfterSync(wire.TopicNotExist, "topic["+m.Topic+"] not exist")
		return
	case m.Group == "":
		c.Fail(wire.GroupNotExist, "subscription group does not exist")
		return
	}
	a := c.Ask()
	put := core.Change{Key: modeKey(m.Group, m.Topic), Value: wire.Encode(&m)}
	front.UpdateOnLoop(s.core.Cluster(), front.Applying(put), func(err error) { c.Finish(a, err) })
}

// place is one queue in an assignment; ID -1: all that the broker name has.
type place struct {
	Broker string `json:"brokerName"`
	ID     int    `json:"queueId"`
	Topic  string `json:"topic"`
}

type assigned struct {
	Queue place  `json:"messageQueue"`
	Mode  string `json:"mode"`
}

// assignment responds with the queues that a client should consume, and with the mode for them.
func (s *Service) assignment(c *remoting.Conn, _ string, _ core.Now) {
	var ask struct {
		Topic    string `json:"topic"`
		Group    string `json:"consumerGroup"`
		Client   string `json:"clientId"`
		Strategy string `json:"strategyName"`
		Model    string `json:"messageModel"`
	}
	if err := json.Unmarshal(c.Cmd.Body, &ask); err != nil {
		c.Fail(wire.SystemError, "invalid assignment query in request body")
		return
	}
	t, members := s.view.Topic([]byte(ask.Topic)), s.o.ClientIDs(ask.Group)
	if (t == nil || !slices.Contains(members, ask.Client)) && c.AfterSync() {
		return
	}
	m := mode{Mode: modePull}
	if d, ok := s.core.Cluster().Get(modeKey(ask.Group, ask.Topic)); ok {
		_ = json.Unmarshal(d.Value, &m) // what cannot be read says nothing
	}
	var answer struct { // null: the client keeps what it has
		Assigned []assigned `json:"messageQueueAssignments"`
	}
	if t != nil {
		all := s.placesOf(t)
		mine, ok := all, true
		if ask.Model != "BROADCASTING" {
			mine, ok = share(all, members, ask.Client, ask.Strategy, &m)
		}
		if ok {
			answer.Assigned = []assigned{}
		}
		for _, p := range mine {
			answer.Assigned = append(answer.Assigned, assigned{p, m.Mode})
		}
	}
	c.Reply(&answer)
}

// placesOf gives a topic's queues as clients order them.
func (s *Service) placesOf(t *topology.Topic) (ps []place) {
	for _, part := range t.Parts {
		if part.Perm&wire.PermRead == 0 {
			continue
		}
		for id := range s.view.ReadQueues(t, part) {
			ps = append(ps, place{part.Group, id, t.Name})
		}
	}
	slices.SortFunc(ps, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID))
	})
	return ps
}

// share gives one member's queues; false where it cannot be said.
func share(all []place, members []string, client, strategy string, m *mode) ([]place, bool) {
	divide := strategies[strategy]
	me := slices.Index(members, client)
	switch {
	case divide == nil || len(members) == 0:
		return nil, false
	case m.Mode != modePop:
		return divide(all, me, len(members)), true
	case m.Share <= 0 || m.Share >= len(members)-1:
		var whole []place
		for _, p := range all {
			if p.ID = -1; !slices.Contains(whole, p) {
				whole = append(whole, p)
			}
		}
		return whole, true
	case me < 0 || len(all) == 0:
		return nil, true
	case len(members) > len(all):
		return all[me%len(all):][:1], true
	}
	var some []place
	for i := range m.Share + 1 {
		some = append(some, divide(all, (me+i)%len(members), len(members))...)
	}
	return some, true
}

// strategies divide queues among members as the clients' own of these names.
var strategies = map[string]func(all []place, me, members int) []place{
	"AVG": func(all []place, me, members int) []place {
		if me < 0 {
			return nil
		}
		each, more := len(all)/members, len(all)%members
		from := me*each + min(me, more)
		if me < more {
			each++
		}
		return all[from : from+each]
	},
	"AVG_BY_CIRCLE": func(all []place, me, members int) (mine []place) {
		for i := me; i >= 0 && i < len(all); i += members {
			mine = append(mine, all[i])
		}
		return mine
	},
}
