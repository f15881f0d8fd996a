package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/auth"
	"trine/internal/front/monitor"
	"trine/internal/front/socket"
)

// Roster is where the node's listeners tell of their clients.
func (a *Admin) Roster() *socket.Roster { return a.roster }

// localClients returns this node's connections and the subscriptions of trine consume.
func (a *Admin) localClients() []socket.Client {
	return append(a.roster.Clients(), a.bulk.Subscribers.Clients()...)
}

func (a *Admin) clients(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	all, err := c.survey.Clients(r.Context())
	if err != nil {
		return nil, err
	}
	return monitor.FindClients(all.Items, v, r.URL.Query())
}

// endClientPath is where nodes ask each other to end a connection.
const endClientPath = "/api/trine/v1/client/end"

// endedBy is what a client is told whom an operator ends without a reason.
const endedBy = "closed by an operator"

// endClient ends a connection. Who does not administer may end his own.
func (a *Admin) endClient(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	none := &core.Error{Op: "close connection", Name: q.Get("id"), Kind: core.NotExist, Detail: "no such connection on node " + q.Get("node")}
	all, err := c.survey.ClientsNow(r.Context())
	if err != nil {
		return nil, err
	}
	for i := range all.Items {
		one := &all.Items[i]
		if one.ID != q.Get("id") || strconv.Itoa(int(one.Node)) != q.Get("node") || !v.SeesClient(one) {
			continue
		}
		if !v.Administers() && !v.Owns(one) {
			return nil, fmt.Errorf("close another user's connection: %w", v.MissingTag(auth.AdministratorTag))
		}
		return done{}, a.end(c, r, one, cmp.Or(q.Get("reason"), endedBy))
	}
	return nil, none
}

func (a *Admin) end(c *side, r *http.Request, one *monitor.Client, reason string) error {
	q := url.Values{"id": {one.ID}, "reason": {reason}}
	for _, n := range c.Cluster().Nodes() {
		if n.Node == one.Node && !n.Self {
			_, err := c.nodes.Ask(r.Context(), n, http.MethodPost, endClientPath+"?"+q.Encode())
			if err != nil {
				return &core.Error{Op: "close connection", Name: one.ID, Kind: core.Unavailable, Err: err}
			}
			return nil
		}
	}
	return a.endHere(q)
}

func (a *Admin) endHere(q url.Values) error {
	id, err := strconv.ParseUint(q.Get("id"), 10, 64)
	if err != nil || !a.roster.End(id, q.Get("reason")) && !a.bulk.Subscribers.End(id, q.Get("reason")) {
		return &core.Error{Op: "close connection", Name: q.Get("id"), Kind: core.NotExist}
	}
	return nil
}

// endForNode closes a connection of this node at the request of another node.
func (a *Admin) endForNode(c *side, r *http.Request) (any, error) {
	return done{}, a.endHere(r.URL.Query())
}
