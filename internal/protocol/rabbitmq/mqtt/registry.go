package mqtt

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/memory"
)

const registryPrefix = "amqp/mqtt/sessions/"

var registryStreams = func() (names [session.Partitions]string) {
	for i := range names {
		names[i] = registryPrefix + strconv.Itoa(i)
	}
	return names
}()

// stateDefinition returns the definition of a stream for a state machine.
func stateDefinition(name string) *core.Definition {
	return &core.Definition{Name: name, Policy: core.Majority(3),
		Keep: core.Keep{Compact: true, TombstoneMs: 10 * 60 * 1000, SegmentBytes: 4 << 20, DirtyRatio: 0.5}}
}

// hostConfig returns the configuration for state machines whose replies are answers or errors.
func (s *Server) hostConfig(name string, machine func(int32) statemachine.Machine) host.Config {
	return host.Config{Name: name, Log: s.core.Log, Now: s.clock, Logger: s.log, Later: s.later, Machine: machine,
		Self: func() core.NodeID { return s.core.Self().Node }, Refuse: func(_ any, why error) any { return why }}
}

// askLeader passes a request to a machine on this node, and encodes its answer. leader may be nil.
func askLeader(leader *host.Leader, e statemachine.Event, done func([]byte, error)) {
	if leader == nil {
		done(nil, host.ErrElsewhere)
		return
	}
	leader.Ask(e, func(reply any) {
		if answer, ok := reply.(interface{ Fields(*codec.Coder) }); ok {
			done(codec.Append(nil, answer.Fields), nil)
		} else {
			done(nil, reply.(error))
		}
	})
}

func (s *Server) newRegistry() *host.Hosts {
	config := s.hostConfig("MQTT sessions", func(int32) statemachine.Machine {
		m := session.New()
		m.ExpiryMax = s.settings.MaxSessionExpiry
		account := s.broker.Budget().Account()
		m.OutboxMemory = registryMemory{account, memory.Outboxes}
		m.WillMemory = registryMemory{account, memory.Connections} // throttling publishers would not free them
		return m
	})
	config.Ask = s.serveRegistry
	return host.New(config)
}

func partitionOf(stream *core.Stream) int32 {
	n, _ := strconv.Atoi(strings.TrimPrefix(stream.Name, registryPrefix))
	return int32(n)
}

func (s *Server) registryChanged(stream *core.Stream, deleted bool) {
	partition := partitionOf(stream)
	if !deleted {
		s.disk.SetLocalRules(stream.ID, compactHourly) // wills and QoS 2 messages can be large
		s.registry.Led(partition, stream)
		return
	}
	s.disk.SetLocalRules(stream.ID, core.LocalRules{})
	s.registry.Led(partition, nil)
	for _, c := range s.connections() {
		c.locked(func() {
			if c.key().Partition() == partition {
				c.close(wire.AdministrativeAction, "the sessions were replaced, for example by a restore")
			}
		})
	}
}

func (s *Server) answerRegistry(stream *core.Stream, body []byte, done func([]byte, error)) {
	r := &session.Request{}
	if err := codec.Decode(body, r.Fields); err != nil {
		done(nil, err)
		return
	}
	e := statemachine.Event{Key: string(r.Key), What: r}
	if r.Op == session.List {
		e.Key = ""
	}
	askLeader(s.registry.Get(partitionOf(stream)), e, done)
}

// askRegistry sends a request to the partition of its key.
func (s *Server) askRegistry(ctx context.Context, r *session.Request) (*session.Answer, error) {
	a := &session.Answer{}
	return a, s.ask(ctx, registryStreams[r.Key.Partition()], r.Fields, a.Fields)
}

// prepare creates the registry and this node's stream if necessary, and returns the node's identity.
func (s *Server) prepare(ctx context.Context, key session.Key) (session.Node, error) {
	for {
		if front.SelfIn(s.core.Cluster().Nodes()).Draining {
			return 0, violation(wire.UseAnotherServer, "this node is drained; connect to another node")
		}
		self := s.self()
		if s.nodeAlive(self) && s.core.Streams().Lookup(registryStreams[key.Partition()]) != nil {
			return self, nil
		}
		if err := s.creation.join(ctx, s, func(ctx context.Context) error { return s.change(ctx, s.missingStreams) }); err != nil {
			return 0, err
		}
	}
}

