package acl

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// askedMax bounds the bindings or filters of one request, as in Kafka.
const askedMax = 10_000

// Describe shows the bindings that fit a filter, by resource.
func Describe(g *auth.Gate, q *kmsg.DescribeACLsRequest) kmsg.Response {
	a := q.ResponseKind().(*kmsg.DescribeACLsResponse)
	f := filter{q.ResourceType, q.ResourceName, q.ResourcePatternType, q.Principal, q.Host, q.Operation,
		q.PermissionType}
	if why := f.wrong(); why != "" {
		a.ErrorCode, a.ErrorMessage = errcode.InvalidRequest, &why
		return a
	}
	bs, _ := known(g.Snapshot())
	for i := range bs {
		b := &bs[i]
		if !f.fits(b) {
			continue
		}
		last := len(a.Resources) - 1
		if last < 0 || a.Resources[last].ResourceType != b.kind || a.Resources[last].ResourceName != b.name ||
			a.Resources[last].ResourcePatternType != b.pattern {
			r := kmsg.NewDescribeACLsResponseResource()
			r.ResourceType, r.ResourceName, r.ResourcePatternType = b.kind, b.name, b.pattern
			a.Resources, last = append(a.Resources, r), last+1
		}
		e := kmsg.NewDescribeACLsResponseResourceACL()
		e.Principal, e.Host, e.Operation, e.PermissionType = b.principal, b.host, b.op, b.permission
		a.Resources[last].ACLs = append(a.Resources[last].ACLs, e)
	}
	return a
}

// Create makes the bindings that can be, together. answer is called at once or by
// the node's loop.
func Create(c front.Cluster, q *kmsg.CreateACLsRequest, answer func(kmsg.Response)) {
	a := q.ResponseKind().(*kmsg.CreateACLsResponse)
	a.Results = make([]kmsg.CreateACLsResponseResult, len(q.Creations))
	var changes changeSet
	var made []int
	for i := range q.Creations {
		n := &q.Creations[i]
		b := binding{n.ResourceType, n.ResourceName, n.ResourcePatternType, n.Principal, n.Host,
			n.Operation, n.PermissionType}
		r, why := b.rule()
		if len(q.Creations) > askedMax {
			why = fmt.Sprintf("Too many ACL bindings in one request; the maximum is %d.", askedMax)
		}
		if why == "" {
			change, err := auth.PutACL(r)
			if err == nil {
				made = append(made, i)
				changes.add(change)
				continue
			}
			why = err.Error()
		}
		a.Results[i].ErrorCode, a.Results[i].ErrorMessage = errcode.InvalidRequest, &why
	}
	put(c, changes.all, func(code int16, why *string) {
		for _, i := range made {
			a.Results[i].ErrorCode, a.Results[i].ErrorMessage = code, why
		}
		answer(a)
	})
}

// Delete removes the bindings that fit filters, together.
func Delete(g *auth.Gate, c front.Cluster, q *kmsg.DeleteACLsRequest, answer func(kmsg.Response)) {
	a := q.ResponseKind().(*kmsg.DeleteACLsResponse)
	a.Results = make([]kmsg.DeleteACLsResponseResult, len(q.Filters))
	var changes changeSet
	bs, acls := known(g.Snapshot())
	for i := range q.Filters {
		n, r := &q.Filters[i], &a.Results[i]
		f := filter{n.ResourceType, n.ResourceName, n.ResourcePatternType, n.Principal, n.Host,
			n.Operation, n.PermissionType}
		why := f.wrong()
		if len(q.Filters) > askedMax {
			why = fmt.Sprintf("Too many ACL filters in one request; the maximum is %d.", askedMax)
		}
		if why != "" {
			r.ErrorCode, r.ErrorMessage = errcode.InvalidRequest, &why
			continue
		}
		for j := range bs {
			b := &bs[j]
			if !f.fits(b) {
				continue
			}
			m := kmsg.NewDeleteACLsResponseResultMatchingACL()
			m.ResourceType, m.ResourceName, m.ResourcePatternType = b.kind, b.name, b.pattern
			m.Principal, m.Host, m.Operation, m.PermissionType = b.principal, b.host, b.op, b.permission
			r.MatchingACLs = append(r.MatchingACLs, m)
			for _, change := range acls[j].Remove() {
				changes.add(change)
			}
		}
	}
	put(c, changes.all, func(code int16, why *string) {
		for i := range a.Results {
			for j := range a.Results[i].MatchingACLs {
				m := &a.Results[i].MatchingACLs[j]
				m.ErrorCode, m.ErrorMessage = code, why
			}
		}
		answer(a)
	})
}

// changeSet has each change once.
type changeSet struct {
	all  []core.Change
	seen map[string]bool
}

func (s *changeSet) add(c core.Change) {
	if s.seen == nil {
		s.seen = map[string]bool{}
	}
	if !s.seen[c.Key] {
		s.seen[c.Key] = true
		s.all = append(s.all, c)
	}
}

func put(c front.Cluster, changes []core.Change, done func(code int16, why *string)) {
	front.Update(c, front.Applying(changes...), func(_ core.Revision, err error) {
		if err != nil {
			why := err.Error()
			done(errcode.RequestTimedOut, &why)
			return
		}
		done(0, nil)
	})
}

// users takes out of a request the administrators whom the asker may not change.
func (a *Asker) users(q *kmsg.AlterUserSCRAMCredentialsRequest) func(kmsg.Response) {
	no := kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: take(&q.Deletions, func(d *kmsg.AlterUserSCRAMCredentialsRequestDeletion) bool {
			return a.Rules.Keeps(a.Who, d.Name)
		}),
		Upsertions: take(&q.Upsertions, func(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool {
			return a.Rules.Keeps(a.Who, u.Name)
		})}
	return func(r kmsg.Response) {
		refused := Refuse(&no, errcode.ClusterAuthorizationFailed).(*kmsg.AlterUserSCRAMCredentialsResponse)
		all := r.(*kmsg.AlterUserSCRAMCredentialsResponse)
		all.Results = append(all.Results, refused.Results...)
	}
}
