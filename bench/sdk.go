package main

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

// What RocketMQ's SDK for Java does by default.
const (
	sdkTimeout = 3 * time.Second
	sdkPoll    = 20 * time.Second // as both brokers tell consumers
	sdkBatch   = 32
	sdkBeats   = 10 * time.Second
)

// sdk is one client as RocketMQ's SDK for Java is one: the same calls with the same metadata, in the same order. It
// stands for that one since a JVM beside the broker would mostly measure itself.
type sdk struct {
	v2.MessagingServiceClient
	conn  *grpc.ClientConn
	at    *v2.Endpoints
	topic *v2.Resource
	meta  metadata.MD
	sent  atomic.Int64
	ctx   context.Context // until close
	end   context.CancelFunc
	beats sync.WaitGroup
}

func endpointsOf(host string, port int) *v2.Endpoints {
	return &v2.Endpoints{Scheme: v2.AddressScheme_IPv4, Addresses: []*v2.Address{{Host: host, Port: int32(port)}}}
}

// dialSDK connects a client with its settings and returns once they are agreed on.
func dialSDK(ctx context.Context, c *cluster, topic string, settings *v2.Settings) (*sdk, error) {
	const port = 8081
	host := "127.0.0.1"
	if c.trine {
		host = trineHost(0)
	}
	conn, err := grpc.NewClient(fmt.Sprintf("%s:%d", host, port), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	s := &sdk{MessagingServiceClient: v2.NewMessagingServiceClient(conn), conn: conn, at: endpointsOf(host, port),
		topic: &v2.Resource{Name: topic}, meta: metadata.Pairs("x-mq-client-id", fresh("client"), "x-mq-language", "JAVA",
			"x-mq-protocol", "v2", "x-mq-client-version", "5.0.7")}
	s.ctx, s.end = context.WithCancel(context.WithoutCancel(ctx))
	settings.AccessPoint, settings.RequestTimeout = s.at, durationpb.New(sdkTimeout)
	settings.UserAgent = &v2.UA{Language: v2.Language_JAVA, Version: "5.0.7", Platform: "Linux", Hostname: "bench"}
	if err := s.begin(ctx, settings); err != nil {
		s.close()
		return nil, fmt.Errorf("start gRPC client: %w", err)
	}
	s.beats.Go(s.beat)
	return s, nil
}

func (s *sdk) close() {
	s.end()
	s.conn.Close()
	s.beats.Wait()
}

// call is a call's context, with the metadata that each has.
func (s *sdk) call(most time.Duration) (context.Context, context.CancelFunc) {
	md := s.meta.Copy()
	now := time.Now()
	md.Set("x-mq-request-id", fmt.Sprintf("%08x-0000-4000-8000-%012x", os.Getpid(), s.sent.Add(1)))
	md.Set("x-mq-date-time", now.UTC().Format("20060102T150405Z"))
	return context.WithDeadline(metadata.NewOutgoingContext(s.ctx, md), now.Add(most))
}

func (s *sdk) begin(ctx context.Context, settings *v2.Settings) error {
	for { // a topic that was just made reaches the proxy later
		call, cancel := s.call(sdkTimeout)
		route, err := s.QueryRoute(call, &v2.QueryRouteRequest{Topic: s.topic, Endpoints: s.at})
		cancel()
		if err == nil && route.GetStatus().GetCode() == v2.Code_OK {
			break
		}
		if pause(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("query the route: %w, %v", err, route.GetStatus())
		}
	}
	life, _ := s.call(time.Hour) // ends with s.ctx
	stream, err := s.Telemetry(life)
	if err != nil {
		return err
	}
	err = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}})
	if err != nil {
		return err
	}
	answer, err := stream.Recv()
	if err != nil || answer.GetSettings() == nil {
		return fmt.Errorf("negotiate settings: %w, %v", err, answer)
	}
	s.beats.Go(func() { // ends with s.ctx
		for err == nil {
			_, err = stream.Recv()
		}
	})
	return nil
}

