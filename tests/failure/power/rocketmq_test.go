//go:build full

package power

import (
	"fmt"
	"strconv"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

func (n *node) tryRocket(code int, fields rocketclient.Fields) (rocketclient.Response, error) {
	return rocketclient.Call(n.t.Context(), n.Hosts[0]+":10911", code, fields, "message")
}

func (n *node) rocket(code int, fields rocketclient.Fields) rocketclient.Response {
	n.t.Helper()
	return nodes.Must(n.tryRocket(code, fields))(n.t)
}

// sendRocket creates a topic, and sends the messages to it with additional properties.
func (n *node) sendRocket(topic, properties string) (sent []rocketclient.Response) {
	n.rocket(wire.CreateTopic, rocketclient.TopicFields(topic, 1))
	for range messages {
		fields := rocketclient.SendFields("producers", topic, 0)
		fields["properties"] += properties
		sent = append(sent, n.rocket(rocketclient.SendMessage, fields))
	}
	return sent
}

// physicalOffset returns the offset by which later requests refer to a message. It is the end of the message's ID.
func (n *node) physicalOffset(sent rocketclient.Response) string {
	id := sent.Field("msgId")
	return fmt.Sprint(nodes.Must(strconv.ParseInt(id[len(id)-16:], 16, 64))(n.t))
}

// sendDelayed sends messages that are due after their source was flushed.
func (n *node) sendDelayed(properties string) {
	n.rocketTarget = "target"
	n.sendRocket("target", properties)
	n.awaitEmptySource()
}

func (n *node) commitTransactions() {
	n.rocketTarget = "target"
	n.commitHalves(n.sendRocket("target", "TRAN_MSG\x01true\x02PGROUP\x01producers\x02"))
}

func (n *node) commitHalves(halves []rocketclient.Response) {
	for _, half := range halves {
		n.rocket(wire.EndTransaction, rocketclient.Fields{"producerGroup": "producers", "commitLogOffset": n.physicalOffset(half),
			"commitOrRollback": fmt.Sprint(wire.SysCommit)})
	}
}

// sendBack returns messages as a consumer does. After the response, that consumer would commit its offset.
func (n *node) sendBack(delayLevel int, target string) {
	n.rocketTarget = target
	for _, sent := range n.sendRocket("source", "") {
		n.rocket(wire.SendMessageBack, rocketclient.Fields{"group": "workers", "offset": n.physicalOffset(sent), "delayLevel": fmt.Sprint(delayLevel)})
	}
}

// sendToRetryTopic does what a consumer does if it fails to return a message.
func (n *node) sendToRetryTopic() {
	n.rocketTarget = "%RETRY%workers"
	n.sendRocket(n.rocketTarget, "")
}

func (n *node) awaitRocketTarget() {
	n.t.Helper()
	nodes.Poller{Timeout: 30 * time.Second, Interval: 20 * time.Millisecond}.Eventually(n.t, func() error {
		response, err := n.tryRocket(rocketclient.GetMaxOffset, rocketclient.Fields{"topic": n.rocketTarget, "queueId": "0"})
		if end := response.Int("offset"); err == nil && end < messages {
			err = fmt.Errorf("the target has %d of %d messages", end, messages)
		}
		return err
	})
}
