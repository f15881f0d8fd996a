//go:build full

package shovels

import (
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

func TestShovelsBetweenTwoBrokers(t *testing.T) {
	ca := certtest.NewAuthority(t, "test")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "remote"})
	remote := startCluster(t, []string{"127.0.63.1"}, "--amqps", "127.0.63.1:5671", "--tls-cert", cert, "--tls-key", key,
		"--tls-clients-ca", ca.File, "--login-from", "common_name")[0]
	local := startCluster(t, []string{"127.0.0.1"}, "--outbound-hosts", "127.0.63.0/24", "--outbound-tls-dir", filepath.Dir(ca.File))[0]

	for _, mode := range []string{"on-confirm", "on-publish", "no-ack"} {
		t.Run("messages move in order with "+mode, func(t *testing.T) {
			remote.fill(t, mode, nil, 3000, 100)
			local.shovel(t, guest, mode, object{"ack-mode": mode, "src-queue": mode, "dest-queue": mode,
				"src-uri": []string{"amqp://127.0.63.1:1", "amqps://" + guest + "@127.0.63.1?cacertfile=" + ca.File}})
			if n := local.drain(t, mode, 3000); n > 0 {
				t.Errorf("%d duplicates", n)
			}
			local.await(t, mode, "trine_state:running", "forwarded:3000", "src_uri:amqps://127.0.63.1 ", "src_queue:"+mode)
			check(t, local.api(guest, "DELETE", "shovels/vhost/%2F/"+mode, nil, nil))
			local.await(t, mode, "absent")
			remote.awaitReady(t, mode, 0, 0)
		})
	}
	t.Run("a client certificate logs in", func(t *testing.T) {
		cert, key := ca.Sign(3, pkix.Name{CommonName: "guest"})
		check(t, os.Rename(cert, filepath.Join(filepath.Dir(ca.File), "client.crt")))
		check(t, os.Rename(key, filepath.Join(filepath.Dir(ca.File), "client.key")))
		local.shovel(t, guest, "certificate", object{"src-queue": "certificate", "src-uri": "amqps://wrong:wrong@127.0.63.1" +
			"?auth_mechanism=external&certfile=client.crt&keyfile=client.key&cacertfile=" + ca.File})
		local.await(t, "certificate", "trine_state:running")
	})
	t.Run("an exchange is copied with its keys and properties", func(t *testing.T) {
		check(t, remote.api(guest, "PUT", "queues/%2F/copied", object{"durable": true}, nil))
		check(t, remote.api(guest, "POST", "bindings/%2F/e/amq.topic/q/copied", object{"routing_key": "a.b"}, nil))
		local.shovel(t, guest, "copy", object{"src-exchange": "amq.topic", "src-exchange-key": "a.#", "dest-uri": remote.uri()})
		local.await(t, "copy", "trine_state:running")
		check(t, local.channel(t).Publish("amq.topic", "a.b", false, false, sample))
		if got := publishing(remote.get(t, "copied")); !reflect.DeepEqual(got, sample) {
			got.Body = nil
			t.Errorf("the message changed: %+v", got)
		}
	})
	t.Run("an exchange's messages wait while the shovel is disconnected", func(t *testing.T) {
		const buffer = "shovel: /:buffered"
		define := func(key, destination string) {
			local.shovel(t, guest, "buffered", object{"src-exchange": "amq.direct", "src-exchange-key": key,
				"dest-uri": destination, "dest-queue": "buffered"})
		}
		expect := func(body string) {
			t.Helper()
			if got := string(remote.get(t, "buffered").Body); got != body {
				t.Errorf("got the message %q, want %q", got, body)
			}
		}
		ch := local.channel(t)
		publish := func(key, body string) {
			check(t, ch.Publish("amq.direct", key, false, false, amqp.Publishing{Body: []byte(body)}))
		}
		define("old", "amqp://127.0.63.1:1")
		local.await(t, "buffered", "trine_state:terminated", "connection refused")
		publish("old", "during the outage")
		local.awaitReady(t, buffer, 1, 1)
		define("new", remote.uri())
		local.await(t, "buffered", "trine_state:running", "forwarded:1")
		expect("during the outage")
		publish("old", "no longer selected")
		publish("new", "after the change")
		expect("after the change")

		check(t, local.api(guest, "DELETE", "shovels/vhost/%2F/buffered", nil, nil))
		eventually(t, func() error {
			_, err := local.ready(buffer)
			return contains(fmt.Sprint(err), "NOT_FOUND")
		})
	})
	t.Run("an unroutable message stays unless the shovel is configured to drop it", func(t *testing.T) {
		local.fill(t, "mistyped", nil, 20, 1)
		value := object{"src-queue": "mistyped", "dest-exchange": "amq.direct", "dest-exchange-key": "nowhere"}
		local.shovel(t, guest, "mistyped", value)
		local.await(t, "mistyped", "no queue received the message", "nowhere", "forwarded:0")
		check(t, local.api(guest, "DELETE", "shovels/vhost/%2F/mistyped", nil, nil))
		local.awaitReady(t, "mistyped", 20, 20)
		value["dest-unroutable"] = "drop"
		local.shovel(t, guest, "mistyped", value)
		local.await(t, "mistyped", "trine_state:running", "forwarded:20")
	})
	t.Run("each hop adds its headers", func(t *testing.T) {
		local.fill(t, "hop0", nil, 1, 1)
		local.shovel(t, guest, "first", object{"src-queue": "hop0", "dest-queue": "hop1", "dest-uri": remote.uri(),
			"add-forward-headers": true, "publish-properties": object{"app_id": "moved", "delivery_mode": 1}})
		local.shovel(t, guest, "second", object{"src-queue": "hop1", "dest-queue": "hop2", "src-uri": remote.uri(),
			"dest-add-forward-headers": true, "dest-add-timestamp-header": true})
		d := local.get(t, "hop2")
		hops := d.Headers["x-shovelled"].([]any)
		check(t, contains(fmt.Sprint(hops[0]), "shovel-name:second", "src-uri:amqp://127.0.63.1]", "dest-queue:hop2"))
		check(t, contains(fmt.Sprint(hops[1]), "shovel-name:first", "dest-uri:amqp://127.0.63.1 ", "shovel-type:dynamic"))
		if age := time.Now().Unix() - d.Headers["x-shovelled-timestamp"].(int64); age < 0 || age > 600 || d.AppId != "moved" || d.DeliveryMode != 1 {
			t.Errorf("unexpected delivery: %+v", d)
		}
	})
	t.Run("a finished shovel deletes itself", func(t *testing.T) {
		local.fill(t, "some", nil, 50, 1)
		moved := 0
		for _, step := range []struct {
			value object
			count int
		}{
			{object{"src-delete-after": 0}, 0}, {object{"delete-after": 20}, 20},
			{object{"src-delete-after": "queue-length", "ack-mode": "no-ack"}, 30}, {object{"src-delete-after": "queue-length"}, 0},
		} {
			step.value["src-queue"], step.value["dest-queue"] = "some", "moved"
			local.shovel(t, guest, "once", step.value)
			local.await(t, "once", "absent")
			moved += step.count
			local.awaitReady(t, "moved", moved, moved)
			local.awaitReady(t, "some", 50-moved, 50-moved)
		}
	})
	t.Run("rejected messages outlast the source's delivery limit", func(t *testing.T) {
		local.fill(t, "limited", object{"x-queue-type": "quorum", "x-delivery-limit": 1}, 30, 1)
		local.shovel(t, guest, "full", object{"src-queue": "limited", "dest-queue": "full", "dest-uri": remote.uri(),
			"dest-queue-args": object{"x-max-length": 10, "x-overflow": "reject-publish"}})
		local.await(t, "full", "trine_state:blocked", "forwarded:10", "pending:20")
		ch, seen := remote.channel(t), map[string]bool{}
		eventually(t, func() error {
			for d, ok, _ := ch.Get("full", true); ok; d, ok, _ = ch.Get("full", true) {
				seen[string(d.Body)] = true
			}
			return expect(len(seen) == 30, "all messages")
		})
		local.await(t, "full", "trine_state:running", "forwarded:30")
	})
	t.Run("refused messages outlast the source's delivery limit", func(t *testing.T) {
		local.fill(t, "refused", object{"x-queue-type": "quorum", "x-delivery-limit": 1}, 30, 1)
		local.shovel(t, guest, "refused", object{"src-queue": "refused", "dest-exchange": "late", "dest-uri": remote.uri()})
		local.await(t, "refused", "trine_state:terminated", "no exchange 'late'")
		eventually(t, func() error {
			return expect(strings.Count(remote.Output(), "no exchange 'late'") > 3, "several attempts")
		})
		// The alternate exchange makes the new exchange route from its first moment.
		check(t, remote.api(guest, "PUT", "queues/%2F/late", object{"durable": true}, nil))
		check(t, remote.api(guest, "POST", "bindings/%2F/e/amq.fanout/q/late", object{}, nil))
		check(t, remote.api(guest, "PUT", "exchanges/%2F/late", object{"type": "direct", "arguments": object{"alternate-exchange": "amq.fanout"}}, nil))
		remote.drain(t, "late", 30)
		local.await(t, "refused", "trine_state:running", "forwarded:30")
	})
	t.Run("deleted queues are declared again", func(t *testing.T) {
		local.shovel(t, guest, "redeclare", object{"src-queue": "from", "dest-queue": "to", "dest-uri": remote.uri()})
		local.await(t, "redeclare", "trine_state:running")
		check(t, remote.api(guest, "DELETE", "queues/%2F/to", nil, nil))
		local.fill(t, "from", nil, 5, 1)
		remote.drain(t, "to", 5)
		check(t, local.api(guest, "DELETE", "queues/%2F/from", nil, nil))
		local.awaitReady(t, "from", 0, 0)
	})
	t.Run("a local shovel has a consumer name", func(t *testing.T) {
		local.fill(t, "parked", nil, 5, 1)
		local.shovel(t, guest, "local", object{"src-protocol": "local", "src-queue": "parked", "src-consumer-name": "replayer",
			"dest-protocol": "local", "dest-uri": remote.uri(), "dest-queue": "replayed"})
		local.drain(t, "replayed", 5)
		local.await(t, "local", "src_protocol:local", "dest_uri:amqp:// ")
		eventually(t, func() error {
			var consumers []object
			check(t, local.api(guest, "GET", "consumers", nil, &consumers))
			return contains(fmt.Sprint(consumers), "consumer_tag:replayer")
		})
	})
	t.Run("an expired shovel is deleted and returns its pending messages", func(t *testing.T) {
		local.fill(t, "pending", nil, 5, 1)
		local.shovel(t, guest, "expiring", object{"src-queue": "pending", "src-delete-after-duration": 1, "dest-exchange": "missing"})
		local.await(t, "expiring", "absent")
		local.awaitReady(t, "pending", 5, 5)
	})
	t.Run("mistakes are explained and logged once", func(t *testing.T) {
		mistakes := [][2]string{
			{"amqp://app:hunter2@127.0.63.1:1", "connection refused"},
			{"amqp://app:hunter2@127.0.63.1", "login failed: ACCESS_REFUSED"},
			{"amqp://127.0.63.1/missing", "vhost missing not found"},
			{"amqp://127.0.63.1:15672?connection_timeout=500", "AMQP"},
			{"amqp://app:hunter2@127.0.0.1", "not allowed by --outbound-hosts"},
			{"amqps://127.0.63.1", "unknown authority"},
			{"amqps://127.0.63.1?server_name_indication=other&cacertfile=" + filepath.Base(ca.File), "other"},
			{"amqps://127.0.63.1?cacertfile=" + cert, "outside --outbound-tls-dir"},
			{"amqp://127.0.63.1", "no queue 'absent'"},
		}
		for i, m := range mistakes {
			local.shovel(t, guest, fmt.Sprint("wrong", i), object{"src-uri": m[0], "src-queue": "absent", "src-predeclared": true})
		}
		for i, m := range mistakes {
			local.await(t, fmt.Sprint("wrong", i), "trine_state:terminated", m[1])
		}
		eventually(t, func() error {
			return expect(strings.Count(remote.Output(), "login refused") >= 3, "several attempts")
		})
		eventually(t, func() error {
			return contains(local.trine("status"), `WARNING: shovel "wrong0" in virtual host "/" is failing`, "move no messages: 4")
		})
		check(t, contains(local.trine("events", "--kind", "transfer"), `shovel "wrong1"`))
		metrics, err := nodes.Shell("curl -su " + guest + " http://127.0.0.1:15672/metrics")
		check(t, err)
		check(t, contains(metrics, `trine_transfers{kind="shovel",state="failed"} 9`, `rabbitmq_shovel_dynamic{status="terminated"} 9`))
		for i := range mistakes {
			if n := strings.Count(local.Output(), fmt.Sprint("name=wrong", i)); n != 1 {
				t.Errorf("%s was logged %d times", mistakes[i][0], n)
			}
		}
		shown := local.Output() + metrics + local.trine("shovel", "list") + local.trine("shovel", "describe", "wrong1", "--json") + local.trine("events")
		if strings.Contains(shown, "hunter2") {
			t.Errorf("the password is shown: %s", shown)
		}
	})
	t.Run("access", func(t *testing.T) { testAccess(t, local) })
	t.Run("commands", func(t *testing.T) {
		remote.fill(t, "cli", nil, 3, 1)
		out, _ := nodes.Shell("echo " + remote.uri() + " | $0 shovel create cli --src-uri-file - --src-queue cli --dest-queue cli --set src-prefetch-count=2")
		check(t, contains(out, `Created shovel "cli".`))
		local.await(t, "cli", "forwarded:3")
		check(t, contains(local.trine("shovel", "list"), "running", "queue cli at amqp://127.0.63.1"))
		check(t, contains(local.trine("shovel", "describe", "cli"), "Forwarded:    3", "src-prefetch-count=2"))
		check(t, contains(local.trine("shovel", "create", "cli", "--src-queue", "a"), "already exists"))
		check(t, contains(local.trine("shovel", "create", "new", "--src-queue", "a", "--set", "src-protocol=amqp10"), "AMQP 1.0 is not supported"))
		check(t, contains(local.trine("shovel", "restart", "clj"), "not found"))
		check(t, contains(local.trine("shovel", "restart", "cli"), "Restarted"))
		local.await(t, "cli", "trine_state:running", "forwarded:0")
		check(t, contains(local.trine("shovel", "delete", "cli", "--yes"), "Deleted"))
		eventually(t, func() error { return expect(!strings.Contains(local.trine("status"), "WARNING"), "no warnings") })
	})
}

