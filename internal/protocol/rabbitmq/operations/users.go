package operations

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// User is a request to store a user. An existing user keeps what is nil, and keeps the password unless one of the fields
// for it is set.
type User struct {
	Name            string
	Tags            []string
	Limits          map[string]int
	Super, Disabled *bool

	Password       string
	Hash           *auth.Hash // if the user has it already, the other credentials stay too
	Keys           *auth.Keys // requires Hash, which may be empty
	RemovePassword bool

	Permissions []Permission // they are stored atomically with the user
}

// Subject implements Entry.
func (u User) Subject() operation.Change { return operation.Change{Kind: "user", Name: u.Name} }

// DecodeUser reads the fields that RabbitMQ has. algorithm is the default for the hash.
func DecodeUser(name string, o object, algorithm string) (u User, err error) {
	u.Name = name
	if o["tags"] != nil {
		if u.Tags, err = apijson.Tags(o["tags"]); err != nil {
			return u, err
		}
	}
	if limits, ok := o["limits"].(object); ok {
		u.Limits = map[string]int{}
		for k := range limits {
			if u.Limits[k], ok = apijson.Number(limits, k); !ok || !slices.Contains(UserLimits, k) {
				return u, apijson.Bad("invalid limit '" + k + "' for user '" + name + "': expected " +
					strings.Join(UserLimits, " or ") + " with an integer value")
			}
		}
	}
	password, plain := o["password"]
	hash, hashed := o["password_hash"]
	var isText bool
	switch u.Password, isText = password.(string); {
	case plain && hashed:
		return u, apijson.Bad("both_password_and_password_hash_are_provided").Explain(core.Invalid, "specify password or password_hash, not both")
	case plain && !isText:
		return u, apijson.Bad("password must be a string")
	case !hashed:
		return u, nil
	}
	text, isText := hash.(string)
	u.Hash = new(auth.Hash)
	if u.Hash.Salted, err = base64.StdEncoding.DecodeString(text); !isText || err != nil {
		return u, apijson.Bad([]any{"not_base64", hash}).Explain(core.Invalid, "password_hash is not valid base64")
	}
	if len(u.Hash.Salted) > 0 {
		u.Hash.Algorithm = cmp.Or(apijson.Text(o, "hashing_algorithm"), algorithm)
	}
	return u, nil
}

// EncodeUser returns a user as RabbitMQ shows it.
func EncodeUser(a auth.Account) object {
	limits := object{}
	for name, n := range a.Limits {
		limits[name] = n
	}
	return object{"name": a.Name, "tags": apijson.List(a.Tags), "limits": limits,
		"hashing_algorithm": cmp.Or(a.Hash.Algorithm, auth.Algorithms[0]), "password_hash": base64.StdEncoding.EncodeToString(a.Hash.Salted)}
}

var errNoUserStore = apijson.Unavailable("user management is not available on this node")

// PutUsers creates or updates users, unless that removes the last administrator.
func PutUsers(s *Session, mode Mode, users ...User) (*Op, error) {
	if s.Gate() == nil && s.Origin == Request {
		return nil, errNoUserStore
	}
	other := func(u User) bool { return !slices.Contains(u.Tags, auth.AdministratorTag) }
	administrators := slices.DeleteFunc(slices.Clone(users), other)
	if len(users) > accessBatch { // no batch may remove the last administrator
		users = append(administrators, slices.DeleteFunc(slices.Clone(users), func(u User) bool { return !other(u) })...)
	}
	hashed := map[string]core.Change{} // by an earlier attempt
	return transact(s, users, accessBatch, func(t *txn, u User) error {
		before, exists := t.known.Account(u.Name)
		c, err := mode.begin(u, exists)
		if err != nil {
			return err
		}
		after := u.account(before, mode == Alter || s.Origin == Apply)
		describeUser(&c, before, after)
		newPassword := u.changesPassword(t.known, s.Origin)
		if newPassword {
			u.describePassword(&c, len(before.Hash.Salted) > 0)
		}
		unchanged := exists && len(c.Fields) == 0 && bytes.Equal(before.Hash.Salted, after.Hash.Salted)
		if !t.describe(c) || unchanged && s.Origin != Request {
			return nil
		}
		var change core.Change
		switch earlier, retried := hashed[u.Name]; {
		case exists && !newPassword && (u.Hash == nil || u.Keys != nil):
			change, err = t.known.AlterUser(u.Name, func(a *auth.Account) { *a = after })
		case u.Password != "" && t.preview: // hashing is slow
			change, err = auth.PutHashed(after)
		case u.Password != "" && retried:
			change, err = auth.RetryPutUser(after, earlier)
		default:
			change, err = u.store(t.known, after)
			hashed[u.Name] = change
		}
		if err != nil {
			return invalid(err)
		}
		t.access = append(t.access, change)
		put(&s.planned.users, u.Name, true)
		for _, p := range u.Permissions {
			if err := t.setPermission(Replace, p, true); err != nil {
				return err
			}
		}
		return nil
	})
}

