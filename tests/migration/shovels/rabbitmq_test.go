//go:build full

package shovels

import (
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// rabbitmq runs a command of the script that manages a RabbitMQ on 127.0.0.1.
func rabbitmq(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("rabbitmq %v: %v: %s", args, err, out)
	}
	return string(out)
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *testing.T, pid int) (used time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	check(t, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, _ := strconv.Atoi(field)
		used += time.Duration(ticks) * 10 * time.Millisecond
	}
	return used
}

func TestShovelsWithRabbitMQ(t *testing.T) {
	t.Setenv("PEERS_DIR", t.TempDir())
	rabbitmq(t, "start", "-v", "4.2", "-p", "shovel")
	t.Cleanup(func() { rabbitmq(t, "clean") })
	rabbit, trine := broker{host: "127.0.0.1"}, startCluster(t, []string{"127.0.1.1"})[0]

	t.Run("a round trip changes nothing", func(t *testing.T) {
		trine.shovel(t, guest, "push", object{"src-queue": "a", "dest-uri": rabbit.uri(), "dest-queue": "b"})
		trine.shovel(t, guest, "pull", object{"src-uri": rabbit.uri(), "src-queue": "b", "dest-queue": "c"})
		trine.await(t, "push", "trine_state:running")
		check(t, trine.channel(t).Publish("", "a", false, false, sample))
		if got := publishing(trine.get(t, "c")); !reflect.DeepEqual(got, sample) {
			got.Body = nil
			t.Errorf("the message changed: %+v", got)
		}
	})
	t.Run("headers and status match", func(t *testing.T) {
		var headers []string
		for _, b := range []broker{rabbit, trine} {
			b.fill(t, "d", nil, 1, 1)
			b.shovel(t, guest, "same", object{"src-queue": "d", "dest-queue": "e", "dest-add-forward-headers": true, "reconnect-delay": 1})
			hop := b.get(t, "e").Headers["x-shovelled"].([]any)[0]
			reflect.ValueOf(hop).SetMapIndex(reflect.ValueOf("shovelled-by"), reflect.ValueOf("cluster"))
			headers = append(headers, fmt.Sprint(hop))
			t.Log(b.await(t, "same", " state:running", "blocked_status:running", "src_protocol:amqp091", "dest_queue:e", "src_uri:amqp:// "))
		}
		if headers[0] != headers[1] {
			t.Errorf("RabbitMQ: %s, Trine: %s", headers[0], headers[1])
		}
	})
	t.Run("a wrong password is explained", func(t *testing.T) {
		trine.shovel(t, guest, "wrong", object{"src-uri": "amqp://guest:wrong@127.0.0.1?auth_mechanism=amqplain", "src-queue": "a"})
		trine.await(t, "wrong", "login failed: ACCESS_REFUSED")
	})
	t.Run("no message is lost when Trine is killed", func(t *testing.T) {
		const messages = 30_000
		rabbit.fill(t, "f", quorum, messages, 100)
		trine.fill(t, "h", quorum, messages, 100)
		trine.shovel(t, guest, "pull", object{"src-uri": rabbit.uri(), "src-queue": "f", "dest-queue": "g", "src-prefetch-count": 50})
		trine.shovel(t, guest, "push", object{"dest-uri": rabbit.uri(), "src-queue": "h", "dest-queue": "i", "src-prefetch-count": 50})
		rabbit.awaitReady(t, "i", 500, messages-1)
		trine.awaitReady(t, "g", 500, messages-1)
		trine.stop(t, syscall.SIGKILL)
		trine.start(t)
		t.Logf("duplicates: %d pulled, %d pushed", trine.drain(t, "g", messages), rabbit.drain(t, "i", messages))
	})
	t.Run("a full destination outlasts the send timeout", func(t *testing.T) {
		const messages = 300
		rabbit.fill(t, "j", fragile, messages, 256<<10)
		lift := trine.limit(t, "k")
		trine.shovel(t, guest, "blocked", object{"src-uri": rabbit.uri(), "src-queue": "j", "dest-queue": "k"})
		trine.await(t, "blocked", "trine_state:blocked")
		time.Sleep(45 * time.Second)
		lift()
		trine.expectExactly(t, "k", messages)
	})
	t.Run("cost", func(t *testing.T) {
		const messages = 100_000
		var nodes []struct {
			PID string `json:"os_pid"`
		}
		check(t, rabbit.api(guest, "GET", "nodes", nil, &nodes))
		rabbitPID, err := strconv.Atoi(nodes[0].PID)
		check(t, err)
		for _, c := range []struct {
			name         string
			on, from, to broker
		}{
			{"RabbitMQ-local", rabbit, rabbit, rabbit}, {"Trine-local", trine, trine, trine},
			{"RabbitMQ-pushes", rabbit, rabbit, trine}, {"Trine-pulls", trine, rabbit, trine},
		} {
			value := object{"src-queue": c.name, "dest-queue": c.name + "-out", "reconnect-delay": 1}
			if c.from != c.on {
				value["src-uri"] = c.from.uri()
			}
			if c.to != c.on {
				value["dest-uri"] = c.to.uri()
			}
			c.from.fill(t, c.name, nil, messages, 1000)
			began, rabbitCPU, trineCPU := time.Now(), cpuTime(t, rabbitPID), cpuTime(t, trine.PID())
			c.on.shovel(t, guest, c.name, value)
			c.to.awaitReady(t, c.name+"-out", messages, messages)
			t.Logf("%s: %.0f messages/s; CPU per message: RabbitMQ %v, Trine %v", c.name, messages/time.Since(began).Seconds(),
				(cpuTime(t, rabbitPID)-rabbitCPU)/messages, (cpuTime(t, trine.PID())-trineCPU)/messages)
		}
	})
}