func testAccess(t *testing.T, b broker) {
	for user, tags := range map[string]string{"author": "policymaker", "viewer": "monitoring", "plain": "management"} {
		check(t, b.api(guest, "PUT", "users/"+user, object{"password": user, "tags": tags}, nil))
		check(t, b.api(guest, "PUT", "permissions/%2F/"+user, object{"configure": "^own", "write": ".*", "read": "^own"}, nil))
	}
	check(t, b.api(guest, "PUT", "vhosts/private", object{}, nil))
	const author = "author:author"
	b.fill(t, "secret", nil, 1, 1)
	b.shovel(t, author, "steal", object{"src-queue": "secret", "dest-queue": "own"})
	b.await(t, "steal", "trine_state:terminated", "refused for user 'author'")
	b.shovel(t, author, "local", object{"src-protocol": "local", "src-uri": "amqp://localhost", "src-queue": "secret", "dest-queue": "own"})
	b.await(t, "local", "trine_state:terminated", "refused for user 'author'")
	b.shovel(t, author, "allowed", object{"src-queue": "own", "dest-queue": "own2"})
	b.await(t, "allowed", "trine_state:running", "started_by:author")
	for name, uri := range map[string]string{"named": "amqp://guest:guest@127.0.63.1", "default": "amqp://127.0.63.1"} {
		b.shovel(t, author, name, object{"src-queue": "own", "dest-uri": uri, "dest-queue": "own3"})
		b.await(t, name, "trine_state:terminated", `may not log in over loopback as "guest"`)
	}
	b.shovel(t, guest, "login", object{"src-uri": "amqp://viewer:viewer@", "src-queue": "secret"})
	b.await(t, "login", "refused for user 'viewer'")
	b.shovel(t, guest, "password", object{"src-uri": "amqp://guest:hunter2@", "src-queue": "secret"})
	b.await(t, "password", "login failed")
	check(t, b.api(guest, "PUT", "parameters/shovel/private/hidden",
		object{"value": object{"src-uri": "amqp://", "dest-uri": "amqp://", "src-protocol": "amqp10"}}, nil))
	b.await(t, "hidden", "trine_state:stopped", "AMQP 1.0 is not supported")

	var listed []object
	check(t, b.api(author, "GET", "shovels", nil, &listed))
	if shown := fmt.Sprint(listed); !strings.Contains(shown, "name:steal") || strings.Contains(shown, "hidden") || strings.Contains(shown, "hunter2") {
		t.Errorf("a policymaker sees: %s", shown)
	}
	check(t, b.api(author, "GET", "federation-links/%2F", nil, nil))

	elsewhere := object{"value": object{"src-uri": "amqp:///private", "src-queue": "a", "dest-uri": "amqp://"}}
	check(t, contains(fmt.Sprint(b.api(author, "PUT", "parameters/shovel/%2F/x", elsewhere, nil)), "may not connect to vhost"))
	elsewhere = object{"value": object{"src-protocol": "local", "src-uri": "amqp://localhost/private", "src-queue": "a", "dest-uri": "amqp://"}}
	check(t, contains(fmt.Sprint(b.api(author, "PUT", "parameters/shovel/%2F/x", elsewhere, nil)), "may not connect to vhost"))
	for _, refused := range []string{
		"plain GET shovels", "plain GET shovels/%2F", "plain GET shovels/vhost/%2F/allowed",
		"plain DELETE shovels/vhost/%2F/allowed/restart", "viewer DELETE shovels/vhost/private/hidden/restart",
		"viewer DELETE shovels/vhost/%2F/allowed", "viewer POST parameters/shovel/%2F/allowed/start",
		"author POST parameters/shovel/private/hidden/start", "author GET shovels/private", "author GET federation-links/private",
		"author DELETE federation-links/vhost/private/id/node/restart",
	} {
		r := strings.Fields(refused)
		check(t, contains(fmt.Sprint(b.api(r[0]+":"+r[0], r[1], r[2], nil, nil)), "401"))
	}
	for _, read := range [][2]string{{author, "parameters"}, {author, "parameters/shovel/%2F/password"},
		{"viewer:viewer", "shovels/vhost/%2F/password"}, {author, "shovels/vhost/%2F/password"}, {guest, "parameters"}} {
		var shown any
		check(t, b.api(read[0], "GET", read[1], nil, &shown))
		if strings.Contains(fmt.Sprint(shown), "hunter2") != (read[0] == guest) {
			t.Errorf("%v: %v", read, shown)
		}
	}
	check(t, b.api(guest, "DELETE", "vhosts/private", nil, nil))
	check(t, b.api(guest, "DELETE", "users/author", nil, nil))
	b.await(t, "allowed", "trine_state:terminated", "was deleted or disabled")
	check(t, contains(b.trine("shovel", "start", "allowed"), "Started"))
	b.await(t, "allowed", "trine_state:running", "started_by:guest")
	b.awaitReady(t, "secret", 1, 1)
}

