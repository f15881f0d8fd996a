package sasl

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func describeResult(t *testing.T, user string, code int16, message *string) string {
	if authtest.Equal(t, "has a message", message != nil && *message != "", code != 0); code != 0 {
		return user + ":" + kerr.TypedErrorForCode(code).Message
	}
	return user
}

// alter sends changes of the form "USER MECHANISM ITERATIONS", or "USER MECHANISM" for a deletion.
func alter(t *testing.T, g *auth.Gate, meta *authtest.Metadata, changes string) (results string) {
	request := &kmsg.AlterUserSCRAMCredentialsRequest{}
	for change := range strings.SplitSeq(changes, ", ") {
		user, numbers, _ := strings.Cut(change, " ")
		u := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Salt: []byte("salt")}
		if n, _ := fmt.Sscan(numbers, &u.Mechanism, &u.Iterations); n == 1 {
			request.Deletions = append(request.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: u.Mechanism})
		} else {
			request.Upsertions = append(request.Upsertions, u)
		}
	}
	Alter(g, meta, request, func(response kmsg.Response) {
		for _, r := range response.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
			results += " " + describeResult(t, r.User, r.ErrorCode, r.ErrorMessage)
		}
	})
	return strings.TrimSpace(results)
}

func describe(t *testing.T, g *auth.Gate, users ...string) (results string) {
	request := &kmsg.DescribeUserSCRAMCredentialsRequest{}
	for _, name := range users {
		request.Users = append(request.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	for _, r := range Describe(g, request).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results {
		results += " " + describeResult(t, r.User, r.ErrorCode, r.ErrorMessage)
		for _, c := range r.CredentialInfos {
			results += fmt.Sprintf("/%d=%d", c.Mechanism, c.Iterations)
		}
	}
	return strings.TrimSpace(results)
}

func TestCredentialsAreAlteredForEachUserSeparately(t *testing.T) {
	g, meta := openGate(t, auth.Options{})
	meta.Store(authtest.Must(auth.PutHashed(auth.Account{Name: "ops", Tags: []string{auth.AdministratorTag}})))
	const stored = "a/1=4096/2=16384 ops/2=5000"
	for _, step := range []struct{ changes, results, stored string }{
		{"ops 2 5000, a 1 4096, a 2 16384", "a ops", stored},
		{"a 1 4095, b 1 16385,  1 4096", ":UNACCEPTABLE_CREDENTIAL a:UNACCEPTABLE_CREDENTIAL b:UNACCEPTABLE_CREDENTIAL", stored},
		{"a 0 4096, a 1 1, b 3", "a:UNSUPPORTED_SASL_MECHANISM b:UNSUPPORTED_SASL_MECHANISM", stored},
		{"a 1, a 1 5000, ann 1, ops 2", "a:DUPLICATE_RESOURCE ann:RESOURCE_NOT_FOUND ops:POLICY_VIOLATION", stored},
		{"a 1, b 1, c 1 4096", "a b:RESOURCE_NOT_FOUND c", "a/2=16384 c/1=4096 ops/2=5000"},
	} {
		authtest.Equal(t, step.changes, alter(t, g, meta, step.changes), step.results)
		authtest.Equal(t, "after "+step.changes, describe(t, g), step.stored)
	}
	authtest.Equal(t, "selected users", describe(t, g, "c", "ann", "a", "a"), "a:DUPLICATE_RESOURCE ann:RESOURCE_NOT_FOUND c/1=4096")
}

func TestConflictIsRetriedForEachUser(t *testing.T) {
	g, meta := openGate(t, auth.Options{})
	for _, c := range []struct {
		err            error
		failures, puts int
		results        string
	}{
		{&core.Error{Kind: core.Conflict}, 4, 6, "a b"},
		{&core.Error{Kind: core.Conflict}, 9, 11, "a b"},
		{&core.Error{Kind: core.NoLeader}, 1, 2, "a:REQUEST_TIMED_OUT b"},
	} {
		meta.Puts, meta.NextPutErrs = nil, slices.Repeat([]error{c.err}, c.failures)
		authtest.Equal(t, "results", alter(t, g, meta, "a 1 4096, b 1 4096"), c.results)
		authtest.Equal(t, "attempts", len(meta.Puts), c.puts)
	}
}
