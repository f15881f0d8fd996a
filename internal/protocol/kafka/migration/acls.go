package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
)

// binding is one of Kafka's ACLs.
type binding struct {
	resource   kmsg.ACLResourceType
	name       string
	pattern    kmsg.ACLResourcePatternType
	principal  string
	host       string
	operation  kmsg.ACLOperation
	permission kmsg.ACLPermissionType
}

const (
	wildcard = "*"
	allUsers = "User:*"
)

func (b binding) String() string {
	return fmt.Sprintf("%v %v for %q from host %q on %v %v %q", b.permission, b.operation, b.principal, b.host, b.pattern, b.resource, b.name)
}

func (b binding) creation() kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{ResourceType: b.resource, ResourceName: b.name, ResourcePatternType: b.pattern,
		Principal: b.principal, Host: b.host, Operation: b.operation, PermissionType: b.permission}
}

func (b binding) allows() bool { return b.permission == kmsg.ACLPermissionTypeAllow }

// administrative reports whether the binding concerns more than producing and consuming.
func (b binding) administrative() bool {
	return b.resource != kmsg.ACLResourceTypeTopic && b.resource != kmsg.ACLResourceTypeGroup &&
		b.resource != kmsg.ACLResourceTypeTransactionalId && b.operation != kmsg.ACLOperationIdempotentWrite
}

// single reports whether the binding applies to only one resource.
func (b binding) single() bool {
	return b.pattern == kmsg.ACLResourcePatternTypeLiteral && b.name != wildcard
}

func (b binding) matches(name string) bool {
	if b.pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.HasPrefix(name, b.name)
	}
	return b.name == wildcard || b.name == name
}

func (b binding) overlaps(other binding) bool {
	return b.resource == other.resource && (b.matches(other.name) || other.matches(b.name))
}

var errNoAuthorizer = errors.New("the source has no authorizer")

// describeACLs returns the ACLs that a broker knows, or errNoAuthorizer.
func (s *source) describeACLs(ctx context.Context, broker kmsg.Requestor) (all []binding, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := kmsg.NewPtrDescribeACLsRequest()
	q.ResourceType, q.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	q.Operation, q.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	r, err := q.RequestWith(ctx, broker)
	if err == nil && r.ErrorCode == errcode.SecurityDisabled {
		return nil, errNoAuthorizer
	}
	if err == nil {
		err = kerr.ErrorForCode(r.ErrorCode)
	}
	if err != nil {
		return nil, s.explain("describe ACLs", err)
	}
	for _, resource := range r.Resources {
		for _, a := range resource.ACLs {
			all = append(all, binding{resource.ResourceType, resource.ResourceName, resource.ResourcePatternType,
				a.Principal, a.Host, a.Operation, a.PermissionType})
		}
	}
	return all, nil
}

// aclScope decides which ACLs a link copies. They must not give access to topics that the link has not created.
type aclScope struct {
	everything bool                    // the link has no selection
	selects    func(topic string) bool // whether the link selects a topic
	topics     map[string]topicState   // of the link
	own        []string                // the cluster's other topics, sorted
	copied     func(key string) bool   // whether the link has stored an ACL earlier
}

func (s *aclScope) isOwn(topic string) bool {
	_, found := slices.BinarySearch(s.own, topic)
	return found
}

// convert returns the changes that store the ACLs of the source, the topic of each ACL that names one (both by key),
// and warnings about the ACLs that it leaves out.
func (s *aclScope) convert(all []binding) (changes map[string]core.Change, topics map[string]string, warnings []string) {
	changes, topics = map[string]core.Change{}, map[string]string{}
	var lostDenials []binding
	slices.SortStableFunc(all, func(a, b binding) int { return cmp.Compare(a.permission, b.permission) }) // denials first
	for _, b := range all {
		narrowed := s.narrow(b)
		if len(narrowed) == 0 {
			continue
		}
		creation := b.creation()
		_, err := acl.Import(&creation)
		if err != nil && !b.allows() {
			lostDenials = append(lostDenials, b)
		}
		if err = cmp.Or(err, checkAllowance(b, lostDenials)); err != nil {
			warnings = append(warnings, fmt.Sprintf("the ACL %v was not copied: %v", b, err))
			continue
		}
		if reason := s.sideEffect(narrowed[0]); reason != "" {
			warnings = append(warnings, fmt.Sprintf("the ACL %v was copied, and also applies to %s", b, reason))
		}
		for _, n := range narrowed {
			creation := n.creation()
			if change, err := acl.Import(&creation); err == nil {
				changes[change.Key] = change
				if n.resource == kmsg.ACLResourceTypeTopic && n.single() {
					topics[change.Key] = n.name
				}
			}
		}
	}
	return changes, topics, warnings
}