func TestStoredShovelNeedsConsent(t *testing.T) {
	file, backup := filepath.Join(t.TempDir(), "definitions.json"), filepath.Join(t.TempDir(), "backup")
	define := func(dest string) {
		check(t, os.WriteFile(file, fmt.Appendf(nil, `{"parameters": [{"component": "shovel", "vhost": "/", "name": "it's",
			"value": {"src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://", "dest-queue": %q}}]}`, dest), 0o600))
	}
	define("out")
	b := startCluster(t, []string{"127.0.0.1"}, "--definitions", file)[0]
	b.fill(t, "in", nil, 3, 1)
	b.await(t, "it's", "trine_state:stopped", `trine shovel start 'it'\''s' --vhost /`)
	eventually(t, func() error { return contains(b.trine("status"), "is stopped") })
	check(t, contains(b.trine("shovel", "describe", "it's"), "State:        stopped"))
	var exported any
	check(t, b.api(guest, "GET", "definitions", nil, &exported))
	check(t, b.api(guest, "POST", "definitions", exported, nil))
	b.await(t, "it's", "trine_state:stopped")
	b.awaitReady(t, "in", 3, 3)

	check(t, contains(b.trine("shovel", "start", "it's"), "Started"))
	b.awaitReady(t, "out", 3, 3)
	restart := func(want ...string) {
		t.Helper()
		b.stop(t, syscall.SIGTERM)
		b.start(t)
		eventually(t, func() error { return contains(b.Output(), "definitions") }) // imported or skipped
		b.await(t, "it's", want...)
	}
	restart("trine_state:running")
	b.trine("backup", "create", backup)
	define("other")
	restart("trine_state:stopped", "dest_queue:other")
	b.Args = append(b.Args, "--definitions-autostart")
	restart("trine_state:running")
	check(t, b.channel(t).Publish("", "in", false, false, amqp.Publishing{UserId: "guest"}))
	b.awaitReady(t, "other", 1, 1)

	restored := startCluster(t, []string{"127.0.1.1"})[0]
	t.Log(restored.trine("backup", "restore", backup))
	restored.await(t, "it's", "trine_state:stopped")
	check(t, restored.api(guest, "DELETE", "parameters/shovel/%2F/it's", nil, nil))
	check(t, restored.api(guest, "POST", "definitions", exported, nil))
	restored.await(t, "it's", "trine_state:running")
}

