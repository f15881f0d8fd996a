package acls

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// Selector names users, resources and operations. It is the body of a request that creates rules, and the query
// string of the other requests.
type Selector struct {
	Effect auth.Effect `json:"effect,omitempty" query:"effect" doc:"allow or deny"`
	Users  []string    `json:"user,omitempty" query:"user"`
	Hosts  []string    `json:"host,omitempty" query:"host" doc:"addresses or networks of clients; the default is any"`

	Topics           []string `json:"topic,omitempty" query:"topic" empty:"ok" doc:"a trailing * makes a name a prefix"`
	Groups           []string `json:"group,omitempty" query:"group" empty:"ok"`
	TransactionalIDs []string `json:"transactional_id,omitempty" query:"transactional_id" empty:"ok"`
	Cluster          bool     `json:"cluster,omitempty" query:"cluster"`
	Literal          bool     `json:"literal,omitempty" query:"literal" doc:"a trailing * is part of the name"`

	Operations []string `json:"operation,omitempty" query:"operation"`
	Producer   bool     `json:"producer,omitempty" query:"producer" doc:"the operations of a producer"`
	Consumer   bool     `json:"consumer,omitempty" query:"consumer" doc:"the operations of a consumer"`

	IDs           []string `json:"-" query:"id" doc:"only to list and delete"`
	ResourceTypes []string `json:"-" query:"resource_type" doc:"only to list and delete"`

	VHost     string   `json:"-" query:"vhost" doc:"only to check"`
	Queues    []string `json:"-" query:"queue" doc:"only to check"`
	Exchanges []string `json:"-" query:"exchange" doc:"only to check"`
	OAuth     bool     `json:"-" query:"oauth" doc:"only to check: a token with the name, instead of the local user"`
}

// Query returns s as a query string.
func (s *Selector) Query() url.Values { return httpjson.EncodeQuery(s) }

func invalid(format string, args ...any) error {
	return core.Fail("access rules", core.Invalid, format, args...)
}

// validate rejects empty values, unknown effects and the parameters in unsupported.
func (s *Selector) validate(unsupported ...string) error {
	q := s.Query()
	for _, name := range slices.Sorted(maps.Keys(q)) {
		switch {
		case slices.Contains(unsupported, name):
			return invalid("the parameter %s does not apply to this request", name)
		case slices.Contains(q[name], ""), name == "user" && slices.Contains(s.users(), ""):
			return invalid("%s must not be empty", strings.ReplaceAll(name, "_", " "))
		}
	}
	if s.Effect != "" && s.Effect != auth.Allow && s.Effect != auth.Deny {
		return invalid("unknown effect %q (use allow or deny)", s.Effect)
	}
	return nil
}

// users returns the users without the optional prefix "User:", which Kafka's tools and mqadmin require.
func (s *Selector) users() (names []string) {
	for _, user := range s.Users {
		names = append(names, strings.TrimPrefix(user, "User:"))
	}
	return names
}

// resource is a resource type and the names that are selected.
type resource struct {
	kind    auth.Type
	pattern auth.Pattern
}

// resources returns the selected topics, groups, transactional IDs and cluster.
func (s *Selector) resources() (all []resource) {
	add := func(kind auth.Type, names []string) {
		for _, name := range names {
			pattern := auth.ParsePattern(name)
			if s.Literal {
				pattern = auth.Pattern{Kind: auth.Literal, Text: name}
			}
			all = append(all, resource{kind, pattern})
		}
	}
	add(auth.Queue, s.Topics)
	add(auth.Group, s.Groups)
	add(auth.Transaction, s.TransactionalIDs)
	if s.Cluster {
		all = append(all, resource{auth.Cluster, auth.Pattern{Kind: auth.Any}})
	}
	return all
}
