//go:build full

package lifecycle

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

const rocketPath = "trine/v1/rocketmq/topics?name="

// The topics of these rows have one queue on each broker that the cluster had when they were created.
var (
	rocketRetries = row{name: "rocketmq-retries", create: createRocketTopic, produce: sendRocket(""), consume: retryRocket,
		objects: []string{rocketPath + "%s", rocketPath + "%%25RETRY%%25%s", rocketPath + "%%25DLQ%%25%s"}}
	rocketTransactions = row{name: "rocketmq-transactions", create: createRocketTopic, produce: sendRocketTransactions, consume: pullRocket,
		objects: []string{rocketPath + "%s"}, log: true}
	rocketDelays = row{name: "rocketmq-delays", create: createPopGroup, produce: sendRocket(wire.PropDelayMs + "\x01200\x02"),
		consume: receiveGRPC, objects: []string{rocketPath + "%s"}}
)

// remoting is a client of RocketMQ's remoting protocol, with one connection to each server.
type remoting struct {
	*session
	conns map[string]*rocketclient.Conn
}

func (s *session) remoting() *remoting { return &remoting{s, map[string]*rocketclient.Conn{}} }

// call returns a response that is valid until the next call.
func (r *remoting) call(address string, code int, fields rocketclient.Fields, body []byte) (response rocketclient.Response, err error) {
	if r.conns[address] == nil {
		conn, err := rocketclient.Dial(r, address, 1)
		if err != nil {
			return rocketclient.Response{}, err
		}
		r.conns[address] = conn
	}
	err = r.request(func() error {
		response, err = r.conns[address].Callers[0].Call(code, fields, body)
		return err
	})
	return response, err
}

// rocketQueue is the first queue of a topic on one broker.
type rocketQueue struct {
	topic, broker, master string
	writable              bool
}

