package proxy

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

// receipt names one delivery of a message. Clients get it as text, in RocketMQ's form.
type receipt struct {
	PopMs     int64 // when it was taken
	Invisible int64 // ms
	Revive    int64 // with Lite: the round of the delivery
	Broker    string
	Queue     int64
	Offset    int64
	Physical  int64
	Lite      string // its lite topic, if it was delivered as a message of that
}

func (r *receipt) String() string {
	b := make([]byte, 0, 96)
	for i, v := range []int64{r.Offset, r.PopMs, r.Invisible, r.Revive, 0} {
		if i > 0 {
			b = append(b, ' ')
		}
		b = strconv.AppendInt(b, v, 10)
	}
	b = append(append(append(b, ' '), r.Broker...), ' ')
	b = append(strconv.AppendInt(b, r.Queue, 10), ' ')
	b = append(strconv.AppendInt(b, r.Offset, 10), ' ')
	if b = strconv.AppendInt(b, r.Physical, 10); r.Lite != "" {
		b = append(append(b, ' '), r.Lite...)
	}
	return string(b)
}

func parseReceipt(text string) (r receipt, ok bool) {
	f := strings.SplitN(text, " ", 11)
	if len(f) == 10 {
		r.Lite = f[9]
	} else if len(f) != 9 {
		return r, false
	}
	for i, to := range []*int64{nil, &r.PopMs, &r.Invisible, &r.Revive, nil, nil, &r.Queue, &r.Offset, &r.Physical} {
		if to == nil {
			continue
		}
		v, err := strconv.ParseInt(f[i], 10, 64)
		if err != nil {
			return r, false
		}
		*to = v
	}
	r.Broker = f[5]
	return r, true
}

// expired says whether a message is others' by now.
func (r *receipt) expired(now int64) bool { return r.PopMs+r.Invisible <= now }

// settle opens a request that shows a receipt.
func (s *session) settle(code int, group, topic string, of *receipt) *request {
	if of.Lite != "" {
		r := s.lite(wire.AckLite, group, topic)
		r.w.Str("liteTopic", of.Lite)
		r.w.Int("offset", of.Offset)
		r.w.Int("round", of.Revive)
		return r
	}
	r := s.request(code)
	r.w.Str("consumerGroup", group)
	r.w.Str("topic", topic)
	r.w.Int("queueId", of.Queue)
	r.w.Str("extraInfo", of.String())
	r.w.Int("offset", of.Offset)
	r.w.Str("bname", of.Broker)
	return r
}

// change opens a request that a message comes again at another time.
func (s *session) change(group, topic string, of *receipt, in time.Duration) *request {
	r := s.settle(wire.ChangeInvisible, group, topic, of)
	r.w.Int("invisibleTime", in.Milliseconds())
	return r
}

// changed returns the receipt that replaces the one in an answered request.
func (r *request) changed(was receipt) receipt {
	was.PopMs = r.answer.Int("popTime", was.PopMs)
	was.Invisible = r.answer.Int("invisibleTime", was.Invisible)
	return was
}

var errReceipt = status(v2.Code_INVALID_RECEIPT_HANDLE, "receipt handle is invalid")

// current returns the newest receipt of a delivery that a client names by any of its receipts.
func (c *client) current(group, topic, text string) (receipt, *v2.Status) {
	of, is := parseReceipt(text)
	if !is {
		return of, errReceipt
	}
	if newest, kept := c.kept.get(group, topic, &of); kept {
		of = newest
	}
	if of.expired(c.s.now()) {
		return of, status(v2.Code_INVALID_RECEIPT_HANDLE, "receipt handle is expired")
	}
	return of, nil
}

