//go:build full

package connected

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// routePatience allows for RocketMQ's clients, which update their routes every 30 s and their assignments every 20 s.
const routePatience = 100 * time.Second

func brokerName(node int) string { return fmt.Sprint("broker-", node) }

// createRocketTopic creates the row's topic with one queue on the broker of the leader's node.
func (c *cell) createRocketTopic() {
	c.Helper()
	c.Patience = routePatience
	c.eventually(func() error { return c.tryCreateRocketTopic(c.leader) })
	for _, node := range allNodes { // clients would keep an incomplete route for 30 seconds
		c.eventually(func() error {
			_, err := c.request(node, rocketclient.GetMaxOffset, nil, "")
			return err
		})
	}
}

func (c *cell) tryCreateRocketTopic(node int) error {
	_, err := rocketclient.Call(c.Context(), c.run.host(node)+":10911", rocketclient.CreateTopic, rocketclient.TopicFields(c.name, 1), "")
	return err
}

// request sends a request about the row's group and queue to the master that a node's NameServer reports. It is for the
// requests that rocketmq-client-go lacks.
func (c *cell) request(node, code int, fields rocketclient.Fields, body string) (rocketclient.Response, error) {
	ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
	defer cancel()
	broker := brokerName(c.leader)
	brokers, err := rocketclient.LookUpBrokers(ctx, c.run.host(node)+":9876", c.name)
	if err != nil || brokers[broker][rocketclient.MasterID] == "" {
		return rocketclient.Response{}, errors.Join(errors.New("the topic has no master"), err)
	}
	all := rocketclient.Fields{"topic": c.name, "consumerGroup": c.name, "queueId": "0", "bname": broker}
	maps.Copy(all, fields)
	return rocketclient.Call(ctx, brokers[broker][rocketclient.MasterID], code, all, body)
}

func (c *cell) sendRocket(bodies ...string) {
	c.Helper()
	for _, body := range bodies {
		c.eventually(func() error {
			_, err := c.request(c.run.healthy, rocketclient.SendMessage, rocketclient.SendFields(c.name, c.name, 0), body)
			return err
		})
	}
}

func (c *cell) rocketProducer(role string) rocketmq.Producer {
	c.Helper()
	return c.run.cluster(c.client).RocketProducer(c.T, c.instance(role))
}

// instance returns a name that no other client has. Clients with the same one share their routes and connections.
func (c *cell) instance(role string) string { return c.run.column.name + "-" + c.name + "-" + role }

func (c *cell) pushConsumer(receive func(*primitive.MessageExt), options ...consumer.Option) rocketmq.PushConsumer {
	c.Helper()
	cluster := c.run.cluster(c.client)
	return cluster.RocketConsumer(c.T, c.name, c.name, consumer.MessageSelector{}, &nodes.Inbox{},
		func(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			receive(m)
			return consumer.ConsumeSuccess
		}, append(options, consumer.WithNameServer(cluster.NameServers(0)))...)
}

// pushFlow starts a producer and a push consumer of rocketmq-client-go.
func (c *cell) pushFlow(options ...consumer.Option) *flow {
	c.Helper()
	c.createRocketTopic()
	f, p := c.newFlow(), c.rocketProducer("producer")
	c.pushConsumer(func(m *primitive.MessageExt) { f.receive(string(m.Body)) }, options...)
	f.publish(func(body string) error {
		result, err := p.SendSync(c.Context(), primitive.NewMessage(c.name, []byte(body)))
		if err == nil && result.Status != primitive.SendOK {
			return fmt.Errorf("the status is %d", result.Status)
		}
		return err
	})
	return f
}

func rocketMember(c *cell) {
	f := c.pushFlow()
	f.disturb()
	members := func() any {
		response, err := c.request(c.run.healthy, wire.ConsumerList, nil, "")
		if err != nil {
			return err
		}
		return strings.Count(string(response.Body), "@")
	}
	c.Await("members", members, "1")
	f.finish()
}

// rocketQueueLock has an orderly consumer, whose lock no other client may get.
func rocketQueueLock(c *cell) {
	f := c.pushFlow(consumer.WithConsumerOrder(true))
	f.disturb()
	if c.run.column.gentle {
		var response rocketclient.Response
		c.eventually(func() (err error) {
			response, err = c.request(c.run.healthy, wire.LockQueues, nil, fmt.Sprintf(
				`{"consumerGroup":%q,"clientId":"rival","mqSet":[{"topic":%[1]q,"brokerName":%q,"queueId":0}]}`, c.name, brokerName(c.leader)))
			return err
		})
		c.Expect("a rival gets the lock", strings.Contains(string(response.Body), c.name), "false")
	}
	f.finish()
}

