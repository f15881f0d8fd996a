package management

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/schema"
)

// usersFile returns a definitions file with the user app. Files of different revisions differ.
func usersFile(revision int) []byte {
	sum := sha256.Sum256([]byte("saltsecret"))
	return fmt.Appendf(nil, `{"users": [{"name": "app", "password_hash": %q}, {"name": "ops", "password": "x"}],
		"queues": [{"name": "q%d", "vhost": "/"}]}`, base64.StdEncoding.EncodeToString(append([]byte("salt"), sum[:]...)), revision)
}

// restartWith deletes the user app, imports a file as a starting node does, and checks whether the user returns.
func (s *stage) restartWith(path string, file []byte, want schema.ImportResult) {
	s.t.Helper()
	s.ask("DELETE", "users/app", nil)
	got, err := schema.ImportIfChanged(s.t.Context(), s.api.ops, path, file)
	_, restored := s.api.ops.Users().Account("app")
	if err != nil || got != want || restored != (want == schema.Imported) {
		s.t.Fatalf("got result %d and error %v, want result %d; the deleted user was restored: %t", got, err, want, restored)
	}
}

func TestDefinitionsAreImportedOnlyWhenTheyHaveChanged(t *testing.T) {
	s := newStageWithUsers(t)
	s.restartWith("a", usersFile(1), schema.Imported)
	s.restartWith("a", usersFile(1), schema.ImportUnchanged)
	s.restartWith("b", usersFile(1), schema.ImportUnchanged) // another source, such as a new node

	s.restartWith("a", usersFile(2), schema.Imported)
	s.restartWith("b", usersFile(1), schema.ImportUnchanged) // the update has not reached it
	s.restartWith("c", usersFile(1), schema.ImportUnchanged) // a new node with an outdated file
	s.restartWith("b", usersFile(2), schema.ImportUnchanged)

	s.restartWith("a", usersFile(1), schema.Imported) // the update is rolled back
	s.restartWith("b", usersFile(1), schema.ImportUnchanged)

	s.restartWith("rescue", usersFile(3), schema.Imported)
	s.restartWith("a", usersFile(1), schema.ImportUnchanged)
}

func TestUnchangedFileRestoresOnlyWhatARestartDeletes(t *testing.T) {
	file := []byte(`{"vhosts": [{"name": "retired"}],
		"exchanges": [{"name": "events", "vhost": "/", "type": "fanout", "auto_delete": true}, {"name": "old", "vhost": "/", "type": "fanout"}],
		"queues": [{"name": "live", "vhost": "/", "durable": false}, {"name": "archive", "vhost": "/", "durable": true},
			{"name": "live", "vhost": "retired", "durable": false}],
		"bindings": [{"source": "old", "vhost": "/", "destination": "live", "destination_type": "queue", "routing_key": ""},
			{"source": "events", "vhost": "/", "destination": "live", "destination_type": "queue", "routing_key": ""}]}`)
	s := newStageWithUsers(t)
	for _, want := range []schema.ImportResult{schema.Imported, schema.ImportUnchanged} {
		for _, path := range []string{"queues/%2F/live", "queues/%2F/archive", "exchanges/%2F/events", "exchanges/%2F/old", "vhosts/retired"} {
			s.ask("DELETE", path, nil)
		}
		if got, err := schema.ImportIfChanged(t.Context(), s.api.ops, "a", file); err != nil || got != want {
			t.Fatalf("got result %d and error %v, want result %d", got, err, want)
		}
	}
	view := s.api.f.View()
	live := view.Queue("/", "live")
	if live == nil || len(view.BindingsTo(live)) != 1 {
		t.Error("the transient queue was not restored with its binding to the auto-delete exchange")
	}
	if view.Queue("/", "archive") != nil || view.Exchange("/", "old") != nil || view.HasHost("retired") {
		t.Error("a durable queue, a durable exchange or a virtual host was restored")
	}
}

func TestFirstImportAfterAnUpgradeKeepsRevocations(t *testing.T) {
	s := newStageWithUsers(t)
	s.core.SetVersion(core.SafeDefaultsVersion - 1)
	s.ask("PUT", "users/ops", object{"password": "x", "tags": ""})
	s.restartWith("a", usersFile(1), schema.ImportedWithoutUsers)
	s.get("queues/%2F/q1")
	s.restartWith("a", usersFile(1), schema.ImportUnchanged)
	s.restartWith("a", usersFile(2), schema.Imported)
}

func TestPromotedStandbyDoesNotImportItsUnchangedFile(t *testing.T) {
	s := newStageWithUsers(t)
	setReadOnly := func(exempt []byte) {
		if err := front.AwaitUpdate(t.Context(), s.core.Cluster(), front.Applying(core.Change{Key: core.ReadOnlyKey, Value: exempt})); err != nil {
			t.Fatal(err)
		}
	}
	setReadOnly([]byte("cluster/"))
	s.restartWith("a", usersFile(1), schema.ImportNotPrimary)
	setReadOnly(nil)
	s.restartWith("a", usersFile(1), schema.ImportUnchanged)
}

func TestChangedFileKeepsTheKeysOfAnUnchangedPassword(t *testing.T) {
	s := newStageWithUsers(t)
	s.restartWith("a", usersFile(1), schema.Imported)
	s.ask("PUT", "users/app", object{"password": "secret", "tags": ""})
	before, _ := s.core.Cluster().Get("gate/user/app")
	if _, err := schema.ImportIfChanged(t.Context(), s.api.ops, "a", usersFile(2)); err != nil {
		t.Fatal(err)
	}
	if after, _ := s.core.Cluster().Get("gate/user/app"); len(before.Value) == 0 || string(after.Value) != string(before.Value) {
		t.Errorf("the import changed the user from %s to %s", before.Value, after.Value)
	}
}
