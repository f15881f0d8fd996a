package management

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/metrics"
	"trine/internal/protocol/rabbitmq/stream"
	"trine/internal/protocol/rabbitmq/stream/coordinator"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/counters"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// listen starts another listener of the stage, and returns its address.
func (s *stage) listen(o socket.Options) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	o.Name, o.Log = "amqp", slog.New(slog.DiscardHandler)
	server := socket.Serve(l, o)
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = server.Shutdown(ctx)
	})
	return server.Addr().String()
}

func (s *stage) listenForStreams() (string, *stream.Server) {
	groups := coordinator.New(s.core, slog.New(slog.DiscardHandler))
	s.t.Cleanup(groups.Close)
	server := stream.NewServer(s.api.f.Broker, stream.Options{Coordinator: groups, Budget: socket.NewBudget(1 << 30)})
	return s.listen(server.ListenerOptions()), server
}

// wantMetrics checks that RabbitMQ's per-object metrics contain each line.
func (s *stage) wantMetrics(o metrics.Options, lines ...string) {
	s.t.Helper()
	o.Cluster, o.Led, o.Traffic = func() string { return "id" }, monitor.NewLed(s.core.Log()), counters.New().For("amqp")
	var page prom.Page
	s.must(metrics.New(s.api.f, o).PerObject(s.t.Context(), nil, &page))
	for _, line := range lines {
		if !strings.Contains(string(page.Text), "\nrabbitmq_"+line+"\n") {
			s.t.Errorf("the metrics do not contain rabbitmq_%s", line)
		}
	}
}

// addUser creates a user with the management tag, and with a permission pattern in the default virtual host.
func (s *stage) addUser(name, pattern string) {
	s.want(201, "PUT", "users/"+name, object{"password": name, "tags": "management"})
	s.want(201, "PUT", "permissions/%2F/"+name, object{"configure": pattern, "write": pattern, "read": pattern})
}

// await polls a path until the response, encoded as JSON with sorted keys, is want.
func (s *stage) await(user, path, want string) {
	s.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		_, v, _ := s.askAs(user, "GET", path, nil)
		got, _ := json.Marshal(v)
		if string(got) == want {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("GET %s as %s:\n got %s\nwant %s", path, user, got, want)
		}
	}
}

func (s *stage) wantAs(user string, status int, method, path string, body any) {
	s.t.Helper()
	if code, v, _ := s.askAs(user, method, path, body); code != status {
		s.t.Errorf("%s %s as %s: status %d, %v; want %d", method, path, user, code, v, status)
	}
}

// streamConn is a minimal stream protocol client.
type streamConn struct {
	net.Conn
	stage *stage
}

func (s *stage) dialStreams(address, user string) *streamConn {
	conn, err := net.Dial("tcp", address)
	s.must(err)
	s.t.Cleanup(func() { conn.Close() })
	s.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	c := &streamConn{conn, s}
	c.call(wire.PeerProperties, request(wire.PeerProperties).Properties(wire.Properties{{Key: "connection_name", Value: user}}))
	c.call(wire.SaslHandshake, request(wire.SaslHandshake))
	c.call(wire.SaslAuthenticate, request(wire.SaslAuthenticate).Text("PLAIN").Bytes([]byte("\x00"+user+"\x00"+user)))
	c.send(wire.Begin(nil, wire.Tune).Uint32(1 << 20).Uint32(60))
	c.call(wire.Open, request(wire.Open).Text("/"))
	return c
}

func request(key wire.Key) wire.Writer { return wire.Begin(nil, key).Uint32(1) }

func (c *streamConn) name() string {
	return url.PathEscape(c.LocalAddr().String() + " -> " + c.RemoteAddr().String())
}

func (c *streamConn) send(w wire.Writer) {
	_, err := c.Write(w.End())
	c.stage.must(err)
}

// receive skips frames until one has the key, and returns its fields.
func (c *streamConn) receive(key wire.Key) *wire.Reader {
	c.stage.t.Helper()
	for {
		var size uint32
		c.stage.must(binary.Read(c, binary.BigEndian, &size))
		frame := make([]byte, size)
		_, err := io.ReadFull(c, frame)
		c.stage.must(err)
		if wire.Key(binary.BigEndian.Uint16(frame)) == key {
			return &wire.Reader{B: frame[4:]}
		}
	}
}

