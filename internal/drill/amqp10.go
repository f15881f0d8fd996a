package drill

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
)

// amqp10Load is amqpLoad with publishers and a consumer that use AMQP 1.0. It declares its queue with AMQP 0-9-1.
type amqp10Load struct{ amqpLoad }

func (a *amqp10Load) prepare(ctx context.Context, p *plan) error {
	if err := a.declare(ctx, p); err != nil {
		return err
	}
	a.onClose(background(func(ctx context.Context) { a.each(ctx, a.consume) }))
	return nil
}

// each runs fn with a new connection whenever it returns, until ctx ends.
func (a *amqp10Load) each(ctx context.Context, fn func(context.Context, *amqp10.Session) error) {
	a.sessions.repeat(ctx, a.p, func(node int) (*session, error) {
		address := a.p.cluster.Address(node, AMQP)
		s, disconnect, err := dialAMQP10(ctx, address)
		if err != nil {
			return nil, err
		}
		return &session{address, func(ctx context.Context) error { return fn(ctx, s) }, disconnect}, nil
	})
}

func dialAMQP10(ctx context.Context, address string) (s *amqp10.Session, disconnect func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, nil, err
	}
	c, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"),
		IdleTimeout: heartbeat * 3 / 2}) // as in amqp091-go
	if err != nil {
		socket.Close()
		return nil, nil, err
	}
	disconnect = func() {
		defer time.AfterFunc(requestMax, func() { socket.Close() }).Stop() // Close has no timeout
		c.Close()
	}
	if s, err = c.NewSession(ctx, nil); err != nil {
		disconnect()
		return nil, nil, err
	}
	return s, disconnect, nil
}

func (a *amqp10Load) consume(ctx context.Context, s *amqp10.Session) error {
	ctx, end := a.restartable(ctx)
	defer end()
	r, err := s.NewReceiver(ctx, "/queues/"+a.queue, &amqp10.ReceiverOptions{Credit: amqpPrefetch})
	for err == nil {
		var m *amqp10.Message
		if m, err = r.Receive(ctx, nil); err != nil {
			break
		}
		at, ours := a.p.ledger.Read(m.GetData(), a.queue, -1, m.Header == nil || !m.Header.FirstAcquirer)
		a.p.ledger.Came(liveConsumer, m.GetData())
		if err = r.AcceptMessage(ctx, m); err == nil && ours {
			a.p.ledger.Settled(at)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("consumer: %w", err)
}

func (a *amqp10Load) load(ctx, within context.Context) {
	runPublishers(func(producer int) { a.publish(ctx, within, producer, a.queue) })
}

// pendingTransfer is a message whose outcome is not known yet.
type pendingTransfer struct {
	seq     int64
	receipt amqp10.SendReceipt
}

// publish sends until ctx ends, and waits for outcomes until within ends. It does not resend messages.
func (a *amqp10Load) publish(ctx, within context.Context, producer int, queue string) {
	a.each(ctx, func(ctx context.Context, s *amqp10.Session) error {
		sender, err := s.NewSender(ctx, "/queues/"+queue, nil)
		if err != nil {
			return fmt.Errorf("attach publisher: %w", err)
		}
		pending := make(chan pendingTransfer, amqpWindow)
		var recording sync.WaitGroup
		recording.Go(func() {
			for t := range pending {
				a.recordOutcome(within, producer, &t)
			}
		})
		sending, stop := context.WithCancel(ctx)
		defer stop()
		paced(sending, a.p.rate/amqpPublishers, func() {
			seq, body := a.p.ledger.Next(producer)
			a.p.ledger.Place(producer, seq, queue, -1)
			m := amqp10.NewMessage(body)
			m.Header = &amqp10.MessageHeader{Durable: true}
			var receipt amqp10.SendReceipt
			if receipt, err = sender.SendWithReceipt(within, m, nil); err != nil {
				stop()
				return
			}
			pending <- pendingTransfer{seq, receipt}
		})
		close(pending)
		recording.Wait()
		if err != nil {
			return fmt.Errorf("publisher: %w", err)
		}
		return nil
	})
}

func (a *amqp10Load) recordOutcome(ctx context.Context, producer int, t *pendingTransfer) {
	state, err := t.receipt.Wait(ctx)
	switch state.(type) {
	case *amqp10.StateAccepted:
		a.p.ledger.Told(producer, t.seq, nil, false)
	case *amqp10.StateReleased:
		a.p.ledger.Told(producer, t.seq, errReturned, true)
	default:
		if err != nil {
			a.p.ledger.Told(producer, t.seq, errCut, false)
		} else {
			a.p.ledger.Told(producer, t.seq, errNacked, false)
		}
	}
}
