package admin

import (
	"context"
	"crypto/rand"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// PasswordChange is a user's request to replace their own password.
type PasswordChange struct {
	Current  string `json:"current_password" required:"true" doc:"a dry run does not check it"`
	Password string `json:"password" required:"true" doc:"the new password"`
}

func (a *Admin) routePassword() {
	a.Route(httpjson.Change(spec("PUT password", httpjson.AnyTag, "Change the caller's own password"), a.planPassword))
}

// planPassword checks the current password only when it applies the change, so that every guess has an audit record.
func (a *Admin) planPassword(r *httpjson.Request, _ httpjson.None, p PasswordChange) (*operation.Op[httpjson.None], error) {
	const op = "change password"
	c, user := a.side.Load(), r.Caller.User
	if _, exists := c.gate.Account(user); !exists || !r.Caller.Local() || r.Caller.CheckedBy != "" {
		return nil, core.Fail(op, core.Invalid, "Trine does not store the password of user %q; change it in the directory or at the identity provider", user)
	}
	change := operation.Change{Action: operation.Update, Kind: "user", Name: user}
	change.Set("password", "(hidden)", "(new password)")
	result := new(operation.Op[httpjson.None])
	result.Warn("this ends the console sessions of user %q, and its clients need the new password when they reconnect", user)
	result.Add(func(ctx context.Context) error {
		return front.AwaitUpdate(ctx, c.auditedCluster(ctx), func(tx *front.Tx) error {
			known := c.gate.Snapshot()
			account, exists := known.Account(user)
			err := c.gate.Login(user, p.Current, auth.InfoOf(r.Request))
			if !exists || core.KindOf(err) == core.Denied {
				return core.Fail(op, core.Invalid, "the current password is incorrect")
			} else if err != nil {
				return err
			}
			stored, err := known.PutUser(account, p.Password, rand.Reader)
			if err == nil {
				known.Apply(tx, stored)
			}
			return err
		})
	}, change)
	return result, nil
}
