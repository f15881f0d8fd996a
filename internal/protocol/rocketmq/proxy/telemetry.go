package proxy

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// telemetry is a stream on which a client tells its settings and is told commands.
type telemetry struct{ out chan *v2.TelemetryCommand }

// commandsMax is how many commands wait for a client that does not read. Further ones are dropped: whoever
// sent them asks again.
const commandsMax = 64

// tell sends a command if there is room for it.
func (t *telemetry) tell(cmd *v2.TelemetryCommand) bool {
	select {
	case t.out <- cmd:
		return true
	default:
		return false
	}
}

// Telemetry serves a client's stream until either side ends it.
func (s *Server) Telemetry(stream grpc.BidiStreamingServer[v2.TelemetryCommand, v2.TelemetryCommand]) error {
	ctx := stream.Context()
	c, refused := s.caller(ctx)
	if refused != nil {
		_ = stream.Send(&v2.TelemetryCommand{Status: refused}) // who does not read it learns it by the end
		return grpcstatus.Error(grpccodes.Unauthenticated, refused.Message)
	}
	t := &telemetry{out: make(chan *v2.TelemetryCommand, commandsMax)}
	c.connected(t)
	defer c.disconnected(t)
	ended := make(chan error, 1)
	go func() { ended <- c.listen(ctx, stream, t) }() // ends with the stream: when this function returns
	for {
		select {
		case cmd := <-t.out:
			if err := stream.Send(cmd); err != nil {
				return err
			}
		case err := <-ended:
			return err
		case <-s.stopping:
			return grpcstatus.Error(grpccodes.Unavailable, "the node is shutting down")
		}
	}
}

// listen takes what the client says.
func (c *client) listen(ctx context.Context, stream grpc.BidiStreamingServer[v2.TelemetryCommand, v2.TelemetryCommand],
	t *telemetry) error {
	for {
		cmd, err := stream.Recv()
		if err != nil {
			return nil // it went, or its connection did
		}
		switch what := cmd.Command.(type) {
		case *v2.TelemetryCommand_Settings:
			if denied := c.authorizeSettings(ctx, what.Settings); denied != nil {
				t.tell(&v2.TelemetryCommand{Status: denied})
				continue
			}
			settings, st := c.settle(ctx, what.Settings)
			if settings == nil {
				return grpcstatus.Error(grpccodes.InvalidArgument, st.Message)
			}
			t.tell(&v2.TelemetryCommand{Status: st, Command: &v2.TelemetryCommand_Settings{Settings: settings}})
		case *v2.TelemetryCommand_ThreadStackTrace:
			c.answered(what.ThreadStackTrace.Nonce, what.ThreadStackTrace.GetThreadStackTrace(), cmd.Status)
		case *v2.TelemetryCommand_VerifyMessageResult:
			c.answered(what.VerifyMessageResult.Nonce, "", cmd.Status)
		}
	}
}

func (c *client) connected(t *telemetry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams[t], c.left = struct{}{}, 0
}

func (c *client) disconnected(t *telemetry) {
	c.mu.Lock()
	delete(c.streams, t)
	last := len(c.streams) == 0
	if last {
		c.left = c.s.o.Clock().Mono
	}
	c.mu.Unlock()
	if last {
		c.unregisterProducer()
	}
}

// unregisterProducer removes a client without a stream from its producer groups, so that another producer gets the
// transaction checks.
func (c *client) unregisterProducer() {
	c.mu.Lock()
	s, topics := c.session, c.settings.GetPublishing().GetTopics()
	c.mu.Unlock()
	if s == nil || len(topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookEvery)
	defer cancel()
	rs := make([]*request, len(topics))
	for i, topic := range topics {
		rs[i] = s.request(wire.UnregisterClient)
		rs[i].w.Str("clientID", c.id)
		rs[i].w.Str("producerGroup", c.s.topicName(topic))
	}
	if s.ask(ctx, rs...) != nil {
		return // the session has ended, and what it registered with it
	}
	for _, r := range rs {
		r.free()
	}
	if c.reachable() { // again, and it may have registered before
		c.beat(ctx)
	}
}

