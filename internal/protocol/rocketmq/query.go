package rocketmq

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// viewMessage takes code 33: one message by its physical offset.
func (c *Conn) viewMessage(core.Now) {
	number, offset := wire.PhysicalParts(c.Cmd.Int("offset", -1))
	q := c.f.view.Queue(number)
	if q == nil || q.Stream.Load() == nil {
		c.FailAfterSync(wire.SystemError, "can not find message by the offset, "+c.Cmd.Str("offset"))
		return
	}
	a := c.Ask()
	c.f.fetch(q.Stream.Load(), core.Offset(offset), func(m *content, stamp core.Stamp, err error) {
		c.Locked(func(core.Now) {
			if err != nil {
				c.FailTo(a, wire.SystemError, "can not find message by the offset: "+err.Error())
				return
			}
			s := c.f.stored(m, q, core.Offset(offset), stamp, c.Local)
			c.ReplyTo(a, wire.AppendMessage(nil, &s))
		})
	})
}

// replyHoldMax is how long a reply waits for its client to announce itself: a
// producer may ask before its first heartbeat.
const replyHoldMax = 2 * core.Second

// repliesMax bounds what waits for a client that does not read: further replies to it are lost, as if it had gone.
const repliesMax = 4 << 20

// sendReply takes codes 324 and 325: an answer to a request of another client, who
// is named by a property and gets it at once.
func (c *Conn) sendReply(now core.Now) {
	h, ok := sendHeaderOf(&c.Cmd)
	if !ok {
		c.Fail(wire.SystemError, "request header is missing topic or queueId")
		return
	}
	client := string(wire.Prop(h.props, wire.PropReplyClient))
	f := c.f
	f.mu.RLock()
	to := newest(f.members.byID[client])
	f.mu.RUnlock()
	if to == nil && (c.Held == 0 || now.Mono < c.Held) {
		c.Hold(now, replyHoldMax)
		return
	}
	if to == nil {
		c.Fail(wire.SystemError, "push reply message fail, channel of <"+client+"> not found.")
		return
	}
	topic, body := string(h.topic), bytes.Clone(c.Cmd.Body)
	props, group := bytes.Clone(h.props), string(h.producerGroup)
	push := func(core.Now) {
		if to.W.Out().Len() > repliesMax {
			return
		}
		to.Request(wire.PushReply, func(w *wire.Writer) {
			w.Str("producerGroup", group)
			w.Str("defaultTopic", topology.TemplateTopic)
			w.Int("defaultTopicQueueNums", h.defaultQueues)
			w.Int("queueId", h.queue)
			w.Int("reconsumeTimes", h.reconsumed)
			w.Bool("unitMode", h.unit)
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
	w.Str("msgId", "") // nothing is stored
	w.Int("queueId", h.queue)
	w.Int("queueOffset", 0)
	w.Str("MSG_REGION", f.o.Region)
	w.Str("TRACE_ON", "false")
	c.End()
	if to == c {
		push(now)
		return
	}
	f.after(0, func(core.Now) { to.Locked(push) }) // not under this connection's lock
}
