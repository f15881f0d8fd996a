package admin

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// users adds some, each with its name as its password.
func users(t *testing.T, b *fronttest.Broker, tags map[string]string) {
	t.Helper()
	var all []core.Change
	for name, tag := range tags {
		c, err := auth.PutUser(auth.Account{Name: name, Tags: []string{tag}}, name, auth.MinHashCost, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}
	b.Cluster().Put(all, func(_ core.Revision, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	b.Idle()
}

// define makes streams; those of queues are under /q/.
func define(t *testing.T, b *fronttest.Broker, names ...string) {
	t.Helper()
	for _, name := range names {
		d := core.Definition{Name: name, Policy: core.Single(core.FlushLazy)}
		if strings.Contains(name, "/q/") {
			d.Queue = &core.QueueSettings{}
		}
		b.Streams().Define(d, func(_ *core.Stream, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	b.Idle()
}

// found asks for objects and gives their names.
func found(t *testing.T, user, at, query string) string {
	t.Helper()
	code, text := askAs(t, user, at, "GET", "/api/trine/v1/objects?"+query, "")
	var p monitor.Page[monitor.Object]
	if err := json.Unmarshal([]byte(text), &p); err != nil || code != http.StatusOK {
		t.Fatalf("%q as %q: %d %s", query, user, code, text)
	}
	var names []string
	for _, o := range p.Items {
		names = append(names, string(o.Protocol)+":"+o.VHost+o.Name)
	}
	return strings.Join(names, " ")
}

func TestObjectsOfAllProtocolsAreListedToWhoMaySeeThem(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	define(t, b, "kafka/clicks/0", "kafka/clicks/1", "kafka/__consumer_offsets/0", "amqp/q/%2F/orders", "amqp/q/eu/orders",
		"rocket/Mails/a/0", "rocket/offsets")
	users(t, b, map[string]string{"eye": "monitoring", "clerk": "management", "app": ""})
	permit, err := auth.Permit("clerk", "eu", auth.Permission{Read: ".*"})
	if err != nil {
		t.Fatal(err)
	}
	b.Cluster().Put([]core.Change{permit}, func(core.Revision, error) {})
	b.Idle()
	const all = "amqp:/orders amqp:euorders kafka:clicks rocketmq:Mails"
	for _, c := range []struct{ user, query, want string }{
		{"guest", "", all},
		{"eye", "", all},
		{"clerk", "", "amqp:euorders"},
		{"eye", "name=mail", "rocketmq:Mails"},
		{"eye", "protocol=amqp&vhost=/", "amqp:/orders"},
		{"eye", "kind=topic&sort=-name&page_size=1&page=2", "rocketmq:Mails"},
		{"eye", "page=9", ""},
		{"eye", "internal=1&protocol=kafka", "kafka:__consumer_offsets kafka:clicks"},
	} {
		if got := found(t, c.user, at, c.query); got != c.want {
			t.Errorf("%q as %s: %s, should be %s", c.query, c.user, got, c.want)
		}
	}
	for user, want := range map[string]int{"app": 403, "": 401, "nobody": 401} {
		if code, text := askAs(t, user, at, "GET", "/api/trine/v1/objects", ""); code != want {
			t.Errorf("%q: %d %s", user, code, text)
		}
	}
	for _, bad := range []string{"page=0", "page_size=501", "page=x", "sort=colour"} {
		if code, text := ask(t, at, "GET", "/api/trine/v1/objects?"+bad, ""); code != 400 {
			t.Errorf("%s: %d %s", bad, code, text)
		}
	}
	if code, _ := ask(t, at, "GET", monitor.PartPath+"?of=groups", ""); code != 401 {
		t.Errorf("a user is told as a node: %d", code)
	}
}

// TestWhatIsInAQueueOrTopicIsForThoseWithTheRight: to see that something is there is not to read it.
func TestWhatIsInAQueueOrTopicIsForThoseWithTheRight(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	define(t, b, "kafka/clicks/0", "amqp/q/eu/orders", "kafka/__consumer_offsets/0")
	users(t, b, map[string]string{"boss": "administrator", "eye": "monitoring", "clerk": "management", "other": "management", "app": ""})
	var permits []core.Change
	for user, p := range map[string]auth.Permission{"boss": {Read: ".*"}, "clerk": {Read: "^orders$"}, "other": {Read: "^x$"}} {
		permit, err := auth.Permit(user, "eu", p)
		if err != nil {
			t.Fatal(err)
		}
		permits = append(permits, permit)
	}
	b.Cluster().Put(permits, func(core.Revision, error) {})
	b.Idle()
	const topic, queue = "protocol=kafka&name=clicks", "protocol=amqp&vhost=eu&name=orders"
	for _, c := range []struct {
		user, method, path, body string
		code                     int
	}{
		{"boss", "GET", "object?" + topic, "", 200},
		{"boss", "GET", "messages?" + topic, "", 200},
		{"boss", "GET", "messages?" + queue, "", 200},
		{"boss", "POST", "messages", `{"protocol":"kafka","name":"clicks","body":"b"}`, 200},
		{"boss", "POST", "messages", `{"protocol":"kafka","name":"__consumer_offsets","body":"b"}`, 400},
		{"boss", "POST", "messages", `{"protocol":"kafka","name":"none","body":"b"}`, 404},
		{"boss", "POST", "messages", `{"protocol":"kafka","name":"clicks","partition":1}`, 400},
		{"boss", "POST", "messages", `{"protocol":"kafka","name":"clicks","colour":1}`, 400},
		{"eye", "GET", "object?" + topic, "", 200},
		{"eye", "GET", "object?" + queue, "", 200},
		{"eye", "GET", "messages?" + topic, "", 403},
		{"eye", "GET", "messages?" + queue, "", 403},
		{"eye", "POST", "messages", `{"protocol":"kafka","name":"clicks","body":"b"}`, 403},
		{"eye", "POST", "purge", `{"protocol":"kafka","name":"clicks"}`, 403},
		{"clerk", "GET", "object?" + topic, "", 404},
		{"clerk", "GET", "object?" + queue, "", 200},
		{"clerk", "GET", "messages?" + queue, "", 200},
		{"clerk", "POST", "purge", `{"protocol":"kafka","name":"clicks"}`, 404},
		{"other", "GET", "object?" + queue, "", 200},
		{"other", "GET", "messages?" + queue, "", 403},
		{"app", "GET", "messages?" + queue, "", 403},
		{"app", "GET", "overview", "", 403},
		{"", "GET", "messages?" + queue, "", 401},
		{"boss", "POST", "purge", `{"protocol":"kafka","name":"clicks"}`, 200},
	} {
		if code, text := askAs(t, c.user, at, c.method, "/api/trine/v1/"+c.path, c.body); code != c.code {
			t.Errorf("%q: %s %s %s: %d, should be %d: %s", c.user, c.method, c.path, c.body, code, c.code, text)
		}
	}
}

func TestTheOverviewCountsWhatItsReaderSees(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	define(t, b, "kafka/clicks/0", "amqp/q/%2F/orders", "amqp/q/eu/orders")
	users(t, b, map[string]string{"eye": "monitoring", "clerk": "management"})
	permit, err := auth.Permit("clerk", "eu", auth.Permission{Read: ".*"})
	if err != nil {
		t.Fatal(err)
	}
	b.Cluster().Put([]core.Change{permit}, func(core.Revision, error) {})
	b.Idle()
	for user, want := range map[string][3]int{"eye": {2, 1, 1}, "clerk": {1, 0, 1}} {
		_, text := askAs(t, user, at, "GET", "/api/trine/v1/overview", "")
		var o Overview
		if err := json.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if got := [3]int{o.Totals["amqp"].Objects, o.Totals["kafka"].Objects, len(o.Nodes)}; got != want {
			t.Errorf("%s sees %v queues, topics and nodes, should see %v", user, got, want)
		}
	}
}

func TestSharedTopicIsFoundUnderEachOfItsNames(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	define(t, b, "kafka/greetings/0", "kafka/clicks/0", "kafka/clicks/1")
	users(t, b, map[string]string{"clerk": "management"})
	for _, c := range []struct {
		user, method, path, body string
		code                     int
		want                     string
	}{
		{"guest", "POST", "shared?name=kafka/greetings", `{"with":["amqp/hello"]}`, 200, ""},
		{"guest", "POST", "shared?name=kafka/clicks", `{"with":["amqp/taps","rocketmq/Taps"]}`, 200, ""},
		{"guest", "POST", "messages", `{"protocol":"kafka","name":"clicks","partition":1,"body":"tap"}`, 200, ""},
		{"guest", "GET", "object?protocol=amqp&name=hello", "", 200, `"shared_from":"kafka/greetings"`},
		{"guest", "GET", "object?protocol=amqp&name=taps-1", "", 200, `"stream":"kafka/clicks/1"`},
		{"guest", "GET", "object?protocol=rocketmq&name=Taps", "", 200, `"partitions":2`},
		{"guest", "GET", "messages?protocol=amqp&name=taps-1", "", 200, `"body":"tap"`},
		{"guest", "POST", "messages/search", `{"protocol":"rocketmq","name":"Taps","text":"tap"}`, 200, `"body":"tap"`},
		{"guest", "GET", "history?of=object&protocol=amqp&name=hello", "", 200, ""},
		{"guest", "POST", "purge", `{"protocol":"rocketmq","name":"Taps"}`, 400, "shared from kafka/clicks"},
		{"guest", "POST", "purge", `{"protocol":"amqp","name":"hello"}`, 400, "shared from kafka/greetings"},
		{"guest", "GET", "object?protocol=amqp&name=taps", "", 404, ""}, // the super stream's exchange
		{"guest", "GET", "object?protocol=amqp&name=taps-2", "", 404, ""},
		{"guest", "GET", "object?protocol=amqp&vhost=eu&name=hello", "", 404, ""},
		{"clerk", "GET", "object?protocol=amqp&name=hello", "", 404, ""},
		{"clerk", "GET", "messages?protocol=rocketmq&name=Taps", "", 404, ""},
	} {
		code, text := askAs(t, c.user, at, c.method, "/api/trine/v1/"+c.path, c.body)
		if code != c.code || !strings.Contains(strings.ReplaceAll(text, `": `, `":`), c.want) {
			t.Errorf("%s: %s %s: got %d %s, want %d with %s", c.user, c.method, c.path, code, text, c.code, c.want)
		}
		b.Idle()
	}
}

func TestOverviewCountsClientsAndTheirConnections(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	b.Idle()
	v, err := monitor.NewViewer(gate, auth.Principal{User: "guest"})
	if err != nil {
		t.Fatal(err)
	}
	o := Overview{Totals: map[sharing.Protocol]*OneTotal{"kafka": {}}}
	o.clients([]monitor.Client{{Protocol: "kafka", Name: "shop", Address: "10.0.0.1:1"}, {Protocol: "kafka", Name: "shop", Address: "10.0.0.1:2"},
		{Protocol: "kafka", Name: "billing", Address: "10.0.0.1:3"}}, v)
	if got := o.Totals["kafka"]; got.DistinctClients != 2 || *got.Clients != 3 {
		t.Errorf("got %d clients with %d connections, want 2 with 3", got.DistinctClients, *got.Clients)
	}
}
