//go:build full

package federation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// ledger publishes numbered messages, and checks that those that were confirmed are received.
type ledger struct {
	last atomic.Int64

	mu         sync.Mutex
	confirmed  []string
	received   map[string]bool
	duplicates int
}

// background runs work repeatedly on a connection to each of the site's nodes in turn, until stop is called.
func background(s *site, work func(context.Context, *amqp.Channel)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	uris, done := s.uris(), make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			if conn, err := amqp.Dial(uris[i%len(uris)]); err == nil {
				if ch, err := conn.Channel(); err == nil && ch.Confirm(false) == nil {
					work(ctx, ch)
				}
				conn.Close()
			}
			time.Sleep(50 * time.Millisecond)
		}
	}()
	return func() { cancel(); <-done }
}

func (l *ledger) backlog() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.confirmed) - len(l.received)
}

func (l *ledger) publish(s *site, exchange, key string) (stop func()) {
	return background(s, func(ctx context.Context, ch *amqp.Channel) {
		for ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
			if l.backlog() > 3000 {
				continue // a slow consumer would need too long to catch up
			}
			batch := map[string]*amqp.DeferredConfirmation{}
			for range 50 {
				id := fmt.Sprint(l.last.Add(1))
				c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: []byte(id), DeliveryMode: amqp.Persistent})
				if err != nil {
					return
				}
				batch[id] = c
			}
			for id, c := range batch {
				if c.Wait() {
					l.mu.Lock()
					l.confirmed = append(l.confirmed, id)
					l.mu.Unlock()
				}
			}
		}
	})
}

func (l *ledger) consume(s *site, queue string) (stop func()) {
	return background(s, func(ctx context.Context, ch *amqp.Channel) {
		if ch.Qos(200, 0, false) != nil {
			return
		}
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
		if err != nil {
			return
		}
		for d := range deliveries {
			l.mu.Lock()
			if l.received == nil {
				l.received = map[string]bool{}
			}
			if l.received[string(d.Body)] {
				l.duplicates++
			}
			l.received[string(d.Body)] = true
			l.mu.Unlock()
			_ = d.Ack(false) // if it fails, the message is delivered again
		}
	})
}

// awaitProgress waits until 2,000 more messages have been received.
func (l *ledger) awaitProgress(s *site) {
	s.t.Helper()
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.received) }
	want := count() + 2000
	eventually(s.t, func() error {
		if n := count(); n < want {
			return fmt.Errorf("received %d messages, want %d", n, want)
		}
		return nil
	})
}

// awaitAll waits until every confirmed message has been received.
func (l *ledger) awaitAll(s *site) {
	s.t.Helper()
	eventually(s.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, id := range l.confirmed {
			if !l.received[id] {
				return fmt.Errorf("message %s has not arrived: %d confirmed, %d received", id, len(l.confirmed), len(l.received))
			}
		}
		s.t.Logf("%d confirmed, none lost, %d duplicates", len(l.confirmed), l.duplicates)
		return nil
	})
}
