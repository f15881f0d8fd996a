package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/english"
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

type disconnectQuery struct {
	Node   core.NodeID `query:"node" doc:"the node of the connection"`
	ID     string      `query:"id" doc:"the connection's ID on that node"`
	User   string      `query:"user" doc:"instead of node and id; only an administrator can close the connections of other users"`
	Reason string      `query:"reason" doc:"the reason that is sent to the client"`
}

// planDisconnect closes connections. A caller who is no administrator may close only its own.
func (a *Admin) planDisconnect(r *httpjson.Request, q disconnectQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	if byID := q.ID != "" && q.Node != 0; q.User == "" && !byID || q.User != "" && (q.ID != "" || q.Node != 0) {
		return nil, core.Fail("close connection", core.Invalid, "specify either node and id, or user")
	}
	c, v := a.viewer(r)
	all, err := c.survey.ClientsNow(r.Context())
	if err != nil {
		return nil, err
	}
	op, reason := new(operation.Op[httpjson.None]), cmp.Or(q.Reason, endedBy)
	counting, cancel := context.WithTimeout(r.Context(), await.Timeout/5) // an unavailable queue must not prevent the change
	defer cancel()
	var changes []operation.Change
	var closed []*monitor.Client
	for i := range all.Items {
		one := &all.Items[i]
		change := operation.Change{Action: operation.Delete, Kind: "connection", Name: one.ID,
			Text: fmt.Sprintf("Close the %s connection from %s on node %d", one.FullProtocol(), one.Address, one.Node)}
		if one.Unacked != nil && *one.Unacked > 0 {
			change.Text += ", which has " + english.Count(*one.Unacked, "unacknowledged message")
		}
		switch permitted := v.Administers() || v.Owns(one); {
		case q.User != "" && one.HasUser(q.User) && permitted:
			changes, closed = append(changes, change), append(closed, one)
		case one.ID != q.ID || one.Node != q.Node || !v.SeesClient(one):
		case !permitted:
			return nil, fmt.Errorf("close another user's connection: %w", v.MissingTag(auth.AdministratorTag))
		default:
			op.Add(func(ctx context.Context) error { return a.end(ctx, c, one, reason) },
				append([]operation.Change{change}, a.deletedWith(counting, one)...)...)
			return op, nil
		}
	}
	if q.User == "" {
		return nil, &core.Error{Op: "close connection", Name: q.ID, Kind: core.NotExist, Detail: fmt.Sprint("no such connection on node ", q.Node)}
	}
	op.Add(func(ctx context.Context) error { return a.DisconnectUser(ctx, v.Principal, q.User, reason) },
		append(changes, a.deletedWith(counting, closed...)...)...)
	return op, nil
}

// deletedWith returns the deletions that follow from closing connections.
func (a *Admin) deletedWith(ctx context.Context, clients ...*monitor.Client) []operation.Change {
	if a.queues == nil {
		return nil
	}
	return a.queues.DeletedWith(ctx, slices.DeleteFunc(clients, func(c *monitor.Client) bool { return !c.Protocol.HasVHosts() }))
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
