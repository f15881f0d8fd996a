package management

import (
	"context"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

func TestConcurrentChangesOfOneObjectAreAllApplied(t *testing.T) {
	s := newStageWithUsers(t)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		s.addUser(name, "")
		s.want(201, "PUT", "vhosts/"+name, nil)
		var requests sync.WaitGroup
		for path, body := range map[string]object{
			"users/NAME?only=password":          {"password": "new", "tags": "management"},
			"users/NAME?only=tags":              {"password_hash": "", "tags": ""},
			"user-limits/NAME/max-channels":     {"value": 1},
			"user-limits/NAME/max-connections":  {"value": 1},
			"vhost-limits/NAME/max-queues":      {"value": 1},
			"vhost-limits/NAME/max-connections": {"value": 1},
			"vhosts/NAME":                       {"description": "new"},
		} {
			requests.Go(func() { s.want(204, "PUT", strings.Replace(path, "NAME", name, 1), body) })
		}
		s.want(204, "POST", "vhosts/"+name+"/deletion/protection", nil)
		requests.Wait()
		s.core.Idle()
		if a, _ := s.api.ops.Users().Account(name); len(a.Tags) != 0 || len(a.Limits) != 2 || !s.api.ops.Users().Knows(name, "new") {
			t.Errorf("got %+v, want no tags, two limits and the new password", a)
		}
		if h, _ := s.api.f.View().Host(name); !h.Protected || h.Description != "new" || len(h.Limits) != 2 {
			t.Errorf("got %+v, want protection, the new description and two limits", h)
		}
	}
}

func TestConcurrentImportsKeepEachOthersSettings(t *testing.T) {
	s := newStageWithUsers(t)
	for name := range strings.SplitSeq("abcdefghijklmnopqrst", "") {
		var requests sync.WaitGroup
		for _, definitions := range []map[string][]object{
			{"users": {{"name": name, "limits": object{"max-channels": 1}}}},
			{"users": {{"name": name}, {"name": name, "password": "new"}}},
			{"vhosts": {{"name": name, operations.ProtectedKey: true}}},
			{"vhosts": {{"name": name}, {"name": name, "default_queue_type": "quorum"}}},
		} {
			requests.Go(func() { s.want(204, "POST", "definitions", definitions) })
		}
		requests.Wait()
		if a, _ := s.api.ops.Users().Account(name); len(a.Limits) != 1 {
			t.Errorf("user %s has limits %v, want one", name, a.Limits)
		}
		if h, _ := s.api.f.View().Host(name); !h.Protected || h.QueueType != "quorum" {
			t.Errorf("got %+v, want protection and the queue type quorum", h)
		}
	}
}

func TestOutdatedCommandDoesNotRestoreAccess(t *testing.T) {
	s := newStageWithUsers(t)
	s.addUser("ann", "a")
	s.want(409, "PUT", "users/ann?only=create", object{"password": "new", "tags": ""})

	extend := object{"configure": "a", "write": "a", "read": "a|b", "trine_previous": object{"configure": "a", "write": "a", "read": "a"}}
	s.want(204, "PUT", "permissions/%2F/ann", extend)
	s.want(412, "PUT", "permissions/%2F/ann", extend)
	s.want(204, "DELETE", "permissions/%2F/ann", nil)
	s.want(412, "PUT", "permissions/%2F/ann", extend)

	s.want(204, "DELETE", "users/ann", nil)
	s.want(404, "PUT", "users/ann?only=password", object{"password": "new", "tags": "administrator"})
	s.want(404, "PUT", "users/ann?only=tags", object{"password_hash": "", "tags": "administrator"})
	s.want(400, "PUT", "users/ann?only=pasword", object{"password": "new", "tags": "administrator"})
}

