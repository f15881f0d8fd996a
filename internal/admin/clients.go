package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Roster is where the node's listeners tell of their clients.
func (a *Admin) Roster() *socket.Roster { return a.roster }

// localClients returns this node's connections and the subscriptions of trine consume.
func (a *Admin) localClients() []socket.Client {
	return append(a.roster.Clients(), a.bulk.Subscribers.Clients()...)
}

func (a *Admin) clients(r *httpjson.Request, q monitor.ClientFilter) (*monitor.Page[*monitor.Client], error) {
	c, v := a.viewer(r)
	list := c.survey.Clients
	if q.Fresh && q.Page <= 1 { // later pages continue that list
		list = c.survey.ClientsNow
	}
	all, err := list(r.Context())
	if err != nil {
		return nil, err
	}
	return monitor.FindClients(all.Items, v, q)
}

// endClientPath is where nodes ask each other to end a connection.
const endClientPath = "/api/trine/v1/client/end"

// endedBy is what a client is told whom an operator ends without a reason.
const endedBy = "closed by an operator"

// endClient ends a connection. Who does not administer may end his own.
func (a *Admin) endClient(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Has("user") {
		return done{}, a.DisconnectUser(r.Context(), v.Principal, q.Get("user"), cmp.Or(q.Get("reason"), endedBy))
	}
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
		return done{}, a.end(r.Context(), c, one, cmp.Or(q.Get("reason"), endedBy))
	}
	return nil, none
}

// DisconnectUser closes the connections of the users that a name selects. A caller who is not an administrator closes
// only its own. For an administrator, DisconnectUser also ends the console sessions that an external backend has allowed.
func (a *Admin) DisconnectUser(ctx context.Context, caller auth.Principal, name, reason string) error {
	c, err := a.seam()
	if err != nil {
		return err
	}
	administrator := c.gate.Snapshot().IsAdministrator(caller)
	var failure error
	if administrator { // first, so that a client that reconnects at once finds no cached login
		logout, cancel := context.WithTimeout(ctx, await.Timeout/2)
		defer cancel()
		if err := c.gate.EndBackendSessions(logout, name); err != nil {
			failure = fmt.Errorf("end the console sessions of user %q: %w", name, err)
		}
	}
	all, err := c.survey.ClientsNow(ctx)
	for i := range all.Items {
		if one := &all.Items[i]; one.HasUser(name) && (administrator || caller.Is(one.Backend(), one.User)) {
			if err := a.end(ctx, c, one, reason); core.KindOf(err) != core.NotExist {
				failure = cmp.Or(failure, err)
			}
		}
	}
	return cmp.Or(err, failure)
}

func (a *Admin) end(ctx context.Context, c *side, one *monitor.Client, reason string) error {
	q := url.Values{"id": {one.ID}, "reason": {reason}}
	for _, n := range c.Cluster().Nodes() {
		if n.Node == one.Node && !n.Self {
			_, err := c.nodes.Ask(ctx, n, http.MethodPost, endClientPath+"?"+q.Encode())
			if status, ok := errors.AsType[*auth.StatusError](err); ok && status.Code == http.StatusNotFound {
				return &core.Error{Op: "close connection", Name: one.ID, Kind: core.NotExist}
			} else if err != nil {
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
