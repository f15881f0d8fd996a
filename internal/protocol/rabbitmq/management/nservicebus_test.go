package management

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// TestWhatNServiceBusAsksForAtItsStart replays the requests of its RabbitMQ transport,
// which does not start unless every answer suits it. It reads into types, so a field that
// is null where an object belongs is as bad as none. It was not run itself: it needs .NET.
func TestWhatNServiceBusAsksForAtItsStart(t *testing.T) {
	s := newStage(t)
	const name = "Sales Orders.v1"
	_, err := s.dial().QueueDeclare(name, true, false, false, false, amqp091.Table{"x-queue-type": "quorum"})
	s.must(err)
	send := func(method, path, body string, login bool) *http.Response {
		t.Helper()
		r, err := http.NewRequest(method, s.http.URL+"/api/"+path, strings.NewReader(body))
		s.must(err)
		r.Header.Set("Content-Type", "application/json; charset=utf-8")
		if login {
			r.SetBasicAuth("guest", "guest")
		}
		a, err := http.DefaultClient.Do(r)
		s.must(err)
		t.Cleanup(func() { a.Body.Close() })
		return a
	}
	get := func(path string, v any) {
		t.Helper()
		a := send("GET", path, "", true)
		if err := json.NewDecoder(a.Body).Decode(v); err != nil || a.StatusCode != 200 {
			t.Fatalf("%s: %s, %v", path, a.Status, err)
		}
	}

	// .NET sends no login before it is asked for one.
	if a := send("GET", "overview", "", false); a.StatusCode != 401 ||
		!strings.HasPrefix(a.Header.Get("WWW-Authenticate"), "Basic ") {
		t.Errorf("no login is asked for: %s, %v", a.Status, a.Header)
	}
	var about struct {
		Version string `json:"rabbitmq_version"`
		NoStats *bool  `json:"disable_stats"`
	}
	if get("overview", &about); about.Version < "4." || about.NoStats == nil || *about.NoStats {
		t.Errorf("overview: %+v", about)
	}
	var flags []struct{ Name, State string }
	get("feature-flags", &flags)
	streams := ""
	for _, f := range flags {
		if f.Name == "stream_queue" {
			streams = f.State
		}
	}
	if streams != "enabled" {
		t.Errorf("streams are %q", streams)
	}

	// A queue whose messages are given up after some returns gets a policy against that.
	type limit struct {
		Limit *json.Number `json:"delivery-limit"`
	}
	var q struct {
		Name, Type string
		Arguments  *struct {
			Limit *json.Number `json:"x-delivery-limit"`
		}
		Limit     json.Number `json:"delivery_limit"`
		Effective *limit      `json:"effective_policy_definition"`
		Policy    string
	}
	const at = "queues/%2F/Sales%20Orders.v1"
	if get(at, &q); q.Name != name || q.Type != "quorum" || q.Arguments == nil || q.Arguments.Limit != nil ||
		q.Limit != "20" || q.Effective == nil || q.Effective.Limit != nil || q.Policy != "" {
		t.Errorf("the queue as declared: %+v", q)
	}
	policy := `{"pattern":"^Sales\\ Orders\\.v1$","apply-to":"quorum_queues","definition":{"delivery-limit":100000},"priority":0}`
	for _, want := range []int{201, 204} { // each start sends it again
		if a := send("PUT", "policies/%2F/nsb.Sales%20Orders.v1.delivery-limit", policy, true); a.StatusCode != want {
			t.Errorf("the policy: %s", a.Status)
		}
	}
	if get(at, &q); q.Limit != "100000" || q.Effective == nil || q.Effective.Limit == nil ||
		*q.Effective.Limit != "100000" || q.Policy != "nsb.Sales Orders.v1.delivery-limit" {
		t.Errorf("the queue under its policy: %+v", q)
	}

	// ServiceControl reads how long queues are, and how they are bound.
	var page struct {
		Items []struct {
			Name     string
			Messages *int64
		}
		Page  int
		Pages int `json:"page_count"`
	}
	if get("queues/%2F/?page=1&page_size=500", &page); len(page.Items) != 1 || page.Items[0].Messages == nil ||
		page.Page != 1 || page.Pages != 1 {
		t.Errorf("a page of queues: %+v", page)
	}
	var bound []struct {
		Source     *string
		Key        string `json:"routing_key"`
		Properties string `json:"properties_key"`
	}
	if get(at+"/bindings", &bound); len(bound) != 1 || *bound[0].Source != "" || bound[0].Key != name {
		t.Errorf("its bindings: %+v", bound)
	}
	get("exchanges/%2F/amq.topic/bindings/destination", &bound)
}
