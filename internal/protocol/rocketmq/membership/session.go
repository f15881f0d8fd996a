package membership

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Session, core.Now)]{
	{Code: wire.HeartBeat, Permission: request.InBody(auth.Read), Handler: (*Session).heartbeat},
	{Code: wire.UnregisterClient, Handler: (*Session).unregister, // a producer names no consumer group
		Permission: request.Permission{{Source: request.OptionalHeader, Field: "consumerGroup", Type: auth.Group, Op: auth.Read}}},
	{Code: wire.ConsumerList, Permission: request.Group("consumerGroup", auth.Describe), Handler: (*Session).listConsumers},
	{Code: wire.CheckClientConfig, Permission: request.LoginOnly, Handler: (*Session).checkSubscription},
	{Code: wire.LockQueues, Permission: request.InBody(auth.Read), Handler: (*Session).lockQueues},
	{Code: wire.UnlockQueues, Permission: request.InBody(auth.Read), Handler: (*Session).unlockQueues},
}

// Session is what the client of one connection has announced. The connection's lock guards it.
type Session struct {
	registry *Registry
	conn     *conn.Conn

	clientID       string // "" before the first heartbeat
	language       string
	consumerGroups map[string]*member
	producerGroups map[string]bool
	lockClientID   string // the client ID in the last request for locks

	heartbeatHash uint64       // of the last heartbeat; 0 if the next one must be processed even if it is the same
	fingerprint   int64        // of the last heartbeat with subscriptions
	heartbeatAt   atomic.Int64 // a core.Stamp; reading it needs no lock
}

// Init makes s the session of a new connection.
func (r *Registry) Init(s *Session, c *conn.Conn) { s.registry, s.conn = r, c }

// ClientID returns the client's ID, or "" before its first heartbeat.
func (s *Session) ClientID() string { return s.clientID }

// Describe adds the client's ID, language and first group to its entry in the list of connections.
func (s *Session) Describe(entry *socket.Client) {
	entry.Name, entry.Software = s.clientID, s.language
	if groups := slices.AppendSeq(slices.Collect(maps.Keys(s.consumerGroups)), maps.Keys(s.producerGroups)); len(groups) > 0 {
		entry.Group = slices.Min(groups)
	}
}

// AsProducer locks the connection, and calls do if it is still open and in a producer group. It returns the result of do,
// or else false.
func (s *Session) AsProducer(group string, do func(*conn.Conn) bool) (result bool) {
	s.conn.Locked(func(core.Now) { result = s.producerGroups[group] && do(s.conn) })
	return result
}

// Close ends all registrations.
func (s *Session) Close() {
	s.registry.removeClient(s)
	s.consumerGroups, s.producerGroups = nil, nil
}

var heartbeatSeed = maphash.MakeSeed()

// heartbeat handles HeartBeat. It registers the client in its producer and consumer groups, and creates the retry topics of
// the latter. A repetition of the last heartbeat is only acknowledged. In version 2 of the heartbeat, a client can omit its
// subscriptions; the response asks for them if the fingerprint is unknown.
func (s *Session) heartbeat(now core.Now) {
	c, r := s.conn, s.registry
	s.heartbeatAt.Store(int64(now.Wall))
	hash := maphash.Bytes(heartbeatSeed, c.Cmd.Body)
	if s.clientID != "" && hash == s.heartbeatHash && r.isStored(s) {
		s.replyHeartbeat(c.Ask(), false)
		return
	}
	var h heartbeatData
	if err := h.parse(c.Cmd.Body); err != nil {
		c.Fail(wire.SystemError, "invalid heartbeat data in request body: "+err.Error())
		return
	}
	s.registerClient(&h)
	subscriptionsChanged := !h.WithoutSub || h.Fingerprint != s.fingerprint
	if h.WithoutSub && subscriptionsChanged {
		s.heartbeatHash = 0
	} else {
		s.heartbeatHash, s.fingerprint = hash, h.Fingerprint
	}
	a, pending := c.Ask(), 1
	done := func(err error) {
		if err != nil {
			s.heartbeatHash = 0
		}
		pending--
		if pending == 0 {
			s.replyHeartbeat(a, subscriptionsChanged)
		}
	}
	for _, g := range h.Consumers {
		m := &member{Type: string(g.Type), Model: string(g.Model), From: string(g.From),
			Addr: c.W.Info().Remote.String(), Language: s.language, Version: c.Cmd.Version}
		for _, sub := range g.Subs {
			m.Subscriptions = append(m.Subscriptions, Subscription{Topic: sub.Topic, Expression: sub.Sub,
				Kind: cmp.Or(sub.Kind, filter.Tag), Version: int64(sub.Version), Tags: sub.Tags})
		}
		switch previous := s.consumerGroups[g.Group]; {
		case !topology.NamesGroup([]byte(g.Group)), h.WithoutSub && previous != nil && r.isStored(s):
			continue
		case h.WithoutSub && previous != nil:
			m = previous
		case h.WithoutSub:
			m.Subscriptions = r.subscriptionsOf(g.Group, s.clientID)
		}
		pending += s.registerConsumer(g.Group, m, g.Unit, done)
	}
	done(nil)
}

