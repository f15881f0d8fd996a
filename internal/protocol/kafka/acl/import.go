package acl

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// Import returns the change that stores a binding from another cluster, or the reason why it is invalid here.
func Import(n *kmsg.CreateACLsRequestCreation) (core.Change, error) {
	b := binding{n.ResourceType, n.ResourceName, n.ResourcePatternType, n.Principal, n.Host, n.Operation, n.PermissionType}
	r, why := b.rule()
	if why != "" {
		return core.Change{}, errors.New(why)
	}
	return auth.PutACL(r)
}
