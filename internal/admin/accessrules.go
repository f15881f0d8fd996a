package admin

import (
	"net/http"

	"trine/internal/admin/acls"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/auth"
)

// routeAccessRules adds the routes of `trine acl`. They require the same permissions as Kafka's ACL requests.
func (a *Admin) routeAccessRules() {
	const path = "/api/trine/v1/acls"
	a.mux.HandleFunc("GET "+path, a.serve(auth.Describe, readRules(func(g *auth.Gate, s *acls.Selector) (any, error) {
		return acls.List(g.Snapshot(), s, false)
	})))
	a.mux.HandleFunc("GET "+path+"/effective", a.serve(auth.Describe, readRules(func(g *auth.Gate, s *acls.Selector) (any, error) {
		return acls.List(g.Snapshot(), s, true)
	})))
	a.mux.HandleFunc("GET "+path+"/check", a.serve(auth.Describe, readRules(func(g *auth.Gate, s *acls.Selector) (any, error) {
		result, err := acls.Check(g.Snapshot(), s, g.OAuth() != nil)
		if err == nil && g.HasBackends() {
			result.Warnings = append(result.Warnings, "the result does not apply to a user whose permissions come from an "+
				"authentication backend; check such a user with --login")
		}
		return result, err
	})))
	a.mux.HandleFunc("POST "+path+"/check-login", a.serve(auth.Admin, checkLogin))
	a.mux.HandleFunc("POST "+path, a.serve(auth.Alter, withBody(createRules)))
	a.mux.HandleFunc("DELETE "+path, a.serve(auth.Alter, deleteRules))
}

// readRules returns a handler that updates the rules, and then passes the query string to read.
func readRules(read func(*auth.Gate, *acls.Selector) (any, error)) func(*side, *http.Request) (any, error) {
	return func(c *side, r *http.Request) (any, error) {
		s, err := acls.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return nil, err
		}
		_ = front.Refresh(r.Context(), c.Cluster()) // without a quorum, this node enforces the rules that it has
		return read(c.gate, s)
	}
}

func checkLogin(c *side, r *http.Request) (any, error) {
	var body acls.LoginCheck
	if err := decode(r, &body); err != nil {
		return nil, err
	}
	return readRules(func(g *auth.Gate, s *acls.Selector) (any, error) {
		return acls.CheckLogin(r.Context(), g, s, body.Password)
	})(c, r)
}

func createRules(c *side, r *http.Request, s acls.Selector) (any, error) {
	rules, err := c.latestRules(r)
	if err != nil {
		return nil, err
	}
	if err := acls.RefuseDirectoryUsers(c.gate, &s); err != nil {
		return nil, err
	}
	return acls.Create(r.Context(), c.auditedCluster(r), rules, &s)
}

func deleteRules(c *side, r *http.Request) (any, error) {
	s, err := acls.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	rules, err := c.latestRules(r)
	if err != nil {
		return nil, err
	}
	return acls.Delete(r.Context(), c.auditedCluster(r), rules, s)
}

// auditedCluster returns the cluster for a request that changes rules, so that its audit records name them.
func (s *side) auditedCluster(r *http.Request) front.Cluster {
	return s.gate.AuditedCluster(s.Cluster(), audit.EffectsOf(r.Context()))
}

// latestRules returns the rules after this node has applied all committed changes.
func (s *side) latestRules(r *http.Request) (*auth.Snapshot, error) {
	err := front.AwaitDone(r.Context(), s.Cluster().Sync)
	return s.gate.Snapshot(), err
}
