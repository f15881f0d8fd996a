package admin

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

func (a *Admin) routeMessages() {
	a.Route(
		httpjson.Read(spec("GET messages", httpjson.AnyTag, "Browse messages without consuming them"), a.browse),
		httpjson.Stream[httpjson.None, httpjson.Binary](spec("GET messages/body", httpjson.AnyTag, "Download the whole body of a message"), a.messageBody),
		httpjson.Call(spec("POST messages", httpjson.AnyTag, "Publish a message to a queue or topic"), a.publish),
		httpjson.Change(spec("POST purge", httpjson.AnyTag,
			"Delete a queue's ready messages and waiting dead letters, or all messages of a topic"), a.purge),
	)
}

type browseQuery struct {
	monitor.Ref
	From      string `query:"from" doc:"first (the default), last, an offset, a time, or the field next of the previous response"`
	Max       int    `query:"max" minimum:"1" maximum:"500" doc:"the number of messages (default 50)"`
	Partition *int   `query:"partition" minimum:"0" doc:"the partition to read (default: all)"`
	Settled   bool   `query:"settled" doc:"include a queue's acknowledged messages that are still stored, and newer than the last purge"`
}

func (a *Admin) browse(r *httpjson.Request, q browseQuery) (*messages.Browsed, error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, q.Ref)
	if err == nil {
		err = v.Check(auth.Read, o)
	}
	if err != nil {
		return nil, err
	}
	want := messages.Want{Partition: *cmp.Or(q.Partition, new(-1)), From: q.From, Max: cmp.Or(q.Max, 50), Settled: q.Settled}
	return c.survey.Messages.Browse(r.Context(), c.survey.Target(o), want)
}

type bodyQuery struct {
	monitor.Ref
	Partition int         `query:"partition" minimum:"0" doc:"the partition (default 0)"`
	Offset    core.Offset `query:"offset" minimum:"0" required:"true"`
}

func (a *Admin) messageBody(w http.ResponseWriter, r *httpjson.Request, q bodyQuery) error {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, q.Ref)
	if err == nil {
		err = v.Check(auth.Read, o)
	}
	if err != nil {
		return err
	}
	// A browser must not run a publisher's bytes as a page of the console.
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	return c.survey.Messages.WriteBody(r.Context(), w, c.survey.Target(o), q.Partition, q.Offset)
}

// Named is the queue or topic that a request is about.
type Named struct {
	Protocol sharing.Protocol `json:"protocol"`
	VHost    string           `json:"vhost"` // AMQP's; "": /
	Name     string           `json:"name"`
}

// Publish is the request to publish a message.
type Publish struct {
	monitor.Ref
	Partition  *int           `json:"partition,omitempty" minimum:"0" doc:"the default depends on the key, or is random"`
	Key        *string        `json:"key,omitempty"`
	Headers    map[string]any `json:"headers,omitempty" doc:"for a Kafka topic, a list is a repeated header"`
	Properties map[string]any `json:"properties,omitempty" doc:"AMQP's or RocketMQ's properties, such as content_type or message_group"`
	Body       string         `json:"body,omitempty"`
	BodyBase64 string         `json:"body_base64,omitempty" doc:"replaces body"`
}

func (p *Publish) message() (m bulk.Message, err error) {
	m = bulk.Message{Partition: *cmp.Or(p.Partition, new(-1)), Offset: -1, Time: -1, Body: []byte(p.Body)}
	if p.Key != nil {
		m.Key = []byte(*p.Key)
	}
	switch {
	case p.Partition != nil && m.Partition < 0:
		return m, fmt.Errorf("invalid partition %d: partitions are numbered from 0", m.Partition)
	case p.BodyBase64 != "" && p.Body != "":
		return m, errors.New("body and body_base64 cannot be combined")
	case p.BodyBase64 != "":
		if m.Body, err = base64.StdEncoding.DecodeString(p.BodyBase64); err != nil {
			return m, fmt.Errorf("invalid body_base64: %w", err)
		}
	}
	m.Attributes, err = (&bulk.Attributes{Headers: p.Headers, Properties: p.Properties}).Encode()
	return m, err
}

// publish stores a message in the same way as trine produce, so the protocol's own checks and limits apply.
func (a *Admin) publish(r *httpjson.Request, _ httpjson.None, request Publish) (*monitor.Place, error) {
	if err := a.checkWritable("publish"); err != nil {
		return nil, err
	}
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, request.Ref)
	if err == nil && (o.Internal || !o.Protocol.HasVHosts()) { // AMQP checks the permission on the exchange instead
		err = v.Check(auth.Write, o)
	}
	if err != nil {
		return nil, err
	}
	protocol, target := a.BulkProtocol(o.Protocol), c.survey.Target(o)
	switch {
	case protocol == nil:
		return nil, core.Fail("publish", core.Unavailable, "%s is disabled on this node; send the request to another node", o.Protocol)
	case len(target.Streams) == 0:
		return nil, &core.Error{Op: "publish to", Name: o.Name, Kind: core.NotExist}
	}
	if err := c.survey.Messages.CheckAvailable(target); err != nil {
		return nil, err
	}
	results := &bulk.Results{Outcomes: make([]bulk.Outcome, 1)}
	m, err := request.message()
	if err == nil {
		target.Sticky = rand.IntN(math.MaxInt32)
		protocol.Produce(r.Context(), bulk.Caller{Principal: r.Caller, Client: auth.InfoOf(r.Request)}, target, []bulk.Message{m}, results)
		err = results.Err()
	}
	if err != nil && core.KindOf(err) == core.Unknown && results.Outcomes[0] == bulk.NotStored && !bulk.Temporary(err) {
		err = &core.Error{Op: "publish to", Name: o.Name, Kind: core.Invalid, Err: err}
	}
	return &monitor.Place{Partition: results.Partition, Offset: results.Offset}, err
}

// errNoQueues says that AMQP is switched off here.
var errNoQueues = &core.Error{Op: "access queue", Kind: core.Unavailable, Detail: "AMQP is disabled on this node; send the request to another node"}

func by(v *monitor.Viewer, r *http.Request) monitor.User {
	return monitor.User{Principal: v.Principal, From: auth.InfoOf(r)}
}

func (a *Admin) purge(r *httpjson.Request, _ httpjson.None, ref monitor.Ref) (*operation.Op[monitor.Purged], error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, ref)
	switch {
	case err != nil:
		return nil, err
	case o.Kind != "queue":
		return c.survey.PlanPurge(r.Context(), v, o)
	case a.queues == nil:
		return nil, errNoQueues
	}
	return a.queues.PlanPurge(r.Context(), by(v, r.Request), o.VHost, o.Name)
}