// route returns the queues of a topic. A group's retry and dead-letter topics have none until they are used.
func (r *remoting) route(topic string) (queues []rocketQueue, err error) {
	response, err := r.call(r.address("nameserver"), rocketclient.GetRoute, rocketclient.Fields{"topic": topic, "acceptStandardJsonOnly": "true"}, nil)
	if response.Code == wire.TopicNotExist && topic != r.name {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var route struct {
		BrokerDatas []struct {
			BrokerName  string
			BrokerAddrs map[int]string
		}
		QueueDatas []struct {
			BrokerName           string
			Perm, WriteQueueNums int
		}
	}
	err = json.Unmarshal(response.Body, &route)
	masters := map[string]string{}
	for _, b := range route.BrokerDatas {
		masters[b.BrokerName] = b.BrokerAddrs[rocketclient.MasterID]
	}
	for _, q := range route.QueueDatas {
		const permWrite = 2
		queues = append(queues, rocketQueue{topic, q.BrokerName, masters[q.BrokerName], q.Perm&permWrite != 0 && q.WriteQueueNums > 0})
	}
	return queues, err
}

// ask sends a request about a queue and the flow's group to the queue's master.
func (r *remoting) ask(q rocketQueue, code int, fields rocketclient.Fields, body []byte) (rocketclient.Response, error) {
	if q.master == "" {
		return rocketclient.Response{}, fmt.Errorf("the route of %s has no master for %s", q.topic, q.broker)
	}
	all := rocketclient.Fields{"topic": q.topic, "bname": q.broker, "queueId": "0", "consumerGroup": r.group()}
	maps.Copy(all, fields)
	response, err := r.call(q.master, code, all, body)
	if err != nil {
		err = fmt.Errorf("%s on %s: %w", q.topic, q.broker, err)
	}
	return response, err
}

// createRocketTopic records the brokers of the new topic.
func createRocketTopic(s *session) error {
	if err := s.post("rocketmq/topics", object{"name": s.name, "queues": 1, "message_type": "mixed"}); err != nil {
		return err
	}
	queues, err := s.remoting().route(s.name)
	s.brokers = nil
	for _, q := range queues {
		s.brokers = append(s.brokers, q.broker)
	}
	return err
}

// produceRocket calls send for each queue. All of the topic's original queues must stay writable, because a producer
// that orders its messages selects a queue by their number.
func (s *session) produceRocket(send func(*remoting, rocketQueue) error) error {
	r := s.remoting()
	return s.produce(func() error {
		queues, err := r.route(s.name)
		if err != nil {
			return err
		}
		for _, broker := range s.brokers {
			if i := slices.IndexFunc(queues, func(q rocketQueue) bool { return q.broker == broker && q.writable }); i >= 0 {
				err = errors.Join(err, send(r, queues[i]))
			} else {
				err = errors.Join(err, fmt.Errorf("the route has no writable queue on %s: %v", broker, queues))
			}
		}
		return err
	})
}

func (r *remoting) put(q rocketQueue, flags int, properties string, body []byte) (rocketclient.Response, error) {
	fields := rocketclient.SendFields(r.name, r.name, 0)
	fields["sysFlag"] = strconv.Itoa(flags)
	fields["properties"] += properties
	response, err := r.ask(q, rocketclient.SendMessage, fields, body)
	if response.Code == wire.SlaveNotAvailable { // the master has stored the message, and no procedure loses both nodes
		err = nil
	}
	return response, err
}

func sendRocket(properties string) func(*session) error {
	return func(s *session) error {
		return s.produceRocket(func(r *remoting, q rocketQueue) error {
			return s.send(func(body []byte) error {
				_, err := r.put(q, 0, properties, body)
				return err
			})
		})
	}
}

func sendRocketTransactions(s *session) error {
	return s.produceRocket(func(r *remoting, q rocketQueue) error {
		transaction := func(outcome int) func([]byte) error {
			return func(body []byte) error {
				half, err := r.put(q, wire.SysPrepared, wire.PropTranMsg+"\x01true\x02"+wire.PropProducerGroup+"\x01"+s.name+"\x02", body)
				if err != nil {
					return err
				}
				id, err := primitive.UnmarshalMsgID([]byte(half.Field("msgId")))
				if err != nil {
					return err
				}
				_, err = r.ask(q, wire.EndTransaction, rocketclient.Fields{"producerGroup": s.name, "commitOrRollback": strconv.Itoa(outcome),
					"commitLogOffset": fmt.Sprint(id.Offset), "tranStateTableOffset": half.Field("queueOffset")}, nil)
				return err
			}
		}
		return errors.Join(s.sendAborted(transaction(wire.SysRollback)), s.send(transaction(wire.SysCommit)))
	})
}

// pullTopic passes the messages after the group's offsets to handle, and commits them.
func (r *remoting) pullTopic(topic string, handle func(rocketQueue, *primitive.MessageExt) error) error {
	queues, err := r.route(topic)
	for _, q := range queues {
		err = errors.Join(err, r.pullQueue(q, handle))
	}
	return err
}

func (r *remoting) pullQueue(q rocketQueue, handle func(rocketQueue, *primitive.MessageExt) error) error {
	group := r.group()
	response, err := r.ask(q, rocketclient.QueryConsumerOffset, rocketclient.Fields{"consumerGroup": group}, nil)
	if err != nil && response.Code != wire.QueryNotFound {
		return err
	}
	const hasSubscription = "4"
	response, err = r.ask(q, rocketclient.PullMessage, rocketclient.Fields{"queueOffset": fmt.Sprint(max(response.Int("offset"), 0)),
		"maxMsgNums": "32", "sysFlag": hasSubscription, "subscription": "*"}, nil)
	switch response.Code {
	case rocketclient.PullNotFound:
		return nil
	case rocketclient.PullOffsetMoved, rocketclient.PullRetryImmediately:
		response.Body = nil
	default:
		if err != nil {
			return err
		}
	}
	next := response.Field("nextBeginOffset")
	for _, m := range primitive.DecodeMessage(slices.Clone(response.Body)) {
		if err := handle(q, m); err != nil {
			return err
		}
	}
	_, err = r.ask(q, rocketclient.UpdateConsumerOffset, rocketclient.Fields{"consumerGroup": group, "commitOffset": next}, nil)
	return err
}

func (r *remoting) accept(_ rocketQueue, m *primitive.MessageExt) error {
	r.receive(m.Body)
	return nil
}

func pullRocket(s *session) error {
	r := s.remoting()
	return s.repeat(func() error { return r.pullTopic(s.name, r.accept) })
}

// retryRocket fails to process each message and its only retry. Only the dead letter counts as received.
func retryRocket(s *session) error {
	r := s.remoting()
	sendBack := func(q rocketQueue, m *primitive.MessageExt) error {
		_, err := r.ask(q, wire.SendMessageBack, rocketclient.Fields{"group": s.name, "offset": fmt.Sprint(m.CommitLogOffset),
			"originTopic": s.name, "delayLevel": "1", "maxReconsumeTimes": "1"}, nil)
		return err
	}
	return s.repeat(func() error {
		return errors.Join(r.pullTopic(s.name, sendBack), r.pullTopic("%RETRY%"+s.name, sendBack), r.pullTopic("%DLQ%"+s.name, r.accept))
	})
}

// invisibleTime is the shortest that the gRPC protocol allows.
const invisibleTime = 10 * time.Second

// createPopGroup makes the group start at the first message of each queue.
func createPopGroup(s *session) error {
	if err := createRocketTopic(s); err != nil {
		return err
	}
	r := s.remoting()
	queues, err := r.route(s.name)
	for _, q := range queues {
		_, failed := r.ask(q, rocketclient.UpdateConsumerOffset, rocketclient.Fields{"commitOffset": "0"}, nil)
		err = errors.Join(err, failed)
	}
	return err
}

func grpcError(response interface{ GetStatus() *v2.Status }, err error) error {
	if status := response.GetStatus(); status != nil && status.Code != v2.Code_OK && status.Code != v2.Code_MESSAGE_NOT_FOUND {
		return errors.New(status.String())
	}
	return err
}

// receiveGRPC is a simple consumer of the gRPC protocol, which names each broker in turn.
func receiveGRPC(s *session) error {
	conn, err := grpc.NewClient(s.host+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	client, ctx := v2.NewMessagingServiceClient(conn), metadata.AppendToOutgoingContext(s, "x-mq-client-id", s.name)
	resource, calls := &v2.Resource{Name: s.name}, 0
	receive := func() error {
		calls++
		queue := &v2.MessageQueue{Topic: resource, Id: -1, Broker: &v2.Broker{Name: s.brokers[calls%len(s.brokers)]}}
		responses, err := client.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: resource, MessageQueue: queue,
			BatchSize: 32, InvisibleDuration: durationpb.New(invisibleTime), LongPollingTimeout: durationpb.New(5 * time.Second)})
		ack := &v2.AckMessageRequest{Group: resource, Topic: resource}
		for err == nil {
			response, failed := responses.Recv()
			err = grpcError(response, failed)
			if m := response.GetMessage(); m != nil {
				s.receive(m.Body)
				ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: m.SystemProperties.GetReceiptHandle()})
			}
		}
		if !errors.Is(err, io.EOF) {
			return err
		} else if len(ack.Entries) == 0 {
			return nil
		}
		return grpcError(client.AckMessage(ctx, ack))
	}
	return s.repeat(func() error { return s.request(receive) })
}
