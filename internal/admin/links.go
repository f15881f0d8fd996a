package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/service/operation"
	"trine/internal/standby"
)

// linkChangeTimeout limits creating, updating and deleting a link, which involve the other cluster. Commands have
// their own timeouts.
const linkChangeTimeout = 2 * time.Minute

// LinkList is the response to GET /links.
type LinkList struct {
	Items []health.LinkStatus `json:"items"`
}

// NewLink is the body of POST /links.
type NewLink struct {
	Name string `json:"name" required:"true"`
	links.Spec
}

// ServeLinks adds the routes and the metrics of links to other clusters. Call it before Begin.
func (a *Admin) ServeLinks(m *links.Manager) {
	a.links = m
	a.mux.Handle("POST "+links.NodePath, m)
	change := func(pattern, summary string, status int) httpjson.Spec {
		return httpjson.Spec{Pattern: pattern, Access: httpjson.Administrator, Summary: summary, Status: status, Timeout: linkChangeTimeout}
	}
	a.Route(
		httpjson.Read(spec("GET links", httpjson.Monitoring, "Get the status of all links"), a.listLinks),
		httpjson.Read(spec("GET links/{name}", httpjson.Monitoring, "Get the status of a link, with its objects"), a.getLink),
		httpjson.Read(spec("GET role", httpjson.AnyTag, "Get the link that makes this cluster read-only, if there is one"), a.getRole),
		httpjson.Change(change("POST links", "Create a link", http.StatusCreated), a.planLink),
		httpjson.Change(change("PUT links/{name}", "Change the addresses and credentials of a link", 0), a.planLinkUpdate),
		httpjson.Change(change("DELETE links/{name}", "Delete a link", 0), a.planLinkDeletion),
	)
	a.routeLinkCommands()
	a.Expose(MetricsPath, m.Metrics)
}

func (a *Admin) listLinks(r *httpjson.Request, _ httpjson.None) (LinkList, error) {
	s := a.side.Load()
	await.SyncMetadata(r.Context(), s.Cluster())
	return LinkList{append([]health.LinkStatus{}, s.health.LinkStatuses(r.Context())...)}, nil
}

func (a *Admin) getLink(r *httpjson.Request, _ httpjson.None) (health.LinkStatus, error) {
	return a.linkStatus(r.Context(), r.PathValue("name"), nil)
}

// linkStatus returns the status of a link, unless a change of it has failed with err.
func (a *Admin) linkStatus(ctx context.Context, name string, err error) (health.LinkStatus, error) {
	if err != nil {
		return health.LinkStatus{}, withLinkStatus(err)
	}
	ctx, cancel := context.WithTimeout(ctx, await.Timeout)
	defer cancel()
	status, err := a.links.Status(ctx, name)
	return health.AssessLink(status), err
}

// withLinkStatus marks the error of a request during which the link left its node.
func withLinkStatus(err error) error {
	if links.Interrupted(err) {
		return &httpjson.StatusError{Status: http.StatusBadGateway, Err: err}
	}
	return err
}

func (a *Admin) getRole(*httpjson.Request, httpjson.None) (*health.SiteRole, error) {
	return cmp.Or(a.side.Load().health.Role(), new(health.SiteRole)), nil
}

func (a *Admin) planLink(r *httpjson.Request, _ httpjson.None, link NewLink) (*operation.Op[health.LinkStatus], error) {
	change := operation.Change{Action: operation.Create, Kind: "link", Name: link.Name}
	change.Set("kind", "", string(link.Kind))
	change.Set("from", "", strings.Join(link.From, ", "))
	change.Set("selection", "", strings.Join(link.Selection().Strings(), ", "))
	return operation.Single(func(ctx context.Context) (health.LinkStatus, error) {
		return a.linkStatus(ctx, link.Name, a.links.Create(ctx, link.Name, link.Spec, r.Caller))
	}, change), a.links.CheckCreate(link.Name, link.Spec)
}

func (a *Admin) planLinkUpdate(r *httpjson.Request, _ httpjson.None, spec links.Spec) (*operation.Op[health.LinkStatus], error) {
	link, err := a.links.CheckUpdate(r.PathValue("name"), spec)
	return operation.Single(func(ctx context.Context) (health.LinkStatus, error) {
		return a.linkStatus(ctx, link.Name, a.links.Update(ctx, link.Name, spec))
	}, operation.Change{Action: operation.Update, Kind: "link", Name: link.Name,
		Text: fmt.Sprintf("Change the addresses and credentials of link %q, and restart it", link.Name)}), err
}

type deleteLinkQuery struct {
	Force bool `query:"force" doc:"delete it even if it is unfinished, or the other cluster is unreachable"`
}

func (a *Admin) planLinkDeletion(r *httpjson.Request, q deleteLinkQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	s, err := a.statusForPlan(r)
	text := fmt.Sprintf("This deletes the %s link %q, whose phase is %s.", s.Kind, s.Name, s.Phase)
	if s.Kind == links.Standby && s.Phase == string(standby.Primary) {
		text += " This cluster will no longer be protected against the loss of its site."
	} else if s.Phase != links.PhaseComplete {
		text += " Nothing more will be copied to this cluster."
	}
	op := new(operation.Op[httpjson.None])
	op.Add(func(ctx context.Context) error { return withLinkStatus(a.links.Delete(ctx, s.Name, q.Force)) },
		operation.Change{Action: operation.Delete, Kind: "link", Name: s.Name, Text: text})
	return op, err
}

// statusForPlan returns the status of the link in a request's path. It asks the node that runs the link only if the
// caller will see the plan, because that node may have failed.
func (a *Admin) statusForPlan(r *httpjson.Request) (health.LinkStatus, error) {
	if link, ok := a.links.Get(r.PathValue("name")); ok && !r.Planning.DryRun {
		s := a.links.Describe(link)
		s.Name, s.Kind = link.Name, link.Kind
		return health.LinkStatus{Status: s}, nil
	}
	return a.getLink(r, httpjson.None{})
}
