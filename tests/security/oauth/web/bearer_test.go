//go:build full

package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

var methods = []string{"GET", "POST", "PUT", "PATCH", "DELETE"}

// operations succeed only with permissions for the queue and the topic "private". Some depend on the earlier ones.
var operations = []string{
	`POST /api/exchanges/%2F/amq.default/publish {"routing_key":"private","properties":{},"payload":"x","payload_encoding":"string"}`,
	`POST /api/trine/v1/messages {"protocol":"amqp","name":"private","body":"x"}`,
	`GET /api/trine/v1/messages?protocol=amqp&vhost=/&name=private`,
	`POST /api/queues/%2F/private/get {"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`,
	`POST /api/trine/v1/move-messages {"vhost":"/","from":"private","to":"public"}`,
	`POST /api/trine/v1/purge {"protocol":"amqp","name":"private"}`,
	`DELETE /api/queues/%2F/private/contents`,
	`PUT /api/queues/%2F/private2 {}`,
	`PUT /api/exchanges/%2F/private {"type":"direct"}`,
	`POST /api/bindings/%2F/e/private/q/private {}`,
	`DELETE /api/queues/%2F/private2`,
	`GET /api/aliveness-test/%2F`,
}

// topicOperations succeed only with the administrator tag, or with access rules.
var topicOperations = []string{
	`POST /api/trine/v1/topics {"name":"private2"}`,
	`PATCH /api/trine/v1/topics?name=private {"partitions":3}`,
	`POST /api/trine/v1/messages {"protocol":"kafka","name":"private","body":"x"}`,
	`GET /api/trine/v1/messages?protocol=kafka&name=private`,
	`POST /api/trine/v1/purge {"protocol":"kafka","name":"private"}`,
	`DELETE /api/trine/v1/topics?name=private2`,
	`POST /api/trine/v1/rocketmq/topics {"name":"private3"}`,
	`GET /api/trine/v1/backup`,
	`PUT /api/users/intruder {"password":"x","tags":""}`,
}

func TestBearerTokens(t *testing.T) {
	p := provider.StartTLS(t)
	c := startCluster(t, p, "127.0.22.1", 2)
	node := c.Hosts[0]
	guest := basic(t, node, "guest", "guest")
	guest.must(`PUT /api/users/ops {"password":"eyes.wide.shut","tags":"administrator"}`)
	guest.must(`PUT /api/permissions/%2F/ops {"configure":".*","write":".*","read":".*"}`)
	guest.must(`PUT /api/queues/%2F/private {"durable":true}`)
	guest.must(`PUT /api/queues/%2F/public {"durable":true}`)
	guest.must(`POST /api/trine/v1/topics {"name":"private","partitions":1}`)

	// This runs first, because a node keeps only a few refusals for each host.
	t.Run("invalid tokens are refused with the reason", func(t *testing.T) { checkRefusals(t, p, node) })
	t.Run("no route gives a token the rights of the local user", func(t *testing.T) { sweep(t, p, node) })
	t.Run("scopes decide", func(t *testing.T) {
		limited := bearer(t, node, token(p, "ops", "tag:management", "read:%2F/public", "write:%2F/public"))
		for _, request := range slices.Concat(operations, topicOperations) {
			if r := limited.do(request); r.StatusCode/100 != 4 {
				t.Errorf("without scopes: %s: %s %s", request, r.Status, r.body)
			}
		}
		full := bearer(t, node, token(p, "app", "tag:management", "read:*/*", "write:*/*", "configure:*/*"))
		for _, request := range operations {
			full.must(request)
		}
		const deadLetter = `PUT /api/queues/%%2F/source%[1]s {"durable":true,"arguments":{"x-dead-letter-exchange":%[1]q}}`
		full.must(fmt.Sprintf(deadLetter, ""))
		full.must(fmt.Sprintf(deadLetter, "amq.direct"))
		full.expect(fmt.Sprintf(deadLetter, "later"), http.StatusUnauthorized, "") // it may become a topic exchange
		administrator := bearer(t, node, token(p, "app", "tag:administrator"))
		for _, request := range topicOperations {
			administrator.must(request)
		}
	})
	t.Run("a new virtual host grants nothing to the local user", func(t *testing.T) {
		bearer(t, node, token(p, "ops", "tag:administrator")).must("PUT /api/vhosts/new {}")
		basic(t, node, "guest", "guest").expect("GET /api/permissions/new/ops", http.StatusNotFound, "")
	})
	t.Run("the local user's connections stay private", func(t *testing.T) { checkConnections(t, p, c) })
	t.Run("a token can be the password", func(t *testing.T) {
		valid := token(p, "app", "tag:management")
		basic(t, node, "ops", valid).expect("GET /api/whoami", http.StatusOK, `{"is_internal_user":false,"name":"app","tags":["management"]}`)
		basic(t, node, "ops", "eyes.wide.shut").expect("GET /api/whoami", http.StatusOK, `"is_internal_user":true`)
		// A password session would belong to the local user.
		newClient(t, node).expect("POST /api/login username=ops&password="+token(p, "ops", "tag:management"), http.StatusUnauthorized, "")
	})
	t.Run("an idle subscription ends when its client loses access", func(t *testing.T) { checkIdleSubscriptions(t, p, node) })
	t.Run("rules can be checked for a token", func(t *testing.T) { checkRulesForTokens(t, p, node) })
	t.Run("commands", func(t *testing.T) { checkCommands(t, p, node) })
	t.Run("a consumer renews its token, or stops when it expires", func(t *testing.T) { checkConsumers(t, p, node) })
}

