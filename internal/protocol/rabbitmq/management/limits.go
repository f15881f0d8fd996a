package management

import (
	"net/http"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
)

// limitAPI has the handlers for limits.
type limitAPI struct{ *Server }

func (s limitAPI) routes() []route {
	return []route{
		{"GET", "vhost-limits", managers, false, s.hostLimitsAll},
		{"GET", "vhost-limits/*", managers, true, s.hostLimitsAll},
		{"PUT", "vhost-limits/*/*", administrators, false, change(s.Server, s.limitHost)},
		{"DELETE", "vhost-limits/*/*", administrators, false, change(s.Server, s.limitHost)},
		{"GET", "user-limits", managers, false, s.userLimitsAll},
		{"GET", "user-limits/*", managers, false, s.userLimitsAll},
		{"PUT", "user-limits/*/*", administrators, false, change(s.Server, s.limitUser)},
		{"DELETE", "user-limits/*/*", administrators, false, change(s.Server, s.limitUser)},
	}
}

func (s limitAPI) hostLimitsAll(c *call) (any, error) {
	all := []object{}
	for _, h := range s.f.View().Hosts() {
		if (len(c.path) < 2 || h.Name == c.arg(1)) && len(h.Limits) > 0 && s.sees(c, h.Name) {
			all = append(all, object{"vhost": h.Name, "value": h.Limits})
		}
	}
	return all, nil
}

func (s limitAPI) userLimitsAll(c *call) (any, error) {
	known := s.ops.Users()
	if _, there := known.Account(c.arg(1)); len(c.path) > 1 && (!there || !c.seesUser(c.arg(1))) {
		return nil, apijson.ErrNotFound
	}
	all := []object{}
	for _, a := range known.Accounts() {
		if (len(c.path) < 2 || a.Name == c.arg(1)) && len(a.Limits) > 0 && c.seesUser(a.Name) {
			all = append(all, object{"user": a.Name, "value": a.Limits})
		}
	}
	return all, nil
}

// seesUser reports whether the caller may see the limits of a local user.
func (c *call) seesUser(name string) bool { return c.is(monitors) || c.Local() && c.User == name }

// limit reads the value of the limit in the path. It is nil for a DELETE.
func (c *call) limit(ofUser bool, mode operations.Mode) (*int, error) {
	if c.Method == http.MethodDelete && mode != operations.Replace {
		return nil, apijson.Bad("the parameter mode is valid only for PUT")
	} else if c.Method == http.MethodDelete {
		return nil, nil
	}
	o, err := c.body("value")
	if err != nil {
		return nil, err
	}
	n, ok := apijson.Number(o, "value")
	_, isText := o["value"].(string)
	return &n, operations.CheckLimit(ofUser, c.arg(2), o["value"], ok && !isText)
}

func (s limitAPI) limitHost(c *call, q putQuery) (*operations.Op, error) {
	if err := s.entered(c, c.arg(1)); err != nil {
		return nil, err
	}
	n, err := c.limit(false, q.Mode)
	if err != nil {
		return nil, err
	}
	return operations.SetLimits(c.session, q.Mode, operations.Limits{VHost: c.arg(1), Values: map[string]*int{c.arg(2): n}})
}

func (s limitAPI) limitUser(c *call, q putQuery) (*operations.Op, error) {
	n, err := c.limit(true, q.Mode)
	if err != nil {
		return nil, err
	}
	return operations.SetUserLimit(c.session, q.Mode, operations.UserLimit{User: c.arg(1), Name: c.arg(2), Value: n})
}
