package monitor

import (
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
)

// Viewer is who asks, with the rights that it has now. Users have RabbitMQ's tags: whoever has one of
// them may ask, and finds what its rules let it describe; monitoring and administrator see all.
type Viewer struct {
	auth.Principal
	rules   *auth.Snapshot
	account auth.Account

	mu    sync.Mutex      // parts of one answer are gathered concurrently
	hosts map[string]bool // that were asked for
}

// ViewerOf returns the viewer for a user whose tags the caller has checked.
func ViewerOf(g *auth.Gate, who auth.Principal) *Viewer {
	v := &Viewer{Principal: who, rules: g.Snapshot(), hosts: map[string]bool{}}
	v.account, _ = v.rules.AccountOf(who)
	return v
}

// NewViewer refuses users without a tag.
func NewViewer(g *auth.Gate, who auth.Principal) (*Viewer, error) {
	v := ViewerOf(g, who)
	if !v.tagged(auth.AdministratorTag, auth.MonitoringTag, auth.PolicymakerTag, auth.ManagementTag) {
		return nil, v.MissingTag(auth.ManagementTag)
	}
	return v, nil
}

// MissingTag returns the error for a request that requires a tag that the user does not have.
func (v *Viewer) MissingTag(tag string) error {
	return auth.MissingTag(v.Principal, v.account.Tags, tag)
}

func (v *Viewer) tagged(tags ...string) bool {
	return v.account.Super || slices.ContainsFunc(tags, func(t string) bool { return slices.Contains(v.account.Tags, t) })
}

// Monitors reports whether the user sees what belongs to others.
func (v *Viewer) Monitors() bool { return v.tagged(auth.AdministratorTag, auth.MonitoringTag) }

// Administers reports whether the user may change what belongs to the cluster.
func (v *Viewer) Administers() bool { return v.tagged(auth.AdministratorTag) }

// Sees reports whether the user is shown a queue or topic. What is in a virtual host is shown to
// all who may enter it.
func (v *Viewer) Sees(p sharing.Protocol, vhost, name string) bool {
	if v.Monitors() {
		return true
	}
	if !p.HasVHosts() {
		return v.may(auth.Describe, auth.Queue, "", name)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	sees, known := v.hosts[vhost]
	if !known {
		sees = v.rules.Enter(v.Principal, vhost)
		v.hosts[vhost] = sees
	}
	return sees
}

// SeesGroup reports whether the user is shown a consumer group.
func (v *Viewer) SeesGroup(name string) bool {
	return v.Monitors() || v.may(auth.Describe, auth.Group, "", name)
}

// SeesClient reports whether the user is shown a connection: its own, or any.
func (v *Viewer) SeesClient(c *Client) bool { return v.Monitors() || v.Owns(c) }

// Owns reports whether a connection is the user's own. A token and a local user with the same name are different users.
func (v *Viewer) Owns(c *Client) bool { return v.Is(c.Backend(), c.User) }

func (v *Viewer) may(op auth.Op, t auth.Type, tenant, name string) bool {
	return v.rules.Decide(v.Principal, auth.Need{Resource: auth.Resource{Type: t, Tenant: tenant, Name: name}, Op: op}).Allowed
}

// Check refuses what the user may not do with a queue or topic: read, write or delete what is in it.
func (v *Viewer) Check(op auth.Op, o *Object) error {
	idiom := interop.Find(o.Protocol)
	purgesDeadLetters := op == auth.Delete && idiom != nil && idiom.DeadLetters != nil && idiom.DeadLetters(o.Name)
	if o.Internal && op != auth.Read && !purgesDeadLetters {
		return &core.Error{Op: string(op), Name: o.Name, Kind: core.Invalid, Detail: "internal queues and topics are read-only"}
	}
	return v.rules.Check(v.Principal, Needs(op, o.Protocol, o.VHost, o.Name)...)
}

// Needs returns the permissions that an operation on a queue or topic requires. A topic that contains the messages of
// other topics also requires what the protocol's clients need, because it would otherwise bypass the rules for those.
func Needs(op auth.Op, p sharing.Protocol, vhost, name string) []auth.Need {
	if !p.HasVHosts() {
		vhost = ""
	}
	needs := []auth.Need{{Resource: auth.Resource{Type: auth.Queue, Tenant: vhost, Name: name}, Op: op}}
	idiom := interop.Find(p)
	if idiom == nil || idiom.Mixed == nil {
		return needs
	}
	switch group, mixed := idiom.Mixed(name); {
	case group != "":
		return append(needs, auth.Need{Resource: auth.Resource{Type: auth.Group, Name: group}, Op: auth.Read})
	case mixed:
		return append(needs, auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Alter})
	}
	return needs
}
