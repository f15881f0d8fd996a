package remoting

import (
	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// Ask is what is needed to answer a request later.
type Ask struct {
	form   wire.Form
	Oneway bool // it wants no answer
	opaque int32
	code   int // of the request
	owed   int // by the connection, until it is answered
	began  core.Time
	user   string // who it says it comes from
	audit  *pendingAudit
}

// Opaque returns the number that the client gave the request.
func (a *Ask) Opaque() int32 { return a.opaque }

// Ask returns what is needed to respond to the current request later.
func (c *Conn) Ask() Ask {
	return Ask{c.Cmd.Form, c.Cmd.IsOneway(), c.Cmd.Opaque, c.Cmd.Code, c.owed, c.heard, c.user, c.audits.current}
}

// patientBytes is what every request that waits may have for nothing.
const patientBytes = 1 << 10

// Patient is Ask for a request that waits for what others send. That costs nothing, unless it is
// large, and a client may have thousands of them.
func (c *Conn) Patient() Ask {
	free := min(c.owed, patientBytes)
	c.W.Owe(-free)
	c.owed -= free
	return c.Ask()
}

// Park stops counting a request against the connection's pending bytes, because the caller has reserved its memory.
func (c *Conn) Park(a *Ask) {
	c.W.Owe(-a.owed)
	a.owed = 0
	if w, ok := c.W.(Relay); ok {
		w.Parked(a.opaque)
	}
}

// Relay is a Wire that passes on the calls of another protocol, and counts their memory itself.
type Relay interface {
	// Parked is called by Conn.Park, with the lock held.
	Parked(opaque int32)
}

// Answer opens the frame that answers the present request; with End it goes out.
func (c *Conn) Answer(code int, remark string) *wire.Writer {
	return c.AnswerTo(c.Ask(), code, remark)
}

// AnswerTo opens the frame that answers a. Each Ask is answered once.
func (c *Conn) AnswerTo(a Ask, code int, remark string) *wire.Writer {
	c.finishAudit(a, code, remark)
	if !a.Oneway {
		c.Open--
		c.W.Owe(-a.owed)
	}
	if c.Answered != nil {
		c.Answered(code, c.W.Now().Mono-a.began)
	}
	c.out.B = c.W.Out().B
	c.out.Answer(a.form, a.opaque, code, remark)
	return &c.out
}

// End ends the frame that was opened last.
func (c *Conn) End() {
	c.out.End()
	c.W.Out().B, c.out.B = c.out.B, nil // an idle connection must not keep its last response
}

// EndBody ends the frame with a body.
func (c *Conn) EndBody(body []byte) {
	c.out.Body()
	c.out.B = append(c.out.B, body...)
	c.End()
}

// EndReserved is like EndBody, and takes over a reservation until the body is sent.
func (c *Conn) EndReserved(body []byte, reserved *memory.Reservation) {
	c.EndBody(body)
	reserved.Resize(len(body))
	c.W.Out().Attach(reserved)
}

// EndShared is like EndReserved, but does not copy the body. The caller must not modify it afterward.
func (c *Conn) EndShared(body []byte, reserved *memory.Reservation) {
	out := c.W.Out()
	c.out.EndHeader(len(body))
	out.B, c.out.B = c.out.B, nil
	out.Share(body)
	reserved.Resize(len(body))
	out.Attach(reserved)
}

// Reply answers the present request with a body of JSON.
func (c *Conn) Reply(body any) { c.ReplyTo(c.Ask(), wire.Encode(body)) }

// ReplyTo answers a request with success and an encoded body.
func (c *Conn) ReplyTo(a Ask, body []byte) {
	c.AnswerTo(a, wire.Success, "")
	c.EndBody(body)
}

// Fail answers the present request with a code and its reason.
func (c *Conn) Fail(code int, remark string) { c.FailTo(c.Ask(), code, remark) }

// FailAfterSync fails a request that names something unknown to this node. The first time, it instead serves the
// request again once the node's metadata is current.
func (c *Conn) FailAfterSync(code int, remark string) {
	if !c.AfterSync() {
		c.Fail(code, remark)
	}
}

// FailTo answers a with a code and its reason.
func (c *Conn) FailTo(a Ask, code int, remark string) {
	if wire.Refuses(code) {
		c.Refuse(a, code, remark, events.Refusal{Text: remark})
		return
	}
	c.answerCode(a, code, remark)
}

// Refuse answers a with a code and its reason, and records r as a refusal of that request.
func (c *Conn) Refuse(a Ask, code int, remark string, r events.Refusal) {
	r.Asked, r.User = wire.RequestName(a.code), a.user
	socket.Refuse(c.W, r)
	c.answerCode(a, code, remark)
}

func (c *Conn) answerCode(a Ask, code int, remark string) {
	c.finishAudit(a, code, remark)
	if !a.Oneway {
		c.AnswerTo(a, code, remark)
		c.End()
	}
}

// OK answers the present request with success and nothing else.
func (c *Conn) OK() { c.FailTo(c.Ask(), wire.Success, "") }

// Outcome answers with success, or with err as RocketMQ would.
func (c *Conn) Outcome(a Ask, err error) {
	if err == nil {
		c.FailTo(a, wire.Success, "")
		return
	}
	c.FailTo(a, CodeOf(err), err.Error())
}

// Finish is like Outcome, for callers that do not hold the connection's lock.
func (c *Conn) Finish(a Ask, err error) { c.Locked(func(core.Now) { c.Outcome(a, err) }) }

// CodeOf gives the code of an error that is no send's.
func CodeOf(err error) int {
	switch core.KindOf(err) {
	case core.Invalid:
		return wire.InvalidParameter
	case core.Denied:
		return wire.NoPermission
	case core.NotExist:
		return wire.QueryNotFound
	case core.NotWritable:
		return wire.ServiceNotAvailable
	}
	return wire.SystemError
}

// Request sends a request of ours. body may be nil; done nil sends it oneway.
// Lock held.
func (c *Conn) Request(code int, fields func(w *wire.Writer), body []byte,
	done func(*wire.Command)) {
	flag := int32(wire.FlagOneway)
	c.opaque++
	if done != nil {
		flag = 0
		if c.waits == nil {
			c.waits = map[int32]func(*wire.Command){}
		}
		c.waits[c.opaque] = done
	}
	c.out.B = c.W.Out().B
	c.out.Begin(wire.JSON, code, c.opaque, flag, "")
	fields(&c.out)
	c.EndBody(body)
}
