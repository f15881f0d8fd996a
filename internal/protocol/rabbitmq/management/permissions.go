package management

import (
	"net/http"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// permissionRoutes are the paths of this file.
var permissionRoutes = []route{
	{"GET", "permissions", administrators, false, (*server).permissions},
	{"GET", "permissions/*/*", administrators, false, (*server).permission},
	{"PUT", "permissions/*/*", administrators, false, (*server).putPermission},
	{"DELETE", "permissions/*/*", administrators, false, (*server).removePermission},
	{"GET", "vhosts/*/permissions", administrators, true, (*server).permissionsOfHost},
	{"GET", "topic-permissions", administrators, false, (*server).topics},
	{"GET", "topic-permissions/*/*", administrators, false, (*server).topic},
	{"PUT", "topic-permissions/*/*", administrators, false, (*server).putTopic},
	{"DELETE", "topic-permissions/*/*", administrators, false, (*server).removeTopic},
	{"DELETE", "topic-permissions/*/*/*", administrators, false, (*server).removeTopic},
	{"GET", "vhosts/*/topic-permissions", administrators, true, (*server).topicsOfHost},
}

// grants lists the permissions that pick names.
func (s *server) grants(c *call, pick func(auth.Grant) bool) (any, error) {
	all := []object{}
	for _, g := range s.known().Grants() {
		if pick(g) && s.f.View().HasHost(g.Tenant) {
			all = append(all, OfPermission(g))
		}
	}
	return c.list(all)
}

func (s *server) permissions(c *call) (any, error) {
	return s.grants(c, func(auth.Grant) bool { return true })
}

func (s *server) permissionsOfHost(c *call) (any, error) {
	return s.grants(c, func(g auth.Grant) bool { return g.Tenant == c.arg(1) })
}

func (s *server) permissionsOfUser(c *call) (any, error) {
	if err := s.checkUser(c.arg(1)); err != nil {
		return nil, err
	}
	return s.grants(c, func(g auth.Grant) bool { return g.User == c.arg(1) })
}

// granted gives the user, the virtual host and the permission that a path names:
// errNone where one of the first two is not there.
func (s *server) granted(c *call) (g auth.Grant, there bool, err error) {
	if s.checkUser(c.arg(2)) != nil || !s.f.View().HasHost(c.arg(1)) {
		return g, false, errNone
	}
	all := s.known().Grants()
	i := slices.IndexFunc(all, func(g auth.Grant) bool {
		return g.Tenant == c.arg(1) && g.User == c.arg(2)
	})
	if i < 0 {
		return auth.Grant{User: c.arg(2), Tenant: c.arg(1)}, false, nil
	}
	return all[i], true, nil
}

func (s *server) permission(c *call) (any, error) {
	g, there, _ := s.granted(c)
	if !there {
		return nil, errNone
	}
	return OfPermission(g), nil
}

// errNoGrantee is the error for setting a permission whose user or virtual host does not exist.
var errNoGrantee = bad("vhost_or_user_not_found")

// changePermissions adds changes of the permissions in the path to the request's transaction.
func (s *server) changePermissions(c *call, changes ...core.Change) error {
	topology.ReadHost(c.tx, c.arg(1))
	for _, change := range changes {
		if change.Value == nil { // only one of two deletions succeeds
			s.known().DependOnPermission(c.tx, change.Key)
		}
	}
	s.known().Apply(c.tx, changes...)
	return nil
}

func (s *server) putPermission(c *call) (any, error) {
	g, there, err := s.granted(c)
	if err != nil {
		return nil, errNoGrantee
	}
	o, err := c.body("configure", "write", "read")
	if err != nil {
		return nil, err
	}
	ch, err := Permission(c.arg(2), c.arg(1), o)
	if err != nil {
		return nil, err
	}
	// trine user grant --add sends the permission that it has extended. A missing one has empty patterns.
	if previous, ok := o["trine_previous"].(object); ok {
		s.known().DependOnPermission(c.tx, ch.Key)
		if g.Configure != text(previous, "configure") || g.Write != text(previous, "write") || g.Read != text(previous, "read") {
			return nil, called(http.StatusPreconditionFailed, "precondition_failed", "the permissions were changed concurrently; retry")
		}
	}
	return putResult(there, s.changePermissions(c, ch))
}

func (s *server) removePermission(c *call) (any, error) {
	if _, err := s.permission(c); err != nil {
		return nil, err
	}
	return nil, s.changePermissions(c, auth.Forbid(c.arg(2), c.arg(1)))
}

// topicsOf lists the topic permissions that pick names.
func (s *server) topicsOf(pick func(auth.Topic) bool) []object {
	all := []object{}
	for _, t := range s.known().Topics() {
		if pick(t) && s.f.View().HasHost(t.Tenant) {
			all = append(all, OfTopic(t))
		}
	}
	return all
}

func (s *server) topics(*call) (any, error) {
	return s.topicsOf(func(auth.Topic) bool { return true }), nil
}

func (s *server) topicsOfHost(c *call) (any, error) {
	return s.topicsOf(func(t auth.Topic) bool { return t.Tenant == c.arg(1) }), nil
}

func (s *server) topicsOfUser(c *call) (any, error) {
	if err := s.checkUser(c.arg(1)); err != nil {
		return nil, err
	}
	return s.topicsOf(func(t auth.Topic) bool { return t.User == c.arg(1) }), nil
}

// topicsAt lists those of one user in one virtual host: errNone where one of them is not
// there.
func (s *server) topicsAt(c *call) ([]object, error) {
	if _, _, err := s.granted(c); err != nil {
		return nil, err
	}
	return s.topicsOf(func(t auth.Topic) bool { return t.Tenant == c.arg(1) && t.User == c.arg(2) }), nil
}

func (s *server) topic(c *call) (any, error) {
	all, err := s.topicsAt(c)
	if err == nil && len(all) == 0 {
		err = errNone
	}
	return all, err
}

func (s *server) putTopic(c *call) (any, error) {
	there, err := s.topicsAt(c)
	if err != nil {
		return nil, errNoGrantee
	}
	o, err := c.body("exchange", "write", "read")
	if err != nil {
		return nil, err
	}
	ch, err := Topic(c.arg(2), c.arg(1), o)
	if err != nil {
		return nil, err
	}
	return putResult(len(there) > 0, s.changePermissions(c, ch))
}

// removeTopic takes away what a user was permitted with one exchange, or with all.
func (s *server) removeTopic(c *call) (any, error) {
	there, err := s.topicsAt(c)
	if err == nil && len(there) == 0 {
		err = errNone
	}
	if err != nil {
		return nil, err
	}
	var cs []core.Change
	for _, t := range there {
		if x := t["exchange"].(string); len(c.path) < 4 || x == c.arg(3) {
			cs = append(cs, auth.ForbidTopic(c.arg(2), c.arg(1), x))
		}
	}
	return nil, s.changePermissions(c, cs...)
}
