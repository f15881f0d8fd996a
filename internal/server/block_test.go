package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"
	"go.uber.org/goleak"

	"trine/internal/admin"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
	"trine/internal/service/links"
)

// authService accepts every user whose password is "service" as an administrator, and ignores the case of names.
type authService struct {
	*httptest.Server
	hangs   atomic.Bool
	hanging atomic.Int32 // requests
}

func (s *authService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // an invalid form has no password
	switch {
	case s.hangs.Load():
		s.hanging.Add(1)
		<-r.Context().Done()
	case r.URL.Path != "/user":
		_, _ = io.WriteString(w, "allow")
	case r.Form.Get("password") == "service":
		_, _ = io.WriteString(w, "allow administrator")
	default:
		_, _ = io.WriteString(w, "deny")
	}
}

// blockCluster is a cluster in the test's process. It has local users, an HTTP service and tokens.
type blockCluster struct {
	t       *testing.T
	service *authService
	issuer  *oauthtest.Issuer
	hosts   []string
	dirs    []string
	nodes   []*server // nil while a node is stopped
}

func startBlockCluster(t *testing.T, hosts ...string) *blockCluster {
	limit := debug.SetMemoryLimit(-1)
	c := &blockCluster{t: t, service: &authService{}, issuer: oauthtest.New(t), hosts: hosts, nodes: make([]*server, len(hosts))}
	c.service.Server = httptest.NewServer(c.service)
	for range hosts {
		c.dirs = append(c.dirs, t.TempDir())
	}
	t.Cleanup(func() {
		c.forEach(c.stop)
		c.service.Close()
		debug.SetMemoryLimit(limit)
	})
	if c.forEach(c.start); t.Failed() {
		t.FailNow()
	}
	for i := range hosts {
		c.awaitReady(i)
	}
	return c
}

func (c *blockCluster) forEach(do func(node int)) {
	var running sync.WaitGroup
	for i := range c.hosts {
		running.Go(func() { do(i) })
	}
	running.Wait()
}

func (c *blockCluster) start(i int) {
	var peers []string
	for k, host := range c.hosts {
		peers = append(peers, fmt.Sprintf("%d=%s:7400", k+1, host))
	}
	settings := "auth_backends.1=internal,auth_backends.2=cache,auth_cache.cached_backend=http,auth_cache.cache_ttl=600000," +
		"auth_http.http_method=post,auth_http.request_timeout=60000"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		settings += fmt.Sprintf(",auth_http.%s_path=%s/%[1]s", path, c.service.URL)
	}
	host := c.hosts[i]
	cfg, flags := standard(host, 0), pflag.NewFlagSet("", pflag.ContinueOnError)
	cfg.flags(flags)
	err := flags.Parse([]string{"--node", strconv.Itoa(i + 1), "--data", c.dirs[i], "--peers", strings.Join(peers, ","),
		"--mqtt", host + ":1883", "--stomp", host + ":61613", "--anonymous-from", "none", "--scheduler-placeholder=false",
		"--amqp-settings", settings, "--audit-file", "audit.log"})
	cfg.OAuth = c.issuer.Settings
	cfg.OAuth.ConsolePortalURL = "https://portal.example"
	tierOptions, errTier := cfg.tierOptions()
	if err = cmp.Or(err, errTier, cfg.check()); err == nil {
		cfg.TLS.loaded = &[]reloader{}
		c.nodes[i] = &server{config: cfg, release: "0.0.0", log: slog.New(slog.DiscardHandler), hashCost: auth.MinHashCost,
			fail: func(err error) { c.t.Error(err) }}
		err = c.nodes[i].start(c.t.Context(), liveWithoutSignals(cfg), tierOptions)
	}
	if err != nil {
		c.t.Error(err)
	}
}

func (c *blockCluster) stop(i int) {
	if n := c.nodes[i]; n != nil {
		c.nodes[i] = nil
		n.stop(false)
	}
}

