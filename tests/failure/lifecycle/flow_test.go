//go:build full

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/drill"
	"trine/internal/launch"
	"trine/tests/support/nodes"
)

const (
	// A client pauses for slowPace between its rounds, or for fastPace while the test waits for it.
	slowPace = 1500 * time.Millisecond
	fastPace = 300 * time.Millisecond
	// requestTimeout is how long a client waits for a response before it connects again.
	requestTimeout = 20 * time.Second
)

// flow is a row's queue or topic with a producer and a consumer. Both connect to the next node after an error.
type flow struct {
	row
	l      *life
	name   string // of its queue, topic and group; further objects add a suffix
	ledger *drill.Ledger
	// brokers are those of a RocketMQ topic when it was created.
	brokers []string

	ctx      context.Context
	cancel   context.CancelFunc
	clients  sync.WaitGroup
	producer client
	consumer client

	sent      atomic.Int64 // the number of the latest message
	paused    atomic.Bool
	rewoundAt atomic.Int64 // when the consumer began to read everything again, by the ledger's clock

	mu        sync.Mutex
	completed [2]int64 // the first and the last message of the latest round without an error

	excused  [][2]int64      // the first and the last of each range of messages that may be lost
	verified []time.Duration // when awaitDelivery has succeeded
}

// client is the producer or the consumer of a flow.
type client struct {
	node    atomic.Int32 // counts its connections, and selects the node for the next
	hurried atomic.Bool
	current atomic.Pointer[session]
	failure atomic.Pointer[string] // the latest error
}

func newFlow(l *life, r row, name string, node int) *flow {
	f := &flow{row: r, l: l, name: name, ledger: drill.NewLedger(name)}
	f.ctx, f.cancel = context.WithCancel(l.Context())
	f.producer.node.Store(int32(node + 1))
	f.consumer.node.Store(int32(node))
	l.Cleanup(f.clients.Wait)
	return f
}

// session is a client's use of one node. Its connections are closed when it ends.
type session struct {
	*flow
	context.Context
	end    context.CancelCauseFunc
	host   string
	client *client
}

func (f *flow) newSession(c *client) *session {
	hosts := *f.l.hosts.Load()
	s := &session{flow: f, client: c, host: hosts[int(c.node.Add(1))%len(hosts)]}
	s.Context, s.end = context.WithCancelCause(f.ctx)
	c.current.Store(s)
	return s
}

func (s *session) address(listener string) string { return launch.Address(s.host, listener) }

func (s *session) dial(listener string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(s, "tcp", s.address(listener))
	if err == nil {
		s.closeAtEnd(conn)
	}
	return conn, err
}

func (s *session) closeAtEnd(c io.Closer) { context.AfterFunc(s, func() { c.Close() }) }

// request ends the session if a call takes too long.
func (s *session) request(call func() error) error {
	timer := time.AfterFunc(requestTimeout, func() { s.end(fmt.Errorf("no response within %v", requestTimeout)) })
	defer timer.Stop()
	return call()
}

// repeat calls round at the client's pace until it fails or the session ends.
func (s *session) repeat(round func() error) (err error) {
	for err == nil {
		if err = round(); err == nil {
			err = s.client.rest(s)
		}
	}
	return err
}

func (c *client) rest(ctx context.Context) error {
	for rested := time.Duration(0); rested == 0 || rested < slowPace && !c.hurried.Load(); rested += fastPace {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(fastPace):
		}
	}
	return nil
}

// produce calls round, which sends one message to each partition or queue, until it fails.
func (s *session) produce(round func() error) error {
	return s.repeat(func() error {
		first := s.sent.Load() + 1
		if err := s.request(round); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.completed = [2]int64{first, s.sent.Load()}
		return nil
	})
}

// send passes the next message to a function that returns nil if the broker has acknowledged it.
func (f *flow) send(publish func(body []byte) error) error {
	number, body := f.ledger.Next(0)
	f.sent.Store(number)
	err := publish(body)
	f.ledger.Told(0, number, err, false)
	return err
}

// sendAborted is like send for a transaction that is never committed.
func (f *flow) sendAborted(publish func(body []byte) error) error {
	number, body := f.ledger.Next(0)
	f.sent.Store(number)
	f.ledger.Aborted(0, number)
	return publish(body)
}

func (f *flow) receive(body []byte) { f.ledger.Read(body, "", -1, false) }

// group returns the name under which the consumer stores its position.
func (f *flow) group() string {
	if f.rewoundAt.Load() > 0 {
		return f.name + "-again"
	}
	return f.name
}

// retry calls a function with new sessions until it succeeds.
func (f *flow) retry(call func(*session) error) error {
	return poller.Poll(func() error {
		s := f.newSession(&f.producer)
		defer s.end(nil)
		err := s.request(func() error { return call(s) })
		if err != nil {
			time.Sleep(fastPace)
		}
		return err
	})
}

// start creates the flow's objects, and starts its clients.
func (f *flow) start() error {
	if err := f.retry(f.create); err != nil {
		return fmt.Errorf("failed to create it: %w", err)
	}
	f.clients.Go(func() { f.keepConnected(&f.producer, f.row.produce) })
	f.clients.Go(func() { f.keepConnected(&f.consumer, f.consume) })
	return nil
}

func (f *flow) keepConnected(c *client, run func(*session) error) {
	for f.ctx.Err() == nil {
		s := f.newSession(c)
		if c == &f.consumer && f.paused.Load() {
			s.end(nil)
		} else {
			err := run(s)
			s.end(err)
			if cause := context.Cause(s); !errors.Is(err, cause) {
				err = fmt.Errorf("%w: %w", cause, err)
			}
			c.failure.Store(new(fmt.Sprintf("at %s on %s: %v", time.Now().Format("15:04:05.000"), s.host, err)))
		}
		_ = c.rest(f.ctx) // the loop checks the context
	}
}

