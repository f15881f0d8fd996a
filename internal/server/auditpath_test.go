package server

import (
	"fmt"
	"strings"
	"testing"
)

func testPasswordInPathIsRedacted(t *testing.T, n, _ *auditedNode) {
	for _, login := range []string{"guest", "guest:wrong", "untagged", "watcher"} {
		for _, method := range []string{"GET", "POST"} {
			n.request(login, method, "/api/auth/hash_password/hunter2", "")
		}
	}
	for name, recorded := range map[string]any{"audit records": n.take(), "events": n.admin.Events().Since(0, "")} {
		text := fmt.Sprintf("%+v", recorded)
		if strings.Contains(text, "hunter2") || !strings.Contains(text, "hash_password/REDACTED") {
			t.Errorf("%s: got %s, want the path without the password", name, text)
		}
	}
}