// Change returns the change that stores u, for a caller that has its own transaction.
func (u User) Change(known *auth.Snapshot) (core.Change, error) {
	before, _ := known.Account(u.Name)
	change, err := u.store(known, u.account(before, false))
	return change, invalid(err)
}

func (u User) store(known *auth.Snapshot, a auth.Account) (core.Change, error) {
	switch {
	case u.Password != "":
		return known.PutUser(a, u.Password, rand.Reader)
	case u.Keys != nil:
		return auth.PutKeys(a, *u.Keys)
	case u.RemovePassword:
		return auth.PutHashed(a)
	}
	return known.PutHashed(a)
}

// account returns the user after the request.
func (u User) account(a auth.Account, keepSuper bool) auth.Account {
	a.Name, a.Super, a.Disabled = u.Name, *cmp.Or(u.Super, new(a.Super && keepSuper)), *cmp.Or(u.Disabled, &a.Disabled)
	if u.Tags != nil {
		a.Tags = u.Tags
	}
	if u.Limits != nil {
		a.Limits = u.Limits
	}
	if u.RemovePassword {
		a.Hash = auth.Hash{}
	} else if u.Hash != nil {
		a.Hash = *u.Hash
	}
	return a
}

func (u User) changesPassword(known *auth.Snapshot, origin Origin) bool {
	account, exists := known.Account(u.Name)
	keys := known.Keys(u.Name)
	switch {
	case u.Password != "": // a request also replaces keys that Kafka's API has derived from another password
		return origin == Request || !known.Knows(u.Name, u.Password) || keys.SHA256 == nil || keys.SHA512 == nil
	case u.RemovePassword:
		return len(account.Hash.Salted) > 0 || keys != auth.Keys{}
	case u.Hash == nil:
		return false
	}
	return !known.HasCredentials(u.Name, *u.Hash, u.Keys) && (exists || len(u.Hash.Salted) > 0 || u.Keys != nil)
}

func (u User) describePassword(c *operation.Change, hadPassword bool) {
	switch hasPassword := u.Password != "" || u.Keys != nil || !u.RemovePassword && len(u.Hash.Salted) > 0; {
	case hasPassword && hadPassword:
		c.Set("password", "(hidden)", "(new password)")
	case hasPassword:
		c.Set("password", "", "(hidden)")
	default:
		c.Set("password", "(hidden)", "")
	}
}

func describeUser(c *operation.Change, before, after auth.Account) {
	c.Set("tags", tagList(before.Tags), tagList(after.Tags))
	c.Set("super", audit.Flag(before.Super), audit.Flag(after.Super))
	c.Set("disabled", audit.Flag(before.Disabled), audit.Flag(after.Disabled))
	setAll(c, "", before.Limits, after.Limits)
	for _, tag := range auth.EffectiveTags {
		included := slices.Contains(before.Tags, auth.AdministratorTag) && tag != "impersonator"
		if slices.Contains(after.Tags, tag) && !slices.Contains(before.Tags, tag) && !included {
			c.Widens = append(c.Widens, fmt.Sprintf("user %q gets the tag %s", c.Name, tag))
		}
	}
	if after.Super && !before.Super {
		c.Widens = append(c.Widens, fmt.Sprintf("user %q becomes a super user", c.Name))
	}
	if before.Disabled && !after.Disabled {
		c.Widens = append(c.Widens, fmt.Sprintf("user %q is enabled again", c.Name))
	}
}

func tagList(tags []string) string { return strings.Join(slices.Sorted(slices.Values(tags)), ", ") }

// DeleteUsers deletes users with their permissions and access rules, unless that removes the last administrator. A
// missing user is an error if mustExist is set.
func DeleteUsers(s *Session, mustExist bool, names ...string) (*Op, error) {
	return transactOne(s, User{}, func(t *txn) error {
		var existing []string
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			if _, exists := t.known.Account(name); exists {
				existing = append(existing, name)
				t.describe(deletion(User{Name: name}))
			} else if mustExist {
				return Missing(User{Name: name})
			}
		}
		t.access = t.known.RemoveUsers(existing...)
		return nil
	})
}
