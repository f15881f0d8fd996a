//go:build full

package sizes

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

const rocketBroker = "broker-1"

var remotingClient = client{
	protocol: "remoting", bodyMax: topology.MessageSizeMax, refusal: fmt.Sprint("code ", wire.MessageIllegal, ":"), peek: pull,
	send: func(ctx context.Context, host string, body []byte) error {
		addresses, err := brokerAddresses(ctx, host)
		if err == nil {
			_, err = rocketclient.Call(ctx, addresses[0], rocketclient.SendMessage,
				rocketclient.Fields{"producerGroup": name, "topic": name, "queueId": "0", "bname": rocketBroker}, string(body))
		}
		return err
	},
}

// A gRPC consumer cannot read a message without taking it, so this client pulls too.
var grpcClient = client{
	protocol: "grpc", bodyMax: topology.MessageSizeMax, refusal: v2.Code_MESSAGE_BODY_TOO_LARGE.String(), peek: pull,
	send: func(ctx context.Context, host string, body []byte) error {
		conn, err := grpc.NewClient(host+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer conn.Close()
		response, err := v2.NewMessagingServiceClient(conn).SendMessage(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", name),
			&v2.SendMessageRequest{Messages: []*v2.Message{{Topic: &v2.Resource{Name: name}, Body: body,
				SystemProperties: &v2.SystemProperties{MessageId: "id", MessageType: v2.MessageType_NORMAL}}}})
		if status := response.GetStatus(); err == nil && status.GetCode() != v2.Code_OK {
			err = fmt.Errorf("%v: %s", status.GetCode(), status.GetMessage())
		}
		return err
	},
}

var brokerAddress = regexp.MustCompile(`\d+"?:"[\d.]+:\d+`)

// brokerAddresses returns the addresses in the topic's route, ordered by broker ID. A master has the ID 0.
func brokerAddresses(ctx context.Context, host string) ([]string, error) {
	route, err := rocketclient.Call(ctx, host+":9876", rocketclient.GetRoute, rocketclient.Fields{"topic": name}, "")
	addresses := brokerAddress.FindAllString(string(route.Body), -1)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("no broker in the route %q: %v", route.Body, err)
	}
	slices.Sort(addresses)
	for i := range addresses {
		_, addresses[i], _ = strings.Cut(addresses[i], `:"`)
	}
	return addresses, nil
}

// pull reads from a slave if there is one, which shows that asynchronous replication has caught up.
func pull(ctx context.Context, host string) ([]byte, error) {
	addresses, err := brokerAddresses(ctx, host)
	if err != nil {
		return nil, err
	}
	response, err := rocketclient.Call(ctx, addresses[len(addresses)-1], rocketclient.PullMessage, rocketclient.Fields{
		"consumerGroup": name, "topic": name, "bname": rocketBroker, "queueId": "0", "queueOffset": "0", "maxMsgNums": "1",
		"sysFlag": "4", "subscription": "*"}, "")
	if err != nil {
		return nil, err
	}
	m, _, err := wire.ParseMessage(response.Body)
	return m.Body, err
}
