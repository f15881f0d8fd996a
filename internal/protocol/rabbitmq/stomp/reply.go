package stomp

import (
	"errors"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stomp/wire"
)

// errorFrame is an error that is sent as an ERROR frame. As in RabbitMQ, a mistake in the headers of a frame leaves the
// connection open, and an error of the model closes it.
type errorFrame struct {
	message, detail string
	headers         []string // further names and values
	closes          bool
	cause           error // what the operator sees instead of the detail, or nil
}

func errorf(message, format string, args ...any) *errorFrame {
	return &errorFrame{message: message, detail: fmt.Sprintf(format, args...)}
}

// closing makes e close the connection.
func (e *errorFrame) closing() *errorFrame {
	e.closes = true
	return e
}

func (e *errorFrame) Error() string {
	if e.cause != nil {
		return e.cause.Error()
	}
	return e.message + ": " + strings.TrimSpace(e.detail)
}

func (e *errorFrame) Unwrap() error { return e.cause }

// asErrorFrame converts an error of the model, whose message is the name of its reply code, such as not_found.
func asErrorFrame(err error) *errorFrame {
	if e, ok := errors.AsType[*errorFrame](err); ok {
		return e
	}
	text := model.AsReply(err).Error()
	code, _, _ := strings.Cut(text, " ")
	return &errorFrame{message: strings.ToLower(code), detail: text, closes: true, cause: err}
}

// receipt is the receipt header of a frame.
type receipt struct {
	id     string
	wanted bool
}

// reply is the answer to a frame: a RECEIPT, an ERROR, or nothing.
type reply struct {
	receipt
	err        *errorFrame
	pending    bool // it waits for a queue
	disconnect bool
}

// size estimates the memory of a queued reply.
func (r *reply) size() int { return 128 + len(r.id) }

// replies sends the answers to a connection's frames in order.
type replies struct {
	current  receipt // of the frame in progress, until its reply is queued
	queue    []reply
	sent     uint64   // replies are numbered from 1, so queue[0] has the number sent+1
	settling []uint64 // the numbers of those that wait for the next barrier
}

// takeReceipt returns the receipt of the current frame. The caller is then responsible for it.
func (c *conn) takeReceipt() receipt {
	r := c.replies.current
	c.replies.current = receipt{}
	return receipt{strings.Clone(r.id), r.wanted} // the clone does not keep the other headers in memory
}

// queueReply returns the number of the reply, which resolve needs if it is pending.
func (c *conn) queueReply(r reply) uint64 {
	c.replies.queue = append(c.replies.queue, r)
	c.w.Owe(r.size())
	number := c.replies.sent + uint64(len(c.replies.queue))
	c.sendReplies()
	return number
}

// completeFrame queues the receipt of the current frame, unless the frame was answered in another way.
func (c *conn) completeFrame() {
	if c.replies.current.wanted {
		c.queueReply(reply{receipt: c.takeReceipt()})
	}
}

// fail answers the current frame with an error. It does nothing if err is nil.
func (c *conn) fail(err error) {
	if err != nil && c.stage < leaving {
		c.queueReply(reply{receipt: c.takeReceipt(), err: c.recordError(c.command, err)})
	}
}

// recordError reports an error to the operator. If it closes the connection, no further frames are handled.
func (c *conn) recordError(request string, err error) *errorFrame {
	e := asErrorFrame(err)
	c.RecordRefusal(request, e)
	if e.closes = e.closes || c.stage == connecting; e.closes && c.stage < leaving {
		c.stage = leaving
		c.Broker().Log().Info("closing connection after an error", "front", "stomp", "client", c.w.Info().Remote,
			"user", c.User(), "err", e)
	}
	return e
}

// resolve completes a pending reply. err is nil for success. Call sendReplies afterward.
func (c *conn) resolve(number uint64, err error) {
	r := &c.replies.queue[number-c.replies.sent-1]
	if r.pending = false; err != nil {
		r.err = c.recordError("SEND", err)
	}
}

// replyAfterSettlements queues a reply that waits until the queues have processed all earlier acknowledgments. The
// reply to DISCONNECT also waits for the messages without a receipt.
func (c *conn) replyAfterSettlements(r reply) {
	if r.receipt, r.pending = c.takeReceipt(), true; r.wanted || r.disconnect {
		c.replies.settling = append(c.replies.settling, c.queueReply(r))
	}
}

// awaitSettlements starts one barrier for all replies of replyAfterSettlements, so that they share a round trip.
func (c *conn) awaitSettlements() {
	numbers := c.replies.settling
	if len(numbers) == 0 || c.stage == closed || c.busy() {
		return
	}
	c.replies.settling = nil
	barrier := c.channel.CommitBarrier
	if c.stage == leaving {
		barrier = c.channel.Barrier
	}
	barrier(func() {
		for _, number := range numbers {
			c.resolve(number, nil)
		}
		c.sendReplies()
	})
}

// disconnectWait limits how long DISCONNECT waits for the removal of consumers and exclusive queues.
const disconnectWait = 10 * core.Second

var errDisconnectTimeout = errors.New("timed out removing the client's consumers and exclusive queues")

// sendReplies writes the replies up to the first pending one.
func (c *conn) sendReplies() {
	for q := &c.replies; len(q.queue) > 0 && !q.queue[0].pending && c.stage < closed; {
		r := q.queue[0]
		q.queue[0] = reply{}
		q.queue, q.sent = q.queue[1:], q.sent+1
		c.w.Owe(-r.size())
		switch {
		case r.err != nil:
			if c.writeError(r.err, r.receipt); r.err.closes {
				c.end(r.err)
			}
		case r.disconnect:
			c.closeWithin(disconnectWait, errDisconnectTimeout, func() {
				c.writeReceipt(r.receipt)
				c.End(nil)
			})
		default:
			c.writeReceipt(r.receipt)
		}
	}
}

func (c *conn) writeReceipt(r receipt) {
	if r.wanted {
		c.write("RECEIPT", "", "receipt-id", r.id)
	}
}

func (c *conn) writeError(e *errorFrame, r receipt) {
	headers := append([]string{"message", e.message, "content-type", "text/plain", "version", supportedVersions}, e.headers...)
	if r.wanted {
		headers = append(headers, "receipt-id", r.id)
	}
	c.write("ERROR", strings.ToValidUTF8(e.detail, "?"), headers...)
}

func (c *conn) write(command, body string, headers ...string) {
	out := c.w.Out()
	out.B = wire.Append(out.B, c.decoder.Version, command, body, headers...)
	out.EndMessage()
}
