package s3

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// fakeRole issues numbered keys that are valid for an hour. During an outage, it fails after ten seconds.
type fakeRole struct {
	credentials.Static
	calls, issued atomic.Int64
	down          atomic.Bool
}

func (f *fakeRole) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	f.calls.Add(1)
	if f.down.Load() {
		time.Sleep(10 * time.Second)
		return credentials.Value{}, errors.New("agent is down")
	}
	return credentials.Value{AccessKeyID: fmt.Sprint("role", f.issued.Add(1)), SecretAccessKey: "secret",
		SignerType: credentials.SignatureV4, Expiration: time.Now().Add(time.Hour)}, nil
}

// withRole calls f with a store that has used its first keys, on a simulated clock and without a network.
func withRole(t *testing.T, replies []reply, f func(*testing.T, *Store, *script, *fakeRole)) {
	setVariables(t)
	synctest.Test(t, func(t *testing.T) {
		s, role := &script{replies: append([]reply{okay("")}, replies...)}, &fakeRole{}
		store, err := Config{URL: "s3://history/p", Endpoint: "http://store.invalid", InstanceCredentials: true}.open(s.transport())
		equal(t, "error", err, nil)
		store.role.source = role
		expectUpload(t, store, s, "role1")
		f(t, store, s, role)
	})
}

// expectUpload checks that an upload succeeds at once with the given access key.
func expectUpload(t *testing.T, store *Store, s *script, want string) {
	t.Helper()
	began := time.Now()
	expectError(t, "upload", store.Put(t.Context(), "key", nil), "")
	signature := s.requests[len(s.requests)-1].Header.Get("Authorization")
	if !strings.Contains(signature, "Credential="+want+"/") || time.Since(began) > time.Second {
		t.Errorf("got %q after %v, want the key %s at once", signature, time.Since(began), want)
	}
	synctest.Wait()
}

func TestRoleKeysAreRefreshedBeforeTheyExpire(t *testing.T) {
	withRole(t, nil, func(t *testing.T, store *Store, s *script, role *fakeRole) {
		time.Sleep(47 * time.Minute)
		expectUpload(t, store, s, "role1")
		time.Sleep(time.Minute)
		expectUpload(t, store, s, "role1") // starts the refresh
		expectUpload(t, store, s, "role2")
		equal(t, "calls", role.calls.Load(), 2)
	})
}

func TestRoleKeysStayInUseDuringAnOutageUntilTheyExpire(t *testing.T) {
	withRole(t, nil, func(t *testing.T, store *Store, s *script, role *fakeRole) {
		role.down.Store(true)
		time.Sleep(59 * time.Minute)
		for range 60 {
			expectUpload(t, store, s, "role1")
			time.Sleep(time.Second)
		}
		equal(t, "calls", role.calls.Load(), 5)
		expectError(t, "upload with expired keys", store.Put(t.Context(), "key", nil), "failed to get credentials: agent is down")
		role.down.Store(false)
		time.Sleep(refreshIntervalMin)
		expectUpload(t, store, s, "role2")
	})
}

func TestRefusedRoleKeysAreReplaced(t *testing.T) {
	for _, code := range []string{"ExpiredToken", "InvalidAccessKeyId", "AccessDenied"} {
		refused := refusal(403, code)
		withRole(t, []reply{refused, okay(""), refused, refused, okay("")}, func(t *testing.T, store *Store, s *script, role *fakeRole) {
			time.Sleep(time.Minute)
			expectUpload(t, store, s, "role2")
			time.Sleep(time.Second)
			expectError(t, "refusal of new keys", store.Put(t.Context(), "key", nil), code)
			equal(t, "calls", role.calls.Load(), 2)

			role.down.Store(true)
			time.Sleep(time.Minute)
			expectError(t, "refusal during an outage", store.Put(t.Context(), "key", nil), code)
			expectUpload(t, store, s, "role2")
		})
	}
}

func TestRoleKeysAreRefreshedOnlyAfterTheMinimumInterval(t *testing.T) {
	for wait, want := range map[time.Duration]int64{refreshIntervalMin - 1: 1, refreshIntervalMin: 2} {
		withRole(t, nil, func(t *testing.T, store *Store, _ *script, role *fakeRole) {
			time.Sleep(wait)
			store.role.mu.Lock()
			store.role.startRefresh()
			store.role.mu.Unlock()
			synctest.Wait()
			equal(t, "calls", role.calls.Load(), want)
		})
	}
}