// decision is a transaction listener that commits once it is set.
type decision struct{ atomic.Bool }

func (d *decision) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.UnknowState
}

func (d *decision) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	if d.Load() {
		return primitive.CommitMessageState
	}
	return primitive.UnknowState
}

// rocketTransactionCheck has a producer that only waits for the broker to check its transaction.
func rocketTransactionCheck(c *cell) {
	c.createRocketTopic()
	var commit decision
	p := nodes.Must(rocketmq.NewTransactionProducer(&commit, producer.WithNameServer(c.run.cluster(c.client).NameServers(0)),
		producer.WithGroupName(c.name), producer.WithInstanceName(c.instance("producer"))))(c)
	check(c, p.Start())
	c.Cleanup(func() { _ = p.Shutdown() }) // it reports no errors
	c.eventually(func() error {
		_, err := p.SendMessageInTransaction(c.Timeout(), primitive.NewMessage(c.name, []byte("half")))
		return err
	})
	c.Enter(after)
	commit.Store(true)
	c.Await("committed", func() any {
		response, err := c.request(c.run.healthy, rocketclient.GetMaxOffset, nil, "")
		return err == nil && response.Int("offset") > 0
	}, "true")
}

// The library's Request dereferences a missing response if its send fails. It then times out, as it should.
func init() { primitive.PanicHandler = func(any) {} }

func rocketRequestReply(c *cell) {
	c.createRocketTopic()
	for _, node := range allNodes { // a reply can go to any broker, and finds only producers that are connected to it
		c.eventually(func() error { return c.tryCreateRocketTopic(node) })
	}
	f, replies := c.newFlow(), c.rocketProducer("replies")
	c.pushConsumer(func(m *primitive.MessageExt) {
		reply, err := consumer.CreateReplyMessage(m, nil)
		if err == nil {
			reply.Body = m.Body
			_, err = replies.SendSync(c.Context(), reply)
		}
		if err != nil {
			c.note("failed to reply: %v", err)
		}
	})
	var requests rocketmq.Producer
	request := func(body string) error {
		reply, err := requests.Request(c.Context(), 3*time.Second, primitive.NewMessage(c.name, []byte(body)))
		if err == nil {
			f.receive(string(reply.Body))
		}
		return err
	}
	// A producer gets replies only after a heartbeat. If it sends the first one before it has a route, the next is 30 s later.
	c.eventually(func() error {
		requests = c.rocketProducer(uniqueBody())
		if err := request("first"); err == nil {
			return nil
		}
		return request("second")
	})
	f.publish(request)
	f.verify()
}

// publishRocket starts a producer that updates its route every second.
func (f *flow) publishRocket() {
	c := f.c
	p := rocketclient.NewProducer(rocketclient.Config{NameServers: c.run.cluster(c.client).NameServers(0), Topic: c.name, Group: c.name,
		RouteInterval: time.Second})
	c.Cleanup(p.Close)
	f.publish(func(body string) error {
		result, err := p.Send(c.Context(), []byte(body))
		if err == nil && result.Status != "" {
			return errors.New(result.Status)
		}
		return err
	})
}

// invisibleTime is how long a message that a pop or gRPC consumer has not acknowledged stays invisible.
const invisibleTime = 10 * time.Second

// pop receives and acknowledges the messages that arrive within two seconds.
func (c *cell) pop(node int, receive func(body string)) error {
	invisible := invisibleTime.Milliseconds()
	response, err := c.request(node, wire.PopMessage, rocketclient.Fields{"maxMsgNums": "32", "invisibleTime": fmt.Sprint(invisible),
		"pollTime": "2000", "initMode": "0", "queueId": "-1"}, "")
	if response.Code == wire.PollingTimeout || response.Code == wire.PullNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	messages := primitive.DecodeMessage(response.Body)
	for _, m := range messages {
		receive(string(m.Body))
		_, failed := c.request(node, wire.AckMessage, rocketclient.Fields{"offset": fmt.Sprint(m.QueueOffset),
			"extraInfo": fmt.Sprintf("%d %d %d %d 0 %s 0 %d", messages[0].QueueOffset, response.Int("popTime"), invisible,
				response.Int("reviveQid"), brokerName(c.leader), m.QueueOffset)}, "")
		err = errors.Join(err, failed)
	}
	return err
}

func rocketPop(c *cell) {
	c.createRocketTopic()
	f := c.newFlow()
	go func() {
		for node := c.client; c.sleep(sendInterval); {
			if err := c.pop(node, f.receive); err != nil {
				c.note("failed to pop through node %d: %v", node, err)
				node = next(node)
			}
		}
	}()
	f.publishRocket()
	f.verify()
}

