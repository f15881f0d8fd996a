package management

import (
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
)

// parameterAPI has the handlers for parameters.
type parameterAPI struct{ *Server }

func (s parameterAPI) routes() []route {
	return []route{
		{"GET", "parameters", policymakers, false, s.parameters},
		{"GET", "parameters/*", policymakers, false, s.parameters},
		{"GET", "parameters/*/*", policymakers, false, s.parameters},
		{"GET", "parameters/*/*/*", policymakers, false, s.parameter},
		{"PUT", "parameters/*/*/*", policymakers, false, put(s.Server, s.putParameter)},
		{"DELETE", "parameters/*/*/*", policymakers, false, change(s.Server, s.clearParameter)},
		{"POST", "parameters/*/*/*/start", policymakers, false, change(s.Server, s.startParameter)},
		{"GET", "global-parameters", policymakers, false, s.globals},
		{"GET", "global-parameters/*", policymakers, false, s.global},
		{"PUT", "global-parameters/*", policymakers, false, put(s.Server, s.putGlobal)},
		{"DELETE", "global-parameters/*", policymakers, false, change(s.Server, s.clearGlobal)},
	}
}

func (s parameterAPI) listParameters(c *call, host, component string) []object {
	all := []object{}
	for _, p := range s.f.View().Parameters(host, component) {
		if p.Component != operations.LimitsComponent && (host != "" || s.sees(c, p.VHost)) { // older releases stored those without effect
			o := operations.EncodeParameter(&p)
			if !c.is(administrators) {
				o["value"] = operations.WithoutCredentials(p.Decode(), false)
			}
			all = append(all, o)
		}
	}
	for _, h := range s.f.View().Hosts() {
		if len(h.Limits) > 0 && (component == "" || component == operations.LimitsComponent) && (host == h.Name || host == "" && s.sees(c, h.Name)) {
			all = append(all, object{"vhost": h.Name, "component": operations.LimitsComponent, "name": "limits", "value": h.Limits})
		}
	}
	sortBy(all, "component", "vhost", "name")
	return all
}

func (s parameterAPI) parameters(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil && c.arg(2) != "" {
		return nil, err
	}
	return s.listParameters(c, c.arg(2), c.arg(1)), nil
}

func (s parameterAPI) parameter(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, apijson.ErrNotFound
	}
	all := s.listParameters(c, c.arg(2), c.arg(1))
	if c.arg(1) == operations.LimitsComponent { // a virtual host has one set of limits, whatever the caller names it
		return one(all)
	}
	return one(with(all, "name", c.arg(3)))
}

func (s parameterAPI) globals(*call) (any, error) { return s.ops.GlobalParameters(), nil }

func (s parameterAPI) global(c *call) (any, error) {
	return one(with(s.ops.GlobalParameters(), "name", c.arg(1)))
}

// parameterIn returns the parameter in the path, if the caller may change it.
func (s parameterAPI) parameterIn(c *call) (operations.Parameter, error) {
	p := operations.Parameter{Component: c.arg(1), VHost: c.arg(2), Name: c.arg(3)}
	err := s.entered(c, p.VHost)
	if err == nil && p.Component == operations.LimitsComponent && !c.is(administrators) {
		err = c.missingTag(administrators)
	}
	return p, err
}

func (s parameterAPI) putParameter(c *call, q putQuery) (*operations.Op, error) {
	p, err := s.parameterIn(c)
	if err != nil {
		return nil, err
	}
	b, err := c.body("value")
	if err != nil {
		return nil, err
	}
	if p.Value = b["value"]; p.Component != operations.LimitsComponent {
		return operations.SetParameters(c.session, q.Mode, p)
	}
	limits, err := operations.DecodeLimits(p.VHost, p.Value, q.Mode != operations.Alter)
	if err != nil {
		return nil, err
	}
	return operations.SetLimits(c.session, q.Mode, limits)
}

func (s parameterAPI) clearParameter(c *call, _ noQuery) (*operations.Op, error) {
	p, err := s.parameterIn(c)
	if _, missing := s.parameter(c); missing != nil {
		return nil, operations.Missing(p)
	} else if err != nil {
		return nil, err
	}
	if p.Component != operations.LimitsComponent {
		return operations.DeleteParameters(c.session, p)
	}
	return operations.SetLimits(c.session, operations.Replace, operations.NoLimits(p.VHost))
}

func (s parameterAPI) startParameter(c *call, _ noQuery) (*operations.Op, error) {
	p, err := s.parameterIn(c)
	if err != nil {
		return nil, err
	}
	return operations.StartParameter(c.session, p)
}

func (s parameterAPI) putGlobal(c *call, q putQuery) (*operations.Op, error) {
	b, err := c.body("value")
	if err != nil {
		return nil, err
	}
	return operations.SetParameters(c.session, q.Mode, operations.Parameter{Name: c.arg(1), Value: b["value"]})
}

func (s parameterAPI) clearGlobal(c *call, _ noQuery) (*operations.Op, error) {
	return operations.DeleteParameters(c.session, operations.Parameter{Name: c.arg(1)})
}
