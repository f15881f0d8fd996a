//go:build full

package tieredreads

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

func (c cluster) rocketMQ(t *testing.T) {
	const topic, tiered = "payments", "+remote.storage.enable=true,+local.retention.ms=0"
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeout)
	defer cancel()
	type fields = rocketclient.Fields
	try := func(code int, own fields, body string) (rocketclient.Response, error) {
		all := fields{"topic": topic, "queueId": "0", "consumerGroup": "poppers"}
		maps.Copy(all, own)
		return rocketclient.Call(ctx, c.Hosts[0]+":10911", code, all, body)
	}
	call := func(code int, own fields) rocketclient.Response {
		t.Helper()
		return nodes.Must(try(code, own, ""))(t)
	}
	setAttributes := func(name string, queues int, attributes string) {
		f := rocketclient.TopicFields(name, queues)
		f["attributes"] = attributes
		call(wire.CreateTopic, f)
	}
	send := func(queue int, bodies ...string) {
		for _, body := range bodies {
			f := rocketclient.SendFields("senders", topic, queue)
			f["properties"] += "KEYS\x01" + body + "\x02"
			nodes.Must(try(rocketclient.SendMessage, f, body))(t)
		}
	}
	bodiesOf := func(r rocketclient.Response) (bodies []string) {
		check(t, rocketclient.EachMessage(r.Body, func(body []byte, _ int64) { bodies = append(bodies, string(body)) }))
		return bodies
	}
	pop := func() []string {
		return bodiesOf(call(wire.PopMessage, fields{"queueId": "-1", "maxMsgNums": "32", "invisibleTime": "600000", "pollTime": "30000",
			"bornTime": "0", "initMode": "0"}))
	}
	setAttributes(topic, 2, tiered)
	setAttributes("sessions", 1, tiered+",+message.type=LITE")
	lite := nodes.Lite{Host: c.Hosts[0], Topic: "sessions", Group: "agents"}
	check(t, lite.Subscribe("a"))
	check(t, lite.Send("a", "one", "two"))
	history := numbered("history", 20)
	send(0, history[:10]...)
	between := nextMillisecond()
	send(0, history[10:]...)
	c.awaitRemote(t, "rocket/"+topic+"/broker-1/0", 20)
	c.awaitRemote(t, "rocket/sessions/broker-1/0", 2)

	c.bucket.Hang()
	var inbox nodes.Inbox
	c.RocketConsumer(t, "pushers", topic, consumer.MessageSelector{}, &inbox, nil)
	liteTaken := make(chan string, 1)
	go func() { liteTaken <- fmt.Sprint(lite.Take(2)) }()
	live := numbered("live", 5)
	for _, body := range live {
		send(1, body)
		equal(t, "pop during the outage", pop(), []string{body})
	}
	inbox.Await(t, live...)
	send(0, "local")
	for _, begin := range []string{"0", "1"} {
		equal(t, "query by key", bodiesOf(call(wire.QueryMessage, fields{"key": "local", "beginTimestamp": begin})), []string{"local"})
	}
	for code, want := range map[int]string{wire.ConsumeStats: `"brokerOffset":21`, wire.TopicStats: `"maxOffset":21`,
		rocketclient.GetBrokerRuntimeInfo: `"earliestMessageTimeStamp":"1`} {
		poller.Until(t, fmt.Sprintf("the response to request %d has %s", code, want), func() bool {
			return strings.Contains(string(call(code, nil).Body), want)
		})
	}
	c.expectOutage(t, "rocketmq", topic)

	c.heal(t)
	history = append(history, "local")
	inbox.Await(t, slices.Concat(history, live)...)
	var popped []string
	for len(popped) < len(history) {
		popped = append(popped, pop()...)
	}
	equal(t, "pop", popped, history)
	expect(t, "the lite topic", liteTaken, []string{"[one two] <nil>"})
	if got := call(wire.SearchOffset, fields{"timestamp": fmt.Sprint(between)}).Int("offset"); got != 10 {
		t.Errorf("offset by time: got %d, want 10", got)
	}

	c.awaitRemote(t, "rocket/"+topic+"/broker-1/0", 21)
	setAttributes(topic, 2, "+remote.storage.enable=false")
	c.expectHistory(t, "rocketmq", topic, history)
	setAttributes(topic, 2, "+remote.storage.enable=delete")
	poller.Until(t, "the history is deleted", func() bool { return call(rocketclient.GetMinOffset, nil).Int("offset") == 21 })
}
