//go:build full

package workloads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

// grpcDriver uses the topic of a rocketDriver through RocketMQ's gRPC protocol.
type grpcDriver struct{ rocketDriver }

// client returns a client that is closed when ctx ends, and the context for its calls.
func (d grpcDriver) client(ctx context.Context, id string, options ...grpc.DialOption) (v2.MessagingServiceClient, context.Context, error) {
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	conn, err := grpc.NewClient(d.run.servers.Hosts[0]+":8081", options...)
	if err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return v2.NewMessagingServiceClient(conn), metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", id), nil
}

// grpcError takes the results of a call, and returns its error or that in the response.
func grpcError(response interface{ GetStatus() *v2.Status }, err error) error {
	if status := response.GetStatus(); status != nil && status.Code != v2.Code_OK && status.Code != v2.Code_MESSAGE_NOT_FOUND {
		return errors.New(status.String())
	}
	return err
}

func (d grpcDriver) connect(ctx context.Context, publisher int) (sender, error) {
	client, ctx, err := d.client(ctx, fmt.Sprint(d.name, "-publisher-", publisher))
	return func(ids []int) error {
		return sendConcurrently(ids, func(_, id int) error {
			message := &v2.Message{Topic: &v2.Resource{Name: d.name}, Body: d.body(id),
				SystemProperties: &v2.SystemProperties{MessageId: fmt.Sprint(id), MessageType: v2.MessageType_NORMAL}}
			return grpcError(client.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message}}))
		})
	}, err
}

func (d grpcDriver) consume(ctx context.Context, consumer int) error {
	dialer := func(_ context.Context, address string) (net.Conn, error) {
		return d.dialConsumer(ctx, consumer, address)
	}
	client, callCtx, err := d.client(ctx, d.consumerName(consumer), grpc.WithContextDialer(dialer))
	for err == nil && !d.hasAll(consumer) {
		err = d.receiveBatch(callCtx, client, consumer)
	}
	return err
}

func (d grpcDriver) receiveBatch(ctx context.Context, client v2.MessagingServiceClient, consumer int) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	ack := &v2.AckMessageRequest{Group: &v2.Resource{Name: d.consumerName(consumer)}, Topic: &v2.Resource{Name: d.name}}
	responses, err := client.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: ack.Group, MessageQueue: &v2.MessageQueue{Topic: ack.Topic},
		BatchSize: int32(d.prefetch), InvisibleDuration: durationpb.New(stepMax), LongPollingTimeout: durationpb.New(20 * time.Second)})
	for err == nil {
		response, receiveErr := responses.Recv()
		err = grpcError(response, receiveErr)
		if message := response.GetMessage(); message != nil {
			d.receive(consumer, message.Body)
			ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: message.SystemProperties.GetReceiptHandle()})
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if len(ack.Entries) == 0 {
		return nil
	}
	return grpcError(client.AckMessage(ctx, ack))
}
