//go:build full

package copies

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

var rocketInstances atomic.Int32

// newInstance returns a new instance name. RocketMQ clients with the same one share their routes and connections.
func newInstance() string { return fmt.Sprint("copies-", rocketInstances.Add(1)) }

// createRocketTopic creates the row's topic with one queue on broker-1. The message type can be empty.
func (c *cell) createRocketTopic(messageType string) {
	c.Helper()
	c.run.source.RocketTyped(c.T, c.name, messageType, 1, 1)
}

func (c *cell) sendRocket(bodies ...string) {
	c.Helper()
	c.sendRocketMessages(nodes.RocketMessages(c.name, bodies...)...)
}

func (c *cell) sendRocketMessages(messages ...*primitive.Message) {
	c.Helper()
	c.awaitRoute()
	p := c.run.cluster().RocketProducer(c.T, c.name, producer.WithInstanceName(newInstance()), producer.WithSendMsgTimeout(site.Timeout))
	defer p.Shutdown()
	for _, message := range messages {
		nodes.RocketSend(c.T, p, message)
	}
}

// consumeRocket starts a push consumer in the row's group. judge can be nil.
func (c *cell) consumeRocket(judge nodes.RocketJudge) (inbox *nodes.Inbox, stop func()) {
	c.Helper()
	c.awaitRoute()
	inbox = &nodes.Inbox{}
	client := c.run.cluster().RocketConsumer(c.T, c.name, c.name, consumer.MessageSelector{}, inbox, judge,
		consumer.WithInstance(newInstance()))
	return inbox, func() { nodes.RocketEnd(c.T, client, c.name) }
}

var masterAddress = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`)

// route returns the name and the master's address of the only broker of a topic.
func (c *cell) route(topic string) (broker, address string, err error) {
	response, err := rocketclient.Call(c.Context(), c.run.cluster().Hosts[0]+":9876", rocketclient.GetRoute, rocketclient.Fields{"topic": topic}, "")
	if err != nil {
		return "", "", err
	}
	var route struct{ QueueDatas []struct{ BrokerName string } }
	master := masterAddress.FindSubmatch(response.Body)
	// Broker IDs are object keys without quotes, which is not JSON.
	err = json.Unmarshal(regexp.MustCompile(`"brokerAddrs":\{[^}]*\}`).ReplaceAll(response.Body, []byte(`"brokerAddrs":{}`)), &route)
	if err != nil || master == nil || len(route.QueueDatas) == 0 {
		return "", "", fmt.Errorf("topic %s has no master: %s", topic, response.Body)
	}
	return route.QueueDatas[0].BrokerName, string(master[1]), nil
}

// awaitRoute waits until the row's topic has a master. Clients would keep an incomplete route for 30 seconds.
func (c *cell) awaitRoute() {
	c.Helper()
	c.request(rocketclient.GetMaxOffset, nil)
}

// request sends a request about the row's group and its topic's first queue, unless fields specify others. It is for
// the requests that rocketmq-client-go lacks, and repeats them until they succeed or find nothing.
func (c *cell) request(code int, fields rocketclient.Fields) (response rocketclient.Response) {
	c.Helper()
	site.Eventually(c.T, func() error {
		broker, address, err := c.route(c.name)
		if err != nil {
			return err
		}
		all := rocketclient.Fields{"topic": c.name, "consumerGroup": c.name, "queueId": "0", "bname": broker}
		maps.Copy(all, fields)
		response, err = rocketclient.Call(c.Context(), address, code, all, "")
		if slices.Contains([]int{rocketclient.PullNotFound, wire.PollingTimeout, wire.QueryNotFound}, response.Code) {
			return nil
		}
		return err
	})
	return response
}

func messageBodies(response rocketclient.Response) []string {
	return matrix.Describe(primitive.DecodeMessage(response.Body), func(m *primitive.MessageExt) string { return string(m.Body) })
}

// pull returns all messages in the first queue of a topic.
func (c *cell) pull(topic string) (all []string) {
	c.Helper()
	for offset := int64(0); ; {
		const hasSubscription = "4"
		response := c.request(rocketclient.PullMessage, rocketclient.Fields{"topic": topic, "queueOffset": fmt.Sprint(offset),
			"maxMsgNums": "32", "sysFlag": hasSubscription, "subscription": "*"})
		if response.Code != 0 {
			return all
		}
		all, offset = append(all, messageBodies(response)...), response.Int("nextBeginOffset")
	}
}

// awaitPop pops up to limit messages at a time until it has the expected ones, and returns their receipts. The messages
// stay invisible for an hour.
func (c *cell) awaitPop(result string, limit int, ordered bool, want string) (receipts []rocketclient.Fields) {
	c.Helper()
	const invisible = "3600000"
	var all []string
	c.Await(result, func() any {
		response := c.request(wire.PopMessage, rocketclient.Fields{"maxMsgNums": fmt.Sprint(limit), "invisibleTime": invisible,
			"pollTime": "2000", "order": fmt.Sprint(ordered)})
		messages := primitive.DecodeMessage(response.Body)
		for _, m := range messages {
			receipts = append(receipts, rocketclient.Fields{"offset": fmt.Sprint(m.QueueOffset),
				"extraInfo": fmt.Sprintf("%d %d %s %d 0 broker-1 0 %d", messages[0].QueueOffset, response.Int("popTime"), invisible,
					response.Int("reviveQid"), m.QueueOffset)})
		}
		all = append(all, messageBodies(response)...)
		return all
	}, want)
	return receipts
}
