package admin

import (
	"cmp"
	"encoding/json"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/util/uptime"
)

// Requeued counts the messages that were set aside and are ready again. Repeat the request until it is 0.
type Requeued struct {
	Requeued int64 `json:"requeued"`
}

func (a *Admin) requeue(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var ask Named
	if err := c.decodeChange(r, &ask); err != nil {
		return nil, err
	}
	ask.Protocol = cmp.Or(ask.Protocol, "amqp")
	o, err := c.named(r, v, ask.query())
	switch {
	case err != nil:
		return nil, err
	case o.Kind != "queue":
		return nil, &core.Error{Op: "requeue messages", Name: o.Name, Kind: core.Invalid, Detail: "it is a " + o.Kind + ", not a queue"}
	case a.queues == nil:
		return nil, errNoQueues
	}
	n, err := a.queues.Requeue(r.Context(), by(v, r), o.VHost, o.Name)
	return Requeued{n}, err
}

// MoveMessages asks for what waits in one queue to be published to another one of the virtual host. Each is a
// name, or has protocol, vhost and name.
type MoveMessages struct {
	VHost string `json:"vhost"`
	From  aQueue `json:"from"`
	To    aQueue `json:"to"`
}

type aQueue struct{ Named }

// UnmarshalJSON takes a name alone, too.
func (q *aQueue) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &q.Name) == nil {
		return nil
	}
	return json.Unmarshal(b, &q.Named)
}

// Moved counts messages. Where some are left the answer came before all were moved: ask again.
type Moved struct {
	Moved int64 `json:"moved"`
	Left  int64 `json:"left"`
}

// movesFor is how long one request moves messages.
const movesFor = 7 * time.Second

func (a *Admin) moveMessages(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var ask MoveMessages
	if err := c.decodeChange(r, &ask); err != nil {
		return nil, err
	}
	var of [2]*monitor.Object
	for i, q := range []*aQueue{&ask.From, &ask.To} {
		q.Protocol = cmp.Or(q.Protocol, "amqp") // the API's default
		q.VHost = cmp.Or(q.VHost, ask.VHost)
		o, err := c.named(r, v, q.query())
		if err != nil {
			return nil, err
		}
		of[i] = o
	}
	from, to := of[0], of[1]
	why := ""
	switch {
	case from.Kind != "queue":
		why = "the source must be a queue, not a " + from.Kind
	case !to.Protocol.HasVHosts() || to.VHost != from.VHost:
		why = "the destination must be a queue in the same virtual host"
	case from == to:
		why = "the source and the destination are the same queue"
	}
	if why != "" {
		return nil, &core.Error{Op: "move messages", Name: from.Name, Kind: core.Invalid, Detail: why}
	}
	if a.queues == nil {
		return nil, errNoQueues
	}
	moved, left, err := a.queues.Move(r.Context(), by(v, r), from.VHost, from.Name, to.Name, uptime.Now().Add(movesFor))
	if err != nil && moved > 0 {
		err = core.Fail("move messages", core.KindOf(err), "failed after moving %d messages: %v", moved, err)
	}
	return Moved{moved, left}, err
}
