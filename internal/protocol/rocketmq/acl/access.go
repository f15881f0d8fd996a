package acl

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// access is a user and what he may do in the words of releases before 5: for topics and
// groups PUB, SUB, both or DENY, and defaults for those that are not named.
type access struct {
	Key       string   `json:"accessKey"`
	Admin     bool     `json:"admin"`
	AllGroups string   `json:"defaultGroupPerm,omitempty"`
	AllTopics string   `json:"defaultTopicPerm,omitempty"`
	Groups    []string `json:"groupPerms,omitempty"`
	Topics    []string `json:"topicPerms,omitempty"`
}

const (
	perPub  = "PUB"
	perSub  = "SUB"
	perNone = "DENY"
)

// keyBytesMin is what access keys and secrets have at least.
const keyBytesMin = 7

// perm is a set of permissions for a resource.
type perm uint8

const (
	mayPub perm = 1 << iota
	maySub
)

var permOps = map[perm]auth.Op{mayPub: auth.Write, maySub: auth.Read}

// permOf parses permissions. It returns none if the text is invalid.
func permOf(s string) (p perm, ok bool) {
	for _, one := range strings.Split(s, "|") {
		switch strings.TrimSpace(one) {
		case perPub:
			p |= mayPub
		case perSub:
			p |= maySub
		default:
			return 0, s == perNone
		}
	}
	return p, true
}

func (p perm) String() string { return [...]string{perNone, perPub, perSub, perPub + "|" + perSub}[p] }

// anyName is the pattern of a default permission. It differs from the literal name "*".
var anyName = auth.Pattern{Kind: auth.Any, Text: all}

// scopeOf returns the name and the permissions that a sayable rule allows or denies.
func scopeOf(r *auth.Rule) (name auth.Pattern, p perm) {
	if name = r.Pattern; name.Kind == auth.Any {
		name = anyName
	}
	for one, op := range permOps {
		if len(r.Ops) == 0 || r.Ops[0] == op {
			p |= one
		}
	}
	return name, p
}

// permsOf returns the permissions that result from a user's sayable rules, for each name that has such a rule.
func permsOf(known *auth.Snapshot, user string, of auth.Type) map[auth.Pattern]perm {
	perms, allowed, denied := map[auth.Pattern]perm{}, map[auth.Pattern]perm{}, map[auth.Pattern]perm{}
	for _, r := range rulesOf(known, user) {
		if !sayable(&r.Rule, of) {
			continue
		}
		name, p := scopeOf(&r.Rule)
		if perms[name] = 0; r.Effect == auth.Allow {
			allowed[name] |= p
		} else {
			denied[name] |= p
		}
	}
	for name := range perms {
		perms[name] = (allowed[name] | allowed[anyName]) &^ (denied[name] | denied[anyName])
	}
	return perms
}

// accessOf describes a user, as far as ACL 1.0 can express its rules.
func accessOf(known *auth.Snapshot, a *auth.Account) access {
	describe := func(of auth.Type) (others string, named []string) {
		for name, p := range permsOf(known, a.Name, of) {
			if name == anyName {
				others = p.String()
			} else {
				named = append(named, name.Text+"="+p.String())
			}
		}
		slices.Sort(named)
		return others, named
	}
	x := access{Key: a.Name, Admin: super(a)}
	x.AllTopics, x.Topics = describe(auth.Queue)
	x.AllGroups, x.Groups = describe(auth.Group)
	return x
}

// sayable says whether a rule is one that access can say.
func sayable(r *auth.Rule, of auth.Type) bool {
	return len(r.Hosts) == 0 && len(r.Types) == 1 && r.Types[0] == of &&
		(r.Pattern.Kind == auth.Literal || r.Pattern.Kind == auth.Any) &&
		(len(r.Ops) == 0 || len(r.Ops) == 1 && (r.Ops[0] == auth.Read || r.Ops[0] == auth.Write))
}

// permUpdate is what a request specifies for topics or for groups. An empty field keeps the current permissions.
type permUpdate struct {
	of     auth.Type
	others string // the default permission
	named  string // a list such as "a=PUB,b=DENY"
}

// perms returns a user's permissions after the update.
func (u permUpdate) perms(known *auth.Snapshot, user string) (map[auth.Pattern]perm, error) {
	perms := permsOf(known, user, u.of)
	if u.others != "" {
		perms[anyName], _ = permOf(u.others) // an invalid default means DENY
	}
	if u.named == "" {
		return perms, nil
	}
	perms = map[auth.Pattern]perm{anyName: perms[anyName]}
	for s := range strings.SplitSeq(u.named, ",") {
		name, text, _ := strings.Cut(s, "=")
		p, ok := permOf(strings.TrimSpace(text))
		if !ok || name == "" {
			return nil, &told{wire.AccessNotUpdated, "Parse resource permission error for " + s + ".\n" +
				"The expected permissions are 'SUB' or 'PUB' or 'SUB|PUB' or 'PUB|SUB'."}
		}
		perms[auth.Pattern{Kind: auth.Literal, Text: strings.TrimSpace(name)}] = p
	}
	return perms, nil
}

// specifies reports whether the update sets the permissions for a name.
func (u permUpdate) specifies(name auth.Pattern) bool {
	if name == anyName {
		return u.others != ""
	}
	return u.named != ""
}

