package mqttapi

import (
	"context"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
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
	Ready         *int64         `json:"ready,omitempty"`   // messages in the queue; only in pages of the list
	Unacked       *int64         `json:"unacked,omitempty"` // likewise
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

type sessionsQuery struct {
	monitor.Paging
	VHost string `query:"vhost" doc:"the virtual host (default: all)"`
	State string `query:"state" enum:"connected,offline" empty:"ok"`
	Name  string `query:"name" empty:"ok" doc:"a part of the client ID or of the username"`
	All   bool   `query:"all" doc:"return all sessions in one page, without the numbers of ready messages"`
}

// listSessions requires the monitoring tag, which also shows the connections of all users and virtual hosts.
func (s *server) listSessions(r *httpjson.Request, q sessionsQuery) (*monitor.Page[Session], error) {
	if err := s.requireTag(r, auth.MonitoringTag); err != nil {
		return nil, err
	}
	vhost, state, name := q.VHost, q.State, strings.ToLower(q.Name)
	if vhost != "" {
		if err := s.findVHost(r, vhost); err != nil {
			return nil, err
		}
	}
	all, err := front.WithMajority(r.Context(), s.Core.Cluster(), func(ctx context.Context) ([]mqtt.SessionInfo, error) {
		return s.Server.Sessions(ctx, vhost)
	})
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
	if q.All { // each page would read all sessions again
		return &monitor.Page[Session]{Items: found, Page: 1, Size: len(found), Pages: 1, Total: len(all), Filtered: len(found)}, nil
	}
	page := monitor.Cut(q.Paging, found, len(all))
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
			one.Ready, one.Unacked = q.Waiting, q.Unacked
		}
	}
}

type sessionQuery struct {
	VHostQuery
	ClientID string `query:"client_id" required:"true"`
}

// session returns a session, if the caller has a tag.
func (s *server) session(r *httpjson.Request, q sessionQuery, tag string) (mqtt.SessionInfo, error) {
	if err := s.requireTag(r, tag); err != nil {
		return mqtt.SessionInfo{}, err
	}
	if err := s.findVHost(r, q.vhost()); err != nil {
		return mqtt.SessionInfo{}, err
	}
	return s.Server.Session(r.Context(), q.vhost(), q.ClientID)
}

func (s *server) describeSession(r *httpjson.Request, q sessionQuery) (Session, error) {
	info, err := s.session(r, q, auth.MonitoringTag)
	return sessionOf(&info), err
}

// deleteSession requires what closing another user's connection and deleting the session's queue would require.
func (s *server) deleteSession(r *httpjson.Request, q sessionQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	info, err := s.session(r, q, auth.AdministratorTag)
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
	c := operation.Change{Action: operation.Delete, Kind: "MQTT session", VHost: info.VHost, Name: info.ClientID}
	if queue := s.Core.Streams().Lookup(topology.StreamName(info.VHost, info.Queue)); queue != nil {
		ctx, cancel := context.WithTimeout(r.Context(), countTimeout)
		defer cancel()
		counts, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { s.Core.Queue().Inspect(queue.ID, done) })
		c.Messages, c.Uncounted = counts.Messages(), err != nil
	}
	op := new(operation.Op[httpjson.None])
	op.Add(func(ctx context.Context) error { return s.Server.DeleteSession(ctx, info.VHost, info.ClientID) }, c)
	return op, nil
}

// countTimeout keeps an unavailable queue from preventing the deletion of its session.
const countTimeout = 2 * time.Second