// reachable says whether the client can be sent commands.
func (c *client) reachable() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.streams) > 0
}

// command sends a command on one of the client's streams; false: it has none.
func (c *client) command(cmd *v2.TelemetryCommand) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.streams {
		if t.tell(cmd) {
			return true
		}
	}
	return false
}

// commandWithin sends a command on one of the client's streams, and waits for room if necessary.
func (c *client) commandWithin(timeout time.Duration, cmd *v2.TelemetryCommand) {
	var out chan *v2.TelemetryCommand
	c.mu.Lock()
	for t := range c.streams {
		out = t.out
	}
	c.mu.Unlock()
	if out == nil {
		return
	}
	select {
	case out <- cmd:
	case <-time.After(timeout):
	case <-c.s.stopping:
	}
}

// currentSettings returns the settings that the client sent last, or nil. They must not be modified.
func (c *client) currentSettings() *v2.Settings {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings
}

// What producers are told: as often, and after such times, they try again.
const (
	triesMax     = 3
	firstRetry   = 10 * time.Millisecond
	lastRetry    = time.Second
	receiveBatch = 32
	pollMax      = 20 * time.Second
)

// settle notes a client's settings and returns those that count; nil: they are refused.
func (c *client) settle(ctx context.Context, asked *v2.Settings) (*v2.Settings, *v2.Status) {
	settings := proto.Clone(asked).(*v2.Settings)
	settings.Metric = &v2.Metric{}
	if l := settings.GetUserAgent().GetLanguage(); l != v2.Language_LANGUAGE_UNSPECIFIED {
		c.language.Store(languageOf(l.String())) // some say something else with each call
	}
	home := c.s.gateway.BrokerSettings(topology.HomeGroup(0))
	switch {
	case settings.GetPublishing() != nil:
		p := settings.GetPublishing()
		p.MaxBodySize, p.ValidateMessageType = int32(home.MessageBytes), true
		settings.BackoffPolicy = &v2.RetryPolicy{MaxAttempts: triesMax, Strategy: &v2.RetryPolicy_ExponentialBackoff{
			ExponentialBackoff: &v2.ExponentialBackoff{Initial: durationpb.New(firstRetry),
				Max: durationpb.New(lastRetry), Multiplier: 2}}}
	case settings.GetSubscription() != nil:
		if wrong := c.s.checkLiteMode(ctx, settings); wrong != nil {
			return nil, wrong
		}
		sub := settings.GetSubscription()
		group := c.s.gateway.Groups.Of(c.s.subscriberGroup(sub))
		sub.Fifo, sub.ReceiveBatchSize = &group.Orderly, proto.Int32(receiveBatch)
		sub.LongPollingTimeout = durationpb.New(pollMax)
		sub.LiteSubscriptionQuota, sub.MaxLiteTopicSize = proto.Int32(int32(group.LiteRules().Quota)), proto.Int32(topology.LiteNameMax)
		settings.BackoffPolicy = backoff(group, home.Delays, c.language.Load())
	default:
		return nil, status(v2.Code_UNRECOGNIZED_CLIENT_TYPE, "client settings contain neither publishing nor subscription settings")
	}
	c.mu.Lock()
	c.settings = settings
	c.mu.Unlock()
	return settings, c.beat(ctx)
}

// Heartbeat keeps a client registered.
func (s *Server) Heartbeat(ctx context.Context, ask *v2.HeartbeatRequest) (*v2.HeartbeatResponse, error) {
	c, refused := s.caller(ctx)
	if refused == nil {
		refused = c.authorizeConsumer(ctx, s.groupName(ask.GetGroup()))
	}
	if refused != nil {
		return &v2.HeartbeatResponse{Status: refused}, nil
	}
	return &v2.HeartbeatResponse{Status: c.beat(ctx)}, nil
}

