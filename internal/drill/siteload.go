package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	sitePrefix       = "drill-" // of the names of all queues and topics
	siteMessageBytes = 100
	rocketQueuesMax  = 1024 // of one topic on one broker

	// streamRateMin bounds the interval between two messages to a stream, which is part of every measured pause.
	streamRateMin = 5
)

// siteClients are the clients of one protocol. They know the nodes of both sites.
type siteClients interface {
	// create creates the queues or partitions in the primary.
	create(ctx context.Context, primary *site) error
	// connect starts the clients. Consumers run until close.
	connect(ctx context.Context) error
	// load sends until ctx ends, then waits for outcomes until within ends.
	load(ctx, within context.Context)
	// readBack starts to read from one site. The receipts grow until stop is called.
	readBack(from *site) (r *receipts, stop func(), err error)
	close()
}

// protocolLoad is one protocol's share of a SiteLoad.
type protocolLoad struct {
	siteClients
	name    string
	streams int
	ledger  *Ledger
}

// SiteLoad sends messages of all three protocols to whichever site is the primary.
type SiteLoad struct {
	start     time.Time // of the ledgers' clocks
	protocols []*protocolLoad
	kafka     *siteKafka

	stop, abandon context.CancelFunc
	sending       sync.WaitGroup
}

// CreateStreams creates the queues and partitions, about a third for each protocol. It does not start the load.
func (s *Sites) CreateStreams(ctx context.Context) (*SiteLoad, error) {
	l := s.newLoad()
	return l, s.create(ctx, l)
}

func (s *Sites) addProtocol(l *SiteLoad, name string, streams, rate int, clients func(*plan) siteClients) {
	ledger := NewLedger(name)
	ledger.start, ledger.size = l.start, siteMessageBytes
	p := &plan{id: fmt.Sprint(name, l.start.UnixNano()), at: firstNodes(2 * s.o.Nodes), rate: rate,
		cluster: bothSites{s.primary.local, s.standby.local}, ledger: ledger, rocket: s.o.rocket}
	l.protocols = append(l.protocols, &protocolLoad{clients(p), name, streams, ledger})
}

func (s *Sites) newLoad() *SiteLoad {
	l := &SiteLoad{start: time.Now(), stop: func() {}, abandon: func() {}}
	both := bothSites{s.primary.local, s.standby.local}
	add := func(name string, streams int, clients func(*plan) siteClients) {
		s.addProtocol(l, name, streams, s.o.Rate*streams/s.o.Streams, clients)
	}
	half := max(s.o.Streams/6, (s.o.Streams-rocketQueuesMax+3)/4) // of the streams of Kafka, and of AMQP
	rest := s.o.Streams - 4*half
	add("kafka", 2*half, func(p *plan) siteClients {
		l.kafka = newSiteKafka(p, half)
		return l.kafka
	})
	add("amqp", 2*half, func(p *plan) siteClients { return newSiteAMQP(p, "queue", half) })
	add("rocketmq", rest, func(p *plan) siteClients { return newSiteRocket(p, both, rest) })
	return l
}

func (s *Sites) create(ctx context.Context, l *SiteLoad) error {
	ctx, cancel := context.WithTimeout(ctx, siteStepMax)
	defer cancel()
	for _, p := range l.protocols {
		if err := p.create(ctx, s.primary); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return s.primary.Healthy(ctx, []Want{{Part: sitePrefix, Copies: 1}})
}

// Start starts the clients, and waits until every stream has acknowledged a message. The caller must call Close,
// even after an error.
func (l *SiteLoad) Start(ctx context.Context) error {
	connecting, cancel := context.WithTimeout(ctx, siteStepMax)
	defer cancel()
	for _, p := range l.protocols {
		if err := p.connect(connecting); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return l.send(ctx)
}

// send starts the producers, also after a flush, and waits until every stream has acknowledged a message.
func (l *SiteLoad) send(ctx context.Context) error {
	l.abandon()
	within, abandon := context.WithCancel(ctx)
	sending, stop := context.WithCancel(within)
	l.stop, l.abandon = stop, abandon
	for _, p := range l.protocols {
		l.sending.Go(func() { p.load(sending, within) })
	}
	return l.awaitWrites(ctx)
}

func (l *SiteLoad) now() time.Duration { return time.Since(l.start) }

// awaitWrites waits until every stream has acknowledged another message.
func (l *SiteLoad) awaitWrites(ctx context.Context) error {
	since := l.now()
	return poll(ctx, "wait for clients to write", func() error {
		var errs []error
		for _, p := range l.protocols {
			if n := p.ledger.PartsAckedSince(since); n < p.streams {
				errs = append(errs, fmt.Errorf("%s: %d of %d queues or partitions accept messages", p.name, n, p.streams))
			}
		}
		return errors.Join(errs...)
	})
}

// Acknowledged returns the number of messages that were acknowledged so far.
func (l *SiteLoad) Acknowledged() (n int) {
	for _, p := range l.protocols {
		p.ledger.mu.Lock()
		n += len(p.ledger.acks)
		p.ledger.mu.Unlock()
	}
	return n
}

// flush stops the producers, and waits for the outcomes of their messages.
func (l *SiteLoad) flush() {
	l.stop()
	defer time.AfterFunc(outcomeMax, l.abandon).Stop()
	l.sending.Wait()
}

// Close stops all clients.
func (l *SiteLoad) Close() {
	l.abandon()
	l.sending.Wait()
	for _, p := range l.protocols {
		p.close()
	}
}

// receipts is the set of a ledger's messages that a reader has received. It is safe for concurrent use.
type receipts struct {
	ledger *Ledger

	mu       sync.Mutex
	received map[message]bool
	repeated int
}

func newReceipts(l *Ledger) *receipts { return &receipts{ledger: l, received: map[message]bool{}} }

func (r *receipts) add(body []byte) {
	producer, seq, ours := r.ledger.whose(body)
	if !ours {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.received[message{producer, seq}] {
		r.repeated++
	}
	r.received[message{producer, seq}] = true
}

// receiptsPatience is how long await waits for another expected message.
const receiptsPatience = 30 * time.Second

// await waits until all expected messages have arrived, or until they stop arriving. It returns the messages that
// were received, and the number of repeated deliveries. It modifies expected.
func (r *receipts) await(ctx context.Context, expected []message) (received map[message]bool, repeated int) {
	for progress := time.Now(); ; sleep(ctx, readInterval) {
		r.mu.Lock()
		missing := len(expected)
		if expected = slices.DeleteFunc(expected, func(m message) bool { return r.received[m] }); len(expected) < missing {
			progress = time.Now()
		}
		if len(expected) == 0 || time.Since(progress) > receiptsPatience || ctx.Err() != nil {
			defer r.mu.Unlock()
			return maps.Clone(r.received), r.repeated
		}
		r.mu.Unlock()
	}
}

// only returns a plan for clients that connect to one site.
func (p *plan) only(s *site) *plan {
	narrowed := *p
	narrowed.cluster, narrowed.at = s.local, firstNodes(s.joined)
	return &narrowed
}
