package management

import (
	"slices"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

// userAPI has the handlers for users.
type userAPI struct{ *Server }

func (s userAPI) routes() []route {
	return []route{
		{"GET", "whoami", managers, false, s.whoami},
		{"GET", "auth", anybody, false, s.authSettings},
		{"GET", "users", administrators, false, s.users},
		{"GET", "users/*", administrators, false, s.user},
		{"PUT", "users/*", administrators, false, put(s.Server, s.putUser)},
		{"DELETE", "users/*", administrators, false, change(s.Server, s.removeUser)},
		{"POST", "users/bulk-delete", administrators, false, change(s.Server, s.removeUsers)},
		{"GET", "users/without-permissions", administrators, false, s.usersWithout},
		{"GET", "users/*/permissions", administrators, false, permissionAPI(s).permissionsOfUser},
		{"GET", "users/*/topic-permissions", administrators, false, permissionAPI(s).topicsOfUser},
	}
}

func (s userAPI) whoami(c *call) (any, error) {
	return object{"name": c.User, "tags": apijson.List(c.account.Tags), "is_internal_user": c.Local() && c.CheckedBy == ""}, nil
}

func (s userAPI) authSettings(*call) (any, error) {
	if g := s.ops.Gate(); g != nil {
		return g.OAuthSettings().DescribeLogins(), nil
	}
	return object{"oauth_enabled": false}, nil
}

func (s userAPI) users(c *call) (any, error) {
	all := []object{}
	for _, a := range s.ops.Users().Accounts() {
		all = append(all, operations.EncodeUser(a))
	}
	return c.list(all)
}

// usersWithout lists the users who may enter no virtual host.
func (s userAPI) usersWithout(c *call) (any, error) {
	known := s.ops.Users()
	all := []object{}
	for _, a := range known.Accounts() {
		if !slices.ContainsFunc(known.Grants(), func(g auth.Grant) bool { return g.User == a.Name }) {
			all = append(all, operations.EncodeUser(a))
		}
	}
	return c.list(all)
}

// checkUser returns apijson.ErrNotFound unless a user exists.
func (s userAPI) checkUser(name string) error {
	if _, ok := s.ops.Users().Account(name); !ok {
		return apijson.ErrNotFound
	}
	return nil
}

func (s userAPI) user(c *call) (any, error) {
	a, ok := s.ops.Users().Account(c.arg(1))
	if !ok {
		return nil, apijson.ErrNotFound
	}
	return operations.EncodeUser(a), nil
}

type putUserQuery struct {
	putQuery
	// Only and KeepPassword let a client avoid writing back outdated fields.
	Only         string `query:"only" enum:"create,password,tags"`
	KeepPassword bool   `query:"keep_password"`
}

func (s userAPI) putUser(c *call, q putUserQuery) (*operations.Op, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	switch {
	case q.Only != "" && q.Mode != operations.Replace:
		return nil, apijson.Bad("specify the parameter mode or only, not both")
	case q.Only == "create":
		q.Mode = operations.Create
	case q.Only == "password":
		q.Mode, o["tags"] = operations.Alter, nil
	case q.Only == "tags":
		q.Mode, o = operations.Alter, object{"tags": o["tags"]}
	}
	if o["tags"] == nil && (q.Mode != operations.Alter || q.Only == "tags") {
		return nil, apijson.ErrNoTags
	}
	if empty := func(key string) bool { return o[key] == nil || o[key] == "" }; q.KeepPassword && empty("password") && empty("password_hash") {
		delete(o, "password") // a user who was created through Kafka has credentials but no hash, so an empty hash is ambiguous
		delete(o, "password_hash")
	}
	u, err := operations.DecodeUser(c.arg(1), o, auth.Algorithms[0])
	if err != nil {
		return nil, err
	}
	if u.Password == "" && (u.Hash == nil || len(u.Hash.Salted) == 0) && !q.KeepPassword {
		u.RemovePassword = q.Mode != operations.Alter || q.Only == "password" || u.Hash != nil || o["password"] != nil
	}
	if u.Permissions, err = initialPermissions(u.Name, o["permissions"], q.Mode); err != nil {
		return nil, err
	}
	return operations.PutUsers(c.session, q.Mode, u)
}

// initialPermissions reads the field permissions of a new user. Without a mode, it is ignored, as in RabbitMQ.
func initialPermissions(user string, value any, mode operations.Mode) (all []operations.Permission, err error) {
	list, isList := value.([]any)
	if value == nil || mode == operations.Replace {
		return nil, nil
	} else if !isList || mode != operations.Create {
		return nil, apijson.Bad("permissions must be a list, and requires mode=create")
	}
	for _, e := range list {
		o, _ := e.(object)
		p, err := operations.DecodePermission(user, apijson.Text(o, "vhost"), o, operations.Replace)
		if err != nil {
			return nil, err
		}
		if p.VHost == "" || slices.ContainsFunc(all, func(other operations.Permission) bool { return other.VHost == p.VHost }) {
			return nil, apijson.Bad("each entry of permissions must have a different vhost")
		}
		all = append(all, p)
	}
	return all, nil
}

func (s userAPI) removeUser(c *call, _ noQuery) (*operations.Op, error) {
	return operations.DeleteUsers(c.session, true, c.arg(1))
}

func (s userAPI) removeUsers(c *call, _ noQuery) (*operations.Op, error) {
	o, err := c.body("users")
	if err != nil {
		return nil, err
	}
	list, ok := o["users"].([]any)
	if !ok {
		return nil, apijson.Bad("users must be a list")
	}
	names := make([]string, len(list))
	for i := range list {
		names[i], _ = list[i].(string)
	}
	return operations.DeleteUsers(c.session, false, names...)
}
