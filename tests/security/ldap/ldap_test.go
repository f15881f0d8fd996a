//go:build full

package ldap

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func concurrently(n int, do func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

type broker struct {
	host, config string
	process      *launch.Process
}

func writeConfig(t *testing.T, settings map[string]string) string {
	file, text := filepath.Join(t.TempDir(), "trine.toml"), []byte("[amqp.settings]\n")
	for name, value := range settings {
		text = fmt.Appendf(text, "%q = %q\n", name, value)
	}
	check(t, os.WriteFile(file, text, 0o600))
	return file
}

func startBroker(t *testing.T, settings map[string]string) *broker {
	b := &broker{host: newHost(), config: writeConfig(t, settings)}
	b.process = nodes.Serve(t, time.Minute, []string{b.host}, "--config", b.config, "--anonymous-from", "none",
		"--mqtt", b.host+":1883", "--stomp", b.host+":61613", "--audit-file", "audit.log")[0]
	return b
}

// trine runs a command as a user (NAME:PASSWORD).
func (b *broker) trine(user string, args ...string) (string, error) {
	return nodes.Trine(append(args, "--http", b.host+":15672", "--user", user)...)
}

func (b *broker) checkLogin(t *testing.T, caller, user, password string, args ...string) (string, error) {
	file := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(file, []byte(password+"\n"), 0o600))
	return b.trine(caller, append([]string{"acl", "check", user, "--login-password-file", file}, args...)...)
}

func login(name string) string { return name + ":" + password(name) }

// expect fails unless output has all the parts, and none of the secrets.
func expect(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("%q is missing in:\n%s", part, output)
		}
	}
	for _, secret := range []string{"directory-secret", servicePassword, localPassword} {
		if strings.Contains(output, secret) {
			t.Errorf("%q is revealed in:\n%s", secret, output)
		}
	}
}

// forEachProtocol logs in with all protocols at the same time.
func forEachProtocol(b *broker, user, password string, result func(protocol string, err error)) {
	names := slices.Collect(maps.Keys(protocols))
	concurrently(len(names), func(i int) { result(names[i], protocols[names[i]].login(b.host, user, password)) })
}

// consoleSession logs in to the console, and returns a function that requests a path with the session's cookie.
func (b *broker) consoleSession(t *testing.T, user string) func(path string) string {
	api := "http://" + b.host + ":15672/api/"
	response := nodes.Must(http.PostForm(api+"login", url.Values{"username": {user}, "password": {password(user)}}))(t)
	response.Body.Close()
	return func(path string) string {
		request := nodes.Must(http.NewRequest("GET", api+path, nil))(t)
		for _, cookie := range response.Cookies() {
			request.AddCookie(cookie)
		}
		answer := nodes.Must(http.DefaultClient.Do(request))(t)
		defer answer.Body.Close()
		return answer.Status + " " + string(nodes.Must(io.ReadAll(answer.Body))(t))
	}
}

func TestLoginsWithServiceAccountAndStartTLS(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	b := startBroker(t, withGroups(d.searchSettings()))
	createLocalObjects(t, b.host)
	var subtests sync.WaitGroup // they mostly wait, so they run at the same time
	for name, test := range map[string]func(*testing.T){
		"groups decide":                 func(t *testing.T) { testDecisions(t, b.host) },
		"every protocol":                func(t *testing.T) { testProtocols(t, b) },
		"routing keys and access rules": func(t *testing.T) { testTopics(t, b) },
		"local user with the same name": func(t *testing.T) { testSameName(t, b) },
		"commands explain logins":       func(t *testing.T) { testCommands(t, b, d) },
	} {
		subtests.Go(func() { t.Run(name, test) })
	}
	subtests.Wait()
	t.Run("audit records name the backend", func(t *testing.T) { testAuditRecords(t, b) })
	t.Run("5,000 reconnections cause at most 150 binds", func(t *testing.T) {
		before := d.binds()
		concurrently(2*fleetSize, func(i int) {
			for user, n := fmt.Sprint("fleet", i/2), 0; n < 50; n++ {
				// An overloaded machine may exceed the limit of a login, which is a retriable error.
				if err := amqpLogin(b.host, user, password(user)); err != nil && amqpLogin(b.host, user, password(user)) != nil {
					t.Errorf("%s: %v", user, err)
					return
				}
			}
		})
		binds := d.binds() - before
		if t.Logf("%d binds", binds); binds < fleetSize || binds > 150 {
			t.Errorf("%d binds, want 50 to 150", binds)
		}
	})
	t.Run("a hung directory delays only new directory logins", func(t *testing.T) { testHungDirectory(t, b, d) })
	expect(t, b.process.Output(), "login refused by a backend")
}

