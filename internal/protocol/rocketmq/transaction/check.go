package transaction

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

const (
	// roundTimeout is the age at which a round starts over, because too many transactions may have ended meanwhile.
	roundTimeout = 3 * core.Second
	// peersFirstEvery is how often a transaction's check prefers other nodes, which may have the only working producers.
	peersFirstEvery = 3
)

// checkRound is a round of checks that waits until the op topic has been read. Until then, a transaction that looks
// open may have been committed, and a producer's second commit would store its message again.
type checkRound struct {
	began core.Now
	opEnd core.Offset // after the round began
}

// check is one attempt to ask a producer about a transaction.
type check struct {
	half       core.Offset
	number     int64 // 1 until a check has reached a producer
	lastChance bool  // the transaction is abandoned if this check reaches no producer
}

// checkResult is the outcome of sending a check. It says nothing about the transaction's result.
type checkResult uint8

const (
	sentToProducer checkResult = iota
	noProducer
	halfUnreadable
)

// due reports whether the transaction should be checked now.
func (t *openTransaction) due(settings *topology.Settings, now core.Stamp) bool {
	at := t.began + cmp.Or(t.immunity, core.Stamp(settings.CheckAfterMs))
	if t.lastCheck != 0 {
		at = t.lastCheck + core.Stamp(settings.CheckIntervalMs)
	}
	return !t.busy && at <= now
}

// checkIfDue continues the current round of checks, or starts one if a transaction is due.
func (s *Service) checkIfDue(c *checker, tick core.Now) {
	s.continueRound(c)
	settings := s.Node.View.Group(c.broker).Settings
	s.mu.Lock()
	now, anyDue := s.Node.Cluster().Now(), false // a transaction may have begun since the tick
	for _, t := range c.open {
		t.began, t.lastCheck = now.Clamp(t.began), now.Clamp(t.lastCheck) // the cluster time may have stepped back
		anyDue = anyDue || t.due(settings, tick.Wall)
	}
	if !anyDue || now.Mono < c.nextRound {
		s.mu.Unlock()
		return
	}
	c.nextRound = now.Mono + roundTimeout
	s.mu.Unlock()
	s.findOpEnd(c, func(end core.Offset) {
		s.mu.Lock()
		c.round = &checkRound{now, end}
		s.mu.Unlock()
		s.Node.After(0, func(core.Now) { s.continueRound(c) }) // not on the event loop, because it visits all transactions
	})
}

// findOpEnd calls found with the end of the op topic, which is 0 if the topic does not exist. After an error, it does not call
// found, and the round times out.
func (s *Service) findOpEnd(c *checker, found func(core.Offset)) {
	if q := s.Store.Queue(topology.OpTopic, c.broker, 0); q == nil {
		s.Node.Cluster().SyncFor(0, func(err error) {
			if err == nil && s.Store.Queue(topology.OpTopic, c.broker, 0) == nil {
				found(0)
			}
		})
	} else if stream := q.Stream.Load(); stream != nil {
		s.Node.Core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
			if err == nil {
				found(end.Offset)
			}
		})
	}
}

// continueRound runs the current round if its op messages have been read.
func (s *Service) continueRound(c *checker) {
	now := s.Node.Cluster().Now()
	s.mu.Lock()
	round := c.round
	ready := round != nil && c.nextOp >= round.opEnd && now.Mono-round.began.Mono < roundTimeout && s.checkers[c.broker] == c
	if ready {
		c.round, c.nextRound = nil, 0
	}
	s.mu.Unlock()
	if ready {
		s.runRound(c, round.began)
	}
}

// runRound checks the transactions that were due when the round began, and abandons those that have had their last check.
func (s *Service) runRound(c *checker, began core.Now) {
	settings := s.Node.View.Group(c.broker).Settings
	byRecipients := map[string][]check{} // the producer group and the topic determine who can be asked
	var exhausted []core.Offset
	expires := c.halvesExpire()
	s.mu.Lock()
	for half, t := range c.open {
		if !t.due(settings, began.Wall) {
			continue
		}
		t.busy, t.lastCheck = true, began.Wall
		if t.checks >= settings.CheckMax {
			exhausted = append(exhausted, half)
			continue
		}
		key := t.producerGroup + "\x00" + t.topic
		lastChance := expires && t.began < began.Cutoff(settings.OrphanMs())
		byRecipients[key] = append(byRecipients[key], check{half, t.checks + 1, lastChance})
	}
	s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(byRecipients)) {
		s.sendChecks(c, byRecipients[key])
	}
	slices.Sort(exhausted)
	for _, half := range exhausted {
		s.abandon(c, half, "transaction is still unresolved after the maximum number of checks (transactionCheckMax)", func(error) {})
	}
}

