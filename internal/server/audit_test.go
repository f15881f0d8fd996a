package server

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"

	"trine/internal/admin"
	"trine/internal/admin/httpaudit"
	"trine/internal/front/audit"
	"trine/internal/service/auth"
)

const auditWait = 60 * time.Second

// auditedNode is a node in the test's process.
type auditedNode struct {
	*server
	host     string
	stopOnce func()

	mu      sync.Mutex
	records []audit.Record
}

// startAuditedCluster starts two nodes that write audit files. Only the first also writes to the streams.
func startAuditedCluster(t *testing.T) (first, second *auditedNode) {
	limit := debug.SetMemoryLimit(-1)
	t.Cleanup(func() { debug.SetMemoryLimit(limit) })
	nodes := []*auditedNode{{host: "127.0.243.1"}, {host: "127.0.243.2"}}
	var starting sync.WaitGroup
	for i, n := range nodes {
		c, flags := standard(n.host, 0), pflag.NewFlagSet("", pflag.ContinueOnError)
		c.flags(flags)
		err := flags.Parse([]string{"--node", strconv.Itoa(i + 1), "--data", t.TempDir(), "--peers", "1=127.0.243.1:7400,2=127.0.243.2:7400",
			"--mqtt", n.host + ":1883", "--stomp", n.host + ":61613", "--anonymous-from", "none", "--scheduler-placeholder=false",
			"--amqp-settings", "event_exchange.enabled=true", "--audit-file", "audit.log", "--audit-stream=" + strconv.FormatBool(i == 0)})
		tierOptions, errTier := c.tierOptions()
		if err = cmp.Or(err, errTier, c.check()); err != nil {
			t.Fatal(err)
		}
		c.TLS.loaded = &[]reloader{}
		n.server = &server{config: c, release: "0.0.0", log: slog.New(slog.DiscardHandler), hashCost: auth.MinHashCost,
			fail: func(err error) { t.Error(err) }}
		n.stopOnce = sync.OnceFunc(func() { n.stop(false) })
		starting.Go(func() {
			if err := n.start(t.Context(), liveWithoutSignals(c), tierOptions); err != nil {
				t.Error(err)
			}
		})
	}
	starting.Wait()
	t.Cleanup(func() {
		var stopping sync.WaitGroup
		for _, n := range nodes {
			stopping.Go(n.stopOnce)
		}
		stopping.Wait()
	})
	if t.Failed() {
		t.FailNow()
	}
	for _, n := range nodes {
		eventually(t, "the node is ready", func() bool { return n.request("guest", "GET", "/readyz", "").Code == http.StatusOK })
		n.admin.Events().Audit().Subscribe(func(r audit.Record) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.records = append(n.records, r)
			if r.Operation != "export.test" && !slices.Contains(audit.Operations(), r.Operation) {
				t.Errorf("audit.Operations lacks %s", r.Operation)
			}
		})
	}
	return nodes[0], nodes[1]
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(auditWait); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// request serves a request. login is USER:PASSWORD, a name that is its own password, or empty.
func (n *auditedNode) request(login, method, path, body string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.RemoteAddr, r.Host = "127.0.0.9:1234", "localhost"
	if user, password, _ := strings.Cut(login, ":"); login != "" {
		r.SetBasicAuth(user, cmp.Or(password, user))
	}
	if strings.HasPrefix(body, "username=") {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	n.admin.ServeHTTP(connectedRecorder{w}, r)
	return w
}

// connectedRecorder accepts a deadline, without which the body of a refused request is not read.
type connectedRecorder struct{ *httptest.ResponseRecorder }

func (connectedRecorder) SetReadDeadline(time.Time) error { return nil }

// take returns the records since the last call.
func (n *auditedNode) take() (records []audit.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	records, n.records = n.records, nil
	return records
}

func (n *auditedNode) search(t *testing.T, query string) (log admin.AuditLog) {
	t.Helper()
	if w := n.request("guest", "GET", "/api/trine/v1/audit?"+query, ""); w.Code == http.StatusOK {
		if err := json.Unmarshal(w.Body.Bytes(), &log); err != nil {
			t.Fatal(err)
		}
	}
	return log
}

func TestAuditLog(t *testing.T) {
	first, second := startAuditedCluster(t)
	for user, tags := range map[string]string{"untagged": "", "watcher": "monitoring,policymaker"} {
		first.request("guest", "PUT", "/api/users/"+user, `{"password":"`+user+`","tags":"`+tags+`"}`)
		first.request("guest", "PUT", "/api/permissions/%2F/"+user, `{"configure":"^own","write":".*","read":".*"}`)
	}
	for _, test := range []struct {
		name string
		run  func(*testing.T, *auditedNode, *auditedNode)
	}{
		{"failed logins of each protocol have one record", testFailedLoginsAreAudited},
		{"records describe the change and contain no secrets", testAuditRecordsDescribeChanges},
		{"a change has the same records through every interface", testChangesHaveEqualRecords},
		{"a password in a path is not recorded", testPasswordInPathIsRedacted},
		{"an import names what it has changed", testImportIsAudited},
		{"downloads and console logins are recorded", testDownloadsAndLoginsAreAudited},
		{"subscriptions are kept apart from changes", testSubscriptionsAreRoutine},
		{"an export has the whole time range", testAuditLogIsExported},
		{"a forwarded request is recorded once", testForwardedRequestIsAuditedOnce},
		{"only administrators search it", testAuditLogIsForAdministrators},
		{"events are published once", testEventsArePublishedOnce},
		{"every changing route has one record", testEveryRouteIsAudited},
		{"an export reports a node that is down", testExportReportsMissingNode},
	} {
		first.take()
		second.take()
		t.Run(test.name, func(t *testing.T) { test.run(t, first, second) })
	}
}

func testEveryRouteIsAudited(t *testing.T, n, _ *auditedNode) {
	audited := 0
	for _, pattern := range n.admin.Routes() {
		method, path, hasMethod := strings.Cut(pattern, " ")
		if method == "GET" || pattern == "/" { // the console's files
			continue
		}
		if !hasMethod {
			t.Errorf("the handler of %s accepts all methods, so it must implement httpjson.Router", pattern)
			continue
		}
		path = regexp.MustCompile(`{\w+}`).ReplaceAllString(path, "absent")
		operation := httpaudit.Operation(method, path)
		if operation == httpaudit.UnknownOperation {
			t.Errorf("%s has no audit record: add it to admin/httpaudit/routes.go", pattern)
			continue
		}
		if operation == "" {
			continue
		}
		audited++
		for _, want := range []struct{ login, user, operation string }{
			{"guest", "guest", operation}, {"untagged", "untagged", operation}, {"", "", operation}, {"guest:wrong", "guest", audit.Login},
		} {
			status := n.request(want.login, method, path, "{}").Code
			got := n.take()
			if operation == "vhost.set" || operation == "vhost.delete" { // with its creator's permissions
				got = slices.DeleteFunc(got, func(r audit.Record) bool { return r.Object.Kind == "permission" })
			}
			if len(got) != 1 || got[0].User != want.user || got[0].Operation != want.operation || got[0].Address != "127.0.0.9:1234" ||
				(got[0].Outcome == audit.Success) != (status < 300) || (got[0].Outcome == audit.Denied) != (status == 401 || status == 403) {
				t.Errorf("%s as %q: status %d, records %+v; want one record of %s", pattern, want.login, status, got, want.operation)
			}
		}
	}
	if audited < 80 {
		t.Errorf("found only %d changing routes", audited)
	}
	n.request("guest", "GET", "/api/queues", "")
	n.request("guest", "POST", "/api/exchanges/%2F/amq.direct/publish", `{"properties":{},"routing_key":"","payload":"","payload_encoding":"string"}`)
	if got := n.take(); len(got) != 0 {
		t.Errorf("reading and publishing were recorded: %+v", got)
	}
}

func testAuditRecordsDescribeChanges(t *testing.T, n, other *auditedNode) {
	type details = map[string]string
	const secret, api = "S3CRET", "/api/trine/v1/"
	for _, c := range []struct {
		login, request, body string
		operation, name      string
		outcome              audit.Outcome
		details              details
	}{
		{"guest", "PUT /api/users/ann", `{"password":"S3CRET","tags":["management"]}`, "user.set", "ann", audit.Success,
			details{"created": "true", "password": "set", "tags": "management"}},
		{"guest", "PUT /api/users/bob", `{"password_hash":"S3CRET!","tags":""}`, "user.set", "bob", audit.Failure, details{"tags": ""}},
		{"guest", "PUT /api/permissions/%2F/ann", `{"configure":"^a","write":"","read":".*"}`, "permission.set", "ann", audit.Success,
			details{"configure": "^a", "write": "", "read": ".*"}},
		{"guest", "PUT /api/queues/%2F/a%1B%5B31m%0A%3Cb%3E/", `{"durable":true}`, "queue.create", "a\uFFFD[31m<b>", audit.Success,
			details{"durable": "true", "type": "classic"}},
		{"guest", "PUT /api/%71ueues/%2F/orders", `{"durable":true}`, "queue.create", "orders", audit.Success,
			details{"durable": "true", "type": "classic"}},
		{"guest", "PUT /api/queues/%2F/orders", `{"durable":true}`, "queue.create", "orders", audit.Success,
			details{"durable": "true", "changed": "false"}},
		{"guest", "POST /api/bindings/%2F/e/amq.topic/q/orders", `{"routing_key":"a b","arguments":{"key":"S3CRET"}}`, "binding.create", "amq.topic",
			audit.Success, details{"destination_type": "queue", "destination": "orders", "routing_key": "a b", "arguments": "key"}},
		{"watcher", "DELETE /api/queues/%2F/orders", "", "queue.delete", "orders", audit.Denied, nil},
		{"guest", "DELETE /api/queues/%2F/orders", "", "queue.delete", "orders", audit.Success, nil},
		{"guest", "PUT /api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"ftp://u:S3CRET@127.0.0.1"}}`, "parameter.set", "up",
			audit.Failure, details{"component": "federation-upstream", "uri": "ftp://127.0.0.1"}},
		{"untagged", "PUT /api/parameters/shovel/%2F/out", `{"value":{"src-queue":"q","dest-uri":["amqp://u:S3CRET x@a","amqp://b"]}}`,
			"parameter.set", "out", audit.Denied, details{"component": "shovel", "src-queue": "q", "dest-uri": "[invalid URI], amqp://b"}},
		{"guest", "POST " + api + "links", `{"name":"old","kind":"x","password":"S3CRET","from":["u:S3CRET@a:1"]}`, "link.create", "old",
			audit.Failure, details{"kind": "x", "from": "a:1"}},
		{"guest", "POST " + api + "topics", `{"name":"decoy","NAME":"events","copies":1}`, "topic.create", "events", audit.Success,
			details{"partitions": "-1", "replication_factor": "1", "protocol": "kafka"}},
		{"watcher", "POST " + api + "topics", `{"name":"decoy","NAME":"b","settings":{"retention.ms":"1","ssl.key":"S3CRET"}}`, "topic.create",
			"decoy, b", audit.Denied, details{"protocol": "kafka", "settings": "retention.ms=1, ssl.key=[hidden]"}},
		{"watcher", "DELETE " + api + "topics?name=events", "", "topic.delete", "events", audit.Denied, details{"protocol": "kafka"}},
		{"watcher", "POST " + api + "acls", `{"effect":"allow","user":["ann"],"topic":["a","b"],"consumer":false,"operation":["read"]}`, "acl.create",
			"ann", audit.Denied, details{"effect": "allow", "topic": "a, b", "consumer": "false", "operation": "read"}},
		{"guest", "DELETE " + api + "acls?user=ann", "", "acl.delete", "ann", audit.Success, details{"changed": "false"}},
		{"guest", "POST " + api + "nodes/drain", `{"node":2,"back":true}`, "node.undrain", "2", audit.Success, nil},
		{"ann:wrongS3CRET", "GET /api/overview?token=S3CRET", "", audit.Login, "", audit.Denied, details{"request": "GET /api/overview"}},
		{"", "POST /api/login", "username=ann&password=wrongS3CRET", audit.Login, "", audit.Denied, details{"request": "POST /api/login"}},
		{"", "POST /api/login", "username=untagged&password=untagged", audit.Login, "", audit.Denied, details{"request": "POST /api/login"}},
		{"guest", "DELETE /api/permissions/%2F/ann", "", "permission.delete", "ann", audit.Success,
			details{"configure": "^a", "write": "", "read": ".*"}},
		{"guest", "DELETE /api/users/ann", "", "user.delete", "ann", audit.Success, details{"tags": "management"}},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		w := n.request(c.login, method, path, c.body)
		if got := n.take(); len(got) != 1 || got[0].Operation != c.operation || got[0].Object.Name != c.name ||
			got[0].Outcome != c.outcome || !reflect.DeepEqual(got[0].Details, c.details) {
			t.Errorf("%s: response %d %s, records %+v; want %+v", c.request, w.Code, w.Body, got, c)
		}
	}
	for source, node := range map[string]*auditedNode{"stream": n, "file": other} {
		eventually(t, "the "+source+" has the last change", func() bool {
			log := node.search(t, "operation=user.delete&user=guest&text=ANN")
			return log.Source == source && len(log.Items) == 1 && log.Items[0].Node == 1
		})
		eventually(t, "the "+source+" has the last failed login", func() bool { return len(node.search(t, "user=untagged&outcome=denied").Items) > 0 })
		log := node.search(t, "operation=queue&outcome=success&max=2")
		if len(log.Items) != 2 || !log.More || log.Items[0].Operation != "queue.delete" || log.Items[0].Object.VHost != "/" {
			t.Errorf("%s: got %+v, want the last two changes of queues", source, log)
		}
		at := log.Items[0].Time.UnixMilli()
		for query, want := range map[string]int{"since=" + strconv.FormatInt(at, 10): 1, "since=" + strconv.FormatInt(at+1, 10): 0,
			"until=" + strconv.FormatInt(at, 10): 1, "until=" + strconv.FormatInt(at-1, 10): 0} {
			if log := node.search(t, "operation=queue.delete&outcome=success&"+query); log.Source != source || len(log.Items) != want {
				t.Errorf("%s, %s: got %+v, want %d records", source, query, log, want)
			}
		}
	}
	for _, name := range []string{"audit.log", "audit.log.denied"} {
		if b, err := os.ReadFile(filepath.Join(n.config.Data, name)); err != nil || strings.Contains(string(b), secret) {
			t.Errorf("%s contains a secret or is missing: %v\n%s", name, err, b)
		}
	}
}

func testForwardedRequestIsAuditedOnce(t *testing.T, first, second *auditedNode) {
	conn, err := amqp091.Dial("amqp://watcher:watcher@" + second.host)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	eventually(t, "the connection is listed", func() bool {
		return strings.Contains(first.request("guest", "GET", "/api/connections/username/watcher", "").Body.String(), "watcher")
	})
	first.request("guest", "DELETE", "/api/connections/username/watcher", "")
	eventually(t, "the connection is closed", conn.IsClosed)
	if here, there := first.take(), second.take(); len(here) != 1 || len(there) != 0 {
		t.Errorf("the node that was called recorded %+v, and the other %+v", here, there)
	}
}

func testAuditLogIsForAdministrators(t *testing.T, n, _ *auditedNode) {
	const api = "/api/trine/v1/"
	for login, want := range map[string]int{"": 401, "untagged": 403, "watcher": 403, "guest": 200} {
		if got := n.request(login, "GET", api+"audit", "").Code; got != want {
			t.Errorf("search as %q: got status %d, want %d", login, got, want)
		}
		if got := n.request(login, "GET", api+"audit/export", "").Code; got != want {
			t.Errorf("export as %q: got status %d, want %d", login, got, want)
		}
		for _, path := range []string{"audit/files", "audit/files/export"} {
			if got := n.request(login, "POST", api+path, "").Code; got != http.StatusUnauthorized {
				t.Errorf("%s, which is for nodes, responded to %q with %d", path, login, got)
			}
		}
		for _, protocol := range []string{"", "amqp", "kafka", "rocketmq"} {
			object := `{"protocol":"` + protocol + `","name":"audit/changes"}`
			codes := []int{n.request(login, "GET", api+"messages?name=audit/changes&protocol="+protocol, "").Code,
				n.request(login, "POST", api+"messages", object).Code, n.request(login, "POST", api+"purge", object).Code}
			if slices.Min(codes) < 400 {
				t.Errorf("%q reached the stream as a queue or topic: %v", login, codes)
			}
		}
	}
	const metric = `trine_audit_records_dropped_total{sink="stream",class="changes"} 0`
	if page := n.request("guest", "GET", "/metrics", "").Body.String(); !strings.Contains(page, metric) {
		t.Errorf("the metrics lack %s", metric)
	}
}

func TestInvalidAuditLimitsAreRefused(t *testing.T) {
	for flag, change := range map[string]func(*auditConfig){
		"--audit-file-max":   func(a *auditConfig) { a.FileMax = "1MB" },
		"--audit-stream-max": func(a *auditConfig) { a.StreamMax = "much" },
		"--audit-retention":  func(a *auditConfig) { a.Retention = "0" },
	} {
		c := preset()
		change(&c.Audit)
		if err := c.check(); err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("got %v, want an error about %s", err, flag)
		}
	}
}
