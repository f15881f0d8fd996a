package management

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

// permissionAPI has the handlers for permissions.
type permissionAPI struct{ *Server }

func (s permissionAPI) routes() []route {
	return []route{
		{"GET", "permissions", administrators, false, s.permissions},
		{"GET", "permissions/*/*", administrators, false, s.permission},
		{"PUT", "permissions/*/*", administrators, false, put(s.Server, s.putPermission)},
		{"DELETE", "permissions/*/*", administrators, false, change(s.Server, s.removePermission)},
		{"GET", "vhosts/*/permissions", administrators, true, s.permissionsOfHost},
		{"GET", "topic-permissions", administrators, false, s.topics},
		{"GET", "topic-permissions/*/*", administrators, false, s.topic},
		{"PUT", "topic-permissions/*/*", administrators, false, put(s.Server, s.putTopic)},
		{"DELETE", "topic-permissions/*/*", administrators, false, change(s.Server, s.removeTopic)},
		{"DELETE", "topic-permissions/*/*/*", administrators, false, change(s.Server, s.removeTopic)},
		{"GET", "vhosts/*/topic-permissions", administrators, true, s.topicsOfHost},
	}
}

// grants lists the permissions that pick names.
func (s permissionAPI) grants(c *call, pick func(auth.Grant) bool) (any, error) {
	all := []object{}
	for _, g := range s.ops.Users().Grants() {
		if pick(g) && s.f.View().HasHost(g.Tenant) {
			all = append(all, operations.EncodePermission(g))
		}
	}
	return c.list(all)
}

func (s permissionAPI) permissions(c *call) (any, error) {
	return s.grants(c, func(auth.Grant) bool { return true })
}

func (s permissionAPI) permissionsOfHost(c *call) (any, error) {
	return s.grants(c, func(g auth.Grant) bool { return g.Tenant == c.arg(1) })
}

func (s permissionAPI) permissionsOfUser(c *call) (any, error) {
	if err := userAPI(s).checkUser(c.arg(1)); err != nil {
		return nil, err
	}
	return s.grants(c, func(g auth.Grant) bool { return g.User == c.arg(1) })
}

// granted gives the user, the virtual host and the permission that a path names:
// apijson.ErrNotFound where one of the first two is not there.
func (s permissionAPI) granted(c *call) (g auth.Grant, there bool, err error) {
	if userAPI(s).checkUser(c.arg(2)) != nil || !s.f.View().HasHost(c.arg(1)) {
		return g, false, apijson.ErrNotFound
	}
	all := s.ops.Users().Grants()
	i := slices.IndexFunc(all, func(g auth.Grant) bool {
		return g.Tenant == c.arg(1) && g.User == c.arg(2)
	})
	if i < 0 {
		return auth.Grant{User: c.arg(2), Tenant: c.arg(1)}, false, nil
	}
	return all[i], true, nil
}

func (s permissionAPI) permission(c *call) (any, error) {
	g, there, _ := s.granted(c)
	if !there {
		return nil, apijson.ErrNotFound
	}
	return operations.EncodePermission(g), nil
}

// topicsOf lists the topic permissions that pick names.
func (s permissionAPI) topicsOf(pick func(auth.Topic) bool) []object {
	all := []object{}
	for _, t := range s.ops.Users().Topics() {
		if pick(t) && s.f.View().HasHost(t.Tenant) {
			all = append(all, operations.EncodeTopicPermission(t))
		}
	}
	return all
}

func (s permissionAPI) topics(*call) (any, error) {
	return s.topicsOf(func(auth.Topic) bool { return true }), nil
}

func (s permissionAPI) topicsOfHost(c *call) (any, error) {
	return s.topicsOf(func(t auth.Topic) bool { return t.Tenant == c.arg(1) }), nil
}

func (s permissionAPI) topicsOfUser(c *call) (any, error) {
	if err := userAPI(s).checkUser(c.arg(1)); err != nil {
		return nil, err
	}
	return s.topicsOf(func(t auth.Topic) bool { return t.User == c.arg(1) }), nil
}

// topicsAt lists those of one user in one virtual host: apijson.ErrNotFound where one of them is not
// there.
func (s permissionAPI) topicsAt(c *call) ([]object, error) {
	if _, _, err := s.granted(c); err != nil {
		return nil, err
	}
	return s.topicsOf(func(t auth.Topic) bool { return t.Tenant == c.arg(1) && t.User == c.arg(2) }), nil
}

func (s permissionAPI) topic(c *call) (any, error) {
	all, err := s.topicsAt(c)
	if err == nil && len(all) == 0 {
		err = apijson.ErrNotFound
	}
	return all, err
}

func (s permissionAPI) putPermission(c *call, q putQuery) (*operations.Op, error) {
	o, err := c.fields(q.Mode, "configure", "write", "read")
	if err != nil {
		return nil, err
	}
	p, err := operations.DecodePermission(c.arg(2), c.arg(1), o, q.Mode)
	if err != nil {
		return nil, err
	}
	if previous, ok := o["trine_previous"].(object); ok { // trine user grant --add sends the permission that it has extended
		p.Previous = &auth.Permission{Configure: apijson.Text(previous, "configure"), Write: apijson.Text(previous, "write"), Read: apijson.Text(previous, "read")}
	}
	return operations.SetPermissions(c.session, q.Mode, p)
}

func (s permissionAPI) removePermission(c *call, _ noQuery) (*operations.Op, error) {
	return operations.DeletePermissions(c.session, operations.Permission{User: c.arg(2), VHost: c.arg(1)})
}

func (s permissionAPI) putTopic(c *call, q putQuery) (*operations.Op, error) {
	o, err := c.fields(q.Mode, "exchange", "write", "read")
	if err != nil {
		return nil, err
	}
	p, err := operations.DecodeTopicPermission(c.arg(2), c.arg(1), o, q.Mode)
	if err != nil {
		return nil, err
	}
	if others, _ := s.topicsAt(c); len(others) > 0 { // RabbitMQ sends 201 only for a user's first exchange
		c.success = nil
	}
	return operations.SetTopicPermissions(c.session, q.Mode, p)
}

// removeTopic deletes a user's topic permissions for one exchange, or for all.
func (s permissionAPI) removeTopic(c *call, _ noQuery) (*operations.Op, error) {
	existing, _ := s.topicsAt(c)
	if len(existing) == 0 {
		return nil, apijson.ErrNotFound.Explain(core.NotExist, "user %q has no topic permissions in virtual host %q", c.arg(2), c.arg(1))
	}
	var all []operations.TopicPermission
	for _, t := range existing {
		if x := apijson.Text(t, "exchange"); len(c.path) < 4 || x == c.arg(3) {
			all = append(all, operations.TopicPermission{User: c.arg(2), VHost: c.arg(1), Exchange: x})
		}
	}
	return operations.DeleteTopicPermissions(c.session, all...)
}