// sweep sends every method to every path with tokens for ops, who is also a local administrator. Each response must
// equal the response to the same token for a name without an account.
func sweep(t *testing.T, p *provider.Provider, node string) {
	var routes []string
	probe := bearer(t, node, token(p, "probe", "tag:management"))
	for _, path := range apiPaths(t) {
		first := "%2F" // a virtual host
		if strings.HasPrefix(path, "/api/trine/v1/standby/") {
			first = "1" // a stream ID or a term
		}
		target := strings.ReplaceAll(strings.Replace(path, "*", first, 1), "*", "private")
		for _, method := range methods {
			if probe.do(method+" "+target).StatusCode != http.StatusMethodNotAllowed {
				routes = append(routes, method+" "+target)
			}
		}
	}
	t.Logf("%d combinations of a method and a path", len(routes))
	// These need no permission. The request for topics contains no change.
	public := []string{"GET /api/auth", "GET /api/version", "GET /api/login", "DELETE /api/login", "PATCH /api/trine/v1/topics"}
	for _, scopes := range [][]string{nil, {"tag:management", "read:%2F/public"}, {"tag:monitoring"}} {
		namesake, stranger := bearer(t, node, token(p, "ops", scopes...)), bearer(t, node, token(p, "stranger", scopes...))
		for _, route := range routes {
			refused := false
			// A route rejects the parameters that it does not know before it checks the permissions for an object.
			for _, input := range []string{`?name=private&protocol=amqp&vhost=/ {"name":"private"}`, `?name=private {}`, ` {"name":"private"}`, ""} {
				got, want := namesake.do(route+input), stranger.do(route+input)
				if got.StatusCode != want.StatusCode || strings.Contains(got.body, "private") != strings.Contains(want.body, "private") {
					t.Errorf("%v: %s: ops got %s %.300s, but a stranger got %s %.300s", scopes, route, got.Status, got.body, want.Status, want.body)
				}
				if refused = got.refused(); got.StatusCode != http.StatusBadRequest {
					break
				}
			}
			if scopes == nil && !refused && !slices.Contains(public, route) {
				t.Errorf("%s: a token without scopes was not refused", route)
			}
		}
	}
}

// checkConnections connects to the second node and asks the first, so that the requests are forwarded.
func checkConnections(t *testing.T, p *provider.Provider, c *nodes.Cluster) {
	conn, err := amqp.Dial("amqp://ops:eyes.wide.shut@" + c.Hosts[1])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Channel(); err != nil {
		t.Fatal(err)
	}
	var page struct {
		Items []struct{ ID, Address, Server string }
	}
	waitUntil(t, "the connection is listed", func() bool {
		return json.Unmarshal([]byte(basic(t, c.Hosts[0], "guest", "guest").must("GET /api/trine/v1/clients?user=ops")), &page) == nil && len(page.Items) > 0
	})
	local := page.Items[0]
	namesake := bearer(t, c.Hosts[0], token(p, "ops", "tag:management", "read:%2F/public"))
	for _, path := range []string{"connections", "channels", "connections/username/ops", "vhosts/%2F/connections", "trine/v1/clients"} {
		if r := namesake.do("GET /api/" + path); strings.Contains(r.body, local.Address) {
			t.Errorf("%s shows the local user's connection: %s", path, r.body)
		}
	}
	closeByID := "DELETE /api/trine/v1/client?node=2&id=" + strings.ReplaceAll(local.ID, " ", "%20")
	for _, namesake := range []*client{namesake, bearer(t, c.Hosts[0], token(p, "ops", "tag:monitoring", "read:%2F/public"))} {
		namesake.do("DELETE /api/connections/username/ops")
		namesake.do("DELETE /api/connections/" + local.Address + "%20-%3E%20" + local.Server)
		namesake.do(closeByID)
	}
	if _, err := conn.Channel(); err != nil {
		t.Errorf("a token closed the local user's connection: %v", err)
	}
	bearer(t, c.Hosts[0], token(p, "app", "tag:administrator")).must(closeByID)
}

