//go:build full

package protocols

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

const updateOffset = rocketclient.UpdateConsumerOffset

// fields turns alternating names and values into the fields of a request.
func fields(pairs ...any) rocketclient.Fields {
	all := rocketclient.Fields{}
	for pair := range slices.Chunk(pairs, 2) {
		all[pair[0].(string)] = fmt.Sprint(pair[1])
	}
	return all
}

var unquotedID = regexp.MustCompile(`([{,])(\d+):`)

// tryRocket sends a request to the address that the NameServer has for a broker of the request's topic.
func tryRocket(t *testing.T, s *site.Site, broker string, code int, f rocketclient.Fields, body string) (rocketclient.Response, error) {
	response, err := rocketclient.Call(t.Context(), s.Hosts[0]+":9876", rocketclient.GetRoute, fields("topic", f["topic"]), "")
	var route struct {
		BrokerDatas []struct {
			BrokerName  string
			BrokerAddrs map[string]string
		}
		QueueDatas []struct {
			BrokerName string
			Perm       int
		}
	}
	if err == nil {
		err = json.Unmarshal(unquotedID.ReplaceAll(response.Body, []byte(`$1"$2":`)), &route)
	}
	for i, b := range route.BrokerDatas {
		if b.BrokerName == broker && (code != rocketclient.SendMessage || route.QueueDatas[i].Perm&wire.PermWrite != 0) {
			f["bname"] = broker
			return rocketclient.Call(t.Context(), b.BrokerAddrs["0"], code, f, body)
		}
	}
	return response, fmt.Errorf("no route to %s for %s: %s, %v", broker, f["topic"], response.Body, err)
}

func rocket(t *testing.T, s *site.Site, broker string, code int, f rocketclient.Fields, body string) (response rocketclient.Response) {
	t.Helper()
	site.Eventually(t, func() (err error) {
		response, err = tryRocket(t, s, broker, code, f, body)
		return err
	})
	return response
}

// sendRocket sends a message to the first queue of a broker. properties are alternating names and values.
func sendRocket(t *testing.T, s *site.Site, broker, topic, body string, properties ...string) {
	t.Helper()
	var encoded []byte
	for pair := range slices.Chunk(properties, 2) {
		encoded = wire.AppendProp(encoded, pair[0], pair[1])
	}
	rocket(t, s, broker, rocketclient.SendMessage,
		fields("producerGroup", topic, "topic", topic, "queueId", 0, "properties", string(encoded)), body)
}

func parseMessages(t *testing.T, body []byte) (messages []wire.Message, bodies []string) {
	t.Helper()
	for len(body) > 0 {
		m, size, err := wire.ParseMessage(body)
		check(t, err)
		messages, bodies, body = append(messages, m), append(bodies, string(m.Body)), body[size:]
	}
	return messages, bodies
}

func pullMessages(t *testing.T, s *site.Site, broker, topic string, n int) (messages []wire.Message, bodies []string) {
	t.Helper()
	var all []byte
	offset := int64(0)
	site.Eventually(t, func() error {
		const ownSubscription = 4
		response, err := tryRocket(t, s, broker, rocketclient.PullMessage, fields("consumerGroup", "reader", "topic", topic,
			"queueId", 0, "queueOffset", offset, "maxMsgNums", 32, "sysFlag", ownSubscription, "subscription", "*"), "")
		if offset = max(offset, response.Int("nextBeginOffset")); err == nil {
			all = append(all, response.Body...)
		}
		if messages, bodies = parseMessages(t, all); len(messages) < n {
			return fmt.Errorf("got %q from %s, want %d messages (%v)", bodies, topic, n, err)
		}
		return nil
	})
	return messages, bodies
}

func pull(t *testing.T, s *site.Site, broker, topic string, n int) []string {
	t.Helper()
	_, bodies := pullMessages(t, s, broker, topic, n)
	return bodies
}

// lastBroker creates a topic on the broker of the old primary's last node, which the new primary may not have.
func (o *takeover) lastBroker(t *testing.T) string {
	t.Helper()
	o.from.RocketTopic(t, o.name, 1, len(o.from.Hosts))
	return fmt.Sprint("broker-", len(o.from.Hosts))
}

func brokersAndOffsets(t *testing.T, o *takeover) func(*testing.T) {
	broker, queue := o.lastBroker(t), fields("consumerGroup", o.name, "topic", o.name, "queueId", 0, "commitOffset", 1)
	sendRocket(t, o.from, broker, o.name, "consumed")
	sendRocket(t, o.from, broker, o.name, "before")
	rocket(t, o.from, broker, updateOffset, queue, "")
	return func(t *testing.T) {
		equal(t, "offset", rocket(t, o.to, broker, rocketclient.QueryConsumerOffset, queue, "").Int("offset"), 1)
		sendRocket(t, o.to, broker, o.name, "after")
		equal(t, "messages", pull(t, o.to, broker, o.name, 3), []string{"consumed", "before", "after"})
		queue["commitOffset"] = "2"
		rocket(t, o.to, broker, updateOffset, queue, "")
		equal(t, "next offset", rocket(t, o.to, broker, rocketclient.QueryConsumerOffset, queue, "").Int("offset"), 2)
	}
}