func (s *Server) missingStreams(tx *front.Tx) {
	for _, name := range registryStreams {
		if s.core.Streams().Lookup(name) == nil {
			tx.Apply(core.Change{Define: stateDefinition(name)})
		}
	}
	if self, node := s.core.Self(), s.self(); !s.nodeAlive(node) {
		tx.Apply(core.Change{Define: &core.Definition{Name: nodeStream(node),
			Policy: core.Single(core.FlushLazy), At: []core.NodeID{self.Node}, Owner: processOwner(self)}})
	}
}

// processOwner returns the owner of streams that the cluster deletes when the node's incarnation ends.
func processOwner(self core.Peer) core.Owner {
	return core.Owner{Node: self.Node, Incarnation: self.Incarnation}
}

// take sends Connect or Delete until the registry has carried it out. It closes the session's previous connection
// unless authorize, which gets that connection's user, returns an error.
func (s *Server) take(ctx context.Context, r *session.Request, reason wire.Reason, authorize func(user string) error) (a *session.Answer, err error) {
	began := s.clock().Mono
	patientUntil := began + core.Time(peerTimeout)
	err = retry(ctx, func() error {
		r.Impatient = s.clock().Mono > patientUntil
		switch a, err = s.askRegistry(ctx, r); {
		case err != nil:
			return err
		case a.Code == session.InUse:
			if err := authorize(a.User); err != nil {
				if s.clock().Mono-began < core.Time(drainTimeout) { // that connection may already be closing
					return errUnavailable
				}
				return err
			}
			s.evict(ctx, a.Owner, reason)
			r.Replace, patientUntil = a.Owner, s.clock().Mono+core.Time(peerTimeout)
			return errUnavailable
		case a.Code == session.Wait:
			return errUnavailable
		}
		return nil
	})
	if err == nil && a.Code == session.Full {
		err = violation(wire.QuotaExceeded, "the cluster has reached its limit of MQTT sessions or of their wills")
	}
	return a, err
}

// serveRegistry does the work that a registry's leader asks for.
func (s *Server) serveRegistry(partition int32, _ core.Epoch, question any, done func(any)) {
	if q, ok := question.(session.AwaitFailure); ok {
		s.awaitFailure(q.Node, func() { done(nil) })
		return
	}
	if _, inactive := s.core.Cluster().Get(interop.InactiveKey); inactive { // a promotion has not reached every queue
		done(errUnavailable)
		return
	}
	s.tasks.start(func() {
		switch q := question.(type) {
		case session.Publish:
			if unfinished, err := s.publishOutbox(q); err == nil {
				done(unfinished)
			} else {
				done(err)
			}
		case session.Discard:
			done(s.discardExpired(partition, q.Key))
		case session.CheckEmpty:
			done(s.withTimeout(s.ctx, func(ctx context.Context) error { return s.checkEmpty(ctx, q.Key) }))
		}
	})
}

var errNotEmpty = errors.New("the session's queue has messages")

// checkEmpty answers session.CheckEmpty.
func (s *Server) checkEmpty(ctx context.Context, key session.Key) error {
	q := s.remainsOf(key).queue
	if q == nil {
		return nil
	}
	info, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { s.core.Queue().Inspect(q.Stream.ID, done) })
	if err == nil && info.Messages() > 0 {
		return errNotEmpty
	}
	return err
}

// vhostDeleted ends the sessions of a virtual host, so that a later one with the same name does not inherit them.
func (s *Server) vhostDeleted(vhost string) {
	s.mu.Lock()
	delete(s.agents, vhost) // its publications and its consumer end with their queues
	s.mu.Unlock()
	for _, leader := range s.registry.All() {
		leader.Tell(statemachine.Event{What: session.Revoke{VHost: vhost}})
	}
}

// discardExpired deletes what belongs to a session that has ended.
func (s *Server) discardExpired(partition int32, key session.Key) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if err := s.sync(ctx); err != nil {
		return err
	}
	remains, stream := s.remainsOf(key), s.core.Streams().Lookup(registryStreams[partition])
	if remains.none() || stream == nil {
		return nil
	}
	// Under another leader, a new session may have started, and may own what was just found.
	if _, err := front.Await(ctx, func(done func(core.Found, error)) {
		s.core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd, Here: true}, done)
	}); err != nil {
		return err
	}
	return s.discard(ctx, key, remains)
}