// registerClient registers the client ID and the producer groups of a heartbeat.
func (s *Session) registerClient(h *heartbeatData) {
	if s.clientID != "" && s.clientID != h.ClientID {
		s.Close()
	}
	if s.consumerGroups == nil {
		s.producerGroups, s.consumerGroups = map[string]bool{}, map[string]*member{}
	}
	cmd := &s.conn.Cmd
	s.clientID, s.conn.Language, s.language = h.ClientID, cmd.Language, ""
	if int(cmd.Language) < len(wire.Languages) {
		s.language = wire.Languages[cmd.Language]
	}
	var groups []string
	for _, p := range h.Producers {
		s.producerGroups[p.Group], groups = true, append(groups, p.Group)
	}
	s.registry.addClient(s, groups, producer{s.clientID, s.language, cmd.Version})
}

// registerConsumer stores a member and creates its group's retry topic. It returns how often it will call done, with the
// connection's lock held.
func (s *Session) registerConsumer(group string, m *member, unitMode bool, done func(error)) (calls int) {
	locked := func(err error) { s.conn.Locked(func(core.Now) { done(err) }) }
	s.consumerGroups[group] = m
	s.registry.recordGroup(group)
	s.registry.join(s, group, m, locked)
	if m.Model == broadcasting || topology.CheckName(topology.RetryPrefix+group) != nil {
		return 1
	}
	view := s.registry.node.View
	retryTopic := &topology.Change{Topic: topology.RetryPrefix + group, Grow: true, Wishes: view.Retries()}
	if unitMode {
		retryTopic.Flags = topology.FlagUnitSub
	}
	view.Ensure(retryTopic, locked)
	return 2
}

func (s *Session) replyHeartbeat(a remoting.Ask, subscriptionsChanged bool) {
	if a.Oneway {
		return
	}
	w := s.conn.AnswerTo(a, wire.Success, "")
	w.Bool("IS_SUPPORT_HEART_BEAT_V2", true)
	w.Bool("IS_SUB_CHANGE", subscriptionsChanged)
	s.conn.End()
}

// unregister handles UnregisterClient. It removes the connection from a producer group, and all of the client's connections
// to this node from a consumer group. It always reports success.
func (s *Session) unregister(core.Now) {
	c := s.conn
	if group := c.Cmd.Str("producerGroup"); s.producerGroups[group] {
		delete(s.producerGroups, group)
		s.registry.removeProducer(s, group)
	}
	s.heartbeatHash = 0
	group, a := c.Cmd.Str("consumerGroup"), c.Ask()
	if s.consumerGroups[group] == nil {
		c.OK()
		return
	}
	delete(s.consumerGroups, group)
	s.registry.leave(s, group, true, func(error) { c.Finish(a, nil) })
}

// listConsumers handles ConsumerList. It responds with the client IDs of a group's members. An isolated node fails instead,
// so that its consumers keep their queues and do not rebalance by an outdated list.
func (s *Session) listConsumers(core.Now) {
	c, name := s.conn, s.conn.Cmd.Str("consumerGroup")
	if r := s.registry.reach(); r != nil && r.Isolated && !r.QuorumLost {
		c.Fail(wire.SystemError, r.Reason())
		return
	}
	ids := s.registry.ClientIDs(name)
	if g := s.interruptedGroup(name); len(ids) == 0 && g != nil {
		for _, d := range g.departed {
			ids = append(ids, d.client)
		}
		slices.Sort(ids)
		ids = slices.Compact(ids)
	}
	if len(ids) == 0 {
		c.FailAfterSync(wire.SystemError, "no consumer for this group, "+name)
		return
	}
	c.ReplyTo(c.Ask(), append(wire.AppendStringList([]byte(`{"consumerIdList":`), ids), '}'))
}

