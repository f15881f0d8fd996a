package drill

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"trine/internal/drill/streamclient"
)

// resendOverlap is the number of confirmed messages that a producer sends again after it reconnects. It also repeats
// one of this many messages during a connection, so that every run tests deduplication.
const resendOverlap = 50

// streamProducer is a named producer whose publishing IDs are the ledger's sequence numbers. It resends each message
// until it is confirmed.
type streamProducer struct {
	id     int
	stream string
	plan   *plan

	mu        sync.Mutex
	bodies    [][]byte // by publishing ID, from 1
	confirmed []bool
	prefix    int // number of leading messages that are confirmed
}

// run uses one connection until it fails or session ends, or until load has ended and all messages are confirmed.
func (p *streamProducer) run(load, session context.Context, c *streamclient.Conn) error {
	if err := c.DeclarePublisher(p.stream, fmt.Sprint("producer-", p.id)); err != nil {
		return fmt.Errorf("declare publisher: %w", err)
	}
	session, fail := context.WithCancelCause(session)
	var receiving sync.WaitGroup
	receiving.Go(func() { fail(p.receiveConfirms(c)) })
	defer receiving.Wait()
	defer c.Close()

	publish := func(index int) {
		if err := c.Publish(uint64(index+1), p.bodies[index]); err != nil { // only this goroutine changes bodies
			fail(err)
		}
	}
	for i := max(0, len(p.bodies)-p.unconfirmed()-resendOverlap); i < len(p.bodies) && session.Err() == nil; i++ {
		publish(i)
	}
	sending, stop := context.WithCancel(session)
	defer stop()
	defer context.AfterFunc(load, stop)()
	paced(sending, p.plan.rate/amqpPublishers, func() {
		if p.unconfirmed() >= amqpWindow {
			return
		}
		index := p.add()
		if publish(index); index%resendOverlap == resendOverlap-1 {
			publish(index - resendOverlap/2)
		}
	})
	for p.unconfirmed() > 0 && session.Err() == nil {
		sleep(session, 5*time.Millisecond)
	}
	return context.Cause(session)
}

// add creates the next message and returns its index.
func (p *streamProducer) add() int {
	seq, body := p.plan.ledger.Next(p.id)
	p.plan.ledger.Place(p.id, seq, p.stream, -1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bodies, p.confirmed = append(p.bodies, body), append(p.confirmed, false)
	return len(p.bodies) - 1
}

// unconfirmed returns the number of messages from the first unconfirmed one on.
func (p *streamProducer) unconfirmed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.bodies) - p.prefix
}

func (p *streamProducer) receiveConfirms(c *streamclient.Conn) error {
	for {
		e, err := c.Receive()
		if err = cmp.Or(err, p.confirm(e.Confirmed)); err != nil {
			return fmt.Errorf("publisher: %w", err)
		}
	}
}

func (p *streamProducer) confirm(ids []uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if id == 0 || id > uint64(len(p.confirmed)) {
			return fmt.Errorf("confirmation of unknown publishing ID %d", id)
		}
		if !p.confirmed[id-1] {
			p.confirmed[id-1] = true
			p.plan.ledger.Told(p.id, int64(id), nil, false)
		}
		for p.prefix < len(p.confirmed) && p.confirmed[p.prefix] {
			p.prefix++
		}
	}
	return nil
}
