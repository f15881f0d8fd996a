package mqtt

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/util/ctxtime"
	"trine/internal/util/memory"
)

// The leader of the registry publishes the messages that no connection is responsible for in up to three steps, and
// records the progress after each one:
//
//  1. For a message with the Retain flag, it notes the version of the store. A late or repeated attempt then cannot
//     replace a newer message.
//  2. It retains and routes the message, and waits for the queues that are available.
//  3. It retries the other queues, while later messages and the session's next connection proceed.
const (
	// outboxesMax limits the outboxes that a node routes at the same time, such as the wills of a failed node.
	outboxesMax = 512
	// queuePatience is how long the second step waits for a queue that is not known to be down. It covers an election.
	queuePatience = 3 * core.Second
	// surveyInterval is how often the second step checks which queues it waits for.
	surveyInterval = 50 * time.Millisecond
	// resultLifetime is how long the result of the third step is kept. The registry may have moved to another node.
	resultLifetime = core.Minute
)

// publication is a message that an agent has routed. The agent's lock guards it.
type publication struct {
	startedAt core.Time
	finished  chan struct{}
	err       error
	queues    []*model.Queue // that it waited for in the last survey
	deferred  bool           // it has reached the third step
	refused   bool
	refusing  []string // the streams of the full queues that have rejected it
}

func (p *publication) pending() bool {
	select {
	case <-p.finished:
		return false
	default:
		return true
	}
}

// publishOutbox takes the next step for the messages of a session, and returns those that need a further one.
func (s *Server) publishOutbox(q session.Publish) (session.Unfinished, error) {
	vhost, clientID := q.Key.Split()
	if !s.view.HasHost(vhost) {
		if err := s.withTimeout(s.ctx, s.sync); err != nil || !s.view.HasHost(vhost) {
			return nil, err
		}
	}
	a := s.agent(vhost)
	started := a.publicationsOf(q.Messages)
	if !slices.Contains(started, nil) {
		return a.report(q.Messages, started)
	}
	release, err := s.limitOutboxes()
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if err := s.sync(ctx); err != nil || s.view.Exchange(vhost, s.settings.Exchange) == nil {
		return nil, err
	}
	reserved, err := s.reserveOutbox(ctx, q.Messages)
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	messages := make([]*mapping.Message, len(q.Messages)) // nil for those that need not be routed
	for i := range q.Messages {
		if started[i] == nil && !s.lostAccess(&q.Messages[i], vhost) {
			messages[i] = s.unpackOutbox(&q.Messages[i], clientID)
		}
	}
	if unfinished, err := s.noteRetainedVersion(ctx, vhost, q.Messages, messages); unfinished != nil || err != nil {
		return unfinished, err
	}
	present := slices.DeleteFunc(slices.Clone(messages), func(m *mapping.Message) bool { return m == nil })
	if err := s.storeRetained(ctx, vhost, &retained.Request{}, present); err != nil {
		return nil, err
	}
	a.start(q.Messages, messages, started)
	if err := a.awaitAvailableQueues(s.ctx, started); err != nil {
		return nil, err
	}
	return a.report(q.Messages, started)
}

// reserveOutbox reserves the memory to route messages. outboxesMax bounds that of small ones.
func (s *Server) reserveOutbox(ctx context.Context, messages []session.Message) (memory.Reservation, error) {
	size := 0
	for i := range messages {
		size += len(messages[i].Packet)
	}
	if size <= sharedPayloadMin {
		return memory.Reservation{}, nil
	}
	return s.broker.Budget().Account().Reserve(ctx, memory.Forwarding, size, size)
}

// registryMemory implements session.Memory.
type registryMemory struct {
	account *memory.Account
	use     memory.Use
}

func (m registryMemory) Add(n int) { m.account.Add(m.use, n) }

func (m registryMemory) Usage() (used, limit int) {
	return int(m.account.Used(m.use)), m.account.Limit(m.use)
}

