package rocketmq

import (
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
)

// skipAbandoned fails the current request if its client has abandoned it, and reports whether it did. That includes
// pulls, which can commit an offset. See socket.Abandoned.
func (c *Conn) skipAbandoned() bool {
	switch c.Cmd.Code {
	case wire.SendMessage, wire.SendMessageV2, wire.SendBatch, wire.SendReply, wire.SendReplyV2, wire.SendMessageBack,
		wire.EndTransaction, wire.AckMessage, wire.BatchAckMessage, wire.AckLite:
		return false
	}
	// rocketmq-client-go sends these two requests one-way when it shuts down, but does not set the flag.
	oneWay := c.Cmd.IsOneway() || c.Cmd.Code == wire.UpdateConsumerOffset || c.Cmd.Code == wire.UnlockQueues
	if !socket.Abandoned(c.W, oneWay) {
		return false
	}
	if remoting.IsChange(c.Cmd.Code) {
		c.Audit(c.guard.User())
	}
	c.Fail(wire.SystemError, socket.ErrAbandoned.Error())
	return true
}
