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

// perm is what may be done with a resource.
type perm struct{ pub, sub bool }

func permOf(s string) (p perm, ok bool) {
	for _, one := range strings.Split(s, "|") {
		switch strings.TrimSpace(one) {
		case perPub:
			p.pub = true
		case perSub:
			p.sub = true
		case perNone:
			return perm{}, s == perNone
		default:
			return perm{}, false
		}
	}
	return p, true
}

func (p perm) String() string {
	switch p {
	case perm{true, true}:
		return perPub + "|" + perSub
	case perm{true, false}:
		return perPub
	case perm{false, true}:
		return perSub
	}
	return perNone
}

// accessOf says what is known of a user as far as it can be said so.
func accessOf(known *auth.Snapshot, a *auth.Account) access {
	x := access{Key: a.Name, Admin: super(a)}
	for _, one := range []struct {
		of    auth.Type
		every *string
		named *[]string
	}{{auth.Queue, &x.AllTopics, &x.Topics}, {auth.Group, &x.AllGroups, &x.Groups}} {
		perms := map[string]perm{}
		for _, r := range rulesOf(known, a.Name) {
			if !sayable(&r.Rule, one.of) {
				continue
			}
			name := r.Pattern.Text
			p := perms[name]
			if r.Effect == auth.Allow {
				p.pub = p.pub || len(r.Ops) == 0 || r.Ops[0] == auth.Write
				p.sub = p.sub || len(r.Ops) == 0 || r.Ops[0] == auth.Read
			}
			perms[name] = p
		}
		for name, p := range perms {
			if name == all {
				*one.every = p.String()
				continue
			}
			*one.named = append(*one.named, name+"="+p.String())
		}
		slices.Sort(*one.named)
	}
	return x
}

// sayable says whether a rule is one that access can say.
func sayable(r *auth.Rule, of auth.Type) bool {
	return len(r.Hosts) == 0 && len(r.Types) == 1 && r.Types[0] == of &&
		(r.Pattern.Kind == auth.Literal || r.Pattern.Kind == auth.Any) &&
		(len(r.Ops) == 0 || len(r.Ops) == 1 && (r.Ops[0] == auth.Read || r.Ops[0] == auth.Write))
}

// rules gives the rules that x is. What a default allows and a named resource does not is
// denied there.
func (x *access) rules() (rs []auth.Rule, err error) {
	for _, one := range []struct {
		of    auth.Type
		every string
		named []string
	}{{auth.Queue, x.AllTopics, x.Topics}, {auth.Group, x.AllGroups, x.Groups}} {
		r := auth.Rule{Principals: []string{x.Key}, Types: []auth.Type{one.of},
			Pattern: auth.Pattern{Kind: auth.Any, Text: all}}
		add := func(effect auth.Effect, pub, sub bool) {
			r.Effect = effect
			if pub {
				r.Ops = []auth.Op{auth.Write}
				rs = append(rs, r)
			}
			if sub {
				r.Ops = []auth.Op{auth.Read}
				rs = append(rs, r)
			}
		}
		every, _ := permOf(one.every) // what is none of them is DENY
		add(auth.Allow, every.pub, every.sub)
		for _, s := range one.named {
			name, text, ok := strings.Cut(s, "=")
			p, known := permOf(strings.TrimSpace(text))
			if !ok || !known || name == "" {
				return nil, &told{wire.AccessNotUpdated, "Parse resource permission error for " + s + ".\n" +
					"The expected permissions are 'SUB' or 'PUB' or 'SUB|PUB' or 'PUB|SUB'."}
			}
			r.Pattern = auth.Pattern{Kind: auth.Literal, Text: strings.TrimSpace(name)}
			add(auth.Allow, p.pub, p.sub)
			none := p == perm{}
			add(auth.Deny, !p.pub && (every.pub || none), !p.sub && (every.sub || none))
		}
	}
	return rs, nil
}

// updateAccess takes code 50: it makes a user, or sets what the request says of one.
func (s *Server) updateAccess(c *remoting.Conn) {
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
	said := map[string]*string{}
	for _, name := range []string{"admin", "defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms"} {
		if v := c.Cmd.Get(name); len(v) > 0 {
			text := string(v)
			said[name] = &text
		}
	}
	who := s.sender(c)
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		a, there := known.Account(user)
		a.Name = user
		x := accessOf(known, &a)
		x.say(said)
		if !known.Keeps(who, user) || x.Admin && !known.Administers(who.User) {
			return nil, no("The super user can only be update by super user")
		}
		rules, err := x.rules()
		if err != nil {
			return nil, err
		}
		i := userInfo{Type: normalUser}
		if x.Admin {
			i.Type = superUser
		}
		var cs, old []core.Change
		if !there || !known.Knows(user, secret) {
			i.into(&a)
			put, err := auth.PutUser(a, secret, rand.Reader)
			if err != nil {
				return nil, err
			}
			cs = append(cs, put)
		} else if x.Admin != super(&a) {
			put, err := known.AlterUser(user, i.into)
			if err != nil {
				return nil, err
			}
			cs = append(cs, put)
		}
		for _, r := range rulesOf(known, user) {
			if sayable(&r.Rule, auth.Queue) || sayable(&r.Rule, auth.Group) {
				old = append(old, auth.RemoveRules(r.ID))
			}
		}
		return replace(cs, old, rules)
	})
}

// say sets what a request says, and leaves the rest.
func (x *access) say(said map[string]*string) {
	for name, to := range map[string]*string{"defaultTopicPerm": &x.AllTopics, "defaultGroupPerm": &x.AllGroups} {
		if v := said[name]; v != nil {
			*to = *v
		}
	}
	for name, to := range map[string]*[]string{"topicPerms": &x.Topics, "groupPerms": &x.Groups} {
		if v := said[name]; v != nil {
			*to = strings.Split(*v, ",")
		}
	}
	if v := said["admin"]; v != nil {
		x.Admin = *v == "true"
	}
}

// deleteAccess takes code 51. Administrators ask each broker of a cluster in turn: who is
// gone already was removed by that.
func (s *Server) deleteAccess(c *remoting.Conn) {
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

// updateWhiteAddrs takes code 53.
func (s *Server) updateWhiteAddrs(c *remoting.Conn) {
	c.Fail(wire.AddrsNotUpdated, "The globalWhiteAddresses["+c.Cmd.Str("globalWhiteAddrs")+
		"] has been updated failed. Use --anonymous-from on each node to allow unsigned requests.")
}

// getAccess takes code 54.
func (s *Server) getAccess(c *remoting.Conn) {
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

// accessVersion takes code 52. Brokers that answer the same number have the same users and
// rules.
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
