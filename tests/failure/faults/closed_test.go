package faults

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// pair starts two nodes, the first with more flags, and waits until both serve.
func pair(t *testing.T, flags ...string) (hosts [2]string) {
	t.Helper()
	hosts = [2]string(nodes.Hosts(0, 2))
	var ps [2]*nodes.Process
	for i, host := range hosts {
		dir := t.TempDir()
		args := append([]string{"serve", "--data", filepath.Join(dir, "data"), "--node", fmt.Sprint(i + 1),
			"--peers", fmt.Sprintf("%d=%s:7400", 2-i, hosts[1-i])}, at(host)...)
		if i == 0 {
			args = append(args, flags...)
		}
		p, err := nodes.Start(filepath.Join(dir, "log"), args...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Stop)
		ps[i] = p
	}
	for _, p := range ps {
		if err := p.Await("msg=serving"); err != nil {
			t.Fatal(err)
		}
	}
	return hosts
}

// TestPoliciesAndDeadLettersDoNotNeedAMQPOnTheFirstNode: it has no listener for AMQP, and leads a queue.
func TestPoliciesAndDeadLettersDoNotNeedAMQPOnTheFirstNode(t *testing.T) {
	hosts := pair(t, "--amqp", "off")
	ch := channel(t, hosts[1])
	for _, name := range []string{"work", "dead"} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := nodes.Trine("stream", "move", "amqp/q/%2F/work", "--to", "1", "--http", hosts[1]+":15672"); err != nil {
		t.Fatal(err, out)
	}
	r, err := http.NewRequest(http.MethodPut, "http://"+hosts[1]+":15672/api/policies/%2F/expires", strings.NewReader(
		`{"pattern":"^work$","definition":{"message-ttl":1,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}}`))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	a, err := http.DefaultClient.Do(r)
	if err != nil || a.StatusCode/100 != 2 {
		t.Fatal(err, a)
	}
	a.Body.Close()
	await(t, "a dead letter", func() error {
		nodes.Publish(t, ch, "work", []string{"late"})
		if m, ok, err := ch.Get("dead", true); err != nil || !ok || string(m.Body) != "late" {
			return fmt.Errorf("%v, %v, %q", ok, err, m.Body)
		}
		return nil
	})
}

// TestDelayedMessagesDoNotNeedRocketMQOnTheirNode: it has no listener for RocketMQ, and leads the queue in which
// they wait.
func TestDelayedMessagesDoNotNeedRocketMQOnTheirNode(t *testing.T) {
	hosts := pair(t, "--broker", "off", "--nameserver", "off")
	broker := hosts[1] + ":10911"
	send := func(delay string) error {
		_, err := rocketclient.Call(t.Context(), broker, rocketclient.SendMessage, rocketclient.Fields{
			"producerGroup": "writers", "topic": "later",
			"defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0", "bornTimestamp": "1",
			"flag": "0", "properties": "TIMER_DELAY_MS\x01" + delay + "\x02", "reconsumeTimes": "0"}, "x")
		return err
	}
	await(t, "a delayed message to be taken", func() error { return send("1") })
	if out, err := nodes.Trine("stream", "move", "rocket/rmq_sys_wheel_timer/broker-2/0", "--to", "1", "--http",
		hosts[1]+":15672"); err != nil {
		t.Fatal(err, out)
	}
	await(t, "a second one", func() error { return send("1") })
	await(t, "both to be delivered", func() error {
		out, err := nodes.Trine("stream", "describe", "rocket/later/broker-2/0", "--http", hosts[1]+":15672")
		if err == nil && !strings.Contains(out, "\"committed\": 2\n") {
			err = errors.New(out)
		}
		return err
	})
}