// receiveGRPC receives and acknowledges messages once, as a simple consumer does.
func (c *cell) receiveGRPC(client v2.MessagingServiceClient, receive func(body string)) error {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(c.Context(), "x-mq-client-id", c.name), 20*time.Second)
	defer cancel()
	resource := &v2.Resource{Name: c.name}
	responses, err := client.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: resource, MessageQueue: &v2.MessageQueue{Topic: resource, Id: -1},
		BatchSize: 32, InvisibleDuration: durationpb.New(invisibleTime), LongPollingTimeout: durationpb.New(5 * time.Second)})
	ack := &v2.AckMessageRequest{Group: resource, Topic: resource}
	for err == nil {
		var response *v2.ReceiveMessageResponse
		if response, err = responses.Recv(); response.GetMessage() != nil {
			receive(string(response.GetMessage().Body))
			ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: response.GetMessage().SystemProperties.GetReceiptHandle()})
		} else if s := response.GetStatus(); s != nil && s.Code != v2.Code_OK && s.Code != v2.Code_MESSAGE_NOT_FOUND {
			err = errors.New(s.String())
		}
	}
	if err != io.EOF {
		return err
	}
	if len(ack.Entries) == 0 {
		return nil
	}
	_, err = client.AckMessage(ctx, ack)
	return err
}

func rocketGRPC(c *cell) {
	c.createRocketTopic()
	f := c.newFlow()
	check(c, c.pop(c.leader, f.receive)) // makes the group start at the first message
	f.add(c.keepConnected("the consumer", c.client, func(node int) (func() error, error) {
		conn, err := grpc.NewClient(c.run.host(node)+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()))
		return func() error {
			defer conn.Close()
			for c.sleep(sendInterval) {
				if err := c.receiveGRPC(v2.NewMessagingServiceClient(conn), f.receive); status.Code(err) == codes.Unavailable {
					return err
				} else if err != nil {
					c.note("failed to receive: %v", err)
				}
			}
			return nil
		}, err
	}))
	f.publishRocket()
	f.verify()
}

// pullAndCommit reads the row's queue from the group's offset to its end, and commits that.
func (c *cell) pullAndCommit(node int) (bodies []string, err error) {
	response, err := c.request(node, rocketclient.QueryConsumerOffset, nil, "")
	if err != nil && response.Code != wire.QueryNotFound {
		return nil, err
	}
	for offset := max(response.Int("offset"), 0); ; offset = response.Int("nextBeginOffset") {
		const hasSubscription = "4"
		response, err = c.request(node, rocketclient.PullMessage, rocketclient.Fields{"queueOffset": fmt.Sprint(offset), "maxMsgNums": "32",
			"sysFlag": hasSubscription, "subscription": "*"}, "")
		switch {
		case response.Code == wire.PullNotFound:
			_, err = c.request(node, rocketclient.UpdateConsumerOffset, rocketclient.Fields{"commitOffset": fmt.Sprint(offset)}, "")
			return bodies, err
		case err == nil:
			bodies = append(bodies, matrix.Describe(primitive.DecodeMessage(response.Body), func(m *primitive.MessageExt) string { return string(m.Body) })...)
		case response.Code != wire.PullOffsetMoved:
			return bodies, err
		}
	}
}

// rocketPosition has a group that has read an unreplicated queue, and returns when it has more messages than before.
func rocketPosition(c *cell) {
	c.createRocketTopic()
	name := fmt.Sprintf("rocket/%s/%s/0", c.name, brokerName(c.leader))
	c.eventually(func() error {
		return c.run.api(c.leader, "PATCH", "trine/v1/streams?name="+url.QueryEscape(name), object{"mode": "insync", "copies": 1}, nil)
	})
	c.Await("replicas", func() any {
		var status nodes.Status
		err := c.run.api(c.leader, "GET", "trine/v1/streams?prefix="+url.QueryEscape(name), nil, &status.Streams)
		for _, s := range status.Streams {
			if s.Name == name && !s.Changing && s.Leader == c.leader {
				return len(s.Members)
			}
		}
		return err
	}, "1")
	var received []string
	consume := func() any {
		bodies, err := c.pullAndCommit(c.client)
		if received = append(received, bodies...); err != nil {
			return err
		}
		return slices.Compact(slices.Sorted(slices.Values(received)))
	}
	c.sendRocket("old", "old")
	c.Await("messages", consume, "old")
	c.Enter(after)
	received = nil
	c.sendRocket("1", "2", "3")
	c.Await("messages", consume, "1, 2, 3")
}

