package acl

import (
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Serve calls a handler once this node has the latest users and rules.
func (s *Server) Serve(handle Handler, c *remoting.Conn, broker string) {
	switch {
	case s.o.Gate == nil:
		c.Fail(wire.NotSupported, "user management is not available on this node")
	case c.AfterSync():
	default:
		handle(s, c, broker)
	}
}

// Handler handles the current request of a connection to a broker. Call it through Server.Serve.
type Handler func(s *Server, c *remoting.Conn, broker string)

// Requests lists the requests that this package handles.
var Requests = []request.Row[Handler]{
	{Code: wire.CreateUser, Permission: request.AlterUsers, Handler: (*Server).createUser,
		Audit: remoting.Audited("user.set", "username").WithBody(remoting.AuditUserProperties)},
	{Code: wire.UpdateUser, Permission: request.AlterUsers, Handler: (*Server).updateUser,
		Audit: remoting.Audited("user.set", "username").WithBody(remoting.AuditUserProperties)},
	{Code: wire.DeleteUser, Permission: request.AlterUsers, Handler: (*Server).deleteUser,
		Audit: remoting.Audited("user.delete", "username")},
	{Code: wire.GetUser, Permission: request.DescribeCluster, Handler: (*Server).getUser},
	{Code: wire.ListUsers, Permission: request.DescribeCluster, Handler: (*Server).listUsers},
	{Code: wire.CreateACL, Permission: request.AlterUsers, Handler: (*Server).putPolicies,
		Audit: remoting.Audited("acl.create", "subject").WithBody(remoting.AuditACLEntries)},
	{Code: wire.UpdateACL, Permission: request.AlterUsers, Handler: (*Server).putPolicies,
		Audit: remoting.Audited("acl.create", "subject").WithBody(remoting.AuditACLEntries)},
	{Code: wire.DeleteACL, Permission: request.AlterUsers, Handler: (*Server).deletePolicies,
		Audit: remoting.Audited("acl.delete", "subject", "resource")},
	{Code: wire.GetACL, Permission: request.DescribeCluster, Handler: (*Server).getPolicies},
	{Code: wire.ListACLs, Permission: request.DescribeCluster, Handler: (*Server).listPolicies},
	{Code: wire.UpdateAccess, Permission: request.AlterUsers, Handler: (*Server).updateAccess,
		Audit: remoting.Audited("user.set", "accessKey", "admin", "defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms")},
	{Code: wire.DeleteAccess, Permission: request.AlterUsers, Handler: (*Server).deleteAccess,
		Audit: remoting.Audited("user.delete", "accessKey")},
	{Code: wire.UpdateWhiteAddrs, Permission: request.AlterUsers, Handler: (*Server).updateWhiteAddrs,
		Audit: remoting.Audited("acl.create", "", "globalWhiteAddrs")},
	{Code: wire.GetAccess, Permission: request.DescribeCluster, Handler: (*Server).getAccess},
	{Code: wire.AccessVersion, Permission: request.DescribeCluster, Handler: (*Server).accessVersion},
}

// told is an error as the client is told it.
type told struct {
	code int
	why  string
}

func (t *told) Error() string { return t.why }

func no(why string) error { return &told{wire.NoPermission, why} }

// change puts what make finds has to change, and answers the present request. Passwords
// may have to be hashed for it, so that it is not done on the node's loop.
func (s *Server) change(c *remoting.Conn, make func(*auth.Snapshot) ([]core.Change, error)) {
	a := c.Ask()
	cluster := s.o.Gate.AuditedCluster(s.cluster, a.Effects())
	answer := func(err error) {
		c.Locked(func(core.Now) {
			if t, is := err.(*told); is {
				c.FailTo(a, t.code, t.why)
				return
			}
			c.Outcome(a, err)
		})
	}
	plan := func(tx *front.Tx) error {
		known := s.o.Gate.Snapshot()
		cs, err := make(known)
		if err != nil {
			return err
		}
		if err := s.o.Gate.KeepAdministrator(tx, cs); err != nil {
			return no(err.Error())
		}
		known.Apply(tx, cs...)
		return nil
	}
	aside := func(step func()) { s.o.Aside(func(core.Now) { step() }) }
	aside(func() {
		front.UpdateIn(cluster, front.Through(aside), plan, func(_ core.Revision, err error) { answer(err) })
	})
}

// userInfo is a user as administrators' tools write it. Nobody is shown a password: none is
// kept.
type userInfo struct {
	Password string `json:"password,omitempty"`
	Status   string `json:"userStatus,omitempty"`
	Type     string `json:"userType,omitempty"`
	Name     string `json:"username"`
}

// What users are: who is super may do everything where there are no tenants.
const (
	superUser  = "Super"
	normalUser = "Normal"
	enabled    = "enable"
	disabled   = "disable"
)

func infoOf(a *auth.Account) userInfo {
	i := userInfo{Name: a.Name, Type: normalUser, Status: enabled}
	if super(a) {
		i.Type = superUser
	}
	if a.Disabled {
		i.Status = disabled
	}
	return i
}

func super(a *auth.Account) bool {
	return a.Super || slices.Contains(a.Tags, auth.AdministratorTag)
}

// into makes an account what a request says of it.
func (i *userInfo) into(a *auth.Account) {
	switch {
	case strings.EqualFold(i.Type, superUser) && !super(a):
		a.Tags = append(a.Tags, auth.AdministratorTag)
	case strings.EqualFold(i.Type, normalUser):
		a.Super = false
		a.Tags = slices.DeleteFunc(a.Tags, func(t string) bool { return t == auth.AdministratorTag })
	}
	switch {
	case strings.EqualFold(i.Status, disabled):
		a.Disabled = true
	case strings.EqualFold(i.Status, enabled):
		a.Disabled = false
	}
}

// userAsked reads whom a request is about and what it says; nil where it is answered.
func userAsked(c *remoting.Conn) *userInfo {
	i := &userInfo{}
	if err := json.Unmarshal(c.Cmd.Body, i); err != nil {
		c.Fail(wire.SystemError, "invalid user in request body: "+err.Error())
		return nil
	}
	if i.Name = c.Cmd.Str("username"); i.Name == "" {
		c.Fail(wire.InvalidParameter, "The username is blank")
		return nil
	}
	return i
}

// sender gives who sent the present request, which is signed where it names somebody.
func (s *Server) sender(c *remoting.Conn) auth.Principal {
	return auth.Principal{User: c.Cmd.Str(accessKey)}
}

// lowly says whether the present request comes from a user who is not super. Such a one
// makes no super users, and changes none.
func (s *Server) lowly(c *remoting.Conn) bool {
	return !s.o.Gate.Snapshot().Administers(s.sender(c).User)
}

// createUser creates a user. The tools repeat the request on each broker, so an identical existing user is not an error.
func (s *Server) createUser(c *remoting.Conn, _ string) {
	i := userAsked(c)
	if i == nil {
		return
	}
	if strings.EqualFold(i.Type, superUser) && s.lowly(c) {
		c.Fail(wire.SystemError, "The super user can only be create by super user")
		return
	}
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		if strings.TrimSpace(i.Password) == "" {
			return nil, no("password can not be blank")
		}
		next := auth.Account{Name: i.Name}
		i.into(&next)
		if old, there := known.Account(i.Name); there {
			if known.Knows(i.Name, i.Password) && infoOf(&old) == infoOf(&next) {
				return nil, nil
			}
			return nil, no("The user is existed")
		}
		put, err := auth.PutUser(next, i.Password, known.HashCost(), rand.Reader)
		return []core.Change{put}, err
	})
}