// beat tells every now and then that the client lives.
func (s *sdk) beat() {
	for {
		call, cancel := s.call(sdkTimeout)
		_, _ = s.Heartbeat(call, &v2.HeartbeatRequest{}) // the next one tells it too
		cancel()
		if pause(s.ctx, sdkBeats) != nil {
			return
		}
	}
}

// produce makes a client that sends to a topic.
func produce(ctx context.Context, c *cluster, topic string) (*sdk, error) {
	return dialSDK(ctx, c, topic, &v2.Settings{ClientType: v2.ClientType_PRODUCER.Enum(),
		PubSub: &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: []*v2.Resource{{Name: topic}},
			ValidateMessageType: true}}})
}

// send sends a message whose number is n.
func (s *sdk) send(n int64, body []byte) error {
	id := binary.BigEndian.AppendUint64([]byte{1, 2, 0, 0, 0, 0, 1, 0, 0}, uint64(n))
	m := &v2.Message{Topic: s.topic, Body: body, SystemProperties: &v2.SystemProperties{
		MessageId: hex.EncodeToString(id), MessageType: v2.MessageType_NORMAL, BodyEncoding: v2.Encoding_IDENTITY,
		BornTimestamp: timestamppb.Now(), BornHost: "bench", QueueId: int32(n % rocketQueues), BodyDigest: &v2.Digest{
			Type: v2.DigestType_CRC32, Checksum: fmt.Sprintf("%08X", crc32.ChecksumIEEE(body))}}}
	call, cancel := s.call(sdkTimeout)
	defer cancel()
	a, err := s.SendMessage(call, &v2.SendMessageRequest{Messages: []*v2.Message{m}})
	if err == nil && a.GetStatus().GetCode() != v2.Code_OK {
		err = errors.New(a.GetStatus().String())
	}
	return err
}

// consume makes a client that receives from a topic for a group.
func consume(ctx context.Context, c *cluster, topic, group string, kind v2.ClientType) (*sdk, error) {
	all := &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"}
	return dialSDK(ctx, c, topic, &v2.Settings{ClientType: kind.Enum(),
		PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{Group: &v2.Resource{Name: group},
			Subscriptions: []*v2.SubscriptionEntry{{Topic: &v2.Resource{Name: topic}, Expression: all}}}}})
}

// receive takes messages from a queue, and waits for some. For push consumers the broker keeps them invisible as long as
// their client lives.
func (s *sdk) receive(group string, from *v2.MessageQueue, push bool, each func(*v2.Message)) error {
	ask := &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: group}, MessageQueue: from, BatchSize: sdkBatch,
		FilterExpression: &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"}, AutoRenew: push,
		LongPollingTimeout: durationpb.New(sdkPoll), AttemptId: proto.String(fresh("attempt"))}
	if !push {
		ask.InvisibleDuration = durationpb.New(30 * time.Second)
	}
	call, cancel := s.call(sdkPoll + sdkTimeout)
	defer cancel()
	stream, err := s.ReceiveMessage(call, ask)
	for err == nil {
		var a *v2.ReceiveMessageResponse
		if a, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			break
		}
		if m := a.GetMessage(); m != nil {
			each(m)
		}
		if code := a.GetStatus().GetCode(); code != 0 && code != v2.Code_OK && code != v2.Code_MESSAGE_NOT_FOUND {
			return errors.New(a.GetStatus().String())
		}
	}
	return err
}

// ack settles a message.
func (s *sdk) ack(group string, m *v2.Message) error {
	call, cancel := s.call(sdkTimeout)
	defer cancel()
	a, err := s.AckMessage(call, &v2.AckMessageRequest{Group: &v2.Resource{Name: group}, Topic: s.topic,
		Entries: []*v2.AckMessageEntry{{MessageId: m.SystemProperties.MessageId,
			ReceiptHandle: m.SystemProperties.GetReceiptHandle()}}})
	if err == nil && a.GetStatus().GetCode() != v2.Code_OK {
		err = errors.New(a.GetStatus().String())
	}
	return err
}