// rocketOffsetProbe asks for the offset of the row's group.
func (c *cell) rocketOffsetProbe(want int64) probe {
	return withoutConnection(func(node int) error {
		response, err := c.request(node, rocketclient.QueryConsumerOffset, nil, "")
		if err != nil {
			return err
		}
		if got := response.Int("offset"); got != want {
			return contradictedIf(true, "the group's offset is %d; the nodes have %s", got, c.rocketOffsetsByNode())
		}
		return nil
	})
}

// rocketOffsetsByNode returns the group's offset as each node reports it. If they agree on a wrong one, the log contains
// it. Otherwise, a node has missed a record.
func (c *cell) rocketOffsetsByNode() string {
	ctx, cancel := context.WithTimeout(c.Context(), time.Second)
	defer cancel()
	fields := rocketclient.Fields{"topic": c.name, "consumerGroup": c.name, "queueId": "0", "bname": brokerName(c.leader)}
	var offsets []string
	for _, node := range allNodes {
		response, err := rocketclient.Call(ctx, c.run.host(node)+":10911", rocketclient.QueryConsumerOffset, fields, "")
		offsets = append(offsets, fmt.Sprintf("%d (node %d, error: %v)", response.Int("offset"), node, err))
	}
	return strings.Join(offsets, ", ")
}

// commitRocketOffset starts a group during the disturbance, which must be able to read a backlog and commit.
func commitRocketOffset(c *cell) {
	c.createRocketTopic()
	c.sendRocket("backlog")
	var received list
	c.operate(operation{slow: true, probe: c.rocketOffsetProbe(1), change: func(node int) error {
		bodies, err := c.pullAndCommit(node)
		for _, body := range bodies {
			received.add(body)
		}
		if err == nil && len(received.all()) == 0 {
			return errors.New("no message")
		}
		return err
	}})
}

func popRocketBacklog(c *cell) {
	c.createRocketTopic()
	c.sendRocket("backlog")
	var received list
	c.operate(operation{slow: true, change: func(node int) error {
		if err := c.pop(node, received.add); err != nil || len(received.all()) > 0 {
			return err
		}
		return errors.New("no message")
	}})
}

func resetRocketGroup(c *cell) {
	c.createRocketTopic()
	c.sendRocket("first", "second")
	c.eventually(func() error {
		_, err := c.pullAndCommit(c.leader)
		return err
	})
	c.operate(operation{probe: c.rocketOffsetProbe(1), change: c.resetGroup("rocketmq")})
}

// routeProbe checks the permission of the row's topic in a NameServer's route. It is empty if the topic does not exist.
func (c *cell) routeProbe(want string) probe {
	return withoutConnection(func(node int) error {
		response, err := rocketclient.Call(c.Context(), c.run.host(node)+":9876", rocketclient.GetRoute, rocketclient.Fields{"topic": c.name}, "")
		if err != nil && response.Code != wire.TopicNotExist {
			return err
		}
		_, permission, _ := strings.Cut(string(response.Body), `"perm":`)
		return contradictedIf(permission[:min(1, len(permission))] != want, "the route is %q", response.Body)
	})
}

func createRocketTopic(c *cell) {
	c.operate(operation{change: c.tryCreateRocketTopic, probe: c.routeProbe("6")})
}

func protectRocketTopic(c *cell) {
	c.createRocketTopic()
	c.operate(operation{probe: c.routeProbe("4"), change: c.apiChange("PATCH", "trine/v1/rocketmq/topics?name="+c.name, object{"permission": "r"})})
}

func deleteRocketTopic(c *cell) {
	c.createRocketTopic()
	c.operate(operation{change: c.apiChange("DELETE", "trine/v1/rocketmq/topics?name="+c.name, nil), probe: c.routeProbe("")})
}

func disableRocketGroup(c *cell) {
	c.createRocketTopic()
	c.sendRocket("backlog")
	c.operate(operation{
		change: func(node int) error {
			_, err := rocketclient.Call(c.Context(), c.run.host(node)+":10911", rocketclient.UpdateGroup, nil,
				fmt.Sprintf(`{"groupName":%q,"consumeEnable":false}`, c.name))
			return err
		},
		probe: withoutConnection(func(node int) error {
			response, err := c.request(node, rocketclient.PullMessage, rocketclient.PullFields(c.name, c.name, 0, 0, 0), "")
			if response.Code == wire.NoPermission {
				return nil
			}
			return errors.Join(err, contradictedIf(err == nil, "the group can still pull"))
		})})
}