func (c *blockCluster) awaitReady(i int) {
	eventually(c.t, "the node is ready", func() bool { return c.request(i, "GET", "/readyz", "").Code == http.StatusOK })
}

// request sends a request as guest.
func (c *blockCluster) request(node int, method, path, body string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.RemoteAddr, r.Host = "127.0.0.9:1234", "localhost"
	r.SetBasicAuth("guest", "guest")
	c.nodes[node].admin.ServeHTTP(w, r)
	return w
}

// call sends a request to the first node, and returns the body of its successful response.
func (c *blockCluster) call(method, path, body string) string {
	c.t.Helper()
	w := c.request(0, method, "/api/"+path, body)
	if w.Code >= 300 {
		c.t.Fatalf("%s %s: status %d, %s", method, path, w.Code, w.Body)
	}
	return w.Body.String()
}

func (c *blockCluster) createUser(name string) person {
	c.call("PUT", "users/"+name, `{"password":"local","tags":"administrator"}`)
	c.call("PUT", "permissions/%2F/"+name, `{"configure":".*","write":".*","read":".*"}`)
	return person{name, "local", "internal"}
}

// hasConnections reports whether a running node has a connection of a user.
func (c *blockCluster) hasConnections(name string) bool {
	return slices.ContainsFunc(c.nodes, func(n *server) bool {
		return n != nil && slices.ContainsFunc(n.admin.Roster().Clients(), func(one socket.Client) bool { return strings.EqualFold(one.User, name) })
	})
}

// connect opens a connection with each protocol, and returns their probes by description.
func (c *blockCluster) connect(node int, people ...person) map[string]probe {
	probes := map[string]probe{}
	for _, p := range people {
		for protocol, connect := range blockClients {
			what := fmt.Sprintf("%s of %s on node %d", protocol, p.name, node+1)
			request, err := connect(c.t, c.hosts[node], p)
			if err == nil && request != nil {
				probes[what], err = request, request()
			}
			if err != nil {
				c.t.Fatalf("%s: %v", what, err)
			}
		}
	}
	return probes
}

// expectRefused checks that no protocol accepts a new connection.
func (c *blockCluster) expectRefused(node int, people ...person) {
	var attempts sync.WaitGroup // some protocols delay a refusal
	for _, p := range people {
		for protocol, connect := range blockClients {
			attempts.Go(func() {
				if request, err := connect(c.t, c.hosts[node], p); err == nil && request != nil {
					c.t.Errorf("node %d accepts a new connection of %s with %s", node+1, p.name, protocol)
				} else if errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(fmt.Sprint(err), "unavailable") {
					c.t.Errorf("node %d waits for the backend to refuse %s with %s: %v", node+1, p.name, protocol, err)
				}
			})
		}
	}
	attempts.Wait()
}

