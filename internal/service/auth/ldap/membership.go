package ldap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/service/auth"
)

// Limits of the search for nested groups. A login that exceeds one fails, because an omitted group may have deny rules.
const (
	nestingMax    = 16
	groupsMax     = 2000
	filterTermMax = 50
)

// membership finds out which groups one user is in.
type membership struct {
	*session
	dn        string
	entry     *goldap.Entry              // the user's, once it has been read
	ancestors map[string]map[string]bool // normal DNs, by member attribute
}

// unknownMembership is the reason why the directory cannot tell whether a user is in a group.
type unknownMembership string

func (u unknownMembership) Error() string { return string(u) }

// addGroups adds the configured groups that contain the entry with a DN to an identity. If that is unknown for a
// group, the identity gets its deny rules.
func (s *session) addGroups(id *auth.Identity, dn string) error {
	m := &membership{session: s, dn: dn, ancestors: map[string]map[string]bool{}}
	for _, g := range s.groups {
		member, err := m.isIn(&g)
		switch why, unknown := errors.AsType[unknownMembership](err); {
		case unknown:
			if id.Detail += fmt.Sprintf("; group %s: %s", g.name, why); len(g.denials) > 0 {
				id.Groups = append(id.Groups, g.name+denyRulesOnly)
			}
		case err != nil:
			return fmt.Errorf("find the groups of %q: %w", dn, err)
		case member:
			id.Groups = append(id.Groups, g.name)
		}
	}
	return nil
}

// isIn reports whether the user is in a group. It asks the group's own entry first, so a direct member is found
// wherever the group is, and however many other groups the user has.
func (m *membership) isIn(g *group) (bool, error) {
	if g.dn == everyUser {
		return true, nil
	}
	if err := m.readUser(); err != nil {
		return false, err
	}
	direct := m.directFilters(g)
	if len(direct) > 0 {
		found, err := m.search(m.otherBind, g.dn, goldap.ScopeBaseObject, anyOf(direct), 1)
		if err != nil && !errors.Is(err, errNoEntry) {
			return false, err
		}
		if len(found) > 0 {
			m.setMissing(g, false)
			return true, nil
		}
		if err == nil && len(g.denials) == 0 {
			return m.isNestedIn(g, direct)
		}
	}
	entry, err := m.read(m.otherBind, g.dn) // some servers report a hidden entry as one that does not match
	if err != nil {
		return false, err
	}
	if m.setMissing(g, entry == nil); entry == nil {
		return false, unknownMembership(fmt.Sprintf("entry %q not found", g.dn))
	}
	return m.isNestedIn(g, direct)
}

// readUser reads the attributes by which groups can contain the user without listing the DN.
func (m *membership) readUser() (err error) {
	if m.entry == nil {
		m.entry, err = m.read(m.otherBind, m.dn, "uid", "gidNumber", "objectSid", "primaryGroupID")
	}
	if m.entry == nil {
		m.entry = &goldap.Entry{}
	}
	return err
}

// directFilters returns the filters of which one matches a group like g if the user is a direct member. A user's
// primary group, in POSIX and in Active Directory, does not list the user.
func (m *membership) directFilters(g *group) (filters []string) {
	if !g.listsNames() {
		filters = []string{equality(g.memberAttribute, m.dn)}
		if sid := primaryGroupSID(m.entry); sid != nil {
			filters = append(filters, equality("objectSid", string(sid)))
		}
		return filters
	}
	for _, uid := range m.entry.GetEqualFoldAttributeValues("uid") { // the typed name may differ in case
		filters = append(filters, equality(g.memberAttribute, uid))
	}
	if gid := m.entry.GetEqualFoldAttributeValue("gidNumber"); gid != "" {
		filters = append(filters, equality("gidNumber", gid))
	}
	return filters
}

// primaryGroupSID returns the security identifier of an Active Directory user's primary group, or nil. It is the
// user's own identifier with primaryGroupID as the last of its 32-bit parts.
func primaryGroupSID(user *goldap.Entry) []byte {
	const headerBytes, partBytes = 8, 4
	sid := user.GetEqualFoldRawAttributeValue("objectSid")
	id, err := strconv.ParseUint(user.GetEqualFoldAttributeValue("primaryGroupID"), 10, 32)
	if err != nil || len(sid) < headerBytes+partBytes {
		return nil
	}
	return binary.LittleEndian.AppendUint32(slices.Clone(sid[:len(sid)-partBytes]), uint32(id))
}

// isNestedIn completes isIn for a group that matches none of the direct filters.
func (m *membership) isNestedIn(g *group, direct []string) (_ bool, err error) {
	switch {
	case g.listsNames() && m.entry.GetEqualFoldAttributeValue("uid") == "":
		return false, unknownMembership("the user's entry has no readable uid to compare with memberUid")
	case g.listsNames() || !g.nested:
		return false, nil
	case m.ancestors[g.memberAttribute] == nil:
		m.ancestors[g.memberAttribute], err = m.findAncestors(direct, g.memberAttribute)
	}
	return m.ancestors[g.memberAttribute][g.normalDN], err
}

var errTooManyGroups = auth.Refusal(fmt.Sprintf("the user is in more than %d groups, or they are nested more than %d deep",
	groupsMax, nestingMax))

// findAncestors returns the normal DNs of the groups that match one of the filters, and of all groups that contain them.
func (s *session) findAncestors(filters []string, attribute string) (map[string]bool, error) {
	found := map[string]bool{}
	for depth := 0; len(filters) > 0; depth++ {
		var next []string
		for terms := range slices.Chunk(filters, filterTermMax) {
			groups, err := s.searchGroups(anyOf(terms))
			if err != nil {
				return nil, err
			}
			for _, group := range groups {
				normal, err := normalDN(group)
				if err != nil {
					return nil, fmt.Errorf("the directory returned the invalid DN %q", group)
				}
				if !found[normal] {
					found[normal], next = true, append(next, equality(attribute, group))
				}
			}
		}
		if filters = next; len(found) > groupsMax || depth == nestingMax && len(next) > 0 {
			return nil, errTooManyGroups
		}
	}
	return found, nil
}

// searchGroups returns the DNs of the groups that match a filter. If they exceed the server's size limit, it repeats
// the search without those that it has. Paging would not help, because OpenLDAP applies the limit to all pages together.
func (s *session) searchGroups(filter string) (dns []string, err error) {
	var known []string
	for remaining := filter; ; remaining = "(&" + filter + "(!" + anyOf(known) + "))" {
		entries, err := s.search(s.otherBind, s.groupBase, goldap.ScopeWholeSubtree, remaining, groupsMax)
		incomplete := errors.Is(err, errTooMany)
		switch {
		case err != nil && !incomplete:
			return nil, err
		case len(entries) == 0 && (incomplete || len(known) > 0): // the server does not support entryDN
			return nil, auth.Refusal(fmt.Sprintf("the user is in more groups than the directory returns for one search (%d)", len(known)))
		}
		for _, e := range entries {
			dns, known = append(dns, e.DN), append(known, equality("entryDN", e.DN))
		}
		if !incomplete {
			return dns, nil
		}
		if len(dns) >= groupsMax {
			return nil, errTooManyGroups
		}
	}
}