func checkRefusals(t *testing.T, p *provider.Provider, node string) {
	with := func(name string, value any) string {
		return p.Sign(map[string]any{"sub": "ops", "scope": "rabbitmq.tag:administrator", name: value})
	}
	valid := strings.Split(with("x", 1), ".")
	for reason, text := range map[string]string{
		"expired":          with("exp", time.Now().Add(-time.Minute).Unix()),
		"audience":         with("aud", "other"),
		"issuer":           with("iss", "https://127.0.0.1:1"),
		"not signed":       "eyJhbGciOiJub25lIn0." + valid[1] + ".",
		"signature":        valid[0] + "." + strings.Split(with("x", 2), ".")[1] + "." + valid[2],
		"not a signed JWT": "opaque",
	} {
		for _, path := range []string{"users", "trine/v1/nodes", "trine/v1/backup", "trine/v1/rocketmq/brokers"} {
			bearer(t, node, text).expect("GET /api/"+path, http.StatusUnauthorized, reason)
		}
		waitUntil(t, "the refusal is an event", func() bool {
			return strings.Contains(basic(t, node, "guest", "guest").must("GET /api/trine/v1/events"), reason)
		})
	}
	// A token is not a session cookie, which browsers would send without the protection of the Authorization header.
	newClient(t, node, "Cookie", "trine-session="+strings.Join(valid, ".")).expect("GET /api/users", http.StatusUnauthorized, "")
}

func checkCommands(t *testing.T, p *provider.Provider, node string) {
	dir := t.TempDir()
	t.Setenv("TRINE_CONTEXTS_FILE", filepath.Join(dir, "contexts.toml"))
	p.SetClient("ci", provider.Identity{Scopes: []string{"rabbitmq.tag:monitoring", "rabbitmq.read:%2F/*"}})
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte(p.Token("ci")), 0o600); err != nil {
		t.Fatal(err)
	}
	large := p.Sign(map[string]any{"sub": "ci", "padding": strings.Repeat("x", 30_000)})
	for _, step := range [][2]string{
		{"$0 queue list --http $node --token-file $dir/token", "private"},
		{"TRINE_TOKEN=$(cat $dir/token) $0 user list --http $node", "the token lacks the scope rabbitmq.tag:administrator"},
		{"$0 queue create zz --http $node --token " + token(p, "ci", "tag:management", "read:*/*"), "scope rabbitmq.configure:%2F/zz"},
		{"$0 queue list --http $node --token " + p.Sign(map[string]any{"sub": "ci", "aud": "other"}), "audience"},
		{"$0 queue list --http $node --token " + large, "the token is too large"},
		{fmt.Sprintf("$0 context create ci --use --http http://$node:15672 --token-url %s --client-id ci <<<%s && SSL_CERT_FILE=%s $0 queue list",
			p.TokenURL, provider.Secret, p.CAFile), "private"},
		{"$0 queue list", "certificate signed by unknown authority"},
	} {
		out, _ := nodes.Shell(fmt.Sprintf("node=%s dir=%s; %s", node, dir, step[0])) // some steps fail on purpose
		if !strings.Contains(out, step[1]) {
			t.Errorf("%.100s: got %q, want %q", step[0], out, step[1])
		}
	}
}

func checkConsumers(t *testing.T, p *provider.Provider, node string) {
	const lifetime = 6 * time.Second
	dir := t.TempDir()
	t.Setenv("TRINE_CONTEXTS_FILE", filepath.Join(dir, "contexts.toml"))
	t.Setenv("SSL_CERT_FILE", p.CAFile)
	p.SetClient("ops", provider.Identity{Scopes: []string{"rabbitmq.tag:management", "rabbitmq.read:%2F/own-*"}, Lifetime: lifetime})
	guest := basic(t, node, "guest", "guest")
	if _, err := nodes.Trine("context", "create", "ops", "--use", "--http", node, "--token-url", p.TokenURL, "--client-id", "ops",
		"--client-secret", provider.Secret); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"consume private --ack", "produce private <<<x"} {
		if out, err := nodes.Shell("$0 " + command + " --protocol amqp"); err == nil || !strings.Contains(out, "ops") {
			t.Errorf("trine %s was not refused to ops: %s", command, out)
		}
	}
	consume := func(queue string, flags ...string) *nodes.Process {
		guest.must("PUT /api/queues/%2F/" + queue + " {}")
		process, err := nodes.Start(filepath.Join(dir, queue), append([]string{"consume", queue, "--follow"}, flags...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(process.Stop)
		return process
	}
	renewing, fixed := consume("own-renewing"), consume("own-fixed", "--token="+p.Token("ops"))
	var want strings.Builder
	publish := func() {
		line := fmt.Sprint("message ", want.Len())
		guest.must(`POST /api/trine/v1/messages {"protocol":"amqp","name":"own-renewing","body":"` + line + `"}`)
		want.WriteString(line + "\n")
	}
	waitUntil(t, "the consumer with a fixed token stops", func() bool { publish(); return fixed.PID() == 0 })
	if !strings.Contains(fixed.Output(), "expired") {
		t.Errorf("the consumer with a fixed token printed %q", fixed.Output())
	}
	time.Sleep(time.Second) // the other consumer's first token may be a little newer
	publish()
	waitUntil(t, "all messages are printed", func() bool { return len(renewing.Output()) >= want.Len() || renewing.PID() == 0 })
	if renewing.Output() != want.String() {
		t.Errorf("got %q, want each message once", renewing.Output())
	}
}
