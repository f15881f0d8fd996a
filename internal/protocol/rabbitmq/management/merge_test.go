package management

import (
	"encoding/base64"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/schema"
)

func TestMergedUsersFollowTheirOriginals(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "vhosts/migrated", nil)
	hash := func(letter string) string {
		return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 36)))
	}
	user := func(name, letter string) object {
		return object{"name": name, "password_hash": hash(letter), "tags": "monitoring"}
	}
	var imported map[uint64]bool
	merge := func(lists map[string][]object) {
		merged, err := schema.Merge(t.Context(), s.api.ops, "migrated", lists, imported)
		s.must(err)
		imported = merged.Imported
	}
	expect := func(name, letter string) {
		t.Helper()
		if got := s.get("users/" + name).(object)["password_hash"]; got != hash(letter) {
			t.Errorf("user %q has the hash %v, want %s", name, got, hash(letter))
		}
	}
	s.want(201, "PUT", "users/local", user("local", "l"))
	all := []object{user("changed", "a"), user("deleted", "a"), user("edited", "a"), user("revoked", "a"), user("local", "a")}
	merge(map[string][]object{"users": all, "all_users": all})
	s.want(204, "PUT", "users/edited", user("edited", "e"))

	all = []object{user("changed", "b"), user("edited", "b"), user("revoked", "a")}
	merge(map[string][]object{"users": all[:2], "all_users": all})
	expect("changed", "b")
	expect("edited", "e")
	expect("revoked", "a")
	expect("local", "l")
	s.want(404, "GET", "users/deleted", nil)

	merge(map[string][]object{"users": all[:1], "all_users": all[:1]})
	s.want(404, "GET", "users/revoked", nil)
	expect("edited", "e")

	merge(map[string][]object{}) // after the cutover
	expect("changed", "b")
}
