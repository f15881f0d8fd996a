package mqttapi

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// The states of a session.
const (
	Connected = "connected"
	Offline   = "offline"
)

// Session describes an MQTT session.
type Session struct {
	VHost         string         `json:"vhost"`
	ClientID      string         `json:"client_id"`
	User          string         `json:"user"`
	State         string         `json:"state"`
	Node          core.NodeID    `json:"node,omitempty"` // of the connection
	Since         core.Stamp     `json:"since"`          // when the client connected or disconnected
	ExpirySeconds uint32         `json:"expiry_seconds"`
	ExpiresAt     core.Stamp     `json:"expires_at,omitempty"` // if it is offline
	WillTopic     string         `json:"will_topic,omitempty"`
	Queue         string         `json:"queue,omitempty"`
	Ready         *int64         `json:"ready,omitempty"` // messages in the queue; only in pages of the list
	Subscriptions []Subscription `json:"subscriptions"`
}

// Subscription is a topic filter of a session.
type Subscription struct {
	Filter string `json:"filter"`
	QoS    uint8  `json:"qos"`
}

func sessionOf(i *mqtt.SessionInfo) Session {
	s := Session{VHost: i.VHost, ClientID: i.ClientID, User: i.User, State: Offline, Since: i.Since,
		ExpirySeconds: i.ExpirySeconds, WillTopic: i.WillTopic, Queue: i.Queue, Subscriptions: []Subscription{}}
	if i.Connected {
		s.State, s.Node = Connected, i.Node
	} else if i.ExpirySeconds != settings.NeverExpires {
		s.ExpiresAt = i.Since + core.Stamp(i.ExpirySeconds)*1000
	}
	for _, sub := range i.Subscriptions {
		s.Subscriptions = append(s.Subscriptions, Subscription{sub.Filter, sub.QoS})
	}
	return s
}

// listSessions requires the monitoring tag, which also shows the connections of all users and virtual hosts.
func (s *server) listSessions(r *httpjson.Request) (any, error) {
	if err := s.requireTag(r, auth.MonitoringTag); err != nil {
		return nil, err
	}
	q := r.URL.Query()
	vhost, state, name := q.Get("vhost"), q.Get("state"), strings.ToLower(q.Get("name"))
	if state != "" && state != Connected && state != Offline {
		return nil, httpjson.InvalidParameter("state", state, "is not "+Connected+" or "+Offline)
	}
	if vhost != "" {
		if err := s.findVHost(r, vhost); err != nil {
			return nil, err
		}
	}
	all, err := s.Server.Sessions(r.Context(), vhost)
	if err != nil {
		return nil, err
	}
	found := []Session{}
	for i := range all {
		one := &all[i]
		if (state == "" || one.Connected == (state == Connected)) &&
			(strings.Contains(strings.ToLower(one.ClientID), name) || strings.Contains(strings.ToLower(one.User), name)) {
			found = append(found, sessionOf(one))
		}
	}
	if q.Get("all") != "" { // each page would read all sessions again
		return monitor.Page[Session]{Items: found, Page: 1, Size: len(found), Pages: 1, Total: len(all), Filtered: len(found)}, nil
	}
	var paging monitor.Paging
	if err := httpjson.DecodeQuery(url.Values{"page": q["page"], "page_size": q["page_size"]}.Encode(), &paging); err != nil {
		return nil, err
	}
	page := monitor.Cut(paging, found, len(all))
	s.addBacklogs(r.Context(), page.Items)
	return page, nil
}

// addBacklogs sets the number of ready messages of the sessions for which it is known.
func (s *server) addBacklogs(ctx context.Context, sessions []Session) {
	byQueue := map[[2]string]*Session{}
	for i := range sessions {
		if one := &sessions[i]; one.Queue != "" {
			byQueue[[2]string{one.VHost, one.Queue}] = one
		}
	}
	survey, err := s.Survey()
	if err != nil || len(byQueue) == 0 {
		return
	}
	queues, _ := survey.Objects(ctx) // the list is useful without the numbers
	for _, q := range queues {
		if one := byQueue[[2]string{q.VHost, q.Name}]; one != nil {
			one.Ready = q.Waiting
		}
	}
}

// session returns the session that a request specifies.
func (s *server) session(r *httpjson.Request) (mqtt.SessionInfo, error) {
	vhost, id := vhostOf(r), r.URL.Query().Get("client_id")
	if id == "" {
		return mqtt.SessionInfo{}, httpjson.InvalidParameter("client_id", id, "must not be empty")
	}
	if err := s.findVHost(r, vhost); err != nil {
		return mqtt.SessionInfo{}, err
	}
	return s.Server.Session(r.Context(), vhost, id)
}

func (s *server) describeSession(r *httpjson.Request) (any, error) {
	if err := s.requireTag(r, auth.MonitoringTag); err != nil {
		return nil, err
	}
	info, err := s.session(r)
	return sessionOf(&info), err
}

// deleteSession requires what closing another user's connection and deleting the session's queue would require.
func (s *server) deleteSession(r *httpjson.Request) (any, error) {
	if err := s.requireTag(r, auth.AdministratorTag); err != nil {
		return nil, err
	}
	info, err := s.session(r)
	if err != nil {
		return nil, err
	}
	var needs []auth.Need
	if info.Queue != "" {
		needs = append(needs, auth.Need{Op: auth.Create, Resource: auth.Resource{Type: auth.Queue, Tenant: info.VHost, Name: info.Queue}})
	}
	if err := s.allowIn(r, info.VHost, needs...); err != nil {
		return nil, err
	}
	return nil, s.Server.DeleteSession(r.Context(), info.VHost, info.ClientID)
}

func vhostOf(r *httpjson.Request) string { return cmp.Or(r.URL.Query().Get("vhost"), "/") }