func testAuditRecords(t *testing.T, b *broker) {
	c := nodes.Must(amqpDial(b.host, "/", "BOB", password("bob")))(t)
	defer c.Close()
	check(t, perform(c, "declare:audited"))
	check(t, nodes.API(b.host, "DELETE", login("bob"), "queues/%2F/audited", nil, nil))
	for protocol, user := range map[string]string{"amqp": "ldap:BOB", "http": "ldap:bob", "kafka": "ldap:bob"} {
		eventually(t, func() error {
			if out, err := b.trine(administrator, "audit", "--by", "ldap:bob", "--protocol", protocol); !strings.Contains(out, user) {
				return fmt.Errorf("no %s record of %s (%v): %s", protocol, user, err, out)
			}
			return nil
		})
	}
}

func testProtocols(t *testing.T, b *broker) {
	forEachProtocol(b, "alice", password("alice"), func(protocol string, err error) {
		if err != nil {
			t.Errorf("%s: %v", protocol, err)
		}
	})
	forEachProtocol(b, "alice", "wrong", func(protocol string, err error) {
		expect(t, protocol+fmt.Sprint(err), protocols[protocol].refused)
	})
}

func testTopics(t *testing.T, b *broker) {
	c := nodes.Must(amqpDial(b.host, "/", "alice", password("alice")))(t)
	defer c.Close()
	for key, allowed := range map[string]bool{"alice.x": true, "bob.x": false} {
		ch := nodes.Must(c.Channel())(t)
		check(t, ch.Confirm(false))
		if got := nodes.Must(ch.PublishWithDeferredConfirm("amq.topic", key, false, false, amqp.Publishing{}))(t).Wait(); got != allowed {
			t.Errorf("publishing with routing key %s: confirmed is %t", key, got)
		}
	}
	bob := nodes.Must(kafkaClient(b.host, "bob", password("bob")))(t)
	defer bob.Close()
	created := nodes.Must(kadm.NewClient(bob).CreateTopics(t.Context(), 1, 1, nil, "dev-orders", "dev-frozen", "prod-orders"))(t)
	check(t, created.Error())
	alice := nodes.Must(kafkaClient(b.host, "alice", password("alice")))(t)
	defer alice.Close()
	for topic, want := range map[string]error{"dev-orders": nil, "dev-frozen": kerr.TopicAuthorizationFailed, "prod-orders": kerr.TopicAuthorizationFailed} {
		if err := alice.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("producing to %s: %v, want %v", topic, err, want)
		}
	}
}

func testSameName(t *testing.T, b *broker) {
	all := map[string]string{"configure": ".*", "write": ".*", "read": ".*"}
	check(t, nodes.API(b.host, "PUT", administrator, "users/alice", map[string]string{"password": localPassword, "tags": "administrator"}, nil))
	check(t, nodes.API(b.host, "PUT", administrator, "permissions/%2F/alice", all, nil))
	check(t, nodes.API(b.host, "PUT", administrator, "user-limits/alice/max-connections", map[string]int{"value": 1}, nil))
	local := nodes.Must(amqp.DialConfig("amqp://alice:"+localPassword+"@"+b.host, amqp.Config{Properties: amqp.Table{"connection_name": "of-local"}}))(t)
	defer local.Close()
	c := nodes.Must(amqp.DialConfig("amqp://"+login("alice")+"@"+b.host, amqp.Config{Properties: amqp.Table{"connection_name": "of-directory"}}))(t)
	defer c.Close()

	get := b.consoleSession(t, "alice")
	expect(t, get("whoami"), `"tags":["management"]`, `"is_internal_user":false`)
	expect(t, get("users"), "401")
	for _, path := range []string{"connections", "trine/v1/clients"} {
		eventually(t, func() error {
			if list := get(path); !strings.Contains(list, "of-directory") || strings.Contains(list, "of-local") {
				return fmt.Errorf("%s must list only the directory user's connection: %s", path, list)
			}
			return nil
		})
	}
	check(t, nodes.API(b.host, "DELETE", administrator, "users/alice", nil, nil))
	<-local.NotifyClose(make(chan *amqp.Error, 1))
	check(t, perform(c, "declare:dev"))
}

