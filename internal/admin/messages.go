package admin

import (
	"encoding/base64"
	"net/http"
	"net/url"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
)

func (a *Admin) messages(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	w, err := messages.WantOf(r.URL.Query())
	if err != nil {
		return nil, err
	}
	o, err := c.named(r, v, r.URL.Query())
	if err != nil {
		return nil, err
	}
	if err := v.Check(auth.Read, o); err != nil {
		return nil, err
	}
	return c.survey.Messages.Browse(r.Context(), c.survey.Target(o), w)
}

// Named is the queue or topic that a request is about.
type Named struct {
	Protocol sharing.Protocol `json:"protocol"`
	VHost    string           `json:"vhost"` // AMQP's; "": /
	Name     string           `json:"name"`
}

func (n *Named) query() url.Values {
	return url.Values{"protocol": {string(n.Protocol)}, "vhost": {n.VHost}, "name": {n.Name}}
}

// Publish is a message to be published. The body is text, or stands in base64.
type Publish struct {
	Named
	Partition  *int           `json:"partition"` // none: by the key, else any
	Key        *string        `json:"key"`
	Headers    map[string]any `json:"headers"`
	Properties map[string]any `json:"properties"` // AMQP's: content_type, expiration, …
	Body       string         `json:"body"`
	BodyBase64 string         `json:"body_base64"`
}

func (a *Admin) publish(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	if err := a.checkWritable("publish"); err != nil {
		return nil, err
	}
	var ask Publish
	if err := decode(r, &ask); err != nil {
		return nil, err
	}
	o, err := c.named(r, v, ask.query())
	if err != nil {
		return nil, err
	}
	m := &monitor.Publishing{Partition: ask.Partition, Headers: ask.Headers, Properties: ask.Properties, Body: []byte(ask.Body)}
	if ask.Key != nil {
		m.Key = []byte(*ask.Key)
	}
	if ask.BodyBase64 != "" {
		if m.Body, err = base64.StdEncoding.DecodeString(ask.BodyBase64); err != nil {
			return nil, &core.Error{Op: "publish", Name: "body_base64", Kind: core.Invalid, Err: err}
		}
	}
	if !o.Protocol.HasVHosts() {
		return c.survey.Publish(r.Context(), v, o, m)
	}
	if a.queues == nil {
		return nil, errNoQueues
	}
	if err := a.queues.Publish(r.Context(), by(v, r), o.VHost, o.Name, m); err != nil {
		return nil, err
	}
	return &monitor.Place{}, nil
}

// errNoQueues says that AMQP is switched off here.
var errNoQueues = &core.Error{Op: "access queue", Kind: core.Unavailable, Detail: "AMQP is disabled on this node; send the request to another node"}

func by(v *monitor.Viewer, r *http.Request) monitor.User {
	return monitor.User{Principal: v.Principal, From: auth.InfoOf(r)}
}

// Purged counts the messages that are gone.
type Purged struct {
	Purged int64 `json:"purged"`
}

func (a *Admin) purge(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var ask Named
	if err := c.decodeChange(r, &ask); err != nil {
		return nil, err
	}
	o, err := c.named(r, v, ask.query())
	if err != nil {
		return nil, err
	}
	var p Purged
	switch {
	case o.Kind != "queue":
		p.Purged, err = c.survey.Purge(r.Context(), v, o)
	case a.queues == nil:
		err = errNoQueues
	default:
		p.Purged, err = a.queues.Purge(r.Context(), by(v, r), o.VHost, o.Name)
	}
	return p, err
}