func TestNoMessageIsLostWhenNodesFail(t *testing.T) {
	const messages, size, rate = 30_000, 200, 50_000 // the rate limit leaves time for the faults
	cluster := startCluster(t, []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, "--outbound-rate-max", fmt.Sprint(rate))
	remote := startCluster(t, []string{"127.0.1.1"})[0]
	unlimited := object{"x-queue-type": "quorum", "x-delivery-limit": -1}
	cluster[0].fill(t, "outgoing", unlimited, messages, size)
	remote.fill(t, "incoming", unlimited, messages, size)
	began := time.Now()
	cluster[0].shovel(t, guest, "push", object{"src-queue": "outgoing", "dest-uri": remote.uri(), "dest-queue": "pushed", "dest-queue-args": quorum})
	cluster[0].shovel(t, guest, "pull", object{"src-uri": remote.uri(), "src-queue": "incoming", "dest-queue": "pulled", "dest-queue-args": quorum})

	// owner waits until a shovel moves messages on a node other than not, and returns that node and another one.
	owner := func(name string, ask, not broker) (on, other broker) {
		t.Helper()
		eventually(t, func() error {
			status := ask.await(t, name, "trine_state:flow")
			node := status["node"].(string)
			i := int(node[len(node)-1] - '1')
			on, other = cluster[i], cluster[(i+1)%3]
			return expect(on != not && status["forwarded"].(float64) > 50, "progress on another node")
		})
		return on, other
	}
	for _, name := range []string{"push", "pull"} {
		on, other := owner(name, cluster[0], broker{})
		on.stop(t, syscall.SIGKILL)
		owner(name, other, on)
		on.start(t)
	}
	remote.stop(t, syscall.SIGKILL)
	cluster[0].await(t, "push", "trine_state:terminated")
	remote.start(t)
	on, other := owner("push", cluster[0], broker{})
	on.stop(t, syscall.SIGTERM)
	owner("push", other, on)
	on.start(t)

	on, other = owner("push", cluster[0], broker{})
	id := json.Number(on.host[len(on.host)-1:])
	check(t, other.api(guest, "POST", "trine/v1/nodes/drain", object{"node": id, "fewer_copies": true}, nil))
	owner("push", other, on)
	eventually(t, func() error {
		var connections []object
		check(t, remote.api(guest, "GET", "connections", nil, &connections))
		return expect(strings.Count(fmt.Sprint(connections), "connection_name:Shovel") == 2, "one connection per shovel")
	})
	remote.awaitReady(t, "pushed", 1, int(time.Since(began).Seconds()+2)*rate/size)

	for _, b := range cluster { // finish without the rate limit
		b.stop(t, syscall.SIGTERM)
		b.Args = b.Args[:len(b.Args)-2]
		b.start(t)
	}
	t.Logf("duplicates: %d pushed, %d pulled", remote.drain(t, "pushed", messages), other.drain(t, "pulled", messages))
}
