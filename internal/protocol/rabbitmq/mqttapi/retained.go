package mqttapi

import (
	"cmp"
	"fmt"
	"strconv"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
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
	More  int        `json:"more"` // matches beyond the limit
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
func (s *server) authorize(r *httpjson.Request, op auth.Op, topic string) error {
	if err := s.requireTag(r, auth.ManagementTag); err != nil {
		return err
	}
	vhost := vhostOf(r)
	need := auth.Need{Op: op, Resource: auth.Resource{Type: auth.Exchange, Tenant: vhost, Name: s.Exchange}}
	if err := s.allowIn(r, vhost, need); err != nil {
		return err
	}
	if s.mayUse(r, vhost, op, topic) {
		return s.findVHost(r, vhost)
	}
	if err := auth.MissingRoutingKey(r.Caller, need, s.Server.RoutingKey(topic)); err != nil { // names a token's missing scope
		auth.RecordDenial(r.Request, err)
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

func (s *server) listRetained(r *httpjson.Request) (any, error) {
	q := r.URL.Query()
	filter := q.Get("filter")
	if filter != "" && !mqtttopic.ValidFilter(filter) {
		return nil, httpjson.InvalidParameter("filter", filter, "is not a topic filter such as sensors/+/temperature or sensors/#")
	}
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), strconv.Itoa(defaultLimit)))
	if err != nil || limit < 1 || limit > LimitMax {
		return nil, httpjson.InvalidParameter("limit", q.Get("limit"), "is not an integer between 1 and "+strconv.Itoa(LimitMax))
	}
	if err := s.authorize(r, auth.Read, cmp.Or(filter, "#")); err != nil {
		return nil, err
	}
	vhost := vhostOf(r)
	messages, total, err := s.Server.Retained(r.Context(), vhost, filter, limit, previewBytes)
	if err != nil {
		return nil, err
	}
	list := RetainedList{Items: []Retained{}, More: max(total-limit, 0)}
	for i := range messages {
		if s.mayUse(r, vhost, auth.Read, messages[i].Topic) {
			list.Items = append(list.Items, retainedOf(vhost, &messages[i]))
		}
	}
	return list, nil
}

// topic returns the topic of a request, if the caller may use it.
func (s *server) topic(r *httpjson.Request, op auth.Op) (string, error) {
	topic := r.URL.Query().Get("topic")
	if err := s.requireTag(r, auth.ManagementTag); err != nil {
		return "", err
	}
	if !mqtttopic.ValidTopic(topic) {
		return "", httpjson.InvalidParameter("topic", topic, "is not a topic name; it must not be empty or contain + or #")
	}
	return topic, s.authorize(r, op, topic)
}

func (s *server) describeRetained(r *httpjson.Request) (any, error) {
	topic, err := s.topic(r, auth.Read)
	if err != nil {
		return nil, err
	}
	messages, _, err := s.Server.Retained(r.Context(), vhostOf(r), topic, 1, bodyBytesMax)
	if err != nil {
		return nil, err
	}
	if len(messages) == 0 {
		return nil, &core.Error{Op: "find retained message", Name: topic, Kind: core.NotExist}
	}
	return retainedOf(vhostOf(r), &messages[0]), nil
}

func (s *server) deleteRetained(r *httpjson.Request) (any, error) {
	topic, err := s.topic(r, auth.Write)
	if err != nil {
		return nil, err
	}
	return nil, s.Server.DeleteRetained(r.Context(), vhostOf(r), topic)
}
