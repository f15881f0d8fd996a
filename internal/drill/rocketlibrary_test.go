package drill

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"trine/internal/rocketclient"
)

// apacheRocket is the rocketLibrary that uses Apache's Go client. That client has no setting for Config.RouteInterval.
type apacheRocket struct{}

var quietLog = sync.OnceFunc(func() { rlog.SetLogLevel("fatal") })

func (apacheRocket) newProducer(config rocketclient.Config, defaults bool) (rocketProducer, error) {
	quietLog()
	opts := []producer.Option{producer.WithNameServer(config.NameServers), producer.WithGroupName(config.Group),
		producer.WithInstanceName(config.Group)}
	if !defaults {
		opts = append(opts, producer.WithSendMsgTimeout(requestMax), producer.WithQueueSelector(&failoverSelector{}))
	}
	p, err := rocketmq.NewProducer(opts...)
	if err != nil {
		return nil, err
	}
	return apacheProducer{p, config.Topic}, p.Start()
}

// failoverSelector sends each retry of a message to another broker. The client's own selectors forget which broker
// failed, so with many senders, all attempts can go to the one that is down.
type failoverSelector struct{ turn atomic.Uint32 }

func (s *failoverSelector) Select(m *primitive.Message, queues []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	last, turn := m.Queue, int(s.turn.Add(1))
	for i := range queues {
		m.Queue = queues[(turn+i)%len(queues)]
		if last == nil || m.Queue.BrokerName != last.BrokerName {
			break
		}
	}
	return m.Queue
}

type apacheProducer struct {
	producer rocketmq.Producer
	topic    string
}

var apacheStatuses = map[primitive.SendStatus]string{primitive.SendOK: "", primitive.SendFlushDiskTimeout: "FLUSH_DISK_TIMEOUT",
	primitive.SendFlushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", primitive.SendSlaveNotAvailable: "SLAVE_NOT_AVAILABLE"}

func (p apacheProducer) Send(ctx context.Context, body []byte) (rocketclient.SendResult, error) {
	res, err := p.producer.SendSync(ctx, primitive.NewMessage(p.topic, body))
	if err != nil {
		return rocketclient.SendResult{}, err
	}
	status, stored := apacheStatuses[res.Status]
	if !stored {
		return rocketclient.SendResult{}, fmt.Errorf("send failed with status %d", res.Status)
	}
	return rocketclient.SendResult{Queue: queueOf(res.MessageQueue), Offset: res.QueueOffset, Status: status}, nil
}

func (p apacheProducer) Close() { _ = p.producer.Shutdown() }

func queueOf(q *primitive.MessageQueue) rocketclient.Queue {
	return rocketclient.Queue{Broker: q.BrokerName, ID: q.QueueId}
}

func (apacheRocket) subscribe(config rocketclient.ConsumerConfig, handle func(rocketclient.Message)) (func(), error) {
	quietLog()
	opts := []consumer.Option{consumer.WithNameServer(config.NameServers), consumer.WithGroupName(config.Group),
		consumer.WithInstance(config.Group), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)}
	if config.Batch > 0 {
		opts = append(opts, consumer.WithPullBatchSize(int32(config.Batch)), consumer.WithConsumeMessageBatchMaxSize(config.Batch),
			consumer.WithPullInterval(config.PullInterval))
	}
	c, err := rocketmq.NewPushConsumer(opts...)
	if err != nil {
		return nil, err
	}
	var seen sync.Map // the client can deliver a message twice while it assigns the queues
	err = c.Subscribe(config.Topic, consumer.MessageSelector{},
		func(_ context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range ms {
				received := rocketclient.Message{Queue: queueOf(m.Queue), Offset: m.QueueOffset, Body: m.Body}
				if _, again := seen.LoadOrStore(fmt.Sprintf("%v %d %s", received.Queue, received.Offset, m.Body), true); !again {
					handle(received)
				}
			}
			return consumer.ConsumeSuccess, nil
		})
	if err != nil {
		return nil, err
	}
	return func() { _ = c.Shutdown() }, c.Start()
}