// interruptedGroup returns a group that has just lost its last member, or nil. It applies only to a connection without
// a heartbeat, and only once the metadata is current, because a new member may have another subscription.
func (s *Session) interruptedGroup(name string) *group {
	if s.clientID != "" || !s.conn.Again {
		return nil
	}
	s.registry.mu.RLock()
	defer s.registry.mu.RUnlock()
	return s.registry.interrupted[name]
}

// Filter is like Registry.Filter, but also considers a group that has just lost its last member.
func (s *Session) Filter(group, topic string) *Filter {
	if f := s.registry.Filter(group, topic); f != nil {
		return f
	}
	if g := s.interruptedGroup(group); g != nil {
		return g.filters[topic]
	}
	return nil
}

// checkSubscription handles CheckClientConfig. It reports whether a subscription's filter expression is valid.
func (s *Session) checkSubscription(core.Now) {
	var body struct {
		Data struct {
			Expression string `json:"subString"`
			Kind       string `json:"expressionType"`
		} `json:"subscriptionData"`
	}
	if err := json.Unmarshal(s.conn.Cmd.Body, &body); err != nil {
		s.conn.Fail(wire.SystemError, "invalid subscription in request body")
	} else if _, err := filter.New(body.Data.Expression, body.Data.Kind); err != nil {
		s.conn.Fail(wire.SubscriptionParse, err.Error())
	} else {
		s.conn.OK()
	}
}

// heartbeatData is the body of HeartBeat. The Java and Go clients send enumerations by name and versions as numbers.
// The C++ client sends enumerations by ordinal and versions as strings. RocketMQ accepts both forms.
type heartbeatData struct {
	ClientID  string `json:"clientID"`
	Producers []struct {
		Group string `json:"groupName"`
	} `json:"producerDataSet"`
	Consumers []struct {
		Group string       `json:"groupName"`
		Type  consumeType  `json:"consumeType"`
		Model messageModel `json:"messageModel"`
		From  consumeFrom  `json:"consumeFromWhere"`
		Unit  bool         `json:"unitMode"`
		Subs  []struct {
			Topic   string     `json:"topic"`
			Sub     string     `json:"subString"`
			Tags    []string   `json:"tagsSet"`
			Version subVersion `json:"subVersion"`
			Kind    string     `json:"expressionType"`
		} `json:"subscriptionDataSet"`
	} `json:"consumerDataSet"`
	Fingerprint  int64 `json:"heartbeatFingerprint"`
	WithoutSub   bool  `json:"withoutSub"`   // the subscriptions are omitted, and are those of the last heartbeat with this fingerprint
	IsWithoutSub bool  `json:"isWithoutSub"` // an alias
}

func (h *heartbeatData) parse(body []byte) error {
	if err := json.Unmarshal(body, h); err != nil {
		return err
	}
	h.WithoutSub = h.WithoutSub || h.IsWithoutSub
	if h.ClientID == "" {
		return errors.New("clientID is required")
	}
	return nil
}

// These types hold the name of a constant in one of RocketMQ's enumerations.
type (
	consumeType  string
	messageModel string
	consumeFrom  string
)

func (t *consumeType) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(t), "consumeType", "CONSUME_ACTIVELY", "CONSUME_PASSIVELY", "CONSUME_POP")
}

func (m *messageModel) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(m), "messageModel", "BROADCASTING", "CLUSTERING")
}

func (f *consumeFrom) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(f), "consumeFromWhere", "CONSUME_FROM_LAST_OFFSET",
		"CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST", "CONSUME_FROM_MIN_OFFSET", "CONSUME_FROM_MAX_OFFSET",
		"CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP")
}

// parseEnum sets name from a JSON string, or from a JSON number that is an index into names. It accepts any string,
// because newer clients may know more names.
func parseEnum(b []byte, name *string, field string, names ...string) error {
	ordinal, isNumber := wire.ParseInt(b)
	if !isNumber {
		return json.Unmarshal(b, name)
	}
	if ordinal < 0 || ordinal >= int64(len(names)) {
		return fmt.Errorf("invalid %s %d (use 0 to %d)", field, ordinal, len(names)-1)
	}
	*name = names[ordinal]
	return nil
}

// subVersion is the version of a subscription, which is an integer with or without quotes.
type subVersion int64

func (v *subVersion) UnmarshalJSON(b []byte) error {
	if text, err := strconv.Unquote(string(b)); err == nil {
		b = []byte(text)
	}
	if json.Unmarshal(b, (*int64)(v)) != nil {
		return fmt.Errorf("invalid subVersion %.40q: not an integer", b)
	}
	return nil
}
