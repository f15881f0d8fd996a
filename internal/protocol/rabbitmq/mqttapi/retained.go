package mqttapi

import (
	"cmp"
	"context"
	"fmt"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// The limits of responses.
const (
	defaultLimit = 100
	LimitMax     = 10_000  // messages in a list
	previewBytes = 256     // of each body in a list
	bodyBytesMax = 1 << 20 // of a single message
)

// Retained is a retained message. Its body is in Body if it is text, and otherwise in BodyBase64.
type Retained struct {
	VHost       string     `json:"vhost"`
	Topic       string     `json:"topic"`
	QoS         uint8      `json:"qos"`
	ContentType string     `json:"content_type,omitempty"`
	At          core.Stamp `json:"at"`
	ExpiresAt   core.Stamp `json:"expires_at,omitempty"`
	Bytes       int        `json:"bytes"`
	Body        string     `json:"body,omitempty"`
	BodyBase64  []byte     `json:"body_base64,omitempty"`
	Cut         bool       `json:"cut,omitempty"` // the body is truncated
}

// RetainedList has the oldest retained messages that match a filter.
type RetainedList struct {
	Items []Retained `json:"items"`
	More  int        `json:"more" doc:"the number of matches beyond the limit"`
}

func retainedOf(vhost string, m *mqtt.RetainedMessage) Retained {
	r := Retained{VHost: vhost, Topic: m.Topic, QoS: m.QoS, ContentType: m.ContentType, At: m.Stored, ExpiresAt: m.Expires,
		Bytes: m.Size, Cut: len(m.Payload) < m.Size}
	text := m.Payload
	for i := 1; r.Cut && i < utf8.UTFMax && len(text) > 1 && !utf8.Valid(text); i++ { // the cut may split a character
		text = text[:len(text)-1]
	}
	if utf8.Valid(text) {
		r.Body = string(text)
	} else {
		r.BodyBase64 = m.Payload
	}
	return r
}

// authorize checks the permissions that an MQTT client would need to subscribe to a filter (auth.Read) or to publish
// to a topic (auth.Write).
func (s *server) authorize(r *httpjson.Request, vhost string, op auth.Op, topic string) error {
	need := auth.Need{Op: op, Resource: auth.Resource{Type: auth.Exchange, Tenant: vhost, Name: s.Exchange}}
	if err := s.allowIn(r, vhost, need); err != nil {
		return err
	}
	if s.mayUse(r, vhost, op, topic) {
		return s.findVHost(r, vhost)
	}
	if err := auth.MissingRoutingKey(r.Caller, need, s.Server.RoutingKey(topic)); err != nil { // names a token's missing scope
		return err
	}
	why := fmt.Sprintf("the topic permissions of user %q on exchange %q do not include %q", r.Caller.User, s.Exchange, topic)
	auth.Refused(r.Request, r.Caller.User, why)
	return &core.Error{Op: string(op) + " retained messages", Kind: core.Denied, Detail: why}
}

// mayUse reports whether the caller's topic permissions allow a topic or filter.
func (s *server) mayUse(r *httpjson.Request, vhost string, op auth.Op, topic string) bool {
	t := s.Gate.TopicOf(r.Caller, vhost, s.Exchange)
	switch {
	case t == nil:
		return true
	case op == auth.Write:
		return t.MayWrite([]byte(s.Server.RoutingKey(topic)))
	}
	return t.MayRead(s.Server.RoutingKey(topic))
}

type retainedQuery struct {
	VHostQuery
	Filter string `query:"filter" doc:"a topic filter, such as sensors/#"`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" doc:"the most messages to list (default 100)"`
}

func (s *server) listRetained(r *httpjson.Request, q retainedQuery) (*RetainedList, error) {
	vhost, filter, limit := q.vhost(), q.Filter, cmp.Or(q.Limit, defaultLimit)
	if filter != "" && !mqtttopic.ValidFilter(filter) {
		return nil, httpjson.InvalidParameter("filter", filter, "is not a topic filter such as sensors/+/temperature or sensors/#")
	}
	if err := s.authorize(r, vhost, auth.Read, cmp.Or(filter, "#")); err != nil {
		return nil, err
	}
	if err := front.Agreed(r.Context(), s.Core.Cluster()); err != nil { // without a majority, the request would only time out
		return nil, err
	}
	messages, total, err := s.Server.Retained(r.Context(), vhost, filter, limit, previewBytes)
	if err != nil {
		return nil, err
	}
	list := &RetainedList{Items: []Retained{}, More: max(total-limit, 0)}
	for i := range messages {
		if s.mayUse(r, vhost, auth.Read, messages[i].Topic) {
			list.Items = append(list.Items, retainedOf(vhost, &messages[i]))
		}
	}
	return list, nil
}

type topicQuery struct {
	VHostQuery
	Topic string `query:"topic" required:"true"`
}

// findRetained returns the retained message of a topic, if the caller may use that topic.
func (s *server) findRetained(r *httpjson.Request, q topicQuery, op auth.Op, bodyBytes int) (Retained, error) {
	if !mqtttopic.ValidTopic(q.Topic) {
		return Retained{}, httpjson.InvalidParameter("topic", q.Topic, "is not a topic name; it must not be empty or contain + or #")
	}
	if err := s.authorize(r, q.vhost(), op, q.Topic); err != nil {
		return Retained{}, err
	}
	messages, _, err := s.Server.Retained(r.Context(), q.vhost(), q.Topic, 1, bodyBytes)
	if err != nil || len(messages) == 0 {
		return Retained{}, cmp.Or[error](err, &core.Error{Op: "find retained message", Name: q.Topic, Kind: core.NotExist})
	}
	return retainedOf(q.vhost(), &messages[0]), nil
}

func (s *server) describeRetained(r *httpjson.Request, q topicQuery) (Retained, error) {
	return s.findRetained(r, q, auth.Read, bodyBytesMax)
}

func (s *server) deleteRetained(r *httpjson.Request, q topicQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	if _, err := s.findRetained(r, q, auth.Write, previewBytes); err != nil {
		return nil, err
	}
	op := new(operation.Op[httpjson.None])
	op.Add(func(ctx context.Context) error { return s.Server.DeleteRetained(ctx, q.vhost(), q.Topic) },
		operation.Change{Action: operation.Delete, Kind: "retained message", VHost: q.vhost(), Name: q.Topic, Messages: 1})
	return op, nil
}
