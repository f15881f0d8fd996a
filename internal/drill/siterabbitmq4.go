package drill

import (
	"context"
)

// addRabbitMQ4 adds two queues with AMQP 1.0 publishers, and a stream with deduplicating producers. They do not count
// toward SiteOptions.Streams, the rate or the lag, so that those remain comparable with the benchmarks.
func (s *Sites) addRabbitMQ4(l *SiteLoad) {
	rate := amqpPublishers * min(s.o.Rate/s.o.Streams, extraRateMax)
	s.addProtocol(l, "amqp10", amqpPublishers, rate, func(p *plan) siteClients {
		return &siteAMQP10{newSiteAMQP(p, "amqp10", 1)}
	})
	s.addProtocol(l, "stream", 1, rate, func(p *plan) siteClients {
		return &siteStream{streamLoad{p: p, name: sitePrefix + "stream"}}
	})
}

// extraRateMax limits the messages per second of each publisher that addRabbitMQ4 adds.
const extraRateMax = 50

// siteAMQP10 is siteAMQP with publishers that use AMQP 1.0, and one queue for each.
type siteAMQP10 struct{ *siteAMQP }

func (a *siteAMQP10) load(ctx, within context.Context) {
	client := &amqp10Load{amqpLoad{p: a.p}}
	runPublishers(func(producer int) { client.publish(ctx, within, producer, a.queues[producer][0]) })
}

// siteStream has the producers of streamLoad, without its consumer.
type siteStream struct{ streamLoad }

func (s *siteStream) create(ctx context.Context, primary *site) error {
	return s.createAt(ctx, primary.Address(1, RabbitStream))
}

func (s *siteStream) connect(context.Context) error { return nil }

func (s *siteStream) readBack(from *site) (*receipts, func(), error) {
	r, reader := newReceipts(s.p.ledger), &streamLoad{p: s.p.only(from), name: s.name}
	return r, reader.startReader(func(body []byte, _ int64) { r.add(body) }), nil
}
