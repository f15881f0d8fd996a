package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/rocketclient"
)

// Readers work in large batches, so that they take little CPU time from the load.
const (
	readBatch    = 1024
	readInterval = 250 * time.Millisecond
)

// siteRocket sends to one topic whose queues are spread over all brokers.
type siteRocket struct {
	rocketLoad
	sites   bothSites
	queues  int
	readers int
}

func newSiteRocket(p *plan, sites bothSites, queues int) *siteRocket {
	return &siteRocket{rocketLoad: rocketLoad{p: p, topic: sitePrefix + "rocketmq"}, sites: sites, queues: queues}
}

func (r *siteRocket) create(ctx context.Context, primary *site) error {
	for _, n := range firstNodes(min(primary.joined, r.queues)) {
		fields := rocketclient.TopicFields(r.topic, (r.queues+primary.joined-n)/primary.joined)
		if _, err := rocketclient.Call(ctx, primary.Address(n, Broker), rocketclient.CreateTopic, fields, ""); err != nil {
			return fmt.Errorf("create topic on broker %d: %w", n, err)
		}
	}
	return nil
}

// connect creates a producer that uses the NameServers of the primary. It selects them by their health checks, as a
// load balancer would, because Apache's Go client waits 6 s for each NameServer that resets its connection.
func (r *siteRocket) connect(ctx context.Context) error {
	return poll(ctx, "connect to the primary", func() error {
		attempt, cancel := context.WithTimeout(ctx, requestMax)
		defer cancel()
		if r.at = r.sites.writableNodes(attempt); r.at == nil {
			return errors.New("neither site is the primary")
		}
		err := r.rocketLoad.connect(attempt)
		if err != nil && r.producer != nil {
			r.producer.Close()
		}
		return err
	})
}

func (r *siteRocket) load(ctx, within context.Context) {
	defer background(r.followPrimary)()
	r.rocketLoad.load(ctx, within)
}

// followPrimary replaces the producer when all its sends fail. It would otherwise keep the routes of the
// former primary until its next refresh, up to 30 s later.
func (r *siteRocket) followPrimary(ctx context.Context) {
	const failingMax = 100 * time.Millisecond
	for l := r.p.ledger; ctx.Err() == nil; sleep(ctx, pollInterval) {
		if l.Measured(Window{Quiet: l.LastAck(), Fault: l.LastAck() + failingMax, End: l.Now()}).Errors == 0 {
			continue
		}
		r.mu.Lock()
		r.producer.Close()
		_ = r.connect(ctx) // after an error, sends fail and cause another attempt
		r.mu.Unlock()
		sleep(ctx, requestMax) // the sends that waited for the lock can still time out
	}
}

func (r *siteRocket) readBack(from *site) (*receipts, func(), error) {
	r.readers++
	read, reader := newReceipts(r.p.ledger), rocketLoad{p: r.p.only(from), topic: r.topic}
	config := reader.readBackConfig(fmt.Sprint("reader-", r.p.id, "-", r.readers))
	config.Batch, config.PullInterval = readBatch, readInterval
	stop, err := r.library().subscribe(config, func(m rocketclient.Message) { read.add(m.Body) })
	return read, stop, err
}