// sideEffect names what else a copied binding applies to. Unlike topics, users, groups and transactional IDs are not
// assigned to a link, so such a binding cannot be narrowed.
func (s *aclScope) sideEffect(b binding) string {
	switch {
	case b.principal == allUsers && !b.single():
		return "this cluster's other users"
	case b.allows() && !b.single() && b.resource != kmsg.ACLResourceTypeTopic && len(s.own) > 0:
		return "matching names that this cluster's other applications use"
	}
	return ""
}

// checkAllowance returns an error if b would allow more here than it does on the source.
func checkAllowance(b binding, lostDenials []binding) error {
	switch {
	case !b.allows():
		return nil
	case b.principal == allUsers:
		return errors.New("it would also apply to this cluster's other users")
	case slices.ContainsFunc(lostDenials, b.overlaps):
		return errors.New("a DENY ACL that may limit it could not be copied")
	case b.administrative():
		return errors.New("administrative permissions are not copied")
	}
	return nil
}

// narrow returns the bindings that have the effect of b for the link's topics. A pattern that could match other topics
// becomes one binding for each topic.
func (s *aclScope) narrow(b binding) (narrowed []binding) {
	if !b.allows() && b.administrative() && b.operation != kmsg.ACLOperationAll {
		return nil // it limits only bindings that are not copied
	}
	if b.resource != kmsg.ACLResourceTypeTopic {
		return []binding{b}
	}
	if b.single() {
		t := s.topics[b.name]
		if !s.selects(b.name) || s.isOwn(b.name) || t.Phase == moved || t.Fence && b == fenceOf(b.name) {
			return nil
		}
		return []binding{b}
	}
	creation := b.creation()
	whole, _ := acl.Import(&creation)
	if s.everything && (!b.allows() || s.copied(whole.Key) || !slices.ContainsFunc(s.own, b.matches)) {
		return []binding{b}
	}
	for name, t := range s.topics {
		if b.matches(name) && t.Phase != moved {
			single := b
			single.name, single.pattern = name, kmsg.ACLResourcePatternTypeLiteral
			narrowed = append(narrowed, single)
		}
	}
	return narrowed
}

// recoverAndCopyACLs aborts a cutover that another node has left unfinished, and copies the ACLs. The caller holds
// r.commands.
func (r *runner) recoverAndCopyACLs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	if err := r.abortCutover(ctx); err != nil || r.store.paused(r.link.Name) {
		return err
	}
	return r.copyACLs(ctx)
}

// copyACLs adds the source's new ACLs, and removes the copies of deleted ones, in one step. From its cutover on, the
// ACLs of a topic no longer change, and neither do the others once all topics are cut over. The caller holds r.commands.
func (r *runner) copyACLs(ctx context.Context) error {
	if len(r.store.unfinished(r.link.Name)) == 0 {
		return nil
	}
	all, err := r.source.describeACLs(ctx, r.source)
	if errors.Is(err, errNoAuthorizer) {
		r.warn("acls", "the source has no authorizer, so there are no ACLs to copy, and a cutover cannot block its producers")
		return nil
	} else if err != nil {
		return err
	}
	cluster, markerPrefix := r.Core.Cluster(), stateKey(r.link.Name, aclKind, "")
	exists := func(key string) bool { _, ok := cluster.Get(key); return ok }
	scope := aclScope{everything: r.link.Selection.All(), selects: r.selects, topics: map[string]topicState{},
		copied: func(key string) bool { return exists(markerPrefix + key) }}
	names := r.Topics.Names() // before the states, so that a topic that is being created does not count as own
	for _, t := range r.store.topicsOf(r.link.Name) {
		scope.topics[t.name] = t
	}
	scope.own = slices.DeleteFunc(names, func(name string) bool { return scope.topics[name].name != "" })
	wanted, topics, warnings := scope.convert(all)
	r.warn("acls", warnings...)
	var changes []core.Change
	for key, change := range wanted {
		if !scope.copied(key) && !exists(key) { // an ACL that an operator has created or deleted here stays so
			changes = append(changes, change, core.Change{Key: markerPrefix + key, Value: marshal(topics[key])})
		}
	}
	for _, marker := range r.store.keysWithPrefix(markerPrefix) {
		d, _ := cluster.Get(marker)
		key, topic := strings.TrimPrefix(marker, markerPrefix), strings.Trim(string(d.Value), `"`)
		if _, keep := wanted[key]; !keep && !scope.isOwn(topic) && scope.topics[topic].Phase != moved {
			changes = append(changes, core.Change{Key: key}, core.Change{Key: marker})
		}
	}
	return r.put(ctx, changes...)
}
