package outage

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const sendInterval = 100 * time.Millisecond

// goFlow is a flow whose clients run in this process.
type goFlow struct {
	log       io.Writer
	paused    *atomic.Bool
	name      string
	addresses []string
}

// goProbes connect a flow's clients. The function send reports the outcome of a message now or later.
var goProbes = map[string]func(context.Context, goFlow) (send func(number int), stop func(), err error){
	"franz-go": connectFranzGo,
	"rocketmq": connectRocketMQ,
}

func (f goFlow) report(event string, number int, detail string) {
	fmt.Fprintf(f.log, "event %d %s %s %d %q\n", time.Now().UnixMilli(), f.name, event, number, detail)
}

func (f goFlow) completed(number int, err error) {
	if err != nil {
		f.report("failed", number, err.Error())
	} else {
		f.report("acked", number, "")
	}
}

func (f goFlow) received(body []byte) {
	number, _ := strconv.Atoi(string(body)) // a corrupt body counts as message 0, which is never sent
	f.report("received", number, "")
}

func (f goFlow) sendUntilCanceled(ctx context.Context, send func(number int)) {
	for number := 0; ctx.Err() == nil; time.Sleep(sendInterval) {
		if !f.paused.Load() {
			number++
			f.report("sent", number, "")
			send(number)
		}
	}
}

func connectFranzGo(ctx context.Context, f goFlow) (send func(int), stop func(), err error) {
	var access []kgo.Opt
	if strings.Contains(f.name, "login") {
		access = append(access, kgo.SASL(scram.Auth{User: "app", Pass: "a long password"}.AsSha256Mechanism()))
	}
	if strings.Contains(f.name, "tls") {
		authority, err := os.ReadFile(os.Getenv("SSL_CERT_FILE"))
		if err != nil {
			return nil, nil, err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(authority)
		access = append(access, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	}
	newClient := func(role string, options ...kgo.Opt) (*kgo.Client, error) {
		logger := kgo.BasicLogger(f.log, kgo.LogLevelInfo, func() string { return fmt.Sprintf("log %d %s %s ", time.Now().UnixMilli(), f.name, role) })
		return kgo.NewClient(append(slices.Concat(options, access), kgo.SeedBrokers(f.addresses...), kgo.WithContext(ctx), kgo.WithLogger(logger))...)
	}
	reader, err := newClient("consumer", kgo.ConsumerGroup(f.name), kgo.ConsumeTopics(f.name))
	if err != nil {
		return nil, nil, err
	}
	writer, err := newClient("producer", kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		reader.Close()
		return nil, nil, err
	}
	go func() {
		for ctx.Err() == nil {
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { f.received(r.Value) })
		}
	}()
	send = func(number int) {
		record := &kgo.Record{Topic: f.name, Partition: int32(number % partitions), Value: []byte(strconv.Itoa(number))}
		writer.Produce(ctx, record, func(_ *kgo.Record, err error) { f.completed(number, err) })
	}
	return send, func() { reader.Close(); writer.Close() }, nil
}

func connectRocketMQ(ctx context.Context, f goFlow) (send func(int), stop func(), err error) {
	rlog.SetLogLevel("fatal")
	// Clients with the same instance name would share their connections, which separate applications do not.
	instance := fmt.Sprint(f.name, "-", time.Now().UnixNano())
	reader, err := rocketmq.NewPushConsumer(consumer.WithNameServer(f.addresses), consumer.WithGroupName(f.name),
		consumer.WithInstance(instance+"-consumer"), consumer.WithConsumerOrder(keepsOrder(f.name)))
	if err != nil {
		return nil, nil, err
	}
	options := []producer.Option{producer.WithNameServer(f.addresses), producer.WithGroupName(f.name), producer.WithInstanceName(instance)}
	if keepsOrder(f.name) {
		options = append(options, producer.WithQueueSelector(producer.NewHashQueueSelector()))
	}
	writer, err := rocketmq.NewProducer(options...)
	if err != nil {
		return nil, nil, err
	}
	err = reader.Subscribe(f.name, consumer.MessageSelector{}, func(_ context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range batch {
			f.received(m.Body)
		}
		return consumer.ConsumeSuccess, nil
	})
	stop = func() { _, _ = reader.Shutdown(), writer.Shutdown() } // the measurement is over
	if err = errors.Join(err, reader.Start(), writer.Start()); err != nil {
		stop()
		return nil, nil, err
	}
	send = func(number int) {
		message := primitive.NewMessage(f.name, []byte(strconv.Itoa(number))).WithShardingKey(strconv.Itoa(number % keys))
		result, err := writer.SendSync(ctx, message)
		if err == nil && result.Status != primitive.SendOK {
			err = fmt.Errorf("send status %d", result.Status)
		}
		f.completed(number, err)
	}
	return send, stop, nil
}