// limitOutboxes waits until another outbox may be routed. Call release afterwards.
func (s *Server) limitOutboxes() (release func(), err error) {
	select {
	case s.outboxes <- struct{}{}:
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
	timer := time.AfterFunc(time.Second, func() { <-s.outboxes }) // a slow queue must not block all others
	return func() {
		if timer.Stop() {
			<-s.outboxes
		}
	}, nil
}

// lostAccess reports whether a message is the will of a local user who has no permissions in a virtual host. That is
// also the case after either of them was deleted and created again.
func (s *Server) lostAccess(msg *session.Message, vhost string) bool {
	// The client's address was checked when it connected.
	return msg.User != "" && !s.broker.Gate().MayEnter(auth.Principal{User: msg.User, Addr: netip.IPv6Loopback()}, vhost)
}

// unpackOutbox decodes a message. It returns nil for a will that was canceled, or whose user was deleted, disabled
// or blocked.
func (s *Server) unpackOutbox(msg *session.Message, clientID string) *mapping.Message {
	user := auth.Ref{Name: msg.User, ID: cmp.Or(msg.UserID, s.broker.Gate().RefTo(msg.User).ID)}
	if a, exists := s.broker.Gate().Resolve(user); len(msg.Packet) == 0 || msg.User != "" && (!exists || a.Disabled) {
		return nil
	}
	if s.broker.Gate().Blocked(msg.Backend, cmp.Or(msg.User, msg.BackendUser)) {
		return nil
	}
	m, err := mapping.Unpack(msg.Packet)
	if err != nil {
		s.log.Error("dropped corrupt message of a session", "client_id", clientID, "err", err)
		return nil
	}
	if m.ID, m.Before, m.Only = cmp.Or(msg.Repeats, msg.ID), msg.Before, msg.Queues; msg.NoLocal {
		m.Publisher = clientID
	}
	return m
}

// noteRetainedVersion takes the first step. It returns nil if no message needs that step.
func (s *Server) noteRetainedVersion(ctx context.Context, vhost string, stored []session.Message,
	messages []*mapping.Message) (unfinished session.Unfinished, err error) {
	lacksVersion := func(m *mapping.Message) bool { return m != nil && m.Retain && m.Before == 0 && len(m.Only) == 0 }
	first := slices.IndexFunc(messages, lacksVersion)
	if first < 0 {
		return nil, nil
	}
	var a retained.Answer
	search := retained.Request{Filter: messages[first].Topic, Limit: 1}
	if err := ignoreNotExist(s.ask(ctx, topology.RetainedName(vhost), search.Fields, a.Fields)); err != nil {
		return nil, err
	}
	for i, msg := range stored {
		if lacksVersion(messages[i]) {
			msg.Before = a.Latest + 1
		}
		unfinished = append(unfinished, msg.Progress())
	}
	return unfinished, nil
}

// publicationsOf returns the publication of each message, or nil if the agent has not routed it.
func (a *agent) publicationsOf(stored []session.Message) []*publication {
	started := make([]*publication, len(stored))
	a.locked(func() {
		for i := range stored {
			started[i] = a.publications[stored[i].ID]
		}
	})
	return started
}

// start routes the messages that are not nil in order, and puts their publications into started.
func (a *agent) start(stored []session.Message, messages []*mapping.Message, started []*publication) {
	a.locked(func() {
		for i, m := range messages {
			if m == nil {
				continue
			}
			msg := &stored[i]
			if started[i] = a.publications[msg.ID]; started[i] != nil { // by an earlier leadership of this node
				continue
			}
			now := a.Now()
			started[i] = &publication{startedAt: now.Mono, finished: make(chan struct{})}
			if a.publications[msg.ID] = started[i]; msg.Will && !msg.Routed() {
				a.server.wills.Add(1)
			}
			// A message that no client would send again is routed even if the store of retained messages is full.
			if started[i].refused = msg.Refusable() && notRetained(m); started[i].refused {
				a.finish(msg.ID, nil)
				continue
			}
			a.router.setTopic(a.server, m.Topic)
			a.router.route(a.publisher, m, now, model.Confirmed, msg.ID)
		}
	})
}

// noteRefusal implements model.PublisherOptions.OnRefusal.
func (a *agent) noteRefusal(id uint64, q *model.Queue) {
	p := a.publications[id]
	p.refused, p.refusing = true, append(p.refusing, q.Stream.Name)
}

// finish records the result of a publication. The caller holds the lock.
func (a *agent) finish(id uint64, err error) {
	p := a.publications[id]
	p.err, p.queues = err, nil
	if close(p.finished); p.deferred {
		a.server.later(a.Now().Mono+resultLifetime, func() { a.locked(func() { a.forget(id, p) }) })
	}
}

func (a *agent) forget(id uint64, p *publication) {
	if a.publications[id] == p {
		delete(a.publications, id)
	}
}

// awaitAvailableQueues returns once the publications, which may be nil, wait only for unavailable queues.
func (a *agent) awaitAvailableQueues(ctx context.Context, started []*publication) error {
	ticker := time.NewTicker(surveyInterval)
	defer ticker.Stop()
	for i := 0; i < len(started); i++ {
		if started[i] == nil {
			continue
		}
		select {
		case <-started[i].finished:
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
			var waits bool
			if a.locked(func() { waits = slices.ContainsFunc(started[i:], a.waitsForAvailableQueue) }); !waits {
				return nil
			}
			i--
		}
	}
	return nil
}

// waitsForAvailableQueue reports whether a publication, which may be nil, is likely to advance soon.
func (a *agent) waitsForAvailableQueue(p *publication) bool {
	if p == nil || !p.pending() {
		return false
	}
	a.survey(max(p.startedAt, a.Now().Mono-core.Time(surveyInterval)))
	return slices.ContainsFunc(p.queues, func(q *model.Queue) bool {
		return !a.stalled[q.Stream.ID] && !q.Homeless() && !a.server.broker.OutOfSpace(q)
	})
}

// survey finds the queues that each publication waits for, unless that was done after the given time. The result is
// shared, because thousands of wills can wait for the same queue.
func (a *agent) survey(after core.Time) {
	if a.surveyedAt > after {
		return
	}
	a.surveyedAt, a.stalled = a.Now().Mono, map[core.StreamID]bool{}
	for _, p := range a.publications {
		p.queues = p.queues[:0]
	}
	a.publisher.EachWaiting(func(id uint64, q *model.Queue) {
		p := a.publications[id]
		if p.queues = append(p.queues, q); a.surveyedAt-p.startedAt >= queuePatience {
			a.stalled[q.Stream.ID] = true
		}
	})
}

// report returns the progress of the messages whose publications are pending or were refused. It forgets the finished
// ones. A full queue misses a message whose client cannot be told of the refusal, such as a will.
func (a *agent) report(stored []session.Message, started []*publication) (unfinished session.Unfinished, err error) {
	a.locked(func() {
		for i, p := range started {
			switch msg := &stored[i]; {
			case p == nil:
			case !p.pending():
				if a.forget(msg.ID, p); p.err != nil {
					err = p.err
				} else if p.refused && msg.Refusable() {
					unfinished = append(unfinished, session.Progress{ID: msg.ID, Queues: p.refusing, Refused: true})
				}
			default:
				progress := msg.Progress()
				if p.deferred = true; !msg.Routed() {
					a.survey(p.startedAt)
					if progress.Queues = streamNames(p.queues); msg.Refusable() { // the next leader must find the refusal too
						progress.Queues = append(progress.Queues, p.refusing...)
					}
				}
				unfinished = append(unfinished, progress)
			}
		}
	})
	return unfinished, err
}

func streamNames(queues []*model.Queue) (names []string) {
	for _, q := range queues {
		names = append(names, q.Stream.Name)
	}
	return names
}

// The pause between two questions about a session's outbox doubles from the first value to the second.
const (
	outboxPauseMin = 20 * time.Millisecond
	outboxPauseMax = time.Second
)

// watchOutbox follows the messages that earlier connections have left in the session's outbox, until the connection's
// own messages need not wait for them.
func (c *conn) watchOutbox(ctx context.Context) error {
	for pause := outboxPauseMin; ctxtime.Sleep(ctx, pause) == nil; pause = min(2*pause, outboxPauseMax) {
		a, err := c.server.askRegistry(ctx, &session.Request{Op: session.Inspect, Key: c.key()})
		if err != nil {
			return err
		}
		var done bool
		c.locked(func() {
			c.setEarlier(min(a.Outbox, c.state.earlier), a.Rejected)
			done = c.state.earlier == session.OutboxDone
		})
		if done {
			break
		}
	}
	return nil
}

// setEarlier records the state of the messages of earlier connections, and continues what has waited for them.
func (c *conn) setEarlier(state session.OutboxState, rejected []session.Rejection) {
	if state == session.OutboxWaiting && len(c.state.received) == 0 { // they belong to a session that has ended
		state = session.OutboxDone
	}
	if c.state.earlier = state; state == session.OutboxDone {
		c.mergeRejections(rejected)
	}
	in := c.inbound
	if in == nil {
		return
	}
	if len(in.staged) > 0 {
		c.startWorker()
	}
	if state == session.OutboxDone {
		for _, tag := range in.repeated {
			if c.state.refused.contains(in.ack(tag).packetID) {
				c.afterCommit(func() { c.acknowledge(tag, wire.QuotaExceeded) })
			} else {
				c.acknowledge(tag, wire.Success)
			}
		}
		in.repeated = nil
	}
}