func (c *streamConn) call(key wire.Key, w wire.Writer) *wire.Reader {
	c.stage.t.Helper()
	c.send(w)
	r := c.receive(key | wire.Response)
	if _, code := r.Uint32(), wire.Code(r.Uint16()); code != wire.OK {
		c.stage.t.Fatalf("%v failed with code %d", key, code)
	}
	return r
}

func TestStreamClientsAreListed(t *testing.T) {
	s := newStageWithUsers(t)
	s.addUser("app", ".*")
	s.addUser("other", "^other")
	s.want(201, "PUT", "vhosts/private", nil)
	address, server := s.listenForStreams()
	c := s.dialStreams(address, "app")
	s.dial()
	c.call(wire.Create, request(wire.Create).Text("events").Properties(nil))
	c.call(wire.DeclarePublisher, request(wire.DeclarePublisher).Uint8(7).Text("writer").Text("events"))
	c.send(wire.Begin(nil, wire.Publish).Uint8(7).Count(2).Uint64(10).Bytes([]byte("a")).Uint64(11).Bytes([]byte("b")))
	c.receive(wire.PublishConfirm)
	c.send(wire.Begin(nil, wire.StoreOffset).Text("reader").Text("events").Uint64(1))
	for id, credit := range []uint16{0, 10} {
		c.call(wire.Subscribe, request(wire.Subscribe).Uint8(uint8(id)).Text("events").Uint16(1).Uint16(credit).Properties(nil))
	}
	connection := "stream/connections/%2F/" + c.name()

	// Connections.
	const want = `{"channels":0,"protocol":"stream","timeout":60,"user_provided_name":"app"}`
	const columns = "?columns=channels,protocol,timeout,user_provided_name"
	for _, path := range []string{"stream/connections", "stream/connections/%2F", "connections"} {
		s.await("app", path+columns, "["+want+"]")
	}
	s.await("guest", "stream/connections"+columns, "["+want+"]")
	s.await("guest", "stream/connections/private", "[]")
	s.await("app", "channels", "[]")
	s.want(200, "GET", connection, nil)
	s.want(404, "GET", "stream/connections/private/"+c.name(), nil)
	s.want(400, "GET", "connections/"+c.name()+"/sessions", nil)

	// Publishers.
	for _, path := range []string{"stream/publishers", "stream/publishers/%2F", "stream/publishers/%2F/events", connection + "/publishers"} {
		s.await("app", path+"?columns=publisher_id,reference,published,confirmed,errored,queue,connection_details.user",
			`[{"confirmed":2,"connection_details":{"user":"app"},"errored":0,"published":2,"publisher_id":7,`+
				`"queue":{"name":"events","vhost":"/"},"reference":"writer"}]`)
	}
	s.want(404, "GET", "stream/publishers/%2F/missing", nil)
	s.want(404, "GET", "stream/publishers/missing", nil)

	// Consumers.
	for _, path := range []string{"stream/consumers", "stream/consumers/%2F", connection + "/consumers"} {
		s.await("app", path+"?columns=subscription_id,consumed,offset,offset_lag,activity_status",
			`[{"activity_status":"up","consumed":0,"offset":0,"offset_lag":2,"subscription_id":0},`+
				`{"activity_status":"up","consumed":2,"offset":1,"offset_lag":0,"subscription_id":1}]`)
	}
	s.await("app", "consumers?columns=consumer_tag", `[{"consumer_tag":"stream.subid-0"},{"consumer_tag":"stream.subid-1"}]`)
	s.await("app", "queues/%2F/events?columns=consumers", `{"consumers":2}`)

	// Metrics.
	c.send(request(wire.Delete).Text("missing"))
	c.receive(wire.Delete | wire.Response)
	s.wantMetrics(metrics.Options{StreamErrors: server.Errors}, `global_publishers{protocol="stream"} 1`,
		`global_consumers{protocol="stream"} 2`, `global_consumers{protocol="amqp091"} 0`,
		`global_messages_confirmed_total{protocol="stream"} 2`, `stream_consumer_max_offset_lag{vhost="/",queue="events"} 2`,
		`global_messages_delivered_total{protocol="stream",queue_type="rabbit_stream_queue"} 2`,
		`global_stream_error_stream_does_not_exist_total{protocol="stream"} 1`)

	// Tracking.
	s.await("app", "stream/%2F/events/tracking", `{"offsets":{"reader":1},"writers":{"writer":11}}`)
	s.await("app", "stream/%2F/events/tracking?type=offset", `{"offsets":{"reader":1}}`)
	s.await("app", "stream/%2F/events/tracking?type=writer", `{"writers":{"writer":11}}`)
	s.want(404, "GET", "stream/%2F/missing/tracking", nil)

	// Other users.
	for _, path := range []string{"stream/connections", "stream/publishers", "stream/publishers/%2F/events", "stream/consumers"} {
		s.await("other", path, "[]")
		s.wantAs("unknown", 401, "GET", path, nil)
	}
	for _, path := range []string{connection, connection + "/publishers", connection + "/consumers"} {
		s.wantAs("other", 404, "GET", path, nil)
	}
	for _, path := range []string{"stream/%2F/events/tracking", "stream/private/other/tracking", "stream/connections/private",
		"stream/publishers/private/missing", "stream/consumers/private"} {
		s.wantAs("other", 401, "GET", path, nil)
	}
	s.wantAs("other", 404, "DELETE", connection, nil)

	// Single active consumer.
	group := wire.Properties{{Key: "single-active-consumer", Value: "true"}, {Key: "name", Value: "group"}}
	c.call(wire.Subscribe, request(wire.Subscribe).Uint8(2).Text("events").Uint16(1).Uint16(1).Properties(group))
	c.send(wire.Begin(nil, wire.ConsumerUpdate|wire.Response).Uint32(c.receive(wire.ConsumerUpdate).Uint32()).Code(wire.OK).Uint16(0))
	c.call(wire.Subscribe, request(wire.Subscribe).Uint8(3).Text("events").Uint16(1).Uint16(1).Properties(group))
	for _, path := range []string{"stream/consumers", "consumers"} {
		s.await("app", path+"?columns=activity_status", `[{"activity_status":"up"},{"activity_status":"up"},`+
			`{"activity_status":"single_active"},{"activity_status":"waiting"}]`)
	}
	s.wantAs("app", 204, "DELETE", connection, nil)
	_, err := io.Copy(io.Discard, c) // until the broker closes the socket
	s.must(err)
	s.await("guest", "stream/publishers", "[]")
}