func TestConcurrentDeletionsKeepOneAdministrator(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/ann", object{"password": "ann", "tags": auth.AdministratorTag})
	var once sync.Once
	s.core.Fail(func(string, string) error { // the other deletion overtakes the request
		once.Do(func() { s.core.ApplyNow(auth.RemoveUser("guest")) })
		return nil
	})
	s.want(400, "DELETE", "users/ann", nil)
	s.wantAs("ann", 201, "PUT", "users/guest", object{"password": "guest", "tags": ""})
}

// disconnect ends a request body and cancels the request, as net/http does if the client has left.
type disconnect func()

func (cancel disconnect) Read([]byte) (int, error) {
	cancel()
	return 0, io.EOF
}

func TestAbandonedRequestIsNotApplied(t *testing.T) {
	s := newStageWithUsers(t)
	for _, request := range [][3]string{{"PUT", "users/u", `{"tags":""}`}, {"POST", "definitions", `{"users":[{"name":"u"}]}`}} {
		ctx, cancel := context.WithCancel(t.Context())
		body := io.MultiReader(strings.NewReader(request[2]), disconnect(cancel))
		r := httptest.NewRequestWithContext(ctx, request[0], "/api/"+request[1], body)
		r.RemoteAddr, r.Host = "127.0.0.1:9", "localhost"
		r.SetBasicAuth("guest", "guest")
		s.api.ServeHTTP(httptest.NewRecorder(), r)
		if ctx.Err() == nil {
			t.Errorf("%s: the body was not read", request[1])
		}
		s.want(404, "GET", "users/u", nil)
	}
}

func TestTimeoutNamesALostMajority(t *testing.T) {
	s := newStageWithUsers(t)
	for _, lost := range []bool{false, true} {
		s.changeNodes(func(n []core.NodeInfo) { n[0].Doubted = lost })
		ctx, cancel := context.WithCancel(t.Context())
		body := io.MultiReader(strings.NewReader(`{"tags":""}`), disconnect(cancel))
		r, w := httptest.NewRequestWithContext(ctx, "PUT", "/api/users/u", body), httptest.NewRecorder()
		r.RemoteAddr, r.Host = "127.0.0.1:9", "localhost"
		r.SetBasicAuth("guest", "guest")
		s.api.ServeHTTP(w, r)
		if w.Code != 503 || strings.Contains(w.Body.String(), "cannot reach a majority") != lost {
			t.Errorf("majority lost: %t; got %d %s", lost, w.Code, w.Body)
		}
	}
}

func TestKeepPasswordKeepsAHashedPassword(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/ann", object{"password": "ann", "tags": "management"})
	for _, body := range []object{{}, {"password": ""}, {"password_hash": ""}} {
		body["tags"] = "monitoring"
		s.want(204, "PUT", "users/ann?keep_password=true", body)
		s.wantAs("ann", 200, "GET", "whoami", nil)
	}
}

func TestReplacingAValueDoesNotConflictWithAnotherReplacement(t *testing.T) {
	for path, c := range map[string]struct {
		key  string
		body object
	}{
		"policies/%2F/p":      {topology.PolicyKey("/", "p"), object{"pattern": "", "definition": object{"max-length": 1}}},
		"global-parameters/g": {topology.GlobalKey("g"), object{"value": 1}},
		"permissions/%2F/ann": {auth.Forbid("ann", "/").Key, object{"configure": "", "write": "", "read": ""}},
	} {
		s := newStageWithUsers(t)
		s.want(201, "PUT", "users/ann", object{"password_hash": "", "tags": ""})
		s.want(201, "PUT", path, c.body)
		stored, _ := s.core.Cluster().Get(c.key)
		var attempts atomic.Int32
		s.core.Fail(func(_, key string) error {
			if key == c.key && attempts.Add(1) == 1 {
				s.core.ApplyNow(core.Change{Key: c.key, Value: stored.Value})
			}
			return nil
		})
		s.want(204, "PUT", path, c.body)
		if n := attempts.Load(); n != 1 {
			t.Errorf("%s took %d attempts, want 1", path, n)
		}
	}
}
