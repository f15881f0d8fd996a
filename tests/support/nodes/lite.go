package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/rocketclient"
)

// Lite is a gRPC client of a topic's lite topics. Each call has a connection of its own.
type Lite struct{ Host, Topic, Group string }

func (l Lite) call(do func(ctx context.Context, c v2.MessagingServiceClient) error) error {
	cc, err := grpc.NewClient(l.Host+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return do(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "lite"), v2.NewMessagingServiceClient(cc))
}

func refusal(a interface{ GetStatus() *v2.Status }, err error) error {
	if err == nil && a.GetStatus().GetCode() != v2.Code_OK {
		return errors.New(a.GetStatus().String())
	}
	return err
}

// Send sends texts to a lite topic.
func (l Lite) Send(name string, texts ...string) error {
	ask := &v2.SendMessageRequest{}
	for _, text := range texts {
		ask.Messages = append(ask.Messages, &v2.Message{Topic: &v2.Resource{Name: l.Topic}, Body: []byte(text),
			SystemProperties: &v2.SystemProperties{MessageId: text, MessageType: v2.MessageType_LITE, LiteTopic: &name}})
	}
	return l.call(func(ctx context.Context, c v2.MessagingServiceClient) error { return refusal(c.SendMessage(ctx, ask)) })
}

// Subscribe binds the group to the topic, and subscribes to lite topics.
func (l Lite) Subscribe(names ...string) error {
	if _, err := rocketclient.Call(context.Background(), l.Host+":10911", rocketclient.UpdateGroup, nil,
		fmt.Sprintf(`{"groupName":%q,"attributes":{"+lite.bind.topic":%q}}`, l.Group, l.Topic)); err != nil {
		return err
	}
	return l.call(func(ctx context.Context, c v2.MessagingServiceClient) error {
		return refusal(c.SyncLiteSubscription(ctx, &v2.SyncLiteSubscriptionRequest{Topic: &v2.Resource{Name: l.Topic},
			Group: &v2.Resource{Name: l.Group}, LiteTopicSet: names}))
	})
}

// Take receives n messages, and acknowledges them.
func (l Lite) Take(n int) (texts []string, err error) {
	topic, group := &v2.Resource{Name: l.Topic}, &v2.Resource{Name: l.Group}
	err = l.call(func(ctx context.Context, c v2.MessagingServiceClient) error {
		for len(texts) < n {
			stream, err := c.ReceiveMessage(ctx, &v2.ReceiveMessageRequest{Group: group, MessageQueue: &v2.MessageQueue{Topic: topic},
				BatchSize: int32(n - len(texts)), InvisibleDuration: durationpb.New(20 * time.Second)})
			ack := &v2.AckMessageRequest{Group: group, Topic: topic}
			for err == nil {
				var a *v2.ReceiveMessageResponse
				if a, err = stream.Recv(); a.GetMessage() != nil {
					texts = append(texts, string(a.GetMessage().Body))
					ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: a.GetMessage().SystemProperties.GetReceiptHandle()})
				}
			}
			if err == io.EOF {
				err = refusal(c.AckMessage(ctx, ack))
			}
			if err != nil {
				return fmt.Errorf("after %d of %d messages: %w", len(texts), n, err)
			}
		}
		return nil
	})
	return texts, err
}
