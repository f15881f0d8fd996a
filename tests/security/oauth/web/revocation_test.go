//go:build full

package web

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"trine/internal/service/bulk"
	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

// checkIdleSubscriptions verifies that a client that has lost access cannot keep messages by sending no further step.
func checkIdleSubscriptions(t *testing.T, p *provider.Provider, node string) {
	guest := basic(t, node, "guest", "guest")
	guest.must(`PUT /api/queues/%2F/jobs {"durable":true}`)
	for _, user := range []string{"deleted", "revoked"} {
		guest.must(`PUT /api/users/` + user + ` {"password":"secret","tags":"management"}`)
		guest.must(`PUT /api/permissions/%2F/` + user + ` {"configure":"^$","write":"^$","read":"^jobs$"}`)
	}
	check := func(subscriber *client, reason string, revoke func()) {
		guest.must(`POST /api/trine/v1/messages {"protocol":"amqp","name":"jobs","body":"job"}`)
		frames := receiveOne(subscriber, "jobs")
		revoke()
		var last bulk.Delivered
		if _, err := bulk.ReadFrame(frames, &last); err != nil || !strings.Contains(last.Error, reason) {
			t.Fatalf("got %+v and %v, want the subscription to end with %q", last, err, reason)
		}
		waitUntil(t, "the message is requeued", func() bool {
			return strings.Contains(guest.must(`POST /api/queues/%2F/jobs/get {"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`), `"job"`)
		})
	}
	check(basic(t, node, "deleted", "secret"), "invalid username or password", func() { guest.must("DELETE /api/users/deleted") })
	check(basic(t, node, "revoked", "secret"), "may not read", func() {
		guest.must(`PUT /api/permissions/%2F/revoked {"configure":"^$","write":"^$","read":"^other$"}`)
	})
	brief := p.Sign(map[string]any{"sub": "app", "scope": "rabbitmq.tag:management rabbitmq.read:*/*",
		"exp": time.Now().Add(10 * time.Second).Unix()})
	check(bearer(t, node, brief), "expired", func() {})
}

// receiveOne subscribes to a queue and receives a message without acknowledging it. It returns the open response.
func receiveOne(c *client, queue string) io.Reader {
	c.t.Helper()
	body, steps := io.Pipe()
	c.t.Cleanup(func() { steps.Close() })
	time.AfterFunc(c.http.Timeout, func() { steps.Close() })
	step := func() { fmt.Fprintln(steps, `{"receive":true}`) }
	r, _ := http.NewRequest(http.MethodPost, c.home+"/api/trine/v1/bulk/subscribe?name="+queue, body) // the URL is valid
	r.Header = c.header.Clone()
	go step()
	response, err := c.http.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { response.Body.Close() })
	for ; ; step() {
		var header bulk.Delivered
		messages, err := bulk.ReadFrame(response.Body, &header)
		if err != nil || header.Error != "" {
			c.t.Fatalf("subscribe: %s, %+v, %v", response.Status, header, err)
		}
		if len(messages) > 0 {
			return response.Body
		}
	}
}

// checkRulesForTokens compares trine acl check with what a token may really do. It deletes the local administrator ops.
func checkRulesForTokens(t *testing.T, p *provider.Provider, node string) {
	trine := func(args, want string) string {
		t.Helper()
		out, _ := nodes.Shell("TRINE_HTTP=" + node + " $0 " + args) // some commands fail on purpose
		if !strings.Contains(out, want) {
			t.Errorf("trine %s: got %q, want %q", args, out, want)
		}
		return out
	}
	const read = "GET /api/trine/v1/messages?protocol=kafka&name=private"
	const check = "acl check ops --consumer --topic private"
	ops := bearer(t, node, token(p, "ops", "tag:management"))
	ops.expect(read, http.StatusNotFound, "")
	trine(check, "the result is different for a token")
	trine(check+" --oauth", `Denied: read topic "private"`)
	trine("acl allow ops --consumer --topic private", "Added 1")
	ops.must(read)
	trine(check+" --oauth", `Allowed: read topic "private"`)
	if out := trine(check, "Allowed"); strings.Contains(out, "token") {
		t.Errorf("got a warning although the results are equal: %q", out)
	}
	trine("acl check ops --oauth --queue private", "scopes")

	guest := basic(t, node, "guest", "guest")
	guest.expect("DELETE /api/trine/v1/acls?user=ops&oauth=true", http.StatusBadRequest, "does not apply")
	guest.must("DELETE /api/users/ops") // with its rules
	ops.expect(read, http.StatusNotFound, "")
	for _, name := range []string{"*", "ANONYMOUS"} { // a rule for these names would apply to other clients
		guest.must("PUT /api/users/" + url.PathEscape(name) + ` {"password":"secret","tags":""}`)
		trine("user grant '"+name+"' --topic private", "special meaning")
		guest.expect("GET /api/trine/v1/acls?user="+name, http.StatusOK, `"items": []`)
	}
}
