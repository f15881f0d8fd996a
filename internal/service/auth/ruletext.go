package auth

import (
	"fmt"
	"slices"
	"strings"
)

// ParseRule parses an access rule without a user, such as "allow read,write topic orders*" or "allow describe cluster".
func ParseRule(text string) (Rule, error) {
	words := strings.Fields(text)
	if len(words) < 3 || Effect(words[0]) != Allow && Effect(words[0]) != Deny {
		return Rule{}, fmt.Errorf("invalid access rule %q (use a rule such as \"allow read,write topic orders*\")", text)
	}
	r := Rule{Effect: Effect(words[0])}
	if words[1] != AllOperations {
		for name := range strings.SplitSeq(words[1], ",") {
			i := slices.IndexFunc(allOps, func(op Op) bool { return op != Admin && op.ACLName() == name })
			if i < 0 {
				return r, fmt.Errorf("unknown operation %q in access rule %q", name, text)
			}
			r.Ops = append(r.Ops, allOps[i])
		}
	}
	types := []Type{Queue, Group, Transaction, Cluster}
	i := slices.IndexFunc(types, func(t Type) bool { return t.ACLName() == words[2] })
	switch {
	case i < 0:
		return r, fmt.Errorf("unknown resource type %q in access rule %q (use topic, group, transactional-id or cluster)", words[2], text)
	case types[i] == Cluster && len(words) == 3:
		r.Pattern = Pattern{Kind: Any}
	case types[i] != Cluster && len(words) == 4:
		r.Pattern = ParsePattern(words[3])
	default:
		return r, fmt.Errorf("invalid access rule %q: a cluster has no name, and other resources have exactly one", text)
	}
	r.Types = []Type{types[i]}
	_, err := compile(identityRules, r)
	return r, err
}
