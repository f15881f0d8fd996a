//go:build full

package copies

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

func (c *cell) rocketOffset() any {
	c.Helper()
	return c.request(rocketclient.QueryConsumerOffset, nil).Int("offset")
}

func rocketOffsets(c *cell) {
	c.createRocketTopic("")
	c.sendRocket("first", "second")
	inbox, stop := c.consumeRocket(nil)
	inbox.Await(c.T, "first", "second")
	stop()
	c.Await("group offset", c.rocketOffset, "2")
	c.sendRocket("unread")
	c.copy()
	c.Expect("group offset", c.rocketOffset(), "2")
	c.sendRocket("written after")
	inbox, _ = c.consumeRocket(nil)
	c.Await("messages", func() any { return slices.Sorted(slices.Values(inbox.Texts())) }, "unread, written after")
}

func forbiddenTopic(c *cell) {
	c.createRocketTopic("")
	c.request(wire.GroupForbidden, rocketclient.Fields{"group": c.name, "readable": "false"})
	c.copy()
	response := c.request(wire.GroupForbidden, rocketclient.Fields{"group": c.name})
	c.Expect("forbidden", strings.Contains(string(response.Body), `"readable":false`), "true")
}

// rocketRetries has a message that its consumer has sent back, and that waits for its first retry.
func rocketRetries(c *cell) {
	c.createRocketTopic("")
	var failed atomic.Bool
	_, stop := c.consumeRocket(func(context.Context, *primitive.MessageExt) consumer.ConsumeResult {
		failed.Store(true)
		return consumer.ConsumeRetryLater
	})
	due := c.startTimer(func() {
		c.sendRocket("failed")
		c.Await("failure", func() any { return failed.Load() }, "true")
		stop()
		c.Await("group offset", c.rocketOffset, "1")
	})
	c.copy()
	c.Expect("group offset", c.rocketOffset(), "1")
	inbox, _ := c.consumeRocket(nil)
	c.awaitDelayed(due, func() []string {
		return matrix.Describe(inbox.Messages(), func(m *primitive.MessageExt) string { return fmt.Sprintf("%s retry %d", m.Body, m.ReconsumeTimes) })
	}, "failed retry 1")
}

func rocketDelays(c *cell) {
	c.createRocketTopic("")
	due := c.startTimer(func() {
		messages := nodes.RocketMessages(c.name, "long level", "level", "long timer", "timer")
		messages[0].WithDelayTimeLevel(4)
		messages[1].WithDelayTimeLevel(1)
		messages[2].WithProperty(wire.PropDelayMs, fmt.Sprint(time.Hour.Milliseconds()))
		messages[3].WithProperty(wire.PropDelayMs, fmt.Sprint(delay.Milliseconds()))
		c.sendRocketMessages(messages...)
	})
	c.copy()
	c.awaitDelayed(due, func() []string { return c.pull(c.name) }, "level, timer")
}

// outcomes is a transaction listener that decides by the body of a message. Other messages stay undecided.
type outcomes map[string]primitive.LocalTransactionState

func (o outcomes) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if state, ok := o[string(m.Body)]; ok {
		return state
	}
	return primitive.UnknowState
}

func (o outcomes) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	return o.ExecuteLocalTransaction(&m.Message)
}

func (c *cell) sendInTransactions(listener outcomes, bodies ...string) rocketmq.TransactionProducer {
	c.Helper()
	c.awaitRoute()
	p := nodes.Must(rocketmq.NewTransactionProducer(listener, producer.WithNameServer(c.run.cluster().NameServers(0)),
		producer.WithGroupName(c.name), producer.WithInstanceName(newInstance()), producer.WithSendMsgTimeout(site.Timeout)))(c)
	check(c, p.Start())
	c.Cleanup(func() { _ = p.Shutdown() }) // the row may have stopped it
	for _, message := range nodes.RocketMessages(c.name, bodies...) {
		nodes.Must(p.SendMessageInTransaction(c.Timeout(), message))(c)
	}
	return p
}

// halfMessages leaves two transactions undecided. After the copy, another producer of the group answers the broker's checks.
func halfMessages(c *cell) {
	const commit, rollback = primitive.CommitMessageState, primitive.RollbackMessageState
	c.createRocketTopic("")
	known := outcomes{"rolled back": rollback, "committed": commit}
	first := c.sendInTransactions(known, "rolled back", "to roll back", "to commit", "committed")
	// As in RocketMQ, a message is repeated if a check overlaps with its commit.
	messages := func() any { return slices.Compact(slices.Sorted(slices.Values(c.pull(c.name)))) }
	c.Await("messages", messages, "committed")
	c.Await("open transactions", c.countHalfMessages, "2")
	check(c, first.Shutdown())
	c.copy()
	c.Await("open transactions", c.countHalfMessages, "2")
	known = maps.Clone(known)
	known["to roll back"], known["to commit"] = rollback, commit
	c.sendInTransactions(known, "rolled back") // connects the producer to the broker
	c.Await("transactions after the checks", c.countHalfMessages, "0")
	c.Await("messages", messages, "committed, to commit")
}

func (c *cell) countHalfMessages() any {
	var list struct{ Items []any }
	if err := c.run.cluster().API("GET", "guest:guest", "trine/v1/transactions?protocol=rocketmq&fresh=1", "", &list); err != nil {
		return err
	}
	return len(list.Items)
}

// popConsumption leaves an invisible message before an acknowledged one, and uses its receipt after the copy.
func popConsumption(c *cell) {
	c.createRocketTopic("")
	c.sendRocket("invisible", "acknowledged")
	receipts := c.awaitPop("messages", 2, false, "invisible, acknowledged")
	c.request(wire.AckMessage, receipts[1])
	c.sendRocket("unread")
	c.copy()
	c.awaitPop("messages", 10, false, "unread")
	receipts[0]["invisibleTime"] = "1"
	c.request(wire.ChangeInvisible, receipts[0])
	c.awaitPop("returned messages", 10, false, "invisible")
}

// orderedConsumption expects an unacknowledged message to block its queue until its receipt is used.
func orderedConsumption(c *cell) {
	c.createRocketTopic("")
	c.sendRocket("first", "second", "third")
	c.request(wire.AckMessage, c.awaitPop("messages", 1, true, "first")[0])
	receipts := c.awaitPop("messages", 1, true, "second")
	c.copy()
	c.awaitPop("messages while blocked", 10, true, "")
	c.request(wire.AckMessage, receipts[0])
	c.awaitPop("messages after the acknowledgment", 10, true, "third")
}

func liteTopics(c *cell) {
	c.createRocketTopic("LITE")
	subscribe := func() nodes.Lite {
		c.awaitRoute()
		lite := nodes.Lite{Host: c.run.cluster().Hosts[0], Topic: c.name, Group: c.name}
		site.Eventually(c.T, func() error { return lite.Subscribe("chat") })
		return lite
	}
	lite := subscribe()
	check(c, lite.Send("chat", "consumed"))
	nodes.Must(lite.Take(1))(c)
	check(c, lite.Send("other", "not subscribed"))
	check(c, lite.Send("chat", "unread"))
	c.copy()
	lite = subscribe()
	check(c, lite.Send("chat", "after"))
	c.Expect("messages", nodes.Must(lite.Take(2))(c), "unread, after")
}
