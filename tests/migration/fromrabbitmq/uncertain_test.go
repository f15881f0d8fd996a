//go:build full

package fromrabbitmq

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// withoutStatistics returns the URL of a proxy for the source's management API. While state is not empty, the proxy
// reports every queue in that state and without statistics, as RabbitMQ does for a quorum queue without a leader.
func withoutStatistics(from site, state *atomic.Value) string {
	return editStatistics(from, func(q object) {
		current := state.Load()
		if current == "" {
			return
		}
		delete(q, "messages")
		if q["state"] != nil { // the link must request the column
			q["state"] = current
		}
	})
}

// editStatistics returns the URL of a proxy for the source's management API, which calls edit for each listed queue.
func editStatistics(from site, edit func(queue object)) string {
	// Unlike NewSingleHostReverseProxy, this adds no X-Forwarded-For, with which guest cannot log in.
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: from.host + ":15672"}) }}
	proxy.ModifyResponse = func(r *http.Response) error {
		if !strings.HasPrefix(r.Request.URL.Path, "/api/queues/") {
			return nil
		}
		defer r.Body.Close()
		var queues []object
		err := json.NewDecoder(r.Body).Decode(&queues)
		for _, q := range queues {
			edit(q)
		}
		body, _ := json.Marshal(queues)
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Content-Length")
		return err
	}
	server := httptest.NewServer(proxy)
	from.t.Cleanup(server.Close)
	return server.URL
}

func testUncountedQueue(t *testing.T, from, to site) {
	from.declare("orders", object{"x-queue-type": "quorum"})
	var state atomic.Value
	state.Store("minority")
	spec := from.spec()
	spec["management"] = withoutStatistics(from, &state)
	check(t, to.api("POST", "trine/v1/links", spec, nil))
	const outage = "is unavailable on the source"
	to.await("Problems:1", outage, "minority")
	check(t, contains(to.refresh(), outage))
	check(t, contains(to.api("DELETE", "trine/v1/links/VHOST", nil, nil), outage))
	_, err := to.command("cutover", object{"force": true, "timeout_ms": 3000})
	check(t, contains(err, "is not complete"))
	to.await("the cutover is not complete: queue \"orders\" " + outage)
	_, err = to.command("cutover", object{"abort": true})
	check(t, err)

	state.Store("running")
	_, err = to.command("cutover", object{"timeout_ms": 3000})
	check(t, contains(err, "is not complete"))
	to.await("Phase:draining", "has no statistics")
	check(t, contains(to.api("DELETE", "trine/v1/links/VHOST", nil, nil), "has no statistics"))
	state.Store("")
	to.await("Phase:complete")
	check(t, to.api("DELETE", "trine/v1/links/VHOST", nil, nil))
}

func testLateStatistics(t *testing.T, from, to site) {
	from.declare("orders", nil)
	var reportedAt atomic.Pointer[time.Time] // of a message that a client has not acknowledged
	spec := from.spec()
	spec["management"] = editStatistics(from, func(q object) {
		q["messages"] = 0
		if at := reportedAt.Load(); at != nil && time.Now().After(*at) {
			q["messages"] = 1
		}
	})
	check(t, to.api("POST", "trine/v1/links", spec, nil))
	reportedAt.Store(new(time.Now().Add(10 * time.Second)))
	check(t, contains(to.api("DELETE", "trine/v1/links/VHOST", nil, nil), "the source still has 1 message"))
	check(t, to.api("DELETE", "trine/v1/links/VHOST?force=true", nil, nil))
}

func testOtherProtocols(t *testing.T, from, to site) {
	conn, err := amqp10.Dial(t.Context(), "amqp://guest:guest@"+from.host, &amqp10.ConnOptions{HostName: "vhost:" + from.vhost})
	check(t, err)
	defer conn.Close()
	to.link(from)
	eventually(t, func() error { return contains(to.refresh(), "1 possible publisher (guest@", "with AMQP 1-0") })
	check(t, conn.Close())
	to.awaitNoObstacles()
}

func testBlockedQueue(t *testing.T, from, to site) {
	for _, queue := range []string{"blocked", "other"} {
		from.declare(queue, nil)
	}
	for range 12 { // each is too large for the destination, and together they exceed the connection's memory
		from.publish("", "blocked", amqp.Publishing{Body: make([]byte, 2<<20)})
	}
	to.link(from)
	to.consume("blocked", 10, false)
	to.await("Problems:1", "larger than configured max size")
	other, _ := to.consume("other", 10, false)
	from.publish("", "other", numbered(300)...)
	expectNumbered(t, other, 0, 300)
}
