package sasl

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// How often tools may have a password hashed.
const (
	iterationsMin = 4096
	iterationsMax = 16384
)

// mechanism gives the mechanism of a number of the protocol, "" where there is none.
func mechanism(n int8) string {
	if n < 1 || int(n) > len(auth.Mechanisms) {
		return ""
	}
	return auth.Mechanisms[n-1]
}

// Describe says by which mechanisms users may log in.
func Describe(g *auth.Gate, q *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	a := q.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	s, times := g.Snapshot(), map[string]int{}
	for _, u := range q.Users {
		times[u.Name]++
	}
	if len(q.Users) == 0 {
		for _, u := range s.Accounts() {
			if len(credentials(s, u.Name)) > 0 {
				times[u.Name] = 1
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(times)) {
		r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		r.User = name
		switch r.CredentialInfos = credentials(s, name); {
		case times[name] > 1:
			r.CredentialInfos = nil
			r.ErrorCode, r.ErrorMessage = errcode.DuplicateResource, kmsg.StringPtr("Cannot describe SCRAM "+
				"credentials for the same user twice in a single request: "+name)
		case len(r.CredentialInfos) == 0:
			r.ErrorCode, r.ErrorMessage = errcode.ResourceNotFound, kmsg.StringPtr("Attempt to describe a user "+
				"credential that does not exist: "+name)
		}
		a.Results = append(a.Results, r)
	}
	return a
}

func credentials(s *auth.Snapshot,
	user string) (all []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) {
	for i, m := range auth.Mechanisms {
		if n := s.Iterations(user, m); n > 0 {
			c := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			c.Mechanism, c.Iterations = int8(i+1), int32(n)
			all = append(all, c)
		}
	}
	return all
}

// wish is what one user is to log in with.
type wish struct {
	user string
	cs   []auth.Credential
	code int16
	why  string
}

func (w *wish) refuse(code int16, why string) {
	if w.code == 0 {
		w.code, w.why = code, why
	}
}

// take adds one credential to what is wished, or refuses all of it.
func (w *wish) take(n int8, iterations int32, salt, salted []byte) {
	c := auth.Credential{Mechanism: mechanism(n), Iterations: int(iterations), Salt: salt, Salted: salted}
	switch {
	case w.user == "":
		w.refuse(errcode.UnacceptableCredential, "Username must not be empty")
	case c.Mechanism == "":
		w.refuse(errcode.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case salted != nil && iterations < iterationsMin:
		w.refuse(errcode.UnacceptableCredential, "Too few iterations")
	case salted != nil && iterations > iterationsMax:
		w.refuse(errcode.UnacceptableCredential, "Too many iterations")
	case slices.ContainsFunc(w.cs, func(o auth.Credential) bool { return o.Mechanism == c.Mechanism }):
		w.refuse(errcode.DuplicateResource, "A user credential cannot be altered twice in the same request")
	}
	w.cs = append(w.cs, c)
}

// Alter sets and takes away what users log in with, each user by itself. answer is
// called at once or by the node's loop.
func Alter(g *auth.Gate, c front.Cluster, q *kmsg.AlterUserSCRAMCredentialsRequest,
	answer func(kmsg.Response)) {
	a := q.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	wishes := map[string]*wish{}
	of := func(user string) *wish {
		if wishes[user] == nil {
			wishes[user] = &wish{user: user}
		}
		return wishes[user]
	}
	for i := range q.Deletions {
		d := &q.Deletions[i]
		of(d.Name).take(d.Mechanism, 0, nil, nil)
	}
	for i := range q.Upsertions {
		u := &q.Upsertions[i]
		of(u.Name).take(u.Mechanism, u.Iterations, u.Salt, append([]byte{}, u.SaltedPassword...))
	}
	o := &order{gate: g, cluster: c, answer: func(all []*wish) {
		for _, w := range all {
			r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
			if r.User, r.ErrorCode = w.user, w.code; w.code != 0 {
				r.ErrorMessage = &w.why
			}
			a.Results = append(a.Results, r)
		}
		answer(a)
	}}
	for _, name := range slices.Sorted(maps.Keys(wishes)) {
		o.wishes = append(o.wishes, wishes[name])
	}
	o.proceed()
}

// order is the wishes of one request, on their way one after the other.
type order struct {
	gate    *auth.Gate
	cluster front.Cluster
	wishes  []*wish
	at      int
	answer  func([]*wish)
}

// proceed goes on until a user is being changed, then from the loop.
func (o *order) proceed() {
	for o.at < len(o.wishes) && o.wishes[o.at].code != 0 {
		o.at++
	}
	if o.at == len(o.wishes) {
		o.answer(o.wishes)
		return
	}
	w := o.wishes[o.at]
	o.at++
	front.Update(o.cluster, func(tx *front.Tx) error {
		known := o.gate.Snapshot()
		changes, err := known.Credit(w.user, w.cs...)
		if err != nil {
			w.refuse(errcode.ResourceNotFound, "Attempt to delete a user credential that does not exist")
		} else if err = o.gate.KeepAdministratorPassword(tx, changes); err != nil {
			w.refuse(errcode.PolicyViolation, err.Error())
		} else {
			known.Apply(tx, changes...)
		}
		return nil
	}, func(_ core.Revision, err error) {
		if err != nil {
			w.refuse(errcode.RequestTimedOut, err.Error())
		}
		o.proceed()
	})
}
