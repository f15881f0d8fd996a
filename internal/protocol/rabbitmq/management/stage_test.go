package management

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
	"trine/internal/service/operation"
)

// stage is a front end with sockets, and the API over it. The sampler's clock is the
// test's.
type stage struct {
	t    testing.TB
	core *fronttest.Broker
	api  *Server
	http *httptest.Server
	at   string // of AMQP
	time time.Time
	conn *amqp091.Connection
}

func newStage(t *testing.T, with ...fronttest.Option) *stage {
	t.Helper()
	return stageOn(t, fronttest.New(append(with, fronttest.RealTime())...), amqp.Options{})
}

// newStageWithUsers returns a stage whose users can be changed.
func newStageWithUsers(t testing.TB, with ...fronttest.Option) *stage {
	t.Helper()
	b := fronttest.New(append(with, fronttest.RealTime())...)
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = g.Await(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return stageOn(t, b, amqp.Options{Gate: g})
}

func stageOn(t testing.TB, b *fronttest.Broker, o amqp.Options) *stage {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	o.Log = quiet
	f := amqp.New(b, o)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := socket.Serve(l, socket.Options{Name: "amqp", Open: f.Open, Log: quiet})
	s := &stage{t: t, core: b, at: server.Addr().String(), time: time.Now().Truncate(counters.Interval).Add(time.Hour)}
	s.api = New(f, Options{Log: quiet, Dir: "data", Disk: func() (int64, int64) { return 1 << 30, 1 << 20 }})
	s.api.sampler.stop() // samples are taken by the test
	s.http = httptest.NewServer(s.api)
	t.Cleanup(func() {
		s.http.Close()
		s.api.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_ = server.Shutdown(ctx)
		b.Close()
	})
	return s
}

// pass lets five seconds pass on the sampler's clock.
func (s *stage) pass() {
	s.time = s.time.Add(counters.Interval)
	s.api.sampler.take(s.time)
}

func (s *stage) dial() *amqp091.Channel {
	s.t.Helper()
	if s.conn == nil {
		c, err := amqp091.DialConfig("amqp://guest:guest@"+s.at+"/",
			amqp091.Config{Properties: amqp091.Table{"connection_name": "stage", "product": "test",
				"version": "1", "platform": "Go", "information": "none"}})
		if err != nil {
			s.t.Fatal(err)
		}
		s.conn = c
		s.t.Cleanup(func() { c.Close() })
	}
	ch, err := s.conn.Channel()
	if err != nil {
		s.t.Fatal(err)
	}
	return ch
}

// ask gives status, body and Location.
func (s *stage) ask(method, path string, body any) (int, any, string) {
	s.t.Helper()
	return s.askAs("guest", method, path, body)
}

// askAs is like ask, for a user whose password is the same as the name.
func (s *stage) askAs(user, method, path string, body any) (int, any, string) {
	s.t.Helper()
	sent := ""
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			s.t.Fatal(err)
		}
		sent = string(b)
	}
	r := httptest.NewRequest(method, "/api/"+path, strings.NewReader(sent))
	r.RemoteAddr, r.Host = "127.0.0.1:9", "localhost"
	r.SetBasicAuth(user, user)
	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	var v any = ""
	if w.Body.Len() > 0 {
		if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil {
			s.t.Fatalf("%s %s: %v", method, path, err)
		}
	}
	return w.Code, v, w.Header().Get("Location")
}

// want sends a request and checks the status of the response.
func (s *stage) want(status int, method, path string, body any) {
	s.t.Helper()
	if code, v, _ := s.ask(method, path, body); code != status {
		s.t.Errorf("%s %s: status %d, %v; want %d", method, path, code, v, status)
	}
}

// get gives what must be there.
func (s *stage) get(path string) any {
	s.t.Helper()
	code, v, _ := s.ask("GET", path, nil)
	if code != 200 {
		s.t.Fatalf("GET %s: status %d, %v", path, code, v)
	}
	return v
}

func (s *stage) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// play does what was done to the real broker: publishes, consumers, policies.
func (s *stage) play() {
	s.t.Helper()
	for path, body := range map[string]object{
		"policies/%2F/cap": {"pattern": "^cap-", "apply-to": "queues", "priority": 3,
			"definition": object{"max-length": 1000}},
		"operator-policies/%2F/op": {"pattern": "^cap-", "apply-to": "queues",
			"definition": object{"max-length": 500}},
		"parameters/federation-upstream/%2F/up1": {"value": object{"uri": "amqp://localhost"}},
		"global-parameters/gp":                   {"value": object{"a": 1}},
	} {
		if code, v, _ := s.ask("PUT", path, body); code != 201 {
			s.t.Fatalf("PUT %s: %d, %v", path, code, v)
		}
	}
	acked := make(chan string, 200)
	p := s.dial()
	s.must(p.Confirm(false))
	s.must(p.ExchangeDeclare("cap-x", "topic", true, false, false, false, nil))
	c := s.dial()
	s.must(c.Qos(5, 0, false))
	for q, kind := range map[string]string{"cap-c": "classic", "cap-q": "quorum"} {
		_, err := p.QueueDeclare(q, true, false, false, false, amqp091.Table{"x-queue-type": kind})
		s.must(err)
		s.must(p.QueueBind(q, "a.#", "cap-x", false, nil))
		s.must(p.QueueBind(q, "b", "cap-x", false, amqp091.Table{"n": int32(1)}))
		lent, err := c.Consume(q, "ctag-"+q, false, false, false, false, nil)
		s.must(err)
		go func() { // ends with the connection
			for d := range lent {
				_ = d.Ack(false)
				acked <- q
			}
		}()
	}
	s.pass()
	for range 50 {
		d, err := p.PublishWithDeferredConfirm("cap-x", "a.b", false, false, amqp091.Publishing{Body: []byte("hello")})
		s.must(err)
		d.Wait()
	}
	d, err := p.PublishWithDeferredConfirm("cap-x", "nowhere", false, false, amqp091.Publishing{})
	s.must(err)
	d.Wait()
	for range 100 {
		<-acked
	}
	_, _, err = s.dial().Get("cap-c", true)
	s.must(err)
	s.pass()
}

// connection is the name of the only connection.
func (s *stage) connection() string {
	s.t.Helper()
	return s.get("connections").([]any)[0].(object)["name"].(string)
}

// path puts names in for NODE and CONNECTION.
func (s *stage) path(p string) string {
	p = strings.ReplaceAll(p, "NODE", "trine@node1")
	return strings.ReplaceAll(p, "CONNECTION", url.PathEscape(s.connection()))
}

// plan returns the plan of a request.
func (s *stage) plan(method, path string, body any) (plan operation.Plan) {
	s.t.Helper()
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	code, v, _ := s.ask(method, path+separator+"dry_run=true", body)
	if code != 200 {
		s.t.Fatalf("dry run of %s %s: status %d, %v", method, path, code, v)
	}
	encoded, _ := json.Marshal(v)
	s.must(json.Unmarshal(encoded, &plan))
	return plan
}