// The heartbeat of the remoting protocol.
type (
	heartbeat struct {
		Client    string     `json:"clientID"`
		Producers []producer `json:"producerDataSet"`
		Consumers []consumer `json:"consumerDataSet"`
	}
	producer struct {
		Group string `json:"groupName"`
	}
	consumer struct {
		Group string         `json:"groupName"`
		Type  string         `json:"consumeType"`
		Model string         `json:"messageModel"`
		From  string         `json:"consumeFromWhere"`
		Subs  []subscription `json:"subscriptionDataSet"`
	}
	subscription struct {
		Topic   string   `json:"topic"`
		Sub     string   `json:"subString"`
		Tags    []string `json:"tagsSet"`
		Version int64    `json:"subVersion"`
		Kind    string   `json:"expressionType"`
	}
)

// beat registers the client, by its settings, as a producer for each of its topics or as a consumer. Who
// sends to a topic can be asked about every transaction in it, so the topic's name is the producers' group.
func (c *client) beat(ctx context.Context) *v2.Status {
	c.mu.Lock()
	settings, reachable := c.settings, len(c.streams) > 0
	c.heard = c.s.o.Clock().Mono
	c.mu.Unlock()
	h := heartbeat{Client: c.id}
	switch {
	case settings.GetPublishing() != nil:
		for _, t := range settings.GetPublishing().Topics {
			if !reachable {
				break
			}
			h.Producers = append(h.Producers, producer{c.s.topicName(t)})
		}
	case settings.GetSubscription() != nil:
		sub := settings.GetSubscription()
		one := consumer{Group: c.s.subscriberGroup(sub), Type: "CONSUME_PASSIVELY", Model: "CLUSTERING",
			From: "CONSUME_FROM_LAST_OFFSET"}
		if t := settings.GetClientType(); t == v2.ClientType_SIMPLE_CONSUMER || t == v2.ClientType_LITE_SIMPLE_CONSUMER {
			one.Type = "CONSUME_ACTIVELY"
		}
		for _, s := range sub.Subscriptions {
			exp, kind := filterOf(s.Expression)
			one.Subs = append(one.Subs, subscription{Topic: c.s.topicName(s.Topic), Sub: exp, Kind: kind, Tags: []string{}, Version: 1})
		}
		slices.SortFunc(one.Subs, func(a, b subscription) int { return strings.Compare(a.Topic, b.Topic) })
		h.Consumers = append(h.Consumers, one)
	default:
		return status(v2.Code_UNRECOGNIZED_CLIENT_TYPE, "no settings received from client "+c.id)
	}
	body, err := json.Marshal(&h)
	if err != nil {
		return failed(err)
	}
	s := c.remote()
	r := s.request(wire.HeartBeat)
	r.w.Body()
	r.w.B = append(r.w.B, body...)
	if err := s.ask(ctx, r); err != nil {
		return failed(err)
	}
	defer r.free()
	if len(h.Producers) > 0 && !c.reachable() { // its stream has ended meanwhile, and this request may have come last
		c.unregisterProducer()
	}
	return outcome(r)
}

// filterOf returns a filter as the remoting protocol has it.
func filterOf(e *v2.FilterExpression) (exp, kind string) {
	exp, kind = e.GetExpression(), "TAG"
	if e.GetType() == v2.FilterType_SQL {
		kind = "SQL92"
	}
	if exp == "" {
		exp = "*"
	}
	return exp, kind
}

// NotifyClientTermination says that a client stops: what it had and did not acknowledge goes to others.
func (s *Server) NotifyClientTermination(ctx context.Context, ask *v2.NotifyClientTerminationRequest) (
	*v2.NotifyClientTerminationResponse, error) {
	c, refused := s.caller(ctx)
	if refused == nil {
		refused = c.authorizeConsumer(ctx, s.groupName(ask.GetGroup()))
	}
	if refused != nil {
		return &v2.NotifyClientTerminationResponse{Status: refused}, nil
	}
	c.leaveLite(ctx)
	c.kept.look(s.o.Clock(), true)
	s.forget(c)
	return &v2.NotifyClientTerminationResponse{Status: ok()}, nil
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
