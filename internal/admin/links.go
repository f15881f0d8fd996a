package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
)

const linksPath = "/api/trine/v1/links"

// linkChangeTimeout limits creating, updating and deleting a link, which involve the other cluster. Commands have
// their own timeouts.
const linkChangeTimeout = 2 * time.Minute

// LinkList is the response to GET /links.
type LinkList struct {
	Items []health.LinkStatus `json:"items"`
}

// NewLink is the body of POST /links.
type NewLink struct {
	Name string `json:"name"`
	links.Spec
}

// ServeLinks adds the routes and the metrics of links to other clusters. Call it before Begin.
func (a *Admin) ServeLinks(m *links.Manager) {
	a.links = m
	a.mux.Handle("POST "+links.NodePath, m)
	a.mux.HandleFunc("GET "+linksPath, a.serve(auth.Describe, listLinks))
	a.mux.HandleFunc("GET "+linksPath+"/{name}", a.serve(auth.Describe, getLink))
	a.mux.HandleFunc("POST "+linksPath, a.changeLink(http.StatusCreated, createLink))
	a.mux.HandleFunc("PUT "+linksPath+"/{name}", a.changeLink(http.StatusOK, updateLink))
	a.mux.HandleFunc("DELETE "+linksPath+"/{name}", a.changeLink(http.StatusNoContent, deleteLink))
	a.mux.HandleFunc("POST "+linksPath+"/{name}/{verb}", a.changeLink(http.StatusOK, commandLink))
	a.mux.HandleFunc("GET /api/trine/v1/role", a.view(getRole))
	a.Expose(MetricsPath, m.Metrics)
}

func listLinks(s *side, r *http.Request) (any, error) {
	await.SyncMetadata(r.Context(), s.Cluster())
	return LinkList{append([]health.LinkStatus{}, s.health.LinkStatuses(r.Context())...)}, nil
}

func getLink(s *side, r *http.Request) (any, error) {
	status, err := s.links.Status(r.Context(), r.PathValue("name"))
	return health.AssessLink(status), err
}

func getRole(s *side, _ *monitor.Viewer, _ *http.Request) (any, error) {
	if role := s.health.Role(); role != nil {
		return role, nil
	}
	return struct{}{}, nil
}

// changeLink is serve for administrators, without its time limit.
func (a *Admin) changeLink(success int, handle func(*side, *http.Request, auth.Principal) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = httpjson.LimitBody(w, r, 1<<20)
		var caller auth.Principal
		var result any
		s, err := a.seam()
		if err == nil {
			caller, err = s.caller(r)
		}
		if err == nil {
			err = s.gate.Check(caller, auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Alter})
			auth.RecordDenial(r, err)
		}
		if err == nil {
			result, err = handle(s, r, caller)
		}
		switch {
		case errors.As(err, &stranger{}), err != nil && !links.Interrupted(err):
			httpjson.WriteProblem(w, prepareError(w, err), core.KindOf(err), err)
		case err != nil:
			httpjson.WriteProblem(w, http.StatusBadGateway, core.KindOf(err), err)
		case success == http.StatusNoContent:
			w.WriteHeader(success)
		default:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(success)
			_ = json.NewEncoder(w).Encode(result) // fails only if the client is gone
		}
	}
}

func createLink(s *side, r *http.Request, caller auth.Principal) (any, error) {
	var link NewLink
	if err := httpjson.Decode(r.Body, &link); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), linkChangeTimeout)
	defer cancel()
	if err := s.links.Create(ctx, link.Name, link.Spec, caller); err != nil {
		return nil, err
	}
	status, err := s.links.Status(ctx, link.Name)
	return health.AssessLink(status), err
}

func updateLink(s *side, r *http.Request, _ auth.Principal) (any, error) {
	var spec links.Spec
	if err := httpjson.Decode(r.Body, &spec); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), linkChangeTimeout)
	defer cancel()
	if err := s.links.Update(ctx, r.PathValue("name"), spec); err != nil {
		return nil, err
	}
	return getLink(s, r)
}

func deleteLink(s *side, r *http.Request, _ auth.Principal) (any, error) {
	q := r.URL.Query()
	force, err := strconv.ParseBool(q.Get("force"))
	if err != nil && q.Has("force") {
		return nil, &core.Error{Op: "parse parameter", Name: "force", Kind: core.Invalid, Detail: "must be true or false"}
	}
	ctx, cancel := context.WithTimeout(r.Context(), linkChangeTimeout)
	defer cancel()
	return nil, s.links.Delete(ctx, r.PathValue("name"), force)
}

func commandLink(s *side, r *http.Request, caller auth.Principal) (any, error) {
	args, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if len(args) > 0 && json.Unmarshal(args, new(map[string]json.RawMessage)) != nil {
		return nil, core.Fail("parse request", core.Invalid, "the body must be empty or a JSON object")
	}
	return s.links.Command(r.Context(), r.PathValue("name"), r.PathValue("verb"), args, caller)
}
