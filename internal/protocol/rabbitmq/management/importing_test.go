package management

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/service/auth"
)

// together is a core that makes no stream before so many are asked for at once.
type together struct {
	*fronttest.Broker
	mu      sync.Mutex
	waiting []func()
	of      int
}

func (b *together) Cluster() front.Cluster { return definesTogether{b.Broker.Cluster(), b} }

type definesTogether struct {
	front.Cluster
	b *together
}

func (s definesTogether) Put(changes []core.Change, done func(core.Revision, error)) {
	if changes[0].Define == nil {
		s.Cluster.Put(changes, done)
		return
	}
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	s.b.waiting = append(s.b.waiting, func() { s.Cluster.Put(changes, done) })
	if s.b.of--; s.b.of > 0 {
		return
	}
	for _, define := range s.b.waiting {
		define()
	}
	s.b.waiting = nil
}

func TestAnImportDeclaresManyQueuesAtOnce(t *testing.T) {
	const atOnce, all = 100, 300
	b := &together{Broker: fronttest.New(fronttest.RealTime()), of: atOnce}
	t.Cleanup(b.Close)
	quiet := slog.New(slog.DiscardHandler)
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Log: quiet})
	if err == nil {
		err = g.Await(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{t: t, api: New(amqp091.New(b, amqp091.Options{Log: quiet, Gate: g}), Options{Log: quiet, Dir: "data",
		Disk: func() (int64, int64) { return 1 << 30, 1 << 20 }})}
	t.Cleanup(s.api.Close)
	var queues, bindings []object
	for i := range all {
		name := fmt.Sprintf("q%d", i)
		queues = append(queues, object{"name": name, "vhost": "/", "durable": true})
		bindings = append(bindings, object{"source": "amq.direct", "vhost": "/", "destination": name,
			"destination_type": "queue", "routing_key": name})
	}
	code, v, _ := s.ask("POST", "definitions", object{"queues": queues, "bindings": bindings})
	if code != 204 {
		t.Fatalf("status %d, %v", code, v)
	}
	if n := len(s.get("bindings/%2F").([]any)); n != 2*all {
		t.Fatalf("%d bindings, want each queue's two", n)
	}
}

func TestImportGivesWayToActiveClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &together{Broker: fronttest.New(), of: math.MaxInt}
		defer b.Close()
		quiet := slog.New(slog.DiscardHandler)
		var messages atomic.Uint64
		api := New(amqp091.New(b, amqp091.Options{Log: quiet}), Options{Log: quiet})
		api.ops.Activity = func() uint64 { return messages.Add(1) }
		defer api.Close()
		var queues []object
		for i := range 100 {
			queues = append(queues, object{"name": fmt.Sprint("q", i), "vhost": "/"})
		}
		file, _ := json.Marshal(object{"queues": queues})
		imported := make(chan error)
		go func() {
			_, err := schema.ImportIfChanged(t.Context(), api.ops, "file", file)
			imported <- err
		}()
		synctest.Wait()
		b.mu.Lock()
		waiting := b.waiting
		b.of, b.waiting = 0, nil
		b.mu.Unlock()
		for _, define := range waiting {
			define()
		}
		if err := <-imported; err != nil || len(waiting) != 16 || len(b.Streams().List("amqp/q/")) != len(queues) {
			t.Errorf("the import began with %d declarations, want 16; it returned %v", len(waiting), err)
		}
	})
}