// logIn starts a console session, and returns its cookie.
func (p person) logIn(host string) (string, error) {
	path, form := "/api/login", url.Values{"username": {p.name}, "password": {p.secret}}
	if p.backend == "oauth" {
		path, form = "/login", url.Values{"access_token": {p.secret}}
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.PostForm("http://"+host+":15672"+path, form)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	for _, cookie := range response.Cookies() {
		if cookie.Name == "trine-session" {
			return cookie.Name + "=" + cookie.Value, nil
		}
	}
	return "", errors.New(response.Status)
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// beginUpload starts a request that creates a user, and returns once the node waits for its body. The probe sends that.
func beginUpload(t *testing.T, host string, p person) probe {
	const body = `{"password":"x","tags":"administrator"}`
	d := must(dial(t, host+":15672"))(t)
	head := fmt.Sprintf("PUT /api/users/made-by-%s HTTP/1.1\r\nHost: localhost\r\n%sExpect: 100-continue\r\nContent-Length: %d\r\n\r\n",
		p.name, p.authorization(), len(body))
	if err := d.ask(head, "100 Continue\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	return func() error { return d.ask(body, "201 Created") }
}

func TestBlockCutsOffUserInEveryProtocol(t *testing.T) {
	c := startBlockCluster(t, "127.0.244.1", "127.0.244.2", "127.0.244.3")
	const here, other, down = 0, 1, 2
	token := c.issuer.Token("Tom", time.Hour, "tag:administrator", "read:*/*", "write:*/*/*", "configure:*/*")
	people := []person{c.createUser("lena"), {"Hugo", "service", "http"}, {"Tom", token, "oauth"}}
	bystander := c.createUser("Lena")
	c.call("PUT", "queues/%2F/wills", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	c.call("POST", "bindings/%2F/e/amq.topic/q/wills", `{"routing_key":"will"}`)
	createJobs(t, c, people)

	probes, kept := c.connect(other, people...), c.connect(other, bystander)
	var cookies []string
	for _, p := range people {
		probes["upload of "+p.name] = beginUpload(t, c.hosts[other], p)
		probes["AMQP of "+p.name+" on node 1"] = must(blockClients["AMQP 0-9-1"](t, c.hosts[here], p))(t)
		cookies = append(cookies, must(p.logIn(c.hosts[down]))(t))
	}
	c.stop(down)
	c.service.hangs.Store(true)
	eventually(t, "node 3 is unreachable", func() bool { return !c.nodes[here].seam.Cluster().Nodes()[down].Reachable() })

	for name, want := range map[string]string{"lena": "of-lena", "http:hugo": "of-Hugo east", "tom": "of-Tom migration"} {
		var result admin.BlockResult
		body := c.call("PUT", "trine/v1/blocked-users/"+name, "")
		err := json.Unmarshal([]byte(body), &result)
		var jobs []string
		for _, job := range result.Jobs {
			jobs = append(jobs, job.Name)
		}
		if err != nil || strings.Join(jobs, " ") != want || !strings.Contains(body, "stop node 3") ||
			result.Connections != nil && *result.Connections < 7 {
			t.Errorf("blocking %s: got %s, want at least 7 connections, the jobs %s, and advice about node 3", name, body, want)
		}
	}
	blocked := time.Now()
	eventually(t, "the connections are closed", func() bool {
		return !c.hasConnections("hugo") && !c.hasConnections("tom") && probes["AMQP of lena on node 1"]() != nil &&
			!slices.ContainsFunc(c.nodes[other].admin.Roster().Clients(), func(one socket.Client) bool { return one.User == "lena" })
	})
	if took := time.Since(blocked); took > 5*time.Second {
		t.Errorf("closing the connections took %v", took)
	}
	for what, request := range probes {
		if err := request(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: got %v, want a refusal", what, err)
		}
	}
	for what, request := range kept {
		if err := request(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	c.expectRefused(other, append(people, person{"HUGO", "service", "http"})...)
	expectOnlyWillOf(t, c, bystander)
	if log := c.call("GET", "trine/v1/audit?operation=user.block", ""); !strings.Contains(log, `"http:hugo"`) {
		t.Errorf("the block has no audit record: %s", log)
	}

	if jobs := c.call("PUT", "trine/v1/blocked-users/ldap:Tom", ""); strings.Contains(jobs, "of-Tom") {
		t.Errorf("blocking a user of another backend lists the shovel of a token: %s", jobs)
	}
	for _, source := range []string{"audit?operation=login&user=hugo", "events?kind=refused"} {
		var refusals struct {
			Items []struct{ User, Protocol, Asked, Reason, Text string }
		}
		body := c.request(other, "GET", "/api/trine/v1/"+source, "").Body.Bytes()
		if err := json.Unmarshal(body, &refusals); err != nil || !strings.Contains(string(body), "blocked in the backend http") {
			t.Errorf("%s does not show the block: %s", source, body)
		}
		for _, r := range refusals.Items {
			if strings.EqualFold(r.User, "hugo") && strings.Contains(r.Reason+r.Text, "invalid username") {
				t.Errorf("%s hides the block: %+v", source, r)
			}
		}
	}

	c.start(down)
	c.awaitReady(down)
	c.expectRefused(down, people...)

	c.service.hangs.Store(false)
	for _, name := range []string{"lena", "http:hugo", "tom"} {
		c.call("DELETE", "trine/v1/blocked-users/"+name, "")
	}
	for i, cookie := range cookies {
		if _, err := converseHTTP(t, c.hosts[down], "GET /api/whoami HTTP/1.1\r\nHost: localhost\r\nCookie: "+cookie+"\r\n\r\n"); err == nil {
			t.Errorf("the session of %s works again after the block was removed", people[i].name)
		}
	}
	probes = c.connect(other, people...)

	// Closing a user's connections covers the same protocols, and the sessions that the service has allowed.
	if list := c.call("GET", "trine/v1/clients?fresh=1&protocol=kafka&name=http:hugo", ""); !strings.Contains(list, `"user": "Hugo"`) {
		t.Errorf("a search with the backend's prefix finds %s", list)
	}
	c.call("DELETE", "connections/username/hugo", "")
	eventually(t, "the connections are closed", func() bool { return !c.hasConnections("hugo") })
	if probes["console session of Hugo on node 2"]() == nil || probes["console session of lena on node 2"]() != nil {
		t.Error("closing the connections of Hugo must end the session of Hugo, and no other")
	}
}

// createJobs lets each person start a shovel. It also adds an upstream with Hugo's password, and a link of Tom.
func createJobs(t *testing.T, c *blockCluster, people []person) {
	const shovel = `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}`
	for _, p := range people {
		put := fmt.Sprintf("PUT /api/parameters/shovel/%%2F/of-%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s",
			p.name, p.authorization(), len(shovel), shovel)
		must(converse(t, c.hosts[0]+":15672", put, "201 Created"))(t)
	}
	c.call("PUT", "parameters/federation-upstream/%2F/east", `{"value":{"uri":"amqp://hugo:service@127.0.244.9"}}`)
	link := links.Link{Name: "migration", Kind: links.Kafka, Config: []byte("{}"), Creator: "Tom", CreatorBackend: "oauth",
		Selection: links.Spec{Kind: links.Kafka, Topics: []string{"none"}}.Selection()}
	if err := c.nodes[0].host.Links.Store(t.Context(), link); err != nil {
		t.Fatal(err)
	}
}

// expectOnlyWillOf drops a new MQTT connection of a user, and checks that its will is the only one that was published.
func expectOnlyWillOf(t *testing.T, c *blockCluster, p person) {
	d := must(dial(t, c.hosts[0]+":1883"))(t)
	if err := errors.Join(d.ask(mqttConnectWithWill("dropped", p), "\x20\x02\x00\x00"), d.Close()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the sessions have ended", func() bool {
		return strings.Contains(c.request(0, "GET", "/api/trine/v1/mqtt/sessions", "").Body.String(), `"total_count": 1,`)
	})
	conn := must(amqp091.Dial("amqp://guest:guest@" + c.hosts[0]))(t)
	defer conn.Close()
	ch := must(conn.Channel())(t)
	var wills []string
	eventually(t, "the will arrives", func() bool {
		m, ok, _ := ch.Get("wills", true)
		if ok {
			wills = append(wills, string(m.Body))
		}
		return !ok && slices.Contains(wills, p.name)
	})
	if len(wills) != 1 {
		t.Errorf("got the wills of %v", wills)
	}
}

func TestStoppedNodeLeavesNoCallToHungBackend(t *testing.T) {
	before := goleak.IgnoreCurrent()
	c := startBlockCluster(t, "127.0.244.4")
	conn := must(amqp091.Dial("amqp://ann:service@" + c.hosts[0]))(t)
	ch := must(conn.Channel())(t)
	c.service.hangs.Store(true)
	go ch.QueueDeclare("undecided", true, false, false, false, nil)
	go amqp091.Dial("amqp://bob:service@" + c.hosts[0])
	eventually(t, "a login and a decision wait for the service", func() bool { return c.service.hanging.Load() == 2 })
	c.stop(0)
	_ = c.service.Listener.Close() // the node must close the connections
	goleak.VerifyNone(t, before)
}