// sendChecks sends checks that have the same recipients. The oldest goes first, and finds out whether a producer is connected.
// If none is, the others do not cost a read and a request to each node.
func (s *Service) sendChecks(c *checker, checks []check) {
	slices.SortFunc(checks, func(a, b check) int { return cmp.Compare(a.half, b.half) })
	s.sendCheck(c, checks[0], func(first checkResult) {
		s.finishCheck(c, checks[0], first)
		for _, next := range checks[1:] {
			if first == noProducer {
				s.finishCheck(c, next, noProducer)
			} else {
				s.sendCheck(c, next, func(result checkResult) { s.finishCheck(c, next, result) })
			}
		}
	})
}

// sendCheck sends a check to a producer on this node, or else on another one. Requests to other nodes block for up to
// peerTimeout, so they get their own goroutines.
func (s *Service) sendCheck(c *checker, k check, done func(checkResult)) {
	localFirst := func() {
		s.fetchHalf(c, k.half, func(m *message.Message, stored core.Stamp, err error) {
			switch {
			case err != nil:
				done(halfUnreadable)
			case s.askLocalProducer(c.halfQueue, k, m, stored):
				done(sentToProducer)
			default:
				go func() { done(s.askPeers(c.halfQueue, k)) }()
			}
		})
	}
	if k.number%peersFirstEvery != 0 || s.Peers == nil {
		localFirst()
		return
	}
	go func() {
		if s.askPeers(c.halfQueue, k) == sentToProducer {
			done(sentToProducer)
			return
		}
		localFirst()
	}()
}

// rotate returns the recipients in the order in which the check with the given number tries them. Each check starts at the
// next one, so that a producer that hangs cannot use up all checks.
func rotate[T any](recipients []T, number int64) []T {
	if len(recipients) == 0 || number < 1 {
		return recipients
	}
	first := (number - 1) % int64(len(recipients))
	return slices.Concat(recipients[first:], recipients[:first])
}

// askLocalProducer sends CheckTransaction with the half message m to a producer on this node that may publish to the real
// topic, and reports whether there was one.
func (s *Service) askLocalProducer(halfQueue *topology.Queue, k check, m *message.Message, stored core.Stamp) bool {
	group, topic, id := string(m.Prop(wire.PropProducerGroup)), string(m.Prop(wire.PropRealTopic)), string(m.Prop(wire.PropUniqueKey))
	props := wire.WithoutProps(nil, m.Props, wire.PropCheckTimes)
	if numbered := wire.AppendProp(props, wire.PropCheckTimes, strconv.FormatInt(k.number, 10)); len(numbered) <= wire.PropsBytesMax {
		props = numbered
	}
	sendIfAllowed := func(c *conn.Conn) bool {
		if c.Authorizer()(topic, auth.Write) != nil {
			return false
		}
		encoded := s.Store.Encode(m, halfQueue, k.half, stored, c.Local)
		encoded.Topic, encoded.Props = []byte(topic), props
		c.Request(wire.CheckTransaction, func(w *wire.Writer) {
			w.Int("tranStateTableOffset", int64(k.half))
			w.Int("commitLogOffset", encoded.Physical)
			w.Str("msgId", id)
			w.Str("transactionId", id)
			w.Bytes("offsetMsgId", wire.AppendMessageID(nil, &c.Local, encoded.Physical))
			w.Str("topic", topic)
		}, wire.AppendMessage(nil, &encoded), nil)
		return true
	}
	for _, producer := range rotate(s.Members.ProducerSessions(group), k.number) {
		if producer.AsProducer(group, sendIfAllowed) {
			return true
		}
	}
	return false
}

// finishCheck counts a check that has reached a producer. If it was the last chance to reach one, it abandons the transaction.
func (s *Service) finishCheck(c *checker, k check, result checkResult) {
	s.mu.Lock()
	t := c.open[k.half] // nil if it has ended meanwhile
	giveUp := t != nil && result == noProducer && k.lastChance
	if t != nil && result == sentToProducer {
		t.checks = k.number
	}
	if t != nil && !giveUp {
		t.busy = false
	}
	s.mu.Unlock()
	if giveUp {
		s.abandon(c, k.half, "no producer in the group is connected", func(error) {})
	}
}