// AckMessage settles messages.
func (s *Server) AckMessage(ctx context.Context, ask *v2.AckMessageRequest) (*v2.AckMessageResponse, error) {
	c, refused := s.caller(ctx)
	if refused != nil {
		return &v2.AckMessageResponse{Status: refused}, nil
	}
	group, topic := s.names(ask.Group, ask.Topic)
	answer := &v2.AckMessageResponse{Status: ok(), Entries: make([]*v2.AckMessageResultEntry, len(ask.Entries))}
	session := c.remote()
	var rs []*request
	var of []int
	var receipts []receipt
	for i, e := range ask.Entries {
		answer.Entries[i] = &v2.AckMessageResultEntry{MessageId: e.MessageId, ReceiptHandle: e.ReceiptHandle}
		newest, wrong := c.current(group, topic, e.ReceiptHandle)
		if wrong != nil {
			answer.Entries[i].Status = wrong
			continue
		}
		r := session.settle(wire.AckMessage, group, topic, &newest)
		rs, of, receipts = append(rs, r), append(of, i), append(receipts, newest)
	}
	if err := session.ask(ctx, rs...); err != nil {
		return &v2.AckMessageResponse{Status: failed(err)}, nil
	}
	for i, r := range rs {
		answer.Entries[of[i]].Status = outcome(r)
		if r.answer.Code == wire.Success {
			c.kept.drop(group, topic, receipts[i:i+1])
		}
		r.free()
	}
	for i, e := range answer.Entries {
		if i == 0 {
			answer.Status = e.Status
		} else if e.Status.Code != answer.Status.Code {
			answer.Status = status(v2.Code_MULTIPLE_RESULTS, "MULTIPLE_RESULTS")
		}
	}
	return answer, nil
}

// ChangeInvisibleDuration has a message come again at another time: a consumer has failed, or needs longer.
func (s *Server) ChangeInvisibleDuration(ctx context.Context, ask *v2.ChangeInvisibleDurationRequest) (
	*v2.ChangeInvisibleDurationResponse, error) {
	refuse := func(st *v2.Status) (*v2.ChangeInvisibleDurationResponse, error) {
		return &v2.ChangeInvisibleDurationResponse{Status: st}, nil
	}
	c, refused := s.caller(ctx)
	if refused != nil {
		return refuse(refused)
	}
	in := ask.GetInvisibleDuration().AsDuration()
	if in < 0 || in > invisibleMost {
		return refuse(status(v2.Code_ILLEGAL_INVISIBLE_TIME, fmt.Sprintf("invisibleTime %v is out of range (0s to %v)", in, invisibleMost)))
	}
	group, topic := s.names(ask.Group, ask.Topic)
	of, wrong := c.current(group, topic, ask.ReceiptHandle)
	if wrong != nil {
		return refuse(wrong)
	}
	session := c.remote()
	r := session.change(group, topic, &of, in)
	r.w.Bool("suspend", ask.GetSuspend())
	if err := session.ask(ctx, r); err != nil {
		return refuse(failed(err))
	}
	defer r.free()
	st := outcome(r)
	if st.Code != v2.Code_OK {
		return refuse(st)
	}
	c.kept.drop(group, topic, []receipt{of})
	of = r.changed(of)
	return &v2.ChangeInvisibleDurationResponse{Status: st, ReceiptHandle: of.String()}, nil
}

// ForwardMessageToDeadLetterQueue gives a message up that a consumer of an ordered group could not process.
func (s *Server) ForwardMessageToDeadLetterQueue(ctx context.Context, ask *v2.ForwardMessageToDeadLetterQueueRequest) (
	*v2.ForwardMessageToDeadLetterQueueResponse, error) {
	refuse := func(st *v2.Status) (*v2.ForwardMessageToDeadLetterQueueResponse, error) {
		return &v2.ForwardMessageToDeadLetterQueueResponse{Status: st}, nil
	}
	c, refused := s.caller(ctx)
	if refused != nil {
		return refuse(refused)
	}
	group, topic := s.names(ask.Group, ask.Topic)
	of, wrong := c.current(group, topic, ask.ReceiptHandle)
	if wrong != nil {
		return refuse(wrong)
	}
	session := c.remote()
	back := session.request(wire.SendMessageBack)
	back.w.Int("offset", of.Physical)
	back.w.Str("group", group)
	back.w.Int("delayLevel", -1)
	back.w.Str("originMsgId", ask.MessageId)
	back.w.Str("originTopic", topic)
	back.w.Int("maxReconsumeTimes", 0)
	if err := session.ask(ctx, back); err != nil {
		return refuse(failed(err))
	}
	st := outcome(back)
	if back.free(); st.Code != v2.Code_OK {
		return refuse(st)
	}
	ack := session.settle(wire.AckMessage, group, topic, &of)
	if err := session.ask(ctx, ack); err != nil {
		return refuse(failed(err))
	}
	defer ack.free()
	c.kept.drop(group, topic, []receipt{of})
	return refuse(outcome(ack))
}