// pop leaves the first of three messages unacknowledged, and uses its receipt in the other cluster.
func pop(t *testing.T, o *takeover) func(*testing.T) {
	broker := o.lastBroker(t)
	queue := func(more ...any) rocketclient.Fields {
		return fields(append(more, "consumerGroup", o.name, "topic", o.name, "queueId", 0)...)
	}
	take := func(t *testing.T, s *site.Site) (bodies []string, receipt string) {
		response := rocket(t, s, broker, wire.PopMessage, queue("invisibleTime", 600_000, "pollTime", 2000), "")
		_, bodies = parseMessages(t, response.Body)
		return bodies, fmt.Sprint("0 ", response.Int("popTime"), " 600000 0 0 ", broker, " 0")
	}
	sendRocket(t, o.from, broker, o.name, "unacknowledged")
	sendRocket(t, o.from, broker, o.name, "acknowledged")
	bodies, receipt := take(t, o.from)
	equal(t, "first messages", bodies, []string{"unacknowledged", "acknowledged"})
	rocket(t, o.from, broker, wire.AckMessage, queue("extraInfo", receipt, "offset", 1), "")
	sendRocket(t, o.from, broker, o.name, "new")
	return func(t *testing.T) {
		bodies, _ := take(t, o.to)
		equal(t, "next messages", bodies, []string{"new"})
		rocket(t, o.to, broker, wire.ChangeInvisible, queue("extraInfo", receipt, "offset", 0, "invisibleTime", 1), "")
		bodies, _ = take(t, o.to)
		equal(t, "returned messages", bodies, []string{"unacknowledged"})
		sendRocket(t, o.to, broker, o.name, "after")
		bodies, _ = take(t, o.to)
		equal(t, "messages after the takeover", bodies, []string{"after"})
	}
}

func delayedAndRetried(t *testing.T, o *takeover) func(*testing.T) {
	const fiveSeconds = "2"
	broker := o.lastBroker(t)
	sendRocket(t, o.from, broker, o.name, "failed")
	failed, _ := pullMessages(t, o.from, broker, o.name, 1)
	rocket(t, o.from, broker, wire.SendMessageBack, fields("topic", o.name, "group", o.name, "offset", failed[0].Physical,
		"delayLevel", fiveSeconds, "maxReconsumeTimes", 16), "")
	sendRocket(t, o.from, broker, o.name, "level", wire.PropDelay, fiveSeconds)
	sendRocket(t, o.from, broker, o.name, "timer", wire.PropDeliverMs, fmt.Sprint(time.Now().Add(6*time.Second).UnixMilli()))
	return func(t *testing.T) {
		site.Eventually(t, func() error { // a takeover can repeat a delivery
			if bodies := pull(t, o.to, broker, o.name, 3); !slices.Contains(bodies, "level") || !slices.Contains(bodies, "timer") {
				return fmt.Errorf("got %q, want both delayed messages", bodies)
			}
			return nil
		})
		equal(t, "retried message", pull(t, o.to, broker, "%RETRY%"+o.name, 1)[0], "failed")
	}
}

func halfMessage(t *testing.T, o *takeover) func(*testing.T) {
	broker := o.lastBroker(t)
	sendRocket(t, o.from, broker, o.name, "half", wire.PropTranMsg, "true", wire.PropProducerGroup, o.name)
	messages, _ := pullMessages(t, o.from, broker, "RMQ_SYS_TRANS_HALF_TOPIC", 1)
	half := messages[len(messages)-1]
	return func(t *testing.T) {
		rocket(t, o.to, broker, wire.EndTransaction, fields("topic", o.name, "producerGroup", o.name, "commitLogOffset", half.Physical,
			"tranStateTableOffset", half.QueueOffset, "commitOrRollback", wire.SysCommit), "")
		equal(t, "messages", pull(t, o.to, broker, o.name, 1), []string{"half"})
	}
}

func liteTopic(t *testing.T, o *takeover) func(*testing.T) {
	o.from.RocketTyped(t, o.name, "LITE", 1, 1)
	lite := nodes.Lite{Host: o.from.Hosts[0], Topic: o.name, Group: o.name}
	check(t, lite.Subscribe("chat"))
	check(t, lite.Send("chat", "consumed"))
	nodes.Must(lite.Take(1))(t)
	check(t, lite.Send("chat", "before"))
	return func(t *testing.T) {
		lite.Host = o.to.Hosts[0]
		check(t, lite.Subscribe("chat"))
		check(t, lite.Send("chat", "after"))
		equal(t, "messages", nodes.Must(lite.Take(2))(t), []string{"before", "after"})
	}
}