// changes appends the changes of a user's rules to cs.
//
// A deny rule also overrides rules that ACL 1.0 cannot show, such as those for a prefix. It is therefore removed only
// if the update grants its operation or omits its name from the list, and never if it denies all operations.
func (u permUpdate) changes(cs []core.Change, known *auth.Snapshot, user string) ([]core.Change, error) {
	if u.others == "" && u.named == "" {
		return cs, nil
	}
	perms, err := u.perms(known, user)
	if err != nil {
		return nil, err
	}
	var old []core.Change
	for _, r := range rulesOf(known, user) {
		name, p := scopeOf(&r.Rule)
		granted, listed := perms[name]
		if sayable(&r.Rule, u.of) && u.specifies(name) && (r.Effect == auth.Allow || len(r.Ops) > 0 && (!listed || granted&p != 0)) {
			old = append(old, auth.RemoveRules(r.ID))
		}
	}
	var rules []auth.Rule
	for name, granted := range perms {
		for p, op := range permOps {
			r := auth.Rule{Effect: auth.Allow, Principals: []string{user}, Types: []auth.Type{u.of}, Pattern: name, Ops: []auth.Op{op}}
			switch {
			case name == anyName && (u.others == "" || granted&p == 0):
			case name != anyName && u.named == "" && granted&p != 0: // it may come from the default that is being replaced
			case granted&p != 0:
				rules = append(rules, r)
			case granted == 0 || perms[anyName]&p != 0: // a named permission overrides the default
				r.Effect = auth.Deny
				rules = append(rules, r)
			}
		}
	}
	return replace(cs, old, rules)
}

// updateAccess creates an ACL 1.0 account, or changes the properties that the request specifies.
func (s *Server) updateAccess(c *remoting.Conn, _ string) {
	user, secret := c.Cmd.Str("accessKey"), c.Cmd.Str("secretKey")
	if len(user) < keyBytesMin || len(secret) < keyBytesMin {
		c.Fail(wire.AccessNotUpdated, "The accessKey="+user+
			" and the secretKey cannot be null and length should longer than 6")
		return
	}
	if c.Cmd.Str("whiteRemoteAddress") != "" {
		c.Fail(wire.AccessNotUpdated, "whiteRemoteAddress is not supported; use --anonymous-from to allow unsigned requests")
		return
	}
	admin := c.Cmd.Str("admin")
	topics := permUpdate{auth.Queue, c.Cmd.Str("defaultTopicPerm"), c.Cmd.Str("topicPerms")}
	groups := permUpdate{auth.Group, c.Cmd.Str("defaultGroupPerm"), c.Cmd.Str("groupPerms")}
	who := s.sender(c)
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		a, there := known.Account(user)
		a.Name = user
		isAdmin := admin == "true" || admin == "" && super(&a)
		if !known.Keeps(who, user) || isAdmin && !known.Administers(who.User) {
			return nil, no("The super user can only be update by super user")
		}
		i := userInfo{Type: normalUser}
		if isAdmin {
			i.Type = superUser
		}
		var cs []core.Change
		if !there || !known.Knows(user, secret) {
			i.into(&a)
			put, err := auth.PutUser(a, secret, known.HashCost(), rand.Reader)
			if err != nil {
				return nil, err
			}
			cs = append(cs, put)
		} else if isAdmin != super(&a) {
			put, err := known.AlterUser(user, i.into)
			if err != nil {
				return nil, err
			}
			cs = append(cs, put)
		}
		cs, err := topics.changes(cs, known, user)
		if err != nil {
			return nil, err
		}
		return groups.changes(cs, known, user)
	})
}

// deleteAccess deletes an ACL 1.0 account. The tools repeat the request on each broker, so a missing account is not an
// error.
func (s *Server) deleteAccess(c *remoting.Conn, _ string) {
	user, who := c.Cmd.Str("accessKey"), s.sender(c)
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		if _, there := known.Account(user); !there {
			return nil, nil
		}
		if !known.Keeps(who, user) {
			return nil, no("The super user can only be update by super user")
		}
		return known.RemoveUsers(user), nil
	})
}

// updateWhiteAddrs always fails, because --anonymous-from replaces the global allowlist.
func (s *Server) updateWhiteAddrs(c *remoting.Conn, _ string) {
	c.Fail(wire.AddrsNotUpdated, "The globalWhiteAddresses["+c.Cmd.Str("globalWhiteAddrs")+
		"] has been updated failed. Use --anonymous-from on each node to allow unsigned requests.")
}

// getAccess responds with all users as ACL 1.0 accounts.
func (s *Server) getAccess(c *remoting.Conn, _ string) {
	known := s.o.Gate.Snapshot()
	body := struct {
		White []string `json:"globalWhiteAddrs"`
		Users []access `json:"plainAccessConfigs"`
	}{White: []string{}, Users: []access{}}
	for _, a := range known.Accounts() {
		body.Users = append(body.Users, accessOf(known, &a))
	}
	c.Reply(body)
}

// accessVersion responds with a version number. Brokers with the same number have the same users and rules.
func (s *Server) accessVersion(c *remoting.Conn, broker string) {
	known := s.o.Gate.Snapshot()
	h := sha256.New()
	for _, a := range known.Accounts() {
		_, _ = h.Write(wire.Encode(infoOf(&a)))
	}
	for _, r := range known.Rules("") {
		_, _ = h.Write(wire.Encode(r))
	}
	version := wire.Encode(map[string]int64{"counter": int64(binary.BigEndian.Uint32(h.Sum(nil))),
		"timestamp": 0})
	w := c.Answer(wire.Success, "")
	w.Bytes("version", version)
	w.Str("allAclFileVersion", `{"users and rules":`+string(version)+"}")
	w.Str("brokerName", broker)
	w.Str("brokerAddr", remoting.AddrOf(c.Local).String())
	w.Str("clusterName", s.o.Cluster)
	c.End()
}
