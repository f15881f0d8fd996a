package management

import (
	"trine/internal/protocol/rabbitmq/operations"
)

// policyAPI has the handlers for policies.
type policyAPI struct{ *Server }

func (s policyAPI) routes() []route {
	return []route{
		{"GET", "policies", managers, false, s.policies},
		{"GET", "policies/*", managers, true, s.policies},
		{"GET", "policies/*/*", managers, true, s.policy},
		{"PUT", "policies/*/*", policymakers, true, put(s.Server, s.putPolicy)},
		{"DELETE", "policies/*/*", policymakers, true, change(s.Server, s.clearPolicy)},
		{"GET", "operator-policies", managers, false, s.policies},
		{"GET", "operator-policies/*", managers, true, s.policies},
		{"GET", "operator-policies/*/*", managers, true, s.policy},
		{"PUT", "operator-policies/*/*", administrators, true, put(s.Server, s.putPolicy)},
		{"DELETE", "operator-policies/*/*", administrators, true, change(s.Server, s.clearPolicy)},
	}
}

// ofOperator says whether a path is about operators' policies.
func (c *call) ofOperator() bool { return c.path[0] == "operator-policies" }

// withPolicy filters queues or exchanges by their effective policies, if the query names one. RabbitMQ has no such filter.
func (c *call) withPolicy(all []object) []object {
	for _, key := range []string{"policy", "operator_policy"} {
		if name := c.URL.Query().Get(key); name != "" {
			all = with(all, key, name)
		}
	}
	return all
}

func (s policyAPI) listPolicies(c *call, host string) []object {
	list := s.f.View().Policies(host)
	if c.ofOperator() {
		list = s.f.View().OperatorPolicies(host)
	}
	all := []object{}
	for i := range list {
		if host != "" || s.sees(c, list[i].VHost) {
			all = append(all, operations.EncodePolicy(&list[i]))
		}
	}
	sortBy(all, "vhost", "name")
	return all
}

func (s policyAPI) policies(c *call) (any, error) {
	return c.list(s.listPolicies(c, c.arg(1)))
}

func (s policyAPI) policy(c *call) (any, error) {
	return one(with(s.listPolicies(c, c.arg(1)), "name", c.arg(2)))
}

func (s policyAPI) putPolicy(c *call, q putQuery) (*operations.Op, error) {
	b, err := c.fields(q.Mode, "pattern", "definition")
	if err != nil {
		return nil, err
	}
	return operations.ChangePolicies(c.Context(), c.session, q.Mode,
		operations.Policy{VHost: c.arg(1), Name: c.arg(2), Operator: c.ofOperator(), Fields: b})
}

func (s policyAPI) clearPolicy(c *call, _ noQuery) (*operations.Op, error) {
	return operations.ChangePolicies(c.Context(), c.session, operations.Replace, operations.Policy{VHost: c.arg(1), Name: c.arg(2), Operator: c.ofOperator()})
}
