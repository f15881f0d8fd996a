package management

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

type object = map[string]any

// session sends requests to a broker in memory.
type session struct {
	t       *testing.T
	broker  *fronttest.Broker
	wire    socket.Wire
	channel *model.Channel
}

type channelHandler struct{}

func (channelHandler) Resume()                     {}
func (channelHandler) Describe(*model.ChannelInfo) {}

func newSession(t *testing.T) *session {
	s := &session{t: t, broker: fronttest.New()}
	t.Cleanup(s.broker.Close)
	b := model.NewBroker(s.broker, model.Options{Log: slog.New(slog.DiscardHandler)})
	s.broker.Idle()
	s.wire = socket.NewSocketless(socket.Info{ID: model.LocalSpace | 1}, s.broker.Now)
	s.wire.Lock()
	defer s.wire.Unlock()
	var err error
	if s.channel, err = b.ConnectLocal(s.wire, nil, auth.Principal{}, "/").OpenChannel(1, channelHandler{}); err != nil {
		t.Fatal(err)
	}
	return s
}

func encodeRequest(t testing.TB, method, path string, body any) []byte {
	b, err := encoding.AppendAny(encoding.AppendDescriptor(nil, encoding.SectionProperties),
		[]any{"id", nil, path, method, "$me"})
	if err == nil {
		b, err = encoding.AppendAny(encoding.AppendDescriptor(b, encoding.SectionValue), body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// send returns the status and the body of the response, or "error" and its text.
func (s *session) send(message []byte) (status string, body any) {
	var response []byte
	var failure *wire.Error
	answers := 0
	s.wire.Lock()
	Handle(s.channel, message, func(b []byte, err *wire.Error) { response, failure, answers = b, err, answers+1 })
	clear(message)
	s.wire.Unlock()
	s.broker.Idle()
	if answers != 1 || s.channel.Busy() {
		s.t.Fatalf("got %d answers, want 1; busy: %t", answers, s.channel.Busy())
	}
	if failure != nil {
		return "error", failure.Text
	}
	var sections encoding.Sections
	if err := sections.Split(response); err != nil {
		s.t.Fatal(err)
	}
	body, err := encoding.Section(sections.Body).Value().Decode()
	if err != nil {
		s.t.Fatal(err)
	}
	subject, _ := sections.Property(encoding.Subject).Text()
	return string(subject), body
}

func (s *session) expect(want, method, path string, body any) any {
	s.t.Helper()
	status, response := s.send(encodeRequest(s.t, method, path, body))
	if got := fmt.Sprint(status, " ", response); !strings.HasPrefix(got, want) {
		s.t.Errorf("%s %.40s: got %.200s, want %s", method, path, got, want)
	}
	return response
}

func TestInvalidRequestsAreExplained(t *testing.T) {
	s, long := newSession(t), strings.Repeat("n", wire.ShortMax+1)
	arguments := func(name string, v any) object { return object{"arguments": object{name: v}} }
	s.expect("201", "PUT", "/queues/"+long[1:], object{})
	s.expect("400 invalid name or key", "PUT", "/queues/"+long, object{})
	s.expect("400 invalid name or key", "PUT", "/exchanges/%FF", object{})
	s.expect("400 invalid name or key", "POST", "/bindings",
		object{"source": "amq.topic", "destination_queue": "q", "binding_key": long})
	s.expect("400 a binding requires", "POST", "/bindings",
		object{"source": "amq.topic", "destination_queue": "q", "destination_exchange": "x"})
	s.expect("400 invalid binding path", "DELETE", "/bindings/src=%zz;dstq=q;key=;args=", nil)
	s.expect("400 the name of an argument", "PUT", "/queues/q", arguments(long, 1))
	s.expect(`400 argument "a" has an unsupported`, "PUT", "/queues/q", arguments("a", encoding.Decimal32{}))
	s.expect("400 the token must be", "PUT", "/auth/tokens", 1)
	s.expect("404 unknown path", "PUT", "/auth/other", []byte("token"))
	s.expect("404 queue", "GET", "/queues/"+model.ReplyQueue, nil)
	s.expect("error management request of", "PUT", "/queues/q", arguments("a", make([]byte, maxRequestSize)))
	s.expect("404 queue", "GET", "/queues/q", nil)
}

func TestNullBodyMayPrecedeTheProperties(t *testing.T) {
	s := newSession(t)
	s.expect("201", "PUT", "/queues/q", object{})
	properties := strings.TrimSuffix(string(encodeRequest(t, "GET", "/queues/q", nil)), nullBody)
	if status, body := s.send([]byte(nullBody + properties)); status != "200" {
		t.Errorf("got %s %v, want 200", status, body)
	}
}

func TestOrderOfArgumentsDoesNotDistinguishBindings(t *testing.T) {
	s := newSession(t)
	a, b := encoding.Pair{Key: "a", Value: 1}, encoding.Pair{Key: "b", Value: 2}
	for _, arguments := range []encoding.Map{{a, b}, {b, a}} {
		s.expect("204", "POST", "/bindings",
			object{"source": "amq.headers", "destination_exchange": "amq.fanout", "arguments": arguments})
	}
	if found := s.expect("200", "GET", "/bindings?src=amq.headers&dste=amq.fanout&key=", nil).([]any); len(found) != 1 {
		t.Errorf("got %d bindings, want 1", len(found))
	}
}

func FuzzRequestHasOneAnswer(f *testing.F) {
	f.Add(encodeRequest(f, "PUT", "/queues/q", object{"arguments": object{"x-queue-type": "quorum", "l": []any{1}}}))
	f.Add(encodeRequest(f, "PUT", "/exchanges/x", object{"type": "topic", "internal": true}))
	f.Add(encodeRequest(f, "POST", "/bindings", object{"source": "amq.topic", "destination_exchange": "amq.direct"}))
	f.Add(encodeRequest(f, "GET", "/bindings?src=x&dstq=q&key=k", nil))
	f.Add(encodeRequest(f, "DELETE", "/bindings/src=x;dstq=q;key=k;args=", nil))
	f.Add(encodeRequest(f, "DELETE", "/queues/q/messages", nil))
	f.Add([]byte("not a message"))
	f.Fuzz(func(t *testing.T, message []byte) { newSession(t).send(append([]byte(nil), message...)) })
}
