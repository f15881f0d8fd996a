package lite

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// Options are what a Service needs of the broker around it.
type Options struct {
	Account  *memory.Account
	View     *topology.View
	Groups   *groupconfig.Store
	Node     *env.Node
	Store    *store.Store
	Orphaned func(*core.Stream) bool // only slaves can be asked about it
	Bytes    int                     // of an answer's messages, about
	Log      *slog.Logger

	IndexBytes int64 // memory for the indexes that this node leads; 0: no limit
}

// Service serves one node. Safe for any goroutine.
type Service struct {
	core     front.Core
	o        Options
	now      func() core.Now
	timers   front.Timers
	creating atomic.Bool // a state stream, for Sent
	capacity capacity

	mu      sync.Mutex
	hosts   map[core.StreamID]*host.Hosts
	polls   int
	pollsOf map[*remoting.Conn]int
}

// New starts to run the state streams that this node leads. Close ends that.
func New(c front.Core, o Options) *Service {
	s := &Service{core: c, o: o, now: c.Cluster().Now, hosts: map[core.StreamID]*host.Hosts{},
		pollsOf: map[*remoting.Conn]int{}}
	s.capacity.sizes, s.capacity.checks = map[*sizedMachine]int64{}, map[core.StreamID]*check{}
	c.OnAsk(interop.LiteState, s.answer)
	c.Streams().Watch(interop.LiteState, s.streamChanged)
	return s
}

// Close waits until nothing runs any more.
func (s *Service) Close() {
	s.mu.Lock()
	for _, h := range s.hosts {
		h.Close()
	}
	s.mu.Unlock()
	s.timers.Close()
}

// Requests lists the requests that this package handles. A handler gets the broker name of the connection's port.
var Requests = []request.Row[func(s *Service, c *remoting.Conn, broker string)]{
	{Code: wire.PopLite, Permission: request.Consume, Handler: (*Service).pop},
	{Code: wire.AckLite, Permission: request.Consume, RunIfAbandoned: true, Handler: (*Service).settle},
	{Code: wire.SubscribeLite, Permission: request.Consume, Handler: (*Service).subscribe},
	{Code: wire.ParentTopicInfo, Permission: request.Topic("topic", auth.Describe), Handler: (*Service).parentInfo},
	{Code: wire.LiteTopicInfo, Permission: request.Topic("parentTopic", auth.Describe), Handler: (*Service).topicInfo},
	{Code: wire.LiteClientInfo, Permission: request.TopicAndGroup("parentTopic", "group", auth.Describe), Handler: (*Service).clientInfo},
	{Code: wire.LiteGroupInfo, Permission: request.Group("group", auth.Describe).And(request.LiteParent, "group", auth.Describe), Handler: (*Service).groupInfo},
}

// after calls do off the node's loop, with no connection locked.
func (s *Service) after(d core.Time, do func()) {
	now := s.now().Mono
	s.timers.At(now, now+d, do)
}

// parent returns a topic of type LITE. With nil, the request was answered or will be served again.
func (s *Service) parent(c *remoting.Conn, name string) *topology.Topic {
	t := s.o.View.Topic([]byte(name))
	switch {
	case t != nil && t.MessageType() == topology.TypeLite:
		return t
	case c.AfterSync():
	case t == nil:
		c.Fail(wire.TopicNotExist, fmt.Sprintf("topic %.255s does not exist", name))
	default:
		c.Fail(wire.InvalidParameter, "topic "+name+" does not support lite topics: its message.type is not LITE")
	}
	return nil
}

// idMax bounds the ids of clients and attempts, which are stored.
const idMax = 512

// consumer reads what all requests of consumers have. With nil, the request was answered or will be served again.
func (s *Service) consumer(c *remoting.Conn) (*topology.Topic, *dispatch.Request) {
	t := s.parent(c, c.Cmd.Str("topic"))
	if t == nil {
		return nil, nil
	}
	g, id := s.o.Groups.Of(c.Cmd.Str("consumerGroup")), c.Cmd.Str("clientId")
	switch {
	case g.LiteParent() != t.Name:
		c.FailAfterSync(wire.InvalidParameter, fmt.Sprintf("group %.255s requires the attribute lite.bind.topic=%s", g.Name, t.Name))
	case id == "" || max(len(id), len(c.Cmd.Get("attemptId"))) > idMax:
		c.Fail(wire.InvalidParameter, fmt.Sprintf("client ID must be 1 to %d bytes long, and attempt ID must be at most %[1]d bytes", idMax))
	default:
		return t, &dispatch.Request{Client: dispatch.Client{Group: g.Name, ID: id}, Rules: g.LiteRules()}
	}
	return nil, nil
}

const (
	// patience is how long a question is repeated while its machine has no leader. Clients wait for 3 s.
	patience   = 2500 * core.Millisecond
	retryEvery = 20 * core.Millisecond
)

// queryTimeout returns the error for a request that has run out of time. cause is nil if the last attempt has only
// created the topic's index.
func queryTimeout(topic string, cause error) error {
	if cause == nil {
		return core.Fail("query lite topics", core.Unavailable, "the index of topic %q is not ready yet; retry", topic)
	}
	return core.Fail("query lite topics", core.Unavailable, "%v", cause)
}

// ask puts a request to a topic's machine, wherever it runs. Every request can be repeated without harm. done is called
// once, with no connection locked.
func (s *Service) ask(topic string, q dispatch.Request, done func(*dispatch.Answer, error)) {
	until := s.now().Mono + q.Wait + patience
	var try func()
	retry := func(err error) {
		if s.now().Mono > until {
			done(nil, queryTimeout(topic, err))
			return
		}
		q.Repeat, q.Wait = true, 0
		s.after(retryEvery, try)
	}
	try = func() {
		if err := s.o.View.Topic([]byte(topic)).RefuseReadOnly("use lite topics of"); err != nil {
			s.after(0, func() { done(nil, err) })
			return
		}
		state := s.core.Streams().Lookup(interop.LiteState + topic)
		if state == nil {
			s.o.View.EnsureLiteState(topic, retry)
			return
		}
		question := core.Question{Stream: state.ID, Body: codec.Append(nil, q.Fields), WaitMax: q.Wait + patience}
		s.core.Log().Ask(question, func(body []byte, err error) {
			a := &dispatch.Answer{}
			if err == nil {
				err = codec.Decode(body, a.Fields)
			}
			if err == nil && (a.Code == dispatch.Again || a.Code == dispatch.Unknown) {
				err = core.Fail("dispatch", core.Unavailable, "the leader of %s is not ready", state.Name)
			}
			if err != nil {
				retry(err)
				return
			}
			done(a, nil)
		})
	}
	try()
}

// Sent is told of messages to a topic of type LITE. Its index starts with the first one: queues that are scanned late are
// scanned side by side, which would reorder a lite topic that has changed its queue.
func (s *Service) Sent(topic string) {
	if s.core.Streams().Lookup(interop.LiteState+topic) == nil && !s.creating.Swap(true) {
		s.o.View.EnsureLiteState(topic, func(error) { s.creating.Store(false) }) // if it fails, the next message tries again
	}
}

// Forget drops a group's positions in the lite topics that it is bound to.
func (s *Service) Forget(group string, done func(error)) {
	topic := s.o.Groups.Of(group).LiteParent()
	if s.core.Streams().Lookup(interop.LiteState+topic) == nil {
		done(nil)
		return
	}
	s.ask(topic, dispatch.Request{Op: dispatch.Forget, Client: dispatch.Client{Group: group}},
		func(_ *dispatch.Answer, err error) { done(err) })
}
