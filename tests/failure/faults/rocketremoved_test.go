//go:build full

package faults

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// TestRocketMQBrokerOutlivesItsNode removes node 3 of 4, and then uses every feature of broker-3.
func TestRocketMQBrokerOutlivesItsNode(t *testing.T) {
	for _, row := range []struct {
		mode   string
		failed bool // the node is killed, and removed by force
	}{{"single", false}, {"single", true}, {"async", false}, {"sync", true}, {"strict", false}, {"dledger", true}} {
		t.Run(fmt.Sprintf("%s,failed=%v", row.mode, row.failed), func(t *testing.T) {
			c := dev(t, 4)
			trine := func(args ...string) {
				t.Helper()
				if out, err := nodes.Trine(append(args, "--http", c.Hosts[0]+":15672")...); err != nil {
					t.Fatalf("trine %v: %v: %s", args, err, out)
				}
			}
			c.SetBroker(t, 3, "trineMode="+row.mode, "messageDelayLevel=1s")
			c.RocketTopic(t, "orders", 1, 3)
			b := &thirdBroker{t: t, nameServer: c.Hosts[0] + ":9876"}
			b.useEveryFeature("orders", "before")

			queue := rocketclient.Fields{"consumerGroup": "idle", "topic": "orders", "queueId": "0", "commitOffset": "3"}
			b.call(wire.UpdateConsumerOffset, queue, "")

			remove := []string{"node", "remove", "3"}
			if row.failed {
				c.Do(t, "kill", 3)
				c.Until(t, 1, func(s *nodes.Status) error {
					if s.Nodes[2].Alive {
						return errors.New("node 3 has not been declared failed")
					}
					return nil
				})
				remove = append(remove, "--force")
			}
			trine(remove...)

			lost, wantOffset := row.mode == "single" && row.failed, int64(3)
			if lost { // the queue restarts empty
				wantOffset = 0
			}
			if got := b.call(wire.QueryConsumerOffset, queue, "").Int("offset"); got != wantOffset {
				t.Errorf("the group's offset is %d, want %d", got, wantOffset)
			}
			trine("topic", "create", "invoices", "--protocol", "rocketmq", "--queues", "1")
			trine("topic", "alter", "orders", "--protocol", "rocketmq", "--queues", "2")
			b.send("orders", 1, "", "new queue")
			b.await("orders", 1, "new queue")
			b.useEveryFeature("orders", "after")
			b.useEveryFeature("invoices", "new")
			if got := b.call(wire.QueryConsumerOffset, queue, "").Int("offset"); got != wantOffset {
				t.Errorf("after new messages, the group's offset is %d, want %d", got, wantOffset)
			}
			if !lost {
				want := []string{"before", "before delayed", "before committed", "after", "after delayed", "after committed"}
				if got := b.read("orders", 0); !slices.Equal(got, want) {
					t.Errorf("the queue has %q, want %q", got, want)
				}
			}
		})
	}
}

// thirdBroker is a client of broker-3 that follows the NameServer's routes.
type thirdBroker struct {
	t          *testing.T
	nameServer string
}

var rocketPoller = nodes.Poller{Timeout: 30 * time.Second, Interval: 100 * time.Millisecond}

// call repeats a request until the route of the topic orders is writable, and its broker returns one of the codes.
func (b *thirdBroker) call(code int, fields rocketclient.Fields, body string, codes ...int) (response rocketclient.Response) {
	b.t.Helper()
	rocketPoller.Await(b.t, fmt.Sprint("request ", code, fields), func() error {
		route, err := rocketclient.Call(b.t.Context(), b.nameServer, rocketclient.GetRoute, rocketclient.Fields{"topic": "orders"}, "")
		if err != nil || !strings.Contains(string(route.Body), `"perm":6`) {
			return fmt.Errorf("the route is not writable: %s (error %v)", route.Body, err)
		}
		brokers, err := rocketclient.LookUpBrokers(b.t.Context(), b.nameServer, "orders")
		if err != nil {
			return err
		}
		response, err = rocketclient.Call(b.t.Context(), brokers["broker-3"][0], code, fields, body)
		if slices.Contains(codes, response.Code) {
			return nil
		}
		return err
	})
	return response
}

func (b *thirdBroker) send(topic string, queue int, properties, body string) rocketclient.Response {
	b.t.Helper()
	return b.call(wire.SendMessageV2, rocketclient.Fields{"a": "producers", "b": topic, "e": fmt.Sprint(queue), "i": properties}, body,
		wire.SlaveNotAvailable)
}

