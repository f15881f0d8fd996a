package mqtt

import (
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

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
	tickAt    core.Time // of the next Tick, or 0

	publications map[uint64]*publication // by the ID of their message, which is also its tag
	surveyedAt   core.Time
	stalled      map[core.StreamID]bool // the queues that a publication has awaited for queuePatience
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
		vhost: vhost, publications: map[uint64]*publication{}}
	a.relay.agent = a
	a.client = s.broker.ConnectLocal(a, silent{}, auth.Principal{}, vhost)
	a.channel, _ = a.client.OpenChannel(1, channelHandler{}) // a local client has no limit
	// A takeover waits for the previous will, so the will must not wait for a suspended node.
	a.publisher = a.channel.NewPublisher(model.PublisherOptions{SkipSuspended: true, OnError: a.finish,
		OnRefusal: a.noteRefusal,
		OnOutcomes: func(outcomes []model.Outcome) {
			for _, o := range outcomes {
				a.finish(o.Tag, nil)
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

// TickAt implements socket.Wire. Only the earliest request counts, because each Tick returns the time of the next.
func (a *agent) TickAt(t core.Time) {
	if t == 0 || a.tickAt != 0 && a.tickAt <= t {
		return
	}
	a.tickAt = t
	a.server.later(t, func() {
		a.locked(func() {
			if a.tickAt == t {
				a.tickAt = 0
				a.TickAt(a.client.Tick(a.Now()))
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
