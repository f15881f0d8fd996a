package ldap

import (
	"errors"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/front/events"
	"trine/internal/service/auth"
)

// everyUser is the DN of the group that all directory users belong to.
const everyUser = "*"

// denyRulesOnly follows a group's name in auth.Identity.Groups if it is unknown whether the user is a member.
const denyRulesOnly = " (deny rules only)"

// group is one row of the table auth_ldap.groups.
type group struct {
	name, dn, memberAttribute string
	normalDN                  string
	nested                    bool

	tags    []string
	grants  []auth.VHostGrant
	rules   []auth.Rule
	denials []auth.Rule // those of the rules that deny
}

// listsNames reports whether the group is a posixGroup, which lists its members' user IDs instead of their DNs.
func (g *group) listsNames() bool { return strings.EqualFold(g.memberAttribute, "memberUid") }

func (s *Settings) readGroups(r *reader) {
	names := map[string]bool{}
	for key := range r.left {
		if parts := strings.SplitN(key, ".", 3); len(parts) == 3 && parts[0] == "groups" {
			names[parts[1]] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		key := "groups." + name + "."
		setsNested := r.left[key+"nested"] == "true"
		g := group{name: name, dn: r.text(key+"dn", ""), memberAttribute: r.attribute(key+"member_attribute", "member"),
			nested: r.flag(key+"nested", s.groupBase != ""), tags: splitList(r.text(key+"tags", ""))}
		var err error
		if g.normalDN, err = normalDN(g.dn); g.dn == "" || err != nil && g.dn != everyUser {
			r.fail("invalid %s%sdn %q (use the group's distinguished name, or * for all users)", Prefix, key, g.dn)
		}
		if g.nested && s.groupBase == "" {
			r.fail("%[1]s%[2]snested requires %[1]sgroup_lookup_base", Prefix, key)
		}
		g.readRights(r, key)
		s.warnOfMissedMembers(r, &g, setsNested)
		for _, tag := range g.tags {
			if !slices.Contains(auth.EffectiveTags, tag) {
				r.warn("%s%stags: the tag %q grants no access (use %s)", Prefix, key, tag, strings.Join(auth.EffectiveTags, ", "))
			}
		}
		s.groups = append(s.groups, g)
	}
}

// warnOfMissedMembers warns about settings with which some of a group's members are not found.
func (s *Settings) warnOfMissedMembers(r *reader, g *group, setsNested bool) {
	key, denies := Prefix+"groups."+g.name, len(g.denials) > 0
	base, _ := normalDN(s.groupBase) // an invalid one has been reported
	switch {
	case g.dn == everyUser:
		return
	case g.listsNames():
		if setsNested {
			r.warn("%s.nested has no effect, because memberUid cannot list groups", key)
		}
	case g.nested && (setsNested || denies) && !strings.HasSuffix(","+g.normalDN, ","+base):
		r.warn("%s.dn is not below %q, so only its direct members count (set %sgroup_lookup_base, or %[1]s.nested = false)",
			key, s.groupBase, Prefix)
	}
	if denies && (s.port == 3268 || s.port == 3269) {
		r.warn("%s has deny rules, so it must be a universal group: the global catalog lacks the members of other groups", key)
	}
}

func (g *group) readRights(r *reader, key string) {
	vhosts, before := splitList(r.text(key+"vhosts", "")), len(r.left)
	grant := auth.VHostGrant{TopicWrite: ".*", TopicRead: ".*"}
	for _, setting := range []struct {
		name    string
		pattern *string
	}{{"configure", &grant.Configure}, {"write", &grant.Write}, {"read", &grant.Read},
		{"topic_write", &grant.TopicWrite}, {"topic_read", &grant.TopicRead}} {
		*setting.pattern = r.text(key+setting.name, *setting.pattern)
		if err := grant.Check(); err != nil {
			r.fail("invalid %s%s%s %.100q: %s (use a regular expression, such as .* for all names)", Prefix, key, setting.name,
				*setting.pattern, patternProblem(err))
			*setting.pattern = "" // so that the error is not repeated for the next setting
		}
		if variable := dollarVariable.FindString(*setting.pattern); variable != "" {
			r.warn("%s%s%s: %s is not a variable here, and matches nothing (use {username} for the user's name)",
				Prefix, key, setting.name, variable)
		}
	}
	if len(vhosts) == 0 && len(r.left) < before {
		r.fail("%s%svhosts is required for the group's permissions", Prefix, key)
	}
	for _, grant.VHost = range vhosts {
		g.grants = append(g.grants, grant)
	}
	for _, text := range r.list(key + "rules") {
		rule, err := auth.ParseRule(text)
		if err != nil {
			r.fail("%s%srules: %v", Prefix, key, err)
		}
		if rule.Pattern.Kind != auth.Any && strings.Contains(rule.Pattern.Text, auth.Wildcard) {
			r.warn("%s%srules: in %q, * is a wildcard only at the end of the name", Prefix, key, text)
		}
		if g.rules = append(g.rules, rule); rule.Effect == auth.Deny {
			g.denials = append(g.denials, rule)
		}
	}
}

// dollarVariable matches a variable in the syntax of user_dn_pattern. In a regular expression, $ is the end of the text.
var dollarVariable = regexp.MustCompile(`\$\{[a-z_]+\}`)

// patternProblem returns why a pattern is invalid, without the internal name of its rule.
func patternProblem(err error) string {
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		return e.Code.String()
	}
	return events.Why(err)
}

func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// normalDN returns the same text for DNs that differ only in case, spacing and escaping.
func normalDN(dn string) (string, error) {
	parsed, err := goldap.ParseDN(dn)
	if err != nil {
		return "", err
	}
	return strings.ToLower(parsed.String()), nil
}

// Authorize implements auth.Backend.
func (b *Backend) Authorize(id *auth.Identity) {
	id.Tags = nil
	for _, g := range b.groups {
		if slices.Contains(id.Groups, g.name) {
			id.Tags, id.Grants, id.Rules = append(id.Tags, g.tags...), append(id.Grants, g.grants...), append(id.Rules, g.rules...)
		} else if slices.Contains(id.Groups, g.name+denyRulesOnly) {
			id.Rules = append(id.Rules, g.denials...)
		}
	}
	slices.Sort(id.Tags)
	id.Tags = slices.Compact(id.Tags)
}