func (b *thirdBroker) read(topic string, queue int) (bodies []string) {
	b.t.Helper()
	response := b.call(wire.PullMessage, rocketclient.PullFields("reader", topic, queue, 0, 0), "", wire.PullNotFound)
	nodes.Check(b.t, rocketclient.EachMessage(response.Body, func(body []byte, _ int64) { bodies = append(bodies, string(body)) }))
	return bodies
}

// await waits until a queue has a message.
func (b *thirdBroker) await(topic string, queue int, body string) {
	b.t.Helper()
	rocketPoller.Until(b.t, fmt.Sprintf("%q is in %s", body, topic), func() bool { return slices.Contains(b.read(topic, queue), body) })
}

// useEveryFeature checks a plain message, its retry and its dead letter, a delayed message and a transaction.
func (b *thirdBroker) useEveryFeature(topic, name string) {
	b.t.Helper()
	physical := func(sent rocketclient.Response) string {
		_, offset, err := wire.ParseMessageID([]byte(sent.Field("msgId")))
		nodes.Check(b.t, err)
		return fmt.Sprint(offset)
	}
	sent := b.send(topic, 0, "", name)
	for level, target := range map[string]string{"1": "%RETRY%" + name, "-1": "%DLQ%" + name} {
		b.call(wire.SendMessageBack, rocketclient.Fields{"offset": physical(sent), "group": name, "delayLevel": level,
			"originTopic": topic, "maxReconsumeTimes": "16"}, "")
		b.await(target, 0, name)
	}
	b.send(topic, 0, "DELAY\x011\x02", name+" delayed")
	b.await(topic, 0, name+" delayed")
	half := b.send(topic, 0, "TRAN_MSG\x01true\x02PGROUP\x01producers\x02UNIQ_KEY\x01"+name+"\x02", name+" committed")
	b.call(wire.EndTransaction, rocketclient.Fields{"producerGroup": "producers", "tranStateTableOffset": half.Field("queueOffset"),
		"commitLogOffset": physical(half), "commitOrRollback": fmt.Sprint(wire.SysCommit)}, "")
	b.await(topic, 0, name+" committed")
}

// TestConsumeCommandSkipsNothingAfterForcedRemoval reads before the cluster has corrected the stored offsets.
func TestConsumeCommandSkipsNothingAfterForcedRemoval(t *testing.T) {
	c := dev(t, 4)
	trine := func(input string, args ...string) string {
		t.Helper()
		command := exec.Command(nodes.Must(nodes.Program())(t), append(args, "--http", c.Address(1, "http"))...)
		var stderr strings.Builder
		command.Stdin, command.Stderr = strings.NewReader(input), &stderr
		out, err := command.Output()
		if err != nil {
			t.Fatalf("trine %v: %v: %s", args, err, &stderr)
		}
		return string(out)
	}
	c.RocketTopic(t, "orders", 1, 3)
	trine("", "topic", "create", "clicks", "--replicas", "1")
	trine("", "stream", "move", "kafka/clicks/0", "--to", "3")
	c.Until(t, 1, func(status *nodes.Status) error {
		for _, s := range status.Streams {
			if s.Name == "kafka/clicks/0" && (s.Leader != 3 || len(s.Members) != 1) {
				return errors.New("the partition has not moved to node 3")
			}
		}
		return nil
	})
	topics := []string{"clicks", "orders"}
	for _, topic := range topics {
		trine("old\nold\n", "produce", topic)
		trine("", "consume", topic, "--group", "billing", "--ack")
	}
	c.Do(t, "kill", 3)
	c.Until(t, 1, func(s *nodes.Status) error {
		if s.Nodes[2].Alive {
			return errors.New("node 3 has not been declared failed")
		}
		return nil
	})
	trine("", "node", "remove", "3", "--force")
	const messages = "first\nsecond\nthird\n"
	for _, topic := range topics {
		trine(messages, "produce", topic)
		if got := trine("", "consume", topic, "--group", "billing", "--ack"); got != messages {
			t.Errorf("the group read %q from %s, want %q", got, topic, messages)
		}
	}
	rocketPoller.Until(t, "the status reports the loss", func() bool {
		status, _ := nodes.Trine("status", "--http", c.Address(1, "http"))
		return strings.Contains(status, "lost acknowledged messages")
	})
}
