package auth

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"trine/internal/core"
)

// ACLPrefix starts the IDs of the documents that contain ACLs.
const ACLPrefix = "acl/"

// Special values of an ACL's fields. The user names are Kafka's.
const (
	Wildcard      = "*"         // every user, name or host
	AnonymousUser = "ANONYMOUS" // clients that have not authenticated
	AllOperations = "all"
	AnyResource   = "any" // RocketMQ's resource "*"
)

// ACL is a rule for one user, resource pattern, operation and host. Trine, Kafka's tools and mqadmin all store
// their rules in this form, so that each of them can list and delete the rules of the others.
type ACL struct {
	ID           string      `json:"id"` // derived from the other fields
	Effect       Effect      `json:"effect"`
	User         string      `json:"user"`
	ResourceType string      `json:"resource_type"`
	Pattern      PatternKind `json:"pattern"`
	Name         string      `json:"name"` // empty if Pattern is Any
	Operation    string      `json:"operation"`
	Host         string      `json:"host"`

	Rule      Rule     `json:"-"`
	documents []string // several if earlier releases stored the rule through different protocols
}

// ACLOf describes a rule as an ACL. It reports false if the rule does not have the form of one.
func ACLOf(r Rule) (ACL, bool) {
	if len(r.Types) > 1 || len(r.Ops) > 1 || len(r.Hosts) > 1 || !r.Everyone && len(r.Principals) != 1 {
		return ACL{}, false
	}
	a := ACL{ID: aclID(r), Effect: r.Effect, User: Wildcard, ResourceType: AnyResource, Pattern: r.Pattern.Kind,
		Operation: AllOperations, Host: Wildcard, Rule: r}
	if !r.Everyone {
		a.User = cmp.Or(r.Principals[0], AnonymousUser)
	}
	if len(r.Types) == 1 {
		a.ResourceType = r.Types[0].ACLName()
	}
	if r.Pattern.Kind != Any {
		a.Name = r.Pattern.Text
	}
	if len(r.Ops) == 1 {
		a.Operation = r.Ops[0].ACLName()
	}
	if len(r.Hosts) == 1 {
		a.Host = FormatHost(r.Hosts[0])
	}
	return a, true
}

// aclID returns the same ID for equal rules.
func aclID(r Rule) string {
	if r.Pattern.Kind == Any && r.Pattern.Text != Wildcard {
		r.Pattern.Text = "" // each protocol has its own name for the cluster
	}
	sum := sha256.Sum256(encode(r))
	return hex.EncodeToString(sum[:16])
}

// PutACL returns the change that stores a rule as an ACL. Storing a rule twice has no further effect.
func PutACL(r Rule) (core.Change, error) { return PutRules(ACLPrefix+aclID(r), []Rule{r}) }

// Remove returns the changes that delete an ACL from [Snapshot.ACLs].
func (a *ACL) Remove() (changes []core.Change) {
	for _, id := range a.documents {
		changes = append(changes, RemoveRules(id))
	}
	return changes
}

// ACLs returns all ACLs, sorted by resource and then by user.
func (s *Snapshot) ACLs() []ACL {
	all, index := []ACL{}, map[string]int{}
	for _, r := range s.Rules(ACLPrefix) {
		a, ok := ACLOf(r.Rule)
		if !ok {
			continue
		}
		i, seen := index[a.ID]
		if !seen {
			i, index[a.ID] = len(all), len(all)
			all = append(all, a)
		}
		all[i].documents = append(all[i].documents, r.ID)
	}
	slices.SortStableFunc(all, func(a, b ACL) int {
		return cmp.Or(slices.Compare(a.Rule.Types, b.Rule.Types), cmp.Compare(a.Rule.Pattern.Text, b.Rule.Pattern.Text),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.User, b.User), cmp.Compare(a.Effect, b.Effect),
			cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
	})
	return all
}

// SetUser makes a rule apply to one user, which may be Wildcard or AnonymousUser.
func (r *Rule) SetUser(user string) {
	switch r.Everyone, r.Principals = false, nil; user {
	case Wildcard:
		r.Everyone = true
	case AnonymousUser:
		r.Principals = []string{""}
	default:
		r.Principals = []string{user}
	}
}

// ParsePattern parses a name, a prefix followed by "*", or "*".
func ParsePattern(text string) Pattern {
	if text == Wildcard {
		return Pattern{Any, Wildcard}
	}
	if prefix, ok := strings.CutSuffix(text, Wildcard); ok {
		return Pattern{Prefix, prefix}
	}
	return Pattern{Literal, text}
}

// ParseHost parses an IP address, or a network in CIDR notation.
func ParseHost(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, fmt.Errorf("invalid host %q (use an IP address or a network such as 10.0.0.0/8)", text)
	}
	return network.Masked(), nil
}

// FormatHost is the inverse of ParseHost.
func FormatHost(host netip.Prefix) string {
	if host.IsSingleIP() {
		return host.Addr().String()
	}
	return host.String()
}

// The names that differ between the stored rules and `trine acl`.
var (
	aclTypeNames = map[Type]string{Queue: "topic", Transaction: "transactional-id", Token: "delegation-token"}
	aclOpNames   = map[Op]string{IdempotentWrite: "idempotent-write", ClusterAction: "cluster-action",
		DescribeConfigs: "describe-configs", AlterConfigs: "alter-configs", CreateTokens: "create-tokens",
		DescribeTokens: "describe-tokens"}
)

// ACLName returns the name of a resource type in an ACL.
func (t Type) ACLName() string { return cmp.Or(aclTypeNames[t], string(t)) }

// ACLName returns the name of an operation in an ACL.
func (op Op) ACLName() string { return cmp.Or(aclOpNames[op], string(op)) }