// updateUser changes a user's password, type or status.
func (s *Server) updateUser(c *remoting.Conn, _ string) {
	i := userAsked(c)
	if i == nil {
		return
	}
	lowly := s.lowly(c)
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		old, there := known.Account(i.Name)
		switch {
		case !there:
			return nil, no("The user is not exist")
		case lowly && (super(&old) || strings.EqualFold(i.Type, superUser)):
			return nil, no("The super user can only be update by super user")
		}
		if i.Password == "" {
			put, err := known.AlterUser(i.Name, i.into)
			return []core.Change{put}, err
		}
		i.into(&old)
		put, err := auth.PutUser(old, i.Password, known.HashCost(), rand.Reader)
		return []core.Change{put}, err
	})
}

// deleteUser deletes a user.
func (s *Server) deleteUser(c *remoting.Conn, _ string) {
	name, lowly := c.Cmd.Str("username"), s.lowly(c)
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		old, there := known.Account(name)
		switch {
		case !there:
			return nil, nil
		case lowly && super(&old):
			return nil, no("The super user can only be update by super user")
		}
		return known.RemoveUsers(name), nil
	})
}

// getUser responds with a user's properties.
func (s *Server) getUser(c *remoting.Conn, _ string) {
	name := c.Cmd.Str("username")
	if strings.TrimSpace(name) == "" {
		c.Fail(wire.InvalidParameter, "The username is blank")
		return
	}
	a, there := s.o.Gate.Account(name)
	if !there {
		c.OK()
		return
	}
	c.Reply(infoOf(&a))
}

// listUsers responds with the users whose names contain the filter.
func (s *Server) listUsers(c *remoting.Conn, _ string) {
	var all []userInfo
	for _, a := range s.o.Gate.Snapshot().Accounts() {
		if strings.Contains(a.Name, c.Cmd.Str("filter")) {
			all = append(all, infoOf(&a))
		}
	}
	if len(all) == 0 {
		c.OK()
		return
	}
	c.Reply(all)
}
