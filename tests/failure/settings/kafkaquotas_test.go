package settings

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/quota"
)

const (
	quotaByteRate  = 1000.0
	overQuotaBytes = 12 * quotaByteRate // a broker measures rates over at most 11 seconds
)

var kafkaQuotaRows = []row{
	{setting: "producer_byte_rate", value: quotaByteRate, probe: throttles(produceOverQuota)},
	{setting: "consumer_byte_rate", value: quotaByteRate, probe: throttles(consumeOverQuota)},
	{setting: "request_percentage", value: 1e-9, probe: throttles(produceOverQuota)},
	{setting: "controller_mutation_rate", value: 0.001, probe: quickly(limitsNewTopics)},
	{setting: "connection_creation_rate", value: 1.0, probe: quickly(limitsNewConnections)},
}

// kafkaQuotaTable returns a table whose objects consist of a topic and a client ID with the same name.
func kafkaQuotaTable() table {
	quotas := table{name: "kafka-quota", rows: kafkaQuotaRows, kind: kafkaTopic, change: alterKafkaQuota,
		create: func(o *object, settings values) {
			alterKafkaQuota(o, settings)
			createKafkaTopic(o, nil)
		}}
	for _, kind := range quota.Kinds {
		quotas.accepted = append(quotas.accepted, string(kind))
	}
	return quotas
}

func alterKafkaQuota(o *object, settings values) {
	entity := kmsg.AlterClientQuotasRequestEntryEntity{Type: "client-id", Name: &o.name}
	if o.row.setting == string(quota.Created) {
		entity.Type, entity.Name = "ip", new(o.sourceIP().String())
	}
	value, isSet := settings[o.row.setting].(float64)
	request := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{entity},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: o.row.setting, Value: value, Remove: !isSet}}}}}
	result := must(request.RequestWith(o.ctx, o.kafkaBroker(adminNode))).Entries[0]
	check(kafkaError(result.ErrorCode, result.ErrorMessage))
}

// sourceIP returns a loopback address from which no other cell connects.
func (o *object) sourceIP() net.IP {
	if o.withValue {
		return net.IPv4(127, 0, 0, 201)
	}
	return net.IPv4(127, 0, 0, 202)
}

// throttleHook records whether any response had a throttle time.
type throttleHook struct{ atomic.Bool }

func (h *throttleHook) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { h.Store(true) }

func throttles(use func(*object, ...kgo.Opt)) probe {
	return quickly(func(o *object) bool {
		var throttled throttleHook
		use(o, kgo.ClientID(o.name), kgo.WithHooks(&throttled), kgo.DisableIdempotentWrite())
		return throttled.Load()
	})
}

func produceOverQuota(o *object, options ...kgo.Opt) {
	check(o.newKafka(options...).ProduceSync(o.ctx, kgo.SliceRecord(make([]byte, overQuotaBytes))).FirstErr())
}

func consumeOverQuota(o *object, options ...kgo.Opt) {
	record := kgo.SliceRecord(make([]byte, overQuotaBytes))
	check(o.produce(record))
	start := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{o.name: {0: kgo.NewOffset().At(record.Offset)}})
	o.poll(o.newKafka(append(options, start)...))
}

func limitsNewTopics(o *object) bool {
	broker := o.newKafka(kgo.ClientID(o.name)).SeedBrokers()[0]
	for range 2 { // the first request may exceed the quota
		request := kmsg.CreateTopicsRequest{TimeoutMillis: 30_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: unique(), NumPartitions: 1, ReplicationFactor: 3}}}
		result := must(request.RequestWith(o.ctx, broker)).Topics[0]
		if failsWith(kafkaError(result.ErrorCode, result.ErrorMessage), kerr.ThrottlingQuotaExceeded) {
			return true
		}
	}
	return false
}

func limitsNewConnections(o *object) bool {
	for range 30 {
		err := o.requestOnNewConnection()
		if errors.Is(err, io.EOF) || failsWith(err, syscall.ECONNRESET) {
			return true
		}
	}
	return false
}

// requestOnNewConnection does not use the client library, which would reconnect.
func (o *object) requestOnNewConnection() error {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: o.sourceIP()}}
	conn := must(dialer.DialContext(o.ctx, "tcp", o.cluster.Address(clientNode, "kafka")))
	defer conn.Close()
	deadline, _ := o.ctx.Deadline()
	check(conn.SetDeadline(deadline))
	must(conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1)))
	_, err := conn.Read(make([]byte, 4096))
	return err
}
