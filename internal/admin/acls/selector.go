package acls

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// Selector names users, resources and operations. It is the body of a request that creates rules, and the query
// string of the other requests.
type Selector struct {
	Effect auth.Effect `json:"effect,omitempty"`
	Users  []string    `json:"user,omitempty"`
	Hosts  []string    `json:"host,omitempty"`

	Topics           []string `json:"topic,omitempty"`
	Groups           []string `json:"group,omitempty"`
	TransactionalIDs []string `json:"transactional_id,omitempty"`
	Cluster          bool     `json:"cluster,omitempty"`
	Literal          bool     `json:"literal,omitempty"` // a trailing "*" is part of the name

	Operations []string `json:"operation,omitempty"`
	Producer   bool     `json:"producer,omitempty"`
	Consumer   bool     `json:"consumer,omitempty"`

	// For List and Delete only.
	IDs           []string `json:"-"`
	ResourceTypes []string `json:"-"`

	// For Check only.
	VHost     string   `json:"-"`
	Queues    []string `json:"-"`
	Exchanges []string `json:"-"`
	OAuth     bool     `json:"-"` // check a token with the name instead of the local user
}

// parameters returns pointers to the fields by their names in a query string.
func (s *Selector) parameters() map[string]any {
	return map[string]any{"effect": (*string)(&s.Effect), "user": &s.Users, "host": &s.Hosts, "topic": &s.Topics,
		"group": &s.Groups, "transactional_id": &s.TransactionalIDs, "cluster": &s.Cluster, "literal": &s.Literal,
		"operation": &s.Operations, "producer": &s.Producer, "consumer": &s.Consumer, "id": &s.IDs,
		"resource_type": &s.ResourceTypes, "vhost": &s.VHost, "queue": &s.Queues, "exchange": &s.Exchanges,
		"oauth": &s.OAuth}
}

// Query returns s as a query string.
func (s *Selector) Query() url.Values {
	q := url.Values{}
	for name, field := range s.parameters() {
		switch v := field.(type) {
		case *[]string:
			if len(*v) > 0 {
				q[name] = *v
			}
		case *string:
			if *v != "" {
				q.Set(name, *v)
			}
		case *bool:
			if *v {
				q.Set(name, "true")
			}
		}
	}
	return q
}

// ParseQuery is the inverse of Query. It rejects what it does not understand, because a misspelled filter would
// otherwise delete more rules than intended.
func ParseQuery(query string) (*Selector, error) {
	q, err := url.ParseQuery(query)
	if err != nil {
		return nil, invalid("invalid query string: %v", err)
	}
	s := &Selector{}
	fields := s.parameters()
	for _, name := range slices.Sorted(maps.Keys(q)) {
		switch v := fields[name].(type) {
		case *[]string:
			*v = q[name]
		case *string:
			if *v = q.Get(name); *v == "" {
				return nil, invalid("%s must not be empty", name)
			}
		case *bool:
			if *v, err = strconv.ParseBool(q.Get(name)); err != nil {
				return nil, invalid("invalid %s %q (use true or false)", name, q.Get(name))
			}
		default:
			return nil, invalid("unknown parameter %q", name)
		}
	}
	return s, nil
}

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