var errDisconnected = errors.New("disconnected by the test")

func (c *client) disconnect() {
	if s := c.current.Load(); s != nil {
		s.end(errDisconnected)
	}
}

func (f *flow) disconnect() {
	f.producer.disconnect()
	f.consumer.disconnect()
}

// pause stops the consumer until awaitDelivery.
func (f *flow) pause() {
	f.paused.Store(true)
	f.consumer.disconnect()
}

// rewind starts a consumer that must receive all messages again.
func (f *flow) rewind() {
	f.rewoundAt.Store(int64(f.ledger.Now()))
	f.consumer.disconnect()
}

// excuseFrom allows the loss of the messages from a number up to the latest.
func (f *flow) excuseFrom(first int64) { f.excused = append(f.excused, [2]int64{first, f.sent.Load()}) }

// remove stops the clients, and deletes the flow's objects.
func (f *flow) remove() error {
	f.cancel()
	f.clients.Wait()
	host := (*f.l.hosts.Load())[0]
	for _, path := range f.objects {
		remove := func() error { return nodes.API(host, "DELETE", guest, fmt.Sprintf(path, f.name), nil, nil) }
		err := remove()
		if ignoreStatus(404, err) != nil { // the request may have taken effect
			err = poller.Poll(func() error { return ignoreStatus(404, remove()) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hurry makes a client faster until a condition holds. After the timeout, it returns the condition's error.
func (c *client) hurry(condition func() error) error {
	c.hurried.Store(true)
	defer c.hurried.Store(false)
	return poller.Poll(condition)
}

func (f *flow) explain(err error) error {
	for role, c := range map[string]*client{"producer": &f.producer, "consumer": &f.consumer} {
		if failure := c.failure.Load(); err != nil && failure != nil {
			err = fmt.Errorf("%w\n\tthe %s last failed %s", err, role, *failure)
		}
	}
	return err
}

// awaitRound waits until all messages of a round that begins after the call have been acknowledged.
func (f *flow) awaitRound() error {
	earlier := f.sent.Load()
	return f.explain(f.producer.hurry(func() error {
		if f.lastRound()[0] <= earlier {
			return errors.New("its messages are not acknowledged")
		}
		return nil
	}))
}

func (f *flow) lastRound() [2]int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.completed
}

// awaitDelivery resumes the consumer, and waits until it has received a new round and every message before it.
func (f *flow) awaitDelivery() error {
	f.paused.Store(false)
	f.consumer.hurried.Store(true)
	began := f.ledger.Now()
	if err := f.awaitRound(); err != nil {
		return err
	}
	round := f.lastRound()
	if err := f.consumer.hurry(func() error { return f.checkReceived(round) }); err != nil {
		return f.explain(err)
	}
	f.verified = append(f.verified, began)
	return f.checkUnexpected()
}

// checkReceived returns an error if an acknowledged message is missing, up to the end of a round.
func (f *flow) checkReceived(round [2]int64) error {
	e := f.ledger.Evidence()
	e.Gots = slices.DeleteFunc(e.Gots, func(g drill.Got) bool { return g.At < time.Duration(f.rewoundAt.Load()) })
	if !slices.ContainsFunc(e.Gots, func(g drill.Got) bool { return g.Seq >= round[0] }) {
		return fmt.Errorf("the consumer has received nothing from message %d on", round[0])
	}
	e.Sends = slices.DeleteFunc(e.Sends[:round[1]], func(s drill.Send) bool {
		return f.transient || slices.ContainsFunc(f.excused, func(r [2]int64) bool { return r[0] <= s.Seq && s.Seq <= r[1] })
	})
	v := drill.CheckLog(e)
	if v.Lost == 0 {
		return nil
	}
	var first []string
	for _, s := range v.LostFirst {
		first = append(first, fmt.Sprintf("%d (acknowledged at %s)", s.Seq, time.Now().Add(s.At-f.ledger.Now()).Format("15:04:05.000")))
	}
	return fmt.Errorf("%d of %d acknowledged messages are missing, such as %v", v.Lost, v.Acked, first)
}

// checkUnexpected returns an error if an aborted message has arrived, or if the consumer has lost its position. A
// message may be repeated around a procedure, but not after several.
func (f *flow) checkUnexpected() error {
	const grace = 4 // checks
	e := f.ledger.Evidence()
	if v := drill.CheckLog(e); v.Written > 0 {
		return fmt.Errorf("%d messages of aborted transactions have arrived", v.Written)
	}
	if len(f.verified) <= grace || f.rewoundAt.Load() > 0 {
		return nil
	}
	longAgo, recently := f.verified[len(f.verified)-1-grace], f.verified[len(f.verified)-2]
	// A pop consumer that was stopped before it acknowledged gets the message again once it is visible and the consumer runs.
	longAgo = min(longAgo, f.verified[len(f.verified)-3]-invisibleTime)
	arrivals := map[int64][]time.Duration{}
	for _, g := range e.Gots {
		arrivals[g.Seq] = append(arrivals[g.Seq], g.At)
		if arrivals[g.Seq][0] < longAgo && g.At > recently {
			return fmt.Errorf("message %d has arrived again, long after it was consumed: at %v, with checks at %v", g.Seq, arrivals[g.Seq], f.verified)
		}
	}
	return nil
}
