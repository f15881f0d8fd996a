package management

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func (s *stage) wantBadRequest(reason, method, path string, body any) {
	s.t.Helper()
	status, answer, _ := s.ask(method, path, body)
	if status != http.StatusBadRequest || !strings.Contains(fmt.Sprint(answer), reason) {
		s.t.Errorf("%s %s: got %d %v, want status 400 with %q", method, path, status, answer, reason)
	}
}

func TestStoredPatternsAreChecked(t *testing.T) {
	policy := func(pattern string) object { return object{"pattern": pattern, "definition": object{"max-length": 1}} }
	for path, body := range map[string]func(pattern string) object{
		"policies/%2F/p":          policy,
		"operator-policies/%2F/p": policy,
		"policies/%2F/federated": func(pattern string) object {
			return object{"pattern": "^f", "definition": object{"federation-upstream-pattern": pattern}}
		},
		"permissions/%2F/app":       func(pattern string) object { return object{"configure": "", "write": pattern, "read": ""} },
		"topic-permissions/%2F/app": func(pattern string) object { return object{"exchange": "amq.topic", "write": "", "read": pattern} },
	} {
		t.Run(path, func(t *testing.T) {
			s := newStageWithUsers(t)
			s.want(http.StatusCreated, "PUT", "users/app", object{"password": "app", "tags": ""})
			s.want(http.StatusCreated, "PUT", path, body(`^orders`))
			s.want(http.StatusNoContent, "PUT", path, body(`^(?!amq\.)`))
			s.wantBadRequest("backreferences", "PUT", path, body(`(a)\1`))
			s.wantBadRequest("too large", "PUT", path, body(strings.Repeat(".{0,1000}", 6)))
		})
	}
}

func TestRejectedTopicPermissionLeavesAnImportedUserWithoutAccess(t *testing.T) {
	s := newStageWithUsers(t)
	s.wantBadRequest("backreferences", "POST", "definitions", object{
		"users":             []object{{"name": "app", "password": "app"}},
		"permissions":       []object{{"user": "app", "vhost": "/", "configure": "", "write": ".*", "read": ""}},
		"topic_permissions": []object{{"user": "app", "vhost": "/", "exchange": "amq.topic", "write": `(a)\1`, "read": ""}},
	})
	s.want(http.StatusNotFound, "GET", "permissions/%2F/app", nil)
}

func TestLookaroundsSelectQueues(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(http.StatusCreated, "PUT", "policies/%2F/p", object{"pattern": `(?<!_error)$`, "definition": object{"max-length": 1}})
	s.want(http.StatusNoContent, "PUT", "permissions/%2F/guest", object{"configure": `^(?!admin\.)`, "write": "", "read": ".*"})
	s.want(http.StatusUnauthorized, "PUT", "queues/%2F/admin.jobs", object{"durable": true})
	for name, want := range map[string]any{"jobs.pdf": "p", "jobs.pdf_error": nil} {
		s.want(http.StatusCreated, "PUT", "queues/%2F/"+name, object{"durable": true})
		if got := s.get("queues/%2F/" + name).(object)["policy"]; got != want {
			t.Errorf("queue %s has policy %v, want %v", name, got, want)
		}
	}
	const filter = "queues?page=1&use_regex=true&name="
	items := s.get(filter + url.QueryEscape(`^JOBS\.(?!.*_error$)`)).(object)["items"].([]any)
	if len(items) != 1 || items[0].(object)["name"] != "jobs.pdf" {
		t.Errorf("the filter selected %v, want jobs.pdf", items)
	}
	s.wantBadRequest("backreferences", "GET", filter+url.QueryEscape(`(r)\1`), nil)
	s.wantBadRequest("missing closing ): `(jobs`", "GET", filter+"(jobs", nil)
}