func TestSuperStreamsAreCreated(t *testing.T) {
	s := newStageWithUsers(t)
	s.addUser("limited", "^orders$")
	address, _ := s.listenForStreams()
	c := s.dialStreams(address, "guest")
	partitions := func(name string) string {
		return strings.Join(c.call(wire.Partitions, request(wire.Partitions).Text(name)).Texts(), " ")
	}
	s.wantAs("limited", 401, "PUT", "stream/super-streams/%2F/orders", object{"partitions": 2})
	s.want(404, "PUT", "stream/super-streams/missing/orders", object{"partitions": 2})
	for _, body := range []object{{}, {"partitions": 0}, {"partitions": "many"}, {"partitions": 1001}, {"binding-keys": " , "},
		{"partitions": 1, "binding-keys": "a"}, {"binding-keys": "a,a"}, {"partitions": 1, "arguments": "x"},
		{"partitions": 1, "arguments": object{"max-age": "soon"}}} {
		s.want(400, "PUT", "stream/super-streams/%2F/orders", body)
	}
	s.want(404, "GET", "exchanges/%2F/orders", nil)

	s.want(204, "PUT", "stream/super-streams/%2F/orders", object{"partitions": 2, "arguments": object{"max-length-bytes": 5_000_000_000}})
	s.want(204, "PUT", "stream/super-streams/%2F/sales", object{"binding-keys": "emea, amer"})
	s.want(400, "PUT", "stream/super-streams/%2F/orders", object{"partitions": 3})
	if got := partitions("orders") + ", " + partitions("sales"); got != "orders-0 orders-1, sales-emea sales-amer" {
		t.Errorf("got partitions %s", got)
	}
	s.await("guest", "queues/%2F/orders-1?columns=arguments", `{"arguments":{"x-max-length-bytes":5000000000,"x-queue-type":"stream"}}`)
}

func TestListenerChecksUseTheOpenStreamListeners(t *testing.T) {
	s := newStage(t)
	nodes := s.core.Cluster().Nodes()
	nodes[0].Addresses = map[string]string{"amqp": "node:5672", stream.AddressName: "proxy:30000", stream.AddressNameTLS: "node:5551"}
	s.core.SetNodes(nodes)
	s.api.o.StreamAddress = func(key string) string { return map[string]string{stream.AddressName: ":5552"}[key] }
	for check, status := range map[string]int{"port-listener/5552": 200, "port-listener/30000": 503, "port-listener/5551": 503,
		"protocol-listener/stream,amqp10": 200, "protocol-listener/stream%2Fssl": 503} {
		s.want(status, "GET", "health/checks/"+check, nil)
	}
}