func testCommands(t *testing.T, b *broker, d *directory) {
	out, _ := b.checkLogin(t, login("bob"), "alice", password("alice"), "--queue", "dev", "--queue", "prod")
	expect(t, out, `Allowed: log in as "alice"`, userDN("alice"), "Groups: developers\n", `Allowed: read queue "dev"`, `Denied: read queue "prod"`)
	out, _ = b.checkLogin(t, login("bob"), "dave", password("carol"))
	expect(t, out, `Denied: log in as "dave"`, "ldap: refused", "Invalid Credentials", "internal: refused: user not found")
	out, _ = b.checkLogin(t, login("dave"), "alice", password("alice"))
	expect(t, out, "administrator")
	for command, want := range map[string]string{"allow": "auth_ldap.groups.NAME.rules", "deny": "auth_ldap.groups.NAME.rules", "check": "--login"} {
		out, err := b.trine(administrator, "acl", command, "ldap:alice", "--topic", "dev-orders", "--operation", "write")
		if expect(t, out, want); err == nil {
			t.Errorf("acl %s accepts a directory user", command)
		}
	}
	expect(t, nodes.Must(nodes.Trine("config", "show", "--config", b.config))(t), serviceDN)

	doctor := func(name, value string) string {
		settings := withGroups(d.searchSettings())
		settings[name] = value
		out, _ := nodes.Trine("doctor", "--config", writeConfig(t, settings), "--data", t.TempDir(), "--http", "off")
		return out
	}
	expect(t, doctor("auth_ldap.groups.admins.dn", groupDN("typo")), "has no entry for auth_ldap.groups.admins.dn")
	expect(t, doctor("auth_ldap.dn_lookup_bind.password", localPassword), "failed to bind as the service account")
}

func testHungDirectory(t *testing.T, b *broker, d *directory) {
	c := nodes.Must(amqpDial(b.host, "/", "bob", password("bob")))(t)
	defer c.Close()
	get := b.consoleSession(t, "bob")
	d.Signal(syscall.SIGSTOP)
	var waiting sync.WaitGroup
	for i := range 4 { // more logins than the node sends to the directory at a time
		waiting.Go(func() {
			forEachProtocol(b, fmt.Sprint("new", i), "password", func(string, error) {})
		})
		for j := range 5 {
			waiting.Go(func() { _ = amqpLogin(b.host, fmt.Sprint("new", i, j), "password") })
		}
	}
	check(t, amqpLogin(b.host, "ops", localPassword))
	check(t, httpLogin(b.host, "guest", "guest"))
	check(t, perform(c, "declare:while-hung"))
	check(t, amqpLogin(b.host, "alice", password("alice"))) // from the cache
	expect(t, get("whoami"), "200 OK")
	d.Signal(syscall.SIGCONT)
	waiting.Wait()
}

func TestUnresponsiveDirectoryCausesRetriableErrors(t *testing.T) {
	t.Parallel()
	silent := nodes.Must(net.Listen("tcp", newHost()+":"+plainPort))(t)
	defer silent.Close()
	b := startBroker(t, map[string]string{"auth_backends.1": "ldap", "auth_backends.2": "internal", "auth_ldap.groups.all.dn": "*",
		"auth_ldap.servers.1": silent.Addr().(*net.TCPAddr).IP.String(), "auth_ldap.port": plainPort, "auth_ldap.timeout": "100"})
	forEachProtocol(b, "alice", password("alice"), func(protocol string, err error) {
		expect(t, protocol+fmt.Sprint(err), protocols[protocol].unavailable)
	})
	out, _ := b.checkLogin(t, administrator, "alice", password("alice"))
	expect(t, out, "ldap: unavailable", "no response within 100ms")
	status := nodes.Must(b.trine(administrator, "status", "--wait", "30s"))(t)
	expect(t, status, "DEGRADED", "node 1: authentication backend ldap unavailable for")
	response := nodes.Must(http.Get("http://" + administrator + "@" + b.host + ":15672/metrics"))(t)
	defer response.Body.Close()
	expect(t, string(nodes.Must(io.ReadAll(response.Body))(t)), `trine_auth_backend_available{backend="ldap"} 0`)
}

func TestRemovedUserIsRefusedAfterCacheExpires(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	b := startBroker(t, withGroups(map[string]string{"auth_backends.1": "internal", "auth_backends.2": "cache",
		"auth_cache.cached_backend": "ldap", "auth_cache.cache_ttl": "300",
		"auth_ldap.servers.1": d.host, "auth_ldap.port": tlsPort, "auth_ldap.timeout": "60000",
		"auth_ldap.use_ssl": "true", "auth_ldap.ssl_options.cacertfile": d.caFile,
		"auth_ldap.user_dn_pattern": "uid=${username}," + people, "auth_ldap.group_lookup_base": groups,
		"auth_ldap.other_bind.user_dn": serviceDN, "auth_ldap.other_bind.password": servicePassword}))
	check(t, amqpLogin(b.host, punctuated, password(punctuated)))
	check(t, amqpLogin(b.host, "leaver", password("leaver")))
	get := b.consoleSession(t, "leaver")
	expect(t, get("users"), "200 OK")

	check(t, d.asService(func(c *goldap.Conn) error { return c.Del(goldap.NewDelRequest(userDN("leaver"), nil)) }))
	time.Sleep(300 * time.Millisecond) // the cache's lifetime is the limit under test
	expect(t, fmt.Sprint(httpLogin(b.host, "leaver", password("leaver"))), "401")
	eventually(t, func() error {
		if answer := get("users"); !strings.HasPrefix(answer, "401") {
			return fmt.Errorf("the session continues: %s", answer)
		}
		return nil
	})
}
