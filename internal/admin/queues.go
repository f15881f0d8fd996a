package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

func (a *Admin) routeQueues() {
	a.Route(
		httpjson.Change(httpjson.Spec{Pattern: "POST move-messages", Access: httpjson.AnyTag,
			Summary: "Move ready messages to another queue, until that has reached its length limit"}, a.moveMessages),
		httpjson.Change(httpjson.Spec{Pattern: "POST requeue", Access: httpjson.AnyTag,
			Summary: "Make the messages ready again that a quorum queue has set aside"}, a.requeue))
}

// QueueRef identifies a queue.
type QueueRef struct {
	Protocol sharing.Protocol `json:"protocol,omitempty" enum:"amqp,kafka,rocketmq" doc:"must be amqp, which is the default"`
	VHost    string           `json:"vhost,omitempty" doc:"the virtual host (default /)"`
	Name     string           `json:"name" required:"true"`
}

func (q QueueRef) ref() monitor.Ref {
	return monitor.Ref{Protocol: cmp.Or(q.Protocol, "amqp"), VHost: q.VHost, Name: q.Name}
}

func (a *Admin) requeue(r *httpjson.Request, _ httpjson.None, q QueueRef) (*operation.Op[monitor.Requeued], error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, q.ref())
	switch {
	case err != nil:
		return nil, err
	case o.Kind != "queue":
		return nil, &core.Error{Op: "requeue messages", Name: o.Name, Kind: core.Invalid, Detail: "it is a " + o.Kind + ", not a queue"}
	case a.queues == nil:
		return nil, errNoQueues
	}
	return a.queues.PlanRequeue(r.Context(), by(v, r.Request), o.VHost, o.Name)
}

// MoveMessages is a request to move the ready messages of a queue.
type MoveMessages struct {
	VHost string    `json:"vhost,omitempty" doc:"the virtual host of both queues (default /)"`
	From  QueueName `json:"from" required:"true" text:"ok" doc:"the source's name, or an object with protocol, vhost and name"`
	To    QueueName `json:"to" text:"ok" doc:"the destination, in the same form"`

	TimeLimit int64 `json:"time_limit_ms,omitempty" minimum:"100" maximum:"7000" doc:"how long this request moves messages (default 7,000)"`
	ToOrigin  bool  `json:"to_origin,omitempty" doc:"instead of to, return each dead letter to the queue in which it was first dead-lettered"`
}

// QueueName is a QueueRef that can also be a string in JSON.
type QueueName struct{ QueueRef }

// UnmarshalJSON implements json.Unmarshaler.
func (q *QueueName) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &q.Name) != nil {
		return httpjson.DecodeChange(bytes.NewReader(b), &q.QueueRef)
	}
	if q.Name == "" {
		return errors.New("the name of a queue must not be empty")
	}
	return nil
}

// moveTime is how long one request moves messages at most.
const moveTime = 7 * time.Second

// moveQuery is not a part of the body, because older nodes refuse unknown fields there.
type moveQuery struct {
	MaxMessages int64 `query:"max_messages" minimum:"1" doc:"the most messages to move or skip; to continue a move, the sum of left and skipped"`
}

func (a *Admin) moveMessages(r *httpjson.Request, limit moveQuery, m MoveMessages) (*operation.Op[monitor.MovedMessages], error) {
	c, v := a.viewer(r)
	if m.ToOrigin == (m.To.Name != "") {
		return nil, core.Fail("move messages", core.Invalid, "specify either to or to_origin")
	}
	ends := [2]*monitor.Object{1: {}} // a destination without a name stands for the original queues
	for i, q := range []QueueName{m.From, m.To} {
		if i == 1 && m.ToOrigin {
			break
		}
		q.VHost = cmp.Or(q.VHost, m.VHost)
		var err error
		if ends[i], err = c.find(r.Context(), v, q.ref()); err != nil {
			return nil, err
		}
	}
	from, to, why := ends[0], ends[1], ""
	switch {
	case from.Kind != "queue":
		why = "the source must be a queue, not a " + from.Kind
	case !m.ToOrigin && (!to.Protocol.HasVHosts() || to.VHost != from.VHost):
		why = "the destination must be a queue in the same virtual host"
	case from.Name == to.Name:
		why = "the source and the destination are the same queue"
	case a.queues == nil:
		return nil, errNoQueues
	default:
		return a.queues.PlanMove(r.Context(), by(v, r.Request), from.VHost, from.Name, to.Name, monitor.MoveLimit{
			Time: cmp.Or(time.Duration(m.TimeLimit)*time.Millisecond, moveTime), Messages: cmp.Or(limit.MaxMessages, math.MaxInt64)})
	}
	return nil, &core.Error{Op: "move messages", Name: from.Name, Kind: core.Invalid, Detail: why}
}
