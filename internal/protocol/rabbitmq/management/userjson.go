package management

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// UserLimits are the limits that a user may have.
var UserLimits = []string{auth.ConnectionsMax, auth.ChannelsMax}

// List is a list that is never null in JSON.
func List(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}

// OfUser shows a user.
func OfUser(a auth.Account) object {
	algorithm := cmp.Or(a.Hash.Algorithm, auth.Algorithms[0])
	limits := object{}
	for name, n := range a.Limits {
		limits[name] = n
	}
	return object{"name": a.Name, "tags": List(a.Tags), "limits": limits,
		"hashing_algorithm": algorithm, "password_hash": base64.StdEncoding.EncodeToString(a.Hash.Salted)}
}

// User makes a user of what JSON says of it. Limits that it does not speak of stay, and who is
// disabled stays so. A user without a hash is exported with an empty one: where it comes from an
// import, that changes nothing.
func User(known *auth.Snapshot, name string, o object, imported bool) (core.Change, error) {
	return userChange(known, name, o, imported, core.Change{})
}

// userChange implements User. earlier is empty, or its previous result for the same request.
func userChange(known *auth.Snapshot, name string, o object, imported bool, earlier core.Change) (core.Change, error) {
	before, _ := known.Account(name)
	a := auth.Account{Name: name, Limits: before.Limits, Disabled: before.Disabled}
	var err error
	if a.Tags, err = Tags(o["tags"]); err != nil {
		return core.Change{}, err
	}
	if limits, ok := o["limits"].(object); ok {
		a.Limits = map[string]int{}
		for k := range limits {
			n, ok := number(limits, k)
			if !ok || !slices.Contains(UserLimits, k) {
				return core.Change{}, bad("invalid limit '" + k + "' for user '" + name + "': expected " +
					strings.Join(UserLimits, " or ") + " with an integer value")
			}
			a.Limits[k] = n
		}
	}
	password, named := o["password"]
	hash, hashed := o["password_hash"]
	if named && hashed {
		return core.Change{}, bad("both_password_and_password_hash_are_provided")
	}
	word, isText := password.(string)
	if named && !isText {
		return core.Change{}, bad("password must be a string")
	}
	if word != "" && earlier.Value != nil {
		return auth.RetryPutUser(a, earlier)
	}
	if word != "" {
		return invalid(known.PutUser(a, word, rand.Reader))
	}
	if hashed {
		text, isText := hash.(string)
		a.Hash.Salted, err = base64.StdEncoding.DecodeString(text)
		if !isText || err != nil {
			return core.Change{}, bad([]any{"not_base64", hash})
		}
	}
	if len(a.Hash.Salted) > 0 {
		a.Hash.Algorithm = cmp.Or(text(o, "hashing_algorithm"), auth.Algorithms[0])
	}
	if len(a.Hash.Salted) == 0 && !imported {
		return invalid(auth.PutHashed(a)) // from here on there is no password
	}
	return invalid(known.PutHashed(a))
}

// invalid gives an error that says what is wrong with a request.
func invalid(ch core.Change, err error) (core.Change, error) {
	if core.KindOf(err) == core.Invalid {
		return ch, bad(err.Error())
	}
	return ch, err
}

// Tags reads tags as a list, or as words with commas between them.
func Tags(v any) ([]string, error) {
	tags := []string{}
	switch v := v.(type) {
	case nil:
		return nil, bad("tags_not_present")
	case string:
		for t := range strings.SplitSeq(v, ",") {
			if t = strings.TrimSpace(t); t != "" {
				tags = append(tags, t)
			}
		}
	case []string:
		tags = append(tags, v...)
	case []any:
		for _, e := range v {
			t, ok := e.(string)
			if !ok {
				return nil, bad("each tag must be a string")
			}
			tags = append(tags, t)
		}
	default:
		return nil, bad("tags must be a string or a list of strings")
	}
	return tags, nil
}

// OfPermission shows a permission.
func OfPermission(g auth.Grant) object {
	return object{"user": g.User, "vhost": g.Tenant, "configure": g.Configure, "write": g.Write,
		"read": g.Read}
}

// Permission makes a permission of what JSON says of it.
func Permission(user, vhost string, o object) (core.Change, error) {
	var p auth.Permission
	err := texts(o, field{"configure", &p.Configure}, field{"write", &p.Write}, field{"read", &p.Read})
	if err != nil {
		return core.Change{}, err
	}
	return invalid(auth.Permit(user, vhost, p))
}

// OfTopic shows a topic permission.
func OfTopic(t auth.Topic) object {
	return object{"user": t.User, "vhost": t.Tenant, "exchange": t.Exchange, "write": t.Write,
		"read": t.Read}
}

// Topic makes a topic permission of what JSON says of it.
func Topic(user, vhost string, o object) (core.Change, error) {
	t := auth.Topic{User: user, Tenant: vhost}
	err := texts(o, field{"exchange", &t.Exchange}, field{"write", &t.Write}, field{"read", &t.Read})
	if err != nil {
		return core.Change{}, err
	}
	return invalid(auth.PermitTopic(t))
}

type field struct {
	name string
	to   *string
}

// texts reads fields that must be there, as strings.
func texts(o object, fields ...field) error {
	for _, f := range fields {
		text, ok := o[f.name].(string)
		if !ok {
			return bad(f.name + " must be a string")
		}
		*f.to = text
	}
	return nil
}
