package send

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

const (
	// recipientWait is how long a reply waits for its recipient, which can send a request before its first heartbeat.
	recipientWait = 2 * core.Second
	// replyBacklogMax limits the unsent bytes of a recipient that does not read. Further replies to it are dropped.
	replyBacklogMax = 4 << 20
)

// sendReply handles SendReply and SendReplyV2. It pushes a reply message to the client that its properties name, which must be
// connected to this node. The message is not stored.
func (s *Session) sendReply(now core.Now) {
	c := s.conn
	h, ok := parseHeader(c)
	if !ok {
		return
	}
	client := string(wire.Prop(h.props, wire.PropReplyClient))
	recipient := s.service.Members.Conn(client)
	if recipient == nil && (c.Held == 0 || now.Mono < c.Held) {
		c.Hold(now, recipientWait)
		return
	}
	if recipient == nil {
		c.Fail(wire.SystemError, "push reply message fail, channel of <"+client+"> not found.")
		return
	}
	topic, group, props, body := string(h.topic), string(h.producerGroup), bytes.Clone(h.props), bytes.Clone(c.Cmd.Body)
	push := func(core.Now) {
		if recipient.W.Out().Len() > replyBacklogMax {
			return
		}
		recipient.Request(wire.PushReply, func(w *wire.Writer) {
			w.Str("producerGroup", group)
			w.Str("defaultTopic", topology.TemplateTopic)
			w.Int("defaultTopicQueueNums", h.defaultQueues)
			w.Int("queueId", h.queue)
			w.Int("reconsumeTimes", h.reconsumeTimes)
			w.Bool("unitMode", h.unitMode)
			w.Str("bornHost", c.W.Info().Remote.String())
			w.Str("storeHost", remoting.AddrOf(c.Local).String())
			w.Int("bornTimestamp", h.bornMs)
			w.Int("storeTimestamp", int64(now.Wall))
			w.Str("topic", topic)
			w.Int("flag", h.flag)
			w.Int("sysFlag", h.sysFlag)
			w.Bytes("properties", props)
		}, body, nil)
	}
	w := c.Answer(wire.Success, "")
	w.Str("msgId", "")
	w.Int("queueId", h.queue)
	w.Int("queueOffset", 0)
	w.Str("MSG_REGION", s.service.Node.Region)
	w.Str("TRACE_ON", "false")
	c.End()
	if recipient == c {
		push(now)
		return
	}
	s.service.Node.After(0, func(core.Now) { recipient.Locked(push) }) // never with two connections locked
}
