package management

import (
	"net/http"
	"slices"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// userRoutes are the paths of this file.
var userRoutes = []route{
	{"GET", "whoami", managers, false, (*server).whoami},
	{"GET", "auth", anybody, false, (*server).authSettings},
	{"GET", "users", administrators, false, (*server).users},
	{"GET", "users/*", administrators, false, (*server).user},
	{"PUT", "users/*", administrators, false, (*server).putUser},
	{"DELETE", "users/*", administrators, false, (*server).removeUser},
	{"POST", "users/bulk-delete", administrators, false, (*server).removeUsers},
	{"GET", "users/without-permissions", administrators, false, (*server).usersWithout},
	{"GET", "users/*/permissions", administrators, false, (*server).permissionsOfUser},
	{"GET", "users/*/topic-permissions", administrators, false, (*server).topicsOfUser},
}

// keeper is who keeps the users: nil where a front end runs without any.
func (s *server) keeper() *auth.Gate {
	g, _ := s.f.Gate().(*auth.Gate)
	return g
}

// known returns the users and their permissions. It is empty without a user store.
func (s *server) known() *auth.Snapshot {
	if g := s.keeper(); g != nil {
		return g.Snapshot()
	}
	return &auth.Snapshot{}
}

// changeUsers applies changes that were derived from known, unless they remove the last administrator.
func (s *server) changeUsers(c *call, known *auth.Snapshot, cs ...core.Change) error {
	if s.keeper() == nil {
		return unavailable("user management is not available on this node")
	}
	if err := s.keeper().KeepAdministrator(c.tx, cs); err != nil {
		return bad(err.Error())
	}
	known.Apply(c.tx, cs...)
	return nil
}

func (s *server) whoami(c *call) (any, error) {
	return object{"name": c.User, "tags": List(c.account.Tags), "is_internal_user": c.Local() && c.CheckedBy == ""}, nil
}

func (s *server) authSettings(*call) (any, error) {
	if g := s.keeper(); g != nil {
		return g.OAuthSettings().DescribeLogins(), nil
	}
	return object{"oauth_enabled": false}, nil
}

func (s *server) users(c *call) (any, error) {
	all := []object{}
	for _, a := range s.known().Accounts() {
		all = append(all, OfUser(a))
	}
	return c.list(all)
}

// usersWithout lists the users who may enter no virtual host.
func (s *server) usersWithout(c *call) (any, error) {
	known := s.known()
	all := []object{}
	for _, a := range known.Accounts() {
		if !slices.ContainsFunc(known.Grants(), func(g auth.Grant) bool { return g.User == a.Name }) {
			all = append(all, OfUser(a))
		}
	}
	return c.list(all)
}

// checkUser returns errNone unless a user exists.
func (s *server) checkUser(name string) error {
	if _, ok := s.known().Account(name); !ok {
		return errNone
	}
	return nil
}

func (s *server) user(c *call) (any, error) {
	a, ok := s.known().Account(c.arg(1))
	if !ok {
		return nil, errNone
	}
	return OfUser(a), nil
}

// putUser stores a user. Trine's commands and console restrict it with the parameter "only", so that they do not write
// back outdated fields.
func (s *server) putUser(c *call) (any, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	known := s.known()
	current, there := known.Account(c.arg(1))
	only := c.URL.Query().Get("only")
	switch {
	case only == "create" && there:
		return nil, called(http.StatusConflict, "conflict", "user '"+current.Name+"' already exists")
	case (only == "password" || only == "tags") && !there:
		return nil, errNone
	case only == "password":
		o["tags"] = current.Tags
	case only == "tags":
		tags := o["tags"]
		o = OfUser(current)
		o["tags"], o["limits"] = tags, nil
	case only != "" && only != "create":
		return nil, bad("invalid value of the parameter only (use create, password or tags)")
	}
	// A user who was created through Kafka has credentials but no hash, so an empty hash is ambiguous.
	keepPassword := only == "tags" || c.URL.Query().Get("keep_password") == "true"
	isEmpty := func(key string) bool { return o[key] == nil || o[key] == "" }
	if keepPassword && there && isEmpty("password") && isEmpty("password_hash") {
		kept := OfUser(current)
		delete(o, "password")
		o["password_hash"], o["hashing_algorithm"] = kept["password_hash"], kept["hashing_algorithm"]
	}
	ch, err := userChange(known, c.arg(1), o, keepPassword, c.lastUser)
	if err != nil {
		return nil, err
	}
	c.lastUser = ch
	return putResult(there, s.changeUsers(c, known, ch))
}

func (s *server) removeUser(c *call) (any, error) {
	if err := s.checkUser(c.arg(1)); err != nil {
		return nil, err
	}
	known := s.known()
	return nil, s.changeUsers(c, known, known.RemoveUsers(c.arg(1))...)
}

func (s *server) removeUsers(c *call) (any, error) {
	o, err := c.body("users")
	if err != nil {
		return nil, err
	}
	known := s.known()
	names, ok := o["users"].([]any)
	if !ok {
		return nil, bad("users must be a list")
	}
	var gone []string
	for _, n := range names {
		name, _ := n.(string)
		if _, there := known.Account(name); there && !slices.Contains(gone, name) {
			gone = append(gone, name)
		}
	}
	if len(gone) == 0 {
		return nil, nil
	}
	return nil, s.changeUsers(c, known, known.RemoveUsers(gone...)...)
}
