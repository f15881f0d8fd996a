package acl

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// aclInfo is what one user may do, as administrators' tools write it.
type aclInfo struct {
	Policies []policy `json:"policies,omitempty"`
	Subject  string   `json:"subject,omitempty"`
}

type policy struct {
	Entries []entry `json:"entries,omitempty"`
	Type    string  `json:"policyType,omitempty"`
}

// entry is what a user may do with one resource, or with those of a prefix. A user has one
// entry of each.
type entry struct {
	Actions  []string `json:"actions,omitempty"`
	Decision string   `json:"decision,omitempty"`
	Resource string   `json:"resource,omitempty"`
	From     []string `json:"sourceIps,omitempty"`
}

// customPolicy is the one type of policy there is here. Those of type Default would count
// where no custom one fits.
const customPolicy = "Custom"

// putPolicies creates or updates a user's ACL. An entry replaces the existing one for its resource.
func (s *Server) putPolicies(c *remoting.Conn, _ string) {
	var i aclInfo
	if err := json.Unmarshal(c.Cmd.Body, &i); err != nil || len(i.Policies) == 0 {
		c.Fail(wire.NoPermission, "The body of acl is null")
		return
	}
	if i.Subject == "" {
		i.Subject = c.Cmd.Str("subject")
	}
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		user, err := subject(known, i.Subject)
		if err != nil {
			return nil, err
		}
		last := map[string][]auth.Rule{}
		for _, p := range i.Policies {
			if p.Type != "" && !strings.EqualFold(p.Type, customPolicy) {
				return nil, no("Only policies of type " + customPolicy + " are supported.")
			}
			if len(p.Entries) == 0 {
				return nil, no("The policy entries is empty.")
			}
			for _, e := range p.Entries {
				rules, err := e.rules(user)
				if err != nil {
					return nil, err
				}
				last[named(e.Resource)] = rules
			}
		}
		var cs []core.Change
		for _, resource := range slices.Sorted(maps.Keys(last)) {
			if cs, err = replace(cs, removing(known, user, &resource), last[resource]); err != nil {
				return nil, err
			}
		}
		return cs, nil
	})
}

// replace appends the changes that take old rules away and put new ones.
func replace(cs, old []core.Change, rules []auth.Rule) ([]core.Change, error) {
	for _, r := range rules {
		put, err := auth.PutACL(r)
		if err != nil {
			return nil, no(events.Why(err))
		}
		same := func(c core.Change) bool { return c.Key == put.Key }
		old, cs = slices.DeleteFunc(old, same), append(slices.DeleteFunc(cs, same), put)
	}
	return append(cs, old...), nil
}

// subject gives the user that a request is about.
func subject(known *auth.Snapshot, key string) (string, error) {
	kind, user, _ := strings.Cut(key, ":")
	if !strings.EqualFold(kind, "User") || user == "" {
		return "", no("The subject is null.")
	}
	if _, there := known.Account(user); !there {
		return "", no("The subject of " + subjectOf(user) + " is not exist.")
	}
	return user, nil
}

// deletePolicies deletes a user's entries for one resource, or all of them.
func (s *Server) deletePolicies(c *remoting.Conn, _ string) {
	key, resource := c.Cmd.Str("subject"), c.Cmd.Str("resource")
	s.change(c, func(known *auth.Snapshot) ([]core.Change, error) {
		user, err := subject(known, key)
		if err != nil {
			return nil, no("The subject is not exist.")
		}
		if len(entriesOf(known, user)) == 0 {
			return nil, no("The acl is not exist.")
		}
		if resource == "" {
			return removing(known, user, nil), nil
		}
		if named(resource) == "" { // it would select the rules that mqadmin cannot express
			return nil, no("The resource is null.")
		}
		return removing(known, user, &resource), nil
	})
}

// getPolicies responds with a user's ACL.
func (s *Server) getPolicies(c *remoting.Conn, _ string) {
	known := s.o.Gate.Snapshot()
	user, err := subject(known, c.Cmd.Str("subject"))
	if err != nil {
		c.Fail(wire.NoPermission, "The subject is not exist.")
		return
	}
	es := entriesOf(known, user)
	if len(es) == 0 {
		c.OK()
		return
	}
	c.Reply(infoOfEntries(user, es))
}

func infoOfEntries(user string, es []entry) aclInfo {
	return aclInfo{Subject: subjectOf(user), Policies: []policy{{Type: customPolicy, Entries: es}}}
}

// listPolicies responds with the ACLs that match the filters for subject and resource.
func (s *Server) listPolicies(c *remoting.Conn, _ string) {
	known := s.o.Gate.Snapshot()
	var all []aclInfo
	for _, a := range known.Accounts() {
		if !strings.Contains(subjectOf(a.Name), c.Cmd.Str("subjectFilter")) {
			continue
		}
		es := slices.DeleteFunc(entriesOf(known, a.Name), func(e entry) bool {
			return !strings.Contains(e.Resource, c.Cmd.Str("resourceFilter"))
		})
		if len(es) > 0 {
			all = append(all, infoOfEntries(a.Name, es))
		}
	}
	if len(all) == 0 {
		c.OK()
		return
	}
	c.Reply(all)
}
