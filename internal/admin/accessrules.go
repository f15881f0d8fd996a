package admin

import (
	"context"

	"trine/internal/admin/acls"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// routeAccessRules adds the routes of `trine acl`. They require the same permissions as Kafka's ACL requests.
func (a *Admin) routeAccessRules() {
	list := func(inherited bool) func(*httpjson.Request, acls.Selector) (*acls.Rules, error) {
		return func(r *httpjson.Request, s acls.Selector) (*acls.Rules, error) {
			return acls.List(a.refreshedGate(r).Snapshot(), &s, inherited)
		}
	}
	a.Route(
		httpjson.Read(spec("GET acls", httpjson.Monitoring, "List the access rules that match exactly"), list(false)),
		httpjson.Read(spec("GET acls/effective", httpjson.Monitoring, "Also list the rules that match by prefix or wildcard"), list(true)),
		httpjson.Read(spec("GET acls/check", httpjson.Monitoring, "Explain whether a user may perform operations"), a.checkAccess),
		httpjson.Call(spec("POST acls/check-login", httpjson.Administrator, "Try a login, and then explain the user's access"), a.checkLogin),
		httpjson.Change(spec("POST acls", httpjson.Administrator, "Add a rule for each combination of the fields, atomically"), a.planRules),
		httpjson.Change(spec("DELETE acls", httpjson.Administrator, "Delete the rules that match a user, a resource or an ID exactly"),
			func(r *httpjson.Request, s acls.Selector, _ httpjson.None) (*operation.Op[*acls.Rules], error) {
				c := a.side.Load()
				return acls.PlanDelete(c.auditedCluster(r.Context()), c.gate.Snapshot(), &s)
			}),
	)
}

// refreshedGate returns the gate with the latest rules. Without a quorum, it has those that this node enforces.
func (a *Admin) refreshedGate(r *httpjson.Request) *auth.Gate {
	c := a.side.Load()
	_ = front.Refresh(r.Context(), c.Cluster())
	return c.gate
}

func (a *Admin) checkAccess(r *httpjson.Request, s acls.Selector) (*acls.Checked, error) {
	g := a.refreshedGate(r)
	result, err := acls.Check(g.Snapshot(), &s, g.OAuth() != nil)
	if err == nil && g.HasBackends() {
		result.Warnings = append(result.Warnings, "the result does not apply to a user whose permissions come from an "+
			"authentication backend; check such a user with --login")
	}
	return result, err
}

func (a *Admin) checkLogin(r *httpjson.Request, s acls.Selector, body acls.LoginCheck) (*acls.Checked, error) {
	if err := r.Allow(auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Admin}); err != nil {
		return nil, err
	}
	return acls.CheckLogin(r.Context(), a.refreshedGate(r), &s, body.Password)
}

func (a *Admin) planRules(r *httpjson.Request, _ httpjson.None, s acls.Selector) (*operation.Op[acls.Created], error) {
	c := a.side.Load()
	if err := acls.RefuseDirectoryUsers(c.gate, &s); err != nil {
		return nil, err
	}
	return acls.PlanCreate(c.auditedCluster(r.Context()), c.gate.Snapshot(), &s)
}

// auditedCluster returns the cluster for a request that changes rules, so that its audit records name them.
func (s *side) auditedCluster(ctx context.Context) front.Cluster {
	return s.gate.AuditedCluster(s.Cluster(), audit.EffectsOf(ctx))
}