func TestFilesThatAreNotDefinitionsAreRejected(t *testing.T) {
	s := newStageWithUsers(t)
	const queue = `"queues":[{"name":"q","vhost":"/"}]`
	for file, want := range map[string]string{
		`{"error":"not_authorized","reason":"Not_Authorized"}`: "HTTP error response",
		`{"name":"trine","version":"1.0"}`:                     "no definitions found",
		"{\n" + queue + ",\n\"exchanges\":[{},]}":              "line 3, column 17",
		`{` + queue:                                             "unexpected end of file",
		`{` + queue + "}\n{}":                                   "line 2, column 1",
		`{` + queue + ",\"x\":\"caf\xe9\"}":                     "UTF-8",
		`{` + queue + `,"Policies":[]}`:                         "did you mean",
		`{"queues":[{"name":"q","vhost":"/","durable":"yes"}]}`: "use true or false",
		`{` + queue + `,"policies":[{"name":"p","vhost":"/","pattern":"","definition":{"max-lenght":1}}]}`:                "max-lenght",
		`{` + queue + `,"parameters":[{"name":"limits","vhost":"/","component":"vhost-limits","value":{"max-queue":1}}]}`: "max-queue",
	} {
		if code, v := ask(t, s.api, "POST", "/api/definitions", file); code != 400 || !strings.Contains(fmt.Sprint(v), want) {
			t.Errorf("POST %s: status %d, %v; want 400 and %q", file, code, v, want)
		}
		if err := schema.CheckDefinitions([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("check of %s: %v; want %q", file, err, want)
		}
	}
	if queues := s.get("queues").([]any); len(queues) > 0 {
		t.Errorf("rejected files created %v", queues)
	}
	if code, v := ask(t, s.api, "POST", "/api/definitions", "\ufeff{"+queue+`,"a_later_section":[1]}`+"\r\n"); code != 204 {
		t.Errorf("file with a byte order mark and an unknown key: status %d, %v", code, v)
	}
}

func TestFailedImportNamesTheEntry(t *testing.T) {
	s := newStageWithUsers(t)
	var log strings.Builder
	s.api.log = slog.New(slog.NewTextHandler(&log, nil))
	const binding = `{"exchanges":[{"name":"h","vhost":"/","type":"x-consistent-hash"}],"queues":[{"name":"q","vhost":"/"}],
		"bindings":[{"source":"h","vhost":"/","destination":"q","destination_type":"queue","routing_key":"abc"}]}`
	for _, c := range []struct {
		file, entry string
		verbatim    bool // the response is RabbitMQ's
	}{
		{binding, `binding from exchange "h" to queue "q" with key "abc" in virtual host "/"`, false},
		{`{"vhosts":[{"name":"v","default_queue_type":"none"}]}`, `virtual host "v"`, false},
		{`{"queues":[{"name":"q","vhost":"none"}]}`, `queue "q" in virtual host "none"`, true},
		{`{"permissions":[{"user":"u","vhost":"/","configure":"","write":"","read":""}]}`, `permissions of user "u" in virtual host "/"`, true},
	} {
		code, v := ask(t, s.api, "POST", "/api/definitions", c.file)
		if code != 400 || strings.Contains(fmt.Sprint(v), c.entry) == c.verbatim {
			t.Errorf("%s: status %d, %v", c.entry, code, v)
		}
		if !strings.Contains(strings.ReplaceAll(log.String(), `\"`, `"`), c.entry) {
			t.Errorf("%s is not in the log: %s", c.entry, &log)
		}
		if _, err := schema.ImportIfChanged(t.Context(), s.api.ops, "file", []byte(c.file)); core.KindOf(err) != core.Invalid || !strings.Contains(err.Error(), c.entry) {
			t.Errorf("%s: import at startup returned %v", c.entry, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := &call{Request: httptest.NewRequestWithContext(ctx, "POST", "/api/definitions", strings.NewReader(binding))}
	if _, err := (definitionAPI{s.api}).importDefinitions(c); err == nil || !strings.Contains(log.String(), "was canceled") {
		t.Errorf("canceled import returned %v and logged %s", err, &log)
	}
}

func TestLimitsParameterIsEnforced(t *testing.T) {
	s := newStage(t)
	const path = "parameters/vhost-limits/%2F/limits"
	s.want(201, "PUT", path, object{"value": object{"max-queues": 1}})
	s.want(400, "PUT", path, object{"value": object{"max-queue": 1}})
	s.want(201, "PUT", "queues/%2F/first", object{})
	s.want(400, "PUT", "queues/%2F/second", object{})
	if got := dotted(s.get(path).(object), "value.max-queues"); got != 1.0 {
		t.Errorf("max-queues is %v, want 1", got)
	}
	s.want(204, "DELETE", path, nil)
	s.want(201, "PUT", "queues/%2F/second", object{})
}

// An import is paced, and is repeated when its file changes, so it must not declare what already exists.
func TestImportSkipsExistingBindings(t *testing.T) {
	s := newStageWithUsers(t)
	b := object{"source": "amq.headers", "vhost": "/", "destination": "q", "destination_type": "queue", "routing_key": "k",
		"arguments": object{"color": "red", "size": "large"}}
	s.want(204, "POST", "definitions", object{"queues": []object{{"name": "q", "vhost": "/"}}, "bindings": []object{b}})
	if plan := s.plan("POST", "definitions", object{"bindings": []object{b}}); len(plan.Changes) != 0 {
		t.Errorf("the plan for an existing binding has the changes %v", plan.Changes)
	}
	b["routing_key"] = "other"
	if plan := s.plan("POST", "definitions", object{"bindings": []object{b}}); len(plan.Changes) != 1 {
		t.Errorf("the plan for a new binding has the changes %v", plan.Changes)
	}
}

func TestImportPlanNamesTheObjectsThatDiffer(t *testing.T) {
	s := newStageWithUsers(t)
	file := func(length int, exchangeType string) object {
		return object{"queues": []object{{"name": "q", "arguments": object{"x-max-length": length}}},
			"exchanges": []object{{"name": "x", "type": exchangeType, "durable": true}}}
	}
	s.want(204, "POST", "definitions/%2F", file(1, "direct"))
	if plan := s.plan("POST", "definitions/%2F", file(1, "direct")); len(plan.Warnings) != 0 {
		t.Errorf("the plan for equal objects has the warnings %q", plan.Warnings)
	}
	warnings := s.plan("POST", "definitions/%2F", file(2, "topic")).Warnings
	if len(warnings) != 2 || !strings.Contains(warnings[0], `exchange "x"`) || !strings.Contains(warnings[1], "x-max-length") {
		t.Errorf("got the warnings %q, want one for the exchange and one for the queue's length", warnings)
	}
	s.want(204, "POST", "definitions/%2F", file(2, "topic"))
}

func TestImportRefusesConflictingEntries(t *testing.T) {
	for _, section := range []string{"queues", "exchanges"} {
		s := newStageWithUsers(t)
		entry := func(durable bool) object {
			return object{"vhost": "/", "name": "a", "type": "topic", "durable": durable}
		}
		conflicting := object{section: []object{entry(true), entry(false)}}
		s.want(400, "POST", "definitions", conflicting)
		s.want(404, "GET", section+"/%2F/a", nil)

		s.want(204, "PUT", "vhost-limits/%2F/max-queues", object{"value": 1})
		s.want(204, "POST", "definitions", object{section: []object{entry(true), entry(true)}})
		s.want(204, "POST", "definitions", conflicting) // an import skips what exists
	}
}
