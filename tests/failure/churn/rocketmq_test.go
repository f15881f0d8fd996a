//go:build full

package churn

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

func init() {
	register(
		kind{name: "rocketmq-clients", prepare: rocketClients},
		kind{name: "rocketmq-groups", prepare: rocketGroups},
		kind{name: "rocketmq-topics", prepare: rocketTopics},
		kind{name: "rocketmq-transactions", prepare: rocketTransactions},
		kind{name: "rocketmq-grpc-clients", prepare: grpcClients},
	)
}

type fields = rocketclient.Fields

// rocketCycle returns a cycle that has its own connection, and drops it.
func rocketCycle(t *testing.T, c *nodes.Cluster, do func(caller *rocketclient.Caller, name string) error) cycle {
	return func(i int) error {
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
		defer cancel()
		conn, err := rocketclient.Dial(ctx, c.Address(1, "broker"), 1)
		if err != nil {
			return err
		}
		return do(conn.Callers[0], nameOf(i))
	}
}

// sharedTopic creates the topic "shared" with one message.
func sharedTopic(t *testing.T, c *nodes.Cluster) {
	c.RocketTopic(t, "shared", 1, 1)
	nodes.Must(rocketclient.Call(t.Context(), c.Address(1, "broker"), wire.SendMessage, rocketclient.SendFields("p", "shared", 0), "first"))(t)
}

// consume pulls and pops the first message of a topic, and commits an offset.
func consume(caller *rocketclient.Caller, group, topic string) error {
	request := fields{"consumerGroup": group, "topic": topic, "queueId": "0", "commitOffset": "0", "maxMsgNums": "1",
		"invisibleTime": "600000", "pollTime": "0", "bornTime": "0", "initMode": "0", "exp": "*", "expType": "TAG"}
	return errors.Join(errorOf(caller.Call(wire.PullMessage, rocketclient.PullFields(group, topic, 0, 0, 0), nil)),
		errorOf(caller.Call(wire.UpdateConsumerOffset, request, nil)), errorOf(caller.Call(wire.PopMessage, request, nil)))
}

// rocketClients drops the connections of clients that have joined a consumer group and their own producer group.
func rocketClients(t *testing.T, c *nodes.Cluster) cycle {
	sharedTopic(t, c)
	return rocketCycle(t, c, func(caller *rocketclient.Caller, name string) error {
		return errors.Join(errorOf(caller.Call(wire.HeartBeat, nil, fmt.Appendf(nil, `{"clientID":%q,"producerDataSet":[{"groupName":%[1]q}]}`, name))),
			errorOf(caller.Call(wire.HeartBeat, nil, rocketclient.ConsumerHeartbeat(name, "group", "shared"))),
			errorOf(caller.Call(wire.PullMessage, rocketclient.PullFields("group", "shared", 0, 0, 0), nil)))
	})
}

func rocketGroups(t *testing.T, c *nodes.Cluster) cycle {
	sharedTopic(t, c)
	return rocketCycle(t, c, func(caller *rocketclient.Caller, group string) error {
		return errors.Join(errorOf(caller.Call(wire.UpdateGroup, nil, fmt.Appendf(nil, `{"groupName":%q}`, group))),
			consume(caller, group, "shared"),
			errorOf(caller.Call(wire.DeleteGroup, fields{"groupName": group, "cleanOffset": "true"}, nil)))
	})
}

func rocketTopics(t *testing.T, c *nodes.Cluster) cycle {
	return rocketCycle(t, c, func(caller *rocketclient.Caller, topic string) error {
		return errors.Join(errorOf(caller.Call(wire.CreateTopic, rocketclient.TopicFields(topic, 1), nil)),
			errorOf(caller.Call(wire.SendMessage, rocketclient.SendFields("p", topic, 0), payload)),
			consume(caller, "group", topic), errorOf(caller.Call(wire.DeleteTopic, fields{"topic": topic}, nil)))
	})
}

// rocketTransactions ends transactions while an older one stays open.
func rocketTransactions(t *testing.T, c *nodes.Cluster) cycle {
	const halfQueue = 2 // queues are numbered in the order of their creation, and no cycle has run yet
	half := func(group string) fields {
		request := rocketclient.SendFields(group, "shared", 0)
		request["properties"] += "TRAN_MSG\x01true\x02PGROUP\x01" + group + "\x02"
		return request
	}
	sharedTopic(t, c)
	nodes.Must(rocketclient.Call(t.Context(), c.Address(1, "broker"), wire.SendMessage, half("orphan"), "open"))(t)
	return rocketCycle(t, c, func(caller *rocketclient.Caller, group string) error {
		sent, err := caller.Call(wire.SendMessage, half(group), []byte("ended"))
		if err != nil {
			return err
		}
		offset := sent.Int("queueOffset")
		return errorOf(caller.Call(wire.EndTransaction, fields{"producerGroup": group,
			"commitLogOffset":  strconv.FormatInt(wire.PhysicalOf(halfQueue, offset), 10),
			"commitOrRollback": strconv.Itoa([]int{wire.SysCommit, wire.SysRollback}[offset%2])}, nil))
	})
}

func grpcClients(t *testing.T, c *nodes.Cluster) cycle {
	sharedTopic(t, c)
	group := &v2.Resource{Name: "group"}
	settings := &v2.Settings{ClientType: new(v2.ClientType_SIMPLE_CONSUMER), PubSub: &v2.Settings_Subscription{
		Subscription: &v2.Subscription{Group: group, Subscriptions: []*v2.SubscriptionEntry{{Topic: &v2.Resource{Name: "shared"}}}}}}
	return func(i int) error {
		conn, err := grpc.NewClient(c.Hosts[0]+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
		if err != nil {
			return err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", nameOf(i)), requestTimeout)
		defer cancel()
		client := v2.NewMessagingServiceClient(conn)
		telemetry, err := client.Telemetry(ctx)
		if err != nil {
			return err
		}
		return errors.Join(telemetry.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}}),
			statusOf(telemetry.Recv()),
			statusOf(client.Heartbeat(ctx, &v2.HeartbeatRequest{Group: group, ClientType: v2.ClientType_SIMPLE_CONSUMER})),
			statusOf(client.NotifyClientTermination(ctx, &v2.NotifyClientTerminationRequest{Group: group})))
	}
}

func statusOf(response interface{ GetStatus() *v2.Status }, err error) error {
	if err == nil && response.GetStatus().GetCode() != v2.Code_OK {
		return errors.New(response.GetStatus().String())
	}
	return err
}
