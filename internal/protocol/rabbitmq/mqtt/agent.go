package mqtt

import (
	"context"
	"time"

	"trine/internal/core"
	"trine/internal/front/auth"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// outboxesMax limits the outboxes that a node publishes at the same time, such as the wills of a failed node.
const outboxesMax = 512

// agent is the server's own client in a virtual host. It publishes outboxes, and consumes the relay queue. It is also
// that client's socket.Wire.
type agent struct {
	*socket.Socketless
	server *Server
	vhost  string
	relay  relay

	// The lock guards the remaining fields.
	client    *model.Client
	channel   *model.Channel
	publisher *model.Publisher
	router    router
	lastTag   uint64
	waiting   map[uint64]chan<- error // by tag
}

// agent returns the agent of a virtual host.
func (s *Server) agent(vhost string) *agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.agents[vhost]
	if a != nil {
		return a
	}
	a = &agent{Socketless: socket.NewSocketless(socket.Info{ID: socket.NextID() | model.LocalSpace}, s.clock), server: s,
		vhost: vhost, waiting: map[uint64]chan<- error{}}
	a.relay.agent = a
	a.client = s.broker.ConnectLocal(a, silent{}, auth.Principal{}, vhost)
	a.channel, _ = a.client.OpenChannel(1, channelHandler{}) // a local client has no limit
	// A takeover waits for the previous will, so the will must not wait for a suspended node.
	a.publisher = a.channel.NewPublisher(model.PublisherOptions{SkipSuspended: true, OnError: a.finish,
		OnOutcomes: func(outcomes []model.Outcome) {
			for _, o := range outcomes {
				a.finish(o.Tag, nil) // a queue that rejects messages at its length limit gets no second attempt
			}
		}})
	a.publisher.RetryUnavailable()
	s.agents[vhost] = a
	return a
}

// silent is the model.ClientHandler of an agent, which is never listed or closed.
type silent struct{}

func (silent) ForceClose(*amqp.Error)         {}
func (silent) Blocked(string)                 {}
func (silent) Describe(*model.ConnectionInfo) {}

// Wake implements socket.Wire. The model calls it after each batch of deliveries.
func (a *agent) Wake() { a.relay.flush() }

// TickAt implements socket.Wire.
func (a *agent) TickAt(t core.Time) {
	a.server.later(t, func() {
		a.locked(func() {
			if next := a.client.Tick(a.Now()); next > t {
				a.TickAt(next)
			}
		})
	})
}

func (a *agent) locked(do func()) {
	a.Lock()
	defer a.Unlock()
	do()
	a.client.Flush()
}

func (a *agent) finish(tag uint64, err error) {
	a.waiting[tag] <- err
	delete(a.waiting, tag)
}

// publish routes messages in order, and waits until their queues have stored them.
func (a *agent) publish(ctx context.Context, messages []*mapping.Message) (err error) {
	results := make(chan error, len(messages))
	a.locked(func() {
		for _, m := range messages {
			a.lastTag++
			a.waiting[a.lastTag] = results
			a.router.setTopic(a.server, m.Topic)
			a.router.route(a.publisher, m, a.Now(), model.Confirmed, a.lastTag)
		}
	})
	for range messages {
		select {
		case result := <-results:
			if result != nil {
				err = result
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// publishOutbox publishes the messages of a session that no connection is responsible for.
func (s *Server) publishOutbox(q session.Publish) error {
	s.outboxes <- struct{}{}
	release := time.AfterFunc(time.Second, func() { <-s.outboxes }) // an unavailable queue must not block all others
	defer func() {
		if release.Stop() {
			<-s.outboxes
		}
	}()
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if err := s.sync(ctx); err != nil {
		return err
	}
	vhost, clientID := q.Key.Split()
	if !s.view.HasHost(vhost) || s.view.Exchange(vhost, s.settings.Exchange) == nil {
		return nil
	}
	messages, wills := s.unpackOutbox(q.Messages, clientID)
	// A message is routed even if the store of retained messages is full, because no client would send it again.
	if err := s.storeRetained(ctx, vhost, &retained.Request{}, messages); err != nil {
		return err
	}
	err := s.agent(vhost).publish(s.ctx, messages)
	if err == nil {
		s.wills.Add(wills)
	}
	return err
}

// unpackOutbox decodes messages, and omits the wills that were canceled or whose user was deleted or disabled.
func (s *Server) unpackOutbox(stored []session.Message, clientID string) (messages []*mapping.Message, wills uint64) {
	for _, msg := range stored {
		if a, exists := s.broker.Gate().Account(msg.User); len(msg.Packet) == 0 || msg.User != "" && (!exists || a.Disabled) {
			continue
		}
		m, err := mapping.Unpack(msg.Packet)
		if err != nil {
			s.log.Error("dropped corrupt message of a session", "client_id", clientID, "err", err)
			continue
		}
		if m.ID = msg.ID; msg.Will {
			wills++
		}
		if msg.NoLocal {
			m.Publisher = clientID
		}
		messages = append(messages, m)
	}
	return messages, wills
}