// fetchHalf reads a half message. If retention has deleted it, its transaction is forgotten.
func (s *Service) fetchHalf(c *checker, half core.Offset, done func(*message.Message, core.Stamp, error)) {
	stream := c.halfQueue.Stream.Load()
	if stream == nil {
		done(nil, 0, core.Fail("read transaction", core.Unavailable, "queue %s is unknown on this node", c.halfQueue.Name))
		return
	}
	s.Store.Fetch(stream, half, func(m *message.Message, stored core.Stamp, err error) {
		if core.KindOf(err) != core.OutOfRange {
			done(m, stored, err)
			return
		}
		s.Node.Core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindStart}, func(start core.Found, findErr error) {
			if findErr == nil && half < start.Offset {
				s.Node.Log.Warn("open transaction was deleted by retention", "broker", c.broker, "offset", half)
				s.mu.Lock()
				delete(c.open, half)
				s.mu.Unlock()
			}
			done(nil, 0, err)
		})
	})
}

// abandon rolls a busy transaction back, and keeps its message in topology.CheckMaxTopic for administrators. The transaction
// stays busy until its op message is read, so it is abandoned only once. After a failure, it becomes due again.
func (s *Service) abandon(c *checker, half core.Offset, reason string, done func(error)) {
	finish := func(err error) {
		defer done(err)
		if err == nil {
			s.Node.Log.Warn("transaction abandoned", "reason", reason, "broker", c.broker, "offset", half, "kept_in", topology.CheckMaxTopic)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if t := c.open[half]; t != nil {
			t.busy = false
		}
	}
	s.fetchHalf(c, half, func(m *message.Message, stored core.Stamp, err error) {
		if err != nil {
			finish(err)
			return
		}
		s.Store.Put(topology.CheckMaxTopic, c.broker, 0, m, func(err error) {
			if err != nil {
				finish(err)
				return
			}
			s.Store.Put(topology.OpTopic, c.broker, 0, newOp(half, stored, s.Node.LastTick().Wall, wire.Host{}), finish)
		})
	})
}

// CheckPath is the HTTP path at which a node sends a check on behalf of another one. Remoting producers connect to all brokers
// of a topic, so the checker's node usually has them. A gRPC producer connects to only one node.
const CheckPath = "/api/trine/v1/rocketmq/check"

// peerTimeout is how long all other nodes together may take for one check.
const peerTimeout = 10 * time.Second

// askPeers asks one node after another to send a check, until one has a producer for it.
func (s *Service) askPeers(halfQueue *topology.Queue, k check) checkResult {
	if s.Peers == nil {
		return noProducer
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	var peers []core.NodeInfo
	for _, n := range s.Node.Cluster().Nodes() {
		if _, serves := n.Addresses[topology.AddressName]; serves && !n.Self && n.Reachable() {
			peers = append(peers, n)
		}
	}
	for _, n := range rotate(peers, k.number) {
		_, err := s.Peers.Ask(ctx, n, http.MethodPost, fmt.Sprintf("%s?queue=%d&offset=%d&check=%d", CheckPath, halfQueue.Number, k.half, k.number))
		if err == nil {
			return sentToProducer
		}
		s.Node.Log.Debug("failed to forward transaction check to peer", "node", n.Node, "queue", halfQueue.Name, "offset", k.half, "err", err)
	}
	return noProducer
}

// ServeCheck handles a request of askPeers at CheckPath. It responds with status 404 if it could not send the check.
func (s *Service) ServeCheck(w http.ResponseWriter, r *http.Request) {
	if s.Peers == nil || !s.Peers.Signed(r) {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	queue, queueErr := strconv.ParseUint(r.FormValue("queue"), 10, 32)
	offset, offsetErr := strconv.ParseInt(r.FormValue("offset"), 10, 64)
	number, numberErr := strconv.ParseInt(r.FormValue("check"), 10, 64)
	q := s.Node.View.Queue(uint32(queue))
	if queueErr != nil || offsetErr != nil || numberErr != nil || q == nil || q.Topic != topology.HalfTopic || q.Stream.Load() == nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	k := check{half: core.Offset(offset), number: number}
	sent := make(chan bool, 1)
	s.Store.Fetch(q.Stream.Load(), k.half, func(m *message.Message, stored core.Stamp, err error) {
		sent <- err == nil && s.askLocalProducer(q, k, m, stored)
	})
	select {
	case ok := <-sent:
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
	case <-r.Context().Done():
	}
}
